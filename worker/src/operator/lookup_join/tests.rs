//! Checks the fully cached lookup join against a nested-loop join, before and after a reload.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::{
    logical_expr::Operator as SqlOperator,
    physical_expr::{
        PhysicalExpr,
        expressions::{BinaryExpr, Column},
    },
};
use proptest::prelude::*;
use thalweg_plan::stream::{MATCHES, changelog::with_weight};
use tokio::sync::watch;

use super::{LookupJoin, LookupPlan, table::LookupTable};
use crate::{
    evaluate::sort_order::SortOrder,
    operator::{
        testing::{
            KEY_GROUPS, rows_of,
            zset::{Any, Row, Run, batch, memory, schema},
        },
        top_n::{TopN, TopNPlan},
        traits::{Element, Next, Operator, Side},
    },
};

fn key() -> Vec<Arc<dyn PhysicalExpr>> {
    vec![Arc::new(Column::new("k", 0))]
}

fn table(rows: &[Row]) -> Arc<LookupTable> {
    let columns = schema(&["k", "w"], false);
    let rows: Vec<(Row, i64)> = rows.iter().map(|row| (row.clone(), 1)).collect();
    Arc::new(LookupTable::new(&columns, &[batch(&columns, &rows)], &key()).unwrap())
}

fn join(keeps_all: bool, filtered: bool, table: watch::Receiver<Arc<LookupTable>>) -> Any {
    let less = || {
        let (left, right) = (Arc::new(Column::new("v", 1)), Arc::new(Column::new("w", 3)));
        Arc::new(BinaryExpr::new(left, SqlOperator::Lt, right)) as Arc<dyn PhysicalExpr>
    };
    let plan = LookupPlan {
        keeps_all,
        keys: key(),
        filter: filtered.then(less),
        schema: schema(&["k", "v", "k2", "w"], false),
    };
    Any::One(Box::new(LookupJoin::new(plan, table, memory())))
}

fn rows() -> impl Strategy<Value = Vec<Row>> {
    let value = || prop_oneof![1 => Just(None), 5 => (0..4i64).prop_map(Some)];
    prop::collection::vec((value(), value()).prop_map(|(key, value)| vec![key, value]), 0..20)
}

proptest! {
    #[test]
    fn output_matches_a_nested_loop_join(
        asking in rows(), before in rows(), after in rows(), keeps_all in any::<bool>(), filtered in any::<bool>()
    ) {
        let (sender, receiver) = watch::channel(table(&before));
        let mut run = Run::new([None, None], || join(keeps_all, filtered, receiver.clone()));
        let asked: Vec<(Row, i64)> = asking.iter().map(|row| (row.clone(), 1)).collect();
        let mut expected = std::collections::BTreeMap::new();
        for held in [&before, &after] {
            sender.send_replace(table(held));
            run.rows(Side::Left, &batch(&schema(&["k", "v"], false), &asked));
            for row in &asking {
                let holds = |other: &&Row| {
                    let less = matches!((row[1], other[1]), (Some(value), Some(than)) if value < than);
                    row[0].is_some() && row[0] == other[0] && (less || !filtered)
                };
                let found: Vec<&Row> = held.iter().filter(holds).collect();
                for other in &found {
                    *expected.entry([&row[..], &other[..]].concat()).or_insert(0) += 1;
                }
                if found.is_empty() && keeps_all {
                    *expected.entry([&row[..], &[None, None]].concat()).or_insert(0) += 1;
                }
            }
        }
        prop_assert_eq!(run.total, expected);
    }
}

#[test]
fn a_retraction_takes_back_its_matches_although_the_table_has_changed() {
    let mut fields = schema(&["k", "k2", "w"], false).fields().to_vec();
    fields.push(Arc::new(Field::new(MATCHES, DataType::UInt64, false)));
    let joined = with_weight(&Schema::new(fields));
    let plan = LookupPlan { keeps_all: false, keys: key(), filter: None, schema: Arc::clone(&joined) };
    let (sender, receiver) = watch::channel(table(&[]));
    let mut lookup = LookupJoin::new(plan, receiver, memory());
    let plan = TopNPlan {
        partition_by: key(),
        order_by: SortOrder::new(Vec::new()),
        skip: 0,
        fetch: usize::MAX,
        with_rank: false,
        schema: Arc::clone(&joined),
    };
    let mut emitted = TopN::new(plan, &joined, KEY_GROUPS, memory()).unwrap();
    emitted.retract_by_partition(1);
    let mut chain: [Box<dyn Operator>; 1] = [Box::new(emitted)];
    // Returns the value `w` and the weight of each emitted row.
    let mut change = |weight: i64, values: &[i64]| {
        sender.send_replace(table(&values.iter().map(|w| vec![Some(1), Some(*w)]).collect::<Vec<Row>>()));
        let (rows, mut out) = (batch(&schema(&["k"], true), &[(vec![Some(1)], weight)]), Vec::new());
        lookup.process_batch(rows, &mut Next::new(&mut chain, &mut out)).unwrap();
        let [Element::Rows(rows)] = &out[..] else { panic!("{out:?}") };
        let rows = rows_of(&[Element::Rows(rows.project(&[2, 4]).unwrap())]);
        rows.iter().map(|row| (row[0].unwrap(), row[1].unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(change(2, &[10, 20]), [(10, 1), (10, 1), (20, 1), (20, 1)]);
    assert_eq!(change(1, &[30]), [(30, 1)]);
    assert_eq!(change(-1, &[]), [(10, -1), (20, -1)]);
    assert_eq!(change(-2, &[40]), [(10, -1), (20, -1), (30, -1)]);
}

#[test]
fn many_matches_leave_in_bounded_batches() {
    let rows: Vec<Row> = (0..300).map(|value| vec![Some(value % 2), Some(value)]).collect();
    let Any::One(mut join) = join(false, false, watch::channel(table(&rows)).1) else { unreachable!() };
    let mut out = Vec::new();
    join.process_batch(table(&rows).rows.clone(), &mut Next::new(&mut [], &mut out)).unwrap();
    assert!(rows_of(&out).len() < 9000);
    while join.has_more() {
        join.emit_more(&mut Next::new(&mut [], &mut out)).unwrap();
    }
    let joined = rows_of(&out);
    assert!(joined.len() == 45_000 && joined.iter().all(|row| row[0] == row[2]));
}
