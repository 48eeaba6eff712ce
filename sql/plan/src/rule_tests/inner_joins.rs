use super::checked_plan;

/// Returns how many joins of the plan pad one side, and how many pad both.
async fn outer_joins(from: &str) -> (usize, usize) {
    let plan = checked_plan("inner_joins", 100, &format!("SELECT f.id, d.id AS d_id FROM {from}")).await;
    let count = |kind: &str| plan.matches(&format!("join_type={kind},")).count();
    (count("Left") + count("Right"), count("Full"))
}

#[tokio::test]
async fn a_join_pads_no_rows_that_are_dropped_later() {
    for (from, expected) in [
        ("f LEFT JOIN d ON f.k = d.k JOIN e ON d.v = e.k", (0, 0)),
        ("f LEFT JOIN d ON f.k = d.k AND f.v > 2 JOIN e ON d.v = e.k", (0, 0)),
        ("f LEFT JOIN d ON f.k = d.k WHERE d.v IN (SELECT k FROM e)", (0, 0)),
        ("f LEFT JOIN d ON f.k = d.k WHERE coalesce(d.v, 0) > 0", (0, 0)),
        ("f FULL JOIN d ON f.k = d.k JOIN e ON f.v = e.k", (1, 0)),
        ("f FULL JOIN d ON f.k = d.k JOIN e ON f.v = e.k AND d.v = e.v", (0, 0)),
    ] {
        assert_eq!(outer_joins(from).await, expected, "{from}");
    }
}

#[tokio::test]
async fn a_join_stays_outer_if_a_padded_row_can_pass() {
    for (from, expected) in [
        ("f LEFT JOIN d ON f.k = d.k JOIN e ON f.v = e.k", 1),
        ("f LEFT JOIN d ON f.k = d.k JOIN e ON d.v IS NOT DISTINCT FROM e.k", 1),
        ("f LEFT JOIN d ON f.k = d.k JOIN e ON coalesce(d.v, 0) = e.k", 1),
        ("f LEFT JOIN d ON f.k = d.k LEFT JOIN e ON d.v = e.k", 2),
        ("f LEFT JOIN d ON f.k = d.k WHERE coalesce(d.v, 1) > 0", 1),
        ("f LEFT JOIN d ON f.k = d.k WHERE d.v > 2 OR f.v > 2", 1),
        ("f LEFT JOIN d ON f.k = d.k WHERE NOT EXISTS (SELECT * FROM e WHERE e.k = d.v)", 1),
    ] {
        assert_eq!(outer_joins(from).await, (expected, 0), "{from}");
    }
}
