//! Linear regression on features with many categories.

use super::setup::*;
use crate::random::Random;

#[test]
fn both_solvers_find_the_effects_of_categories_of_which_some_are_missing() {
    for count in [20, 300] {
        let names = Vec::from_iter((0..count).map(|index| index.to_string()));
        let mut random = Random(3);
        let mut draw =
            |end: usize| Vec::from_iter((0..3000).map(|_| (random.fraction() * end as f64) as usize));
        let shops = draw(count + 5);
        let days = draw(4);
        let prices = draw(9);
        let amounts = Vec::from_iter(
            (0..3000).map(|row| (shops[row].min(count) % 7 + days[row] + 2 * prices[row]) as f64),
        );
        let data = table([
            ("shop", strings(shops.iter().map(|shop| names.get(*shop).map(String::as_str)))),
            ("price", doubles(prices.iter().map(|price| *price as f64))),
            ("day", strings(days.iter().map(|day| names[..3].get(*day).map(String::as_str)))),
            ("y", doubles(amounts.clone())),
        ]);
        let model = train("algorithm=linear-regression label=y", &data).unwrap();
        for (found, expected) in to_doubles(&predict(&model, &data).unwrap()[0]).into_iter().zip(amounts) {
            assert_near(found, expected, 0.02);
        }
    }
}
