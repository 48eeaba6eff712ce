//! Unseen and many categories, and small distant groups.

use std::collections::BTreeSet;

use arrow::array::RecordBatch;
use thalweg_library::testing::Cluster;

use super::setup::*;
use crate::{Model, random::Random};

const TREES: &str = "algorithm=boosted-trees label=y learning-rate=1 max-iterations=3";

/// Returns 20 rows for each shop, and one for a rare shop.
fn sales(shops: usize, amount: impl Fn(usize) -> f64) -> RecordBatch {
    let numbers = Vec::from_iter((0..20 * shops).map(|row| row % shops).chain([shops]));
    let names = Vec::from_iter(numbers.iter().map(|shop| format!("{shop:03}")));
    let shop = strings(names.iter().map(String::as_str));
    table([("shop", shop), ("y", doubles(numbers.into_iter().map(amount)))])
}

#[test]
fn an_unseen_category_is_scored_like_most_rows() {
    let unseen = table([("shop", strings([Some("new"), None]))]);
    // The last of 256 shops is alone in its column of bins.
    for (shops, extreme) in [(20, 100.0), (20, -100.0), (256, 100.0)] {
        let data = sales(shops, |shop| if shop + 1 >= shops { extreme } else { 0.0 });
        let model = train(TREES, &data).unwrap();
        assert_near(to_doubles(&predict(&model, &data).unwrap()[0])[shops - 1], extreme, 1.0);
        for prediction in to_doubles(&predict(&model, &unseen).unwrap()[0]) {
            assert_near(prediction, 0.0, 20.0);
        }
    }
}

#[test]
fn trees_learn_more_categories_than_a_column_has_bins_even_after_a_failure() {
    let data = sales(600, |shop| (shop % 2) as f64);
    let mut cluster = Cluster { fails_in_round: Some(3), ..Cluster::new(2) };
    train_on(&cluster, TREES, &cut(&data, 2000)).unwrap_err();
    cluster.fails_in_round = Some(1);
    let model = Model::from_json(&train_on(&cluster, TREES, &cut(&data, 2000)).unwrap()).unwrap();
    let predictions = to_doubles(&predict(&model, &data.slice(0, 600)).unwrap()[0]);
    for (found, expected) in predictions.into_iter().zip(to_doubles(&data["y"])) {
        assert_near(found, expected, 0.1);
    }
}

#[test]
fn k_means_gives_each_small_distant_group_a_cluster() {
    let mut random = Random(1);
    let group = |row: u32| if row < 10 { f64::from(1 + row % 5) } else { 0.0 };
    let data = table([("x", doubles((0..50_000).map(|row| 1000.0 * group(row) + random.fraction())))]);
    let model = train("algorithm=k-means clusters=6 restarts=1", &data).unwrap();
    let clusters = to_doubles(&predict(&model, &data.slice(5, 6)).unwrap()[0]);
    assert_eq!(BTreeSet::from_iter(clusters.into_iter().map(f64::to_bits)).len(), 6);
}
