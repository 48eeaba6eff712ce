//! Tests which inputs of a union keep their round-robin exchange.

use super::checked_plan;

#[tokio::test]
async fn only_the_small_inputs_of_a_long_union_lose_their_exchange() {
    for (inputs, rows, exchanges) in [(8, 20_000, 0), (3, 20_000, 3), (8, 110_000, 8)] {
        let input = |key: usize| format!("SELECT v + {key} AS v FROM f WHERE k = {key}");
        let union = Vec::from_iter((1..=inputs).map(input)).join(" UNION ALL ");
        let sql = format!("SELECT v, count(*) FROM ({union}) AS u GROUP BY v");
        let plan = checked_plan("union_inputs", rows, &sql).await;
        assert_eq!(plan.matches("RoundRobinBatch").count(), exchanges, "{plan}");
    }
}
