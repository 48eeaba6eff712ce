use datafusion::{
    arrow::datatypes::{DataType, Field, Schema},
    common::DFSchema,
    prelude::SessionContext,
};

use super::*;

/// Describes a column with the values `1..=values` of table `id`.
fn column(id: usize, rows: f64, rows_left: f64, values: f64) -> ColumnValues {
    ColumnValues {
        source: Source { id, rows, rows_left },
        domain: values,
        allowed: values,
        bounds: Some((1.0, values)),
        bytes: None,
    }
}

#[test]
fn conditions_keep_their_share_of_a_range_or_a_guess() {
    let fields = [("n", DataType::Int64), ("s", DataType::Utf8)]
        .map(|(name, data_type)| Field::new(name, data_type, true));
    let (session, schema) =
        (SessionContext::new(), DFSchema::try_from(Schema::new(fields.to_vec())).unwrap());
    for (sql, expected) in [
        ("n = 7", 0.005),
        ("n >= 11 AND n < 31", 0.1),
        ("n IN (1, 2, 3, 4) OR n > 100", 0.52),
        ("n > 1000", 0.005),
        ("n <= 100 AND s = 'a'", 0.05),
        ("s = 'a' AND s LIKE 'b%' AND s LIKE '%c'", 0.01),
    ] {
        let condition =
            session.create_physical_expr(session.parse_sql_expr(sql, &schema).unwrap(), &schema).unwrap();
        let number = column(0, 1e6, 1e6, 200.0);
        let found = selectivity(&condition, &mut [number, ColumnValues::unknown(number.source)]);
        assert!((found - expected).abs() < 1e-9, "{sql}: {found}");
    }
}

#[test]
fn a_calendar_matches_each_fact_at_most_once() {
    let matches =
        |days: f64| days / join_keys(&[[column(0, 73_000.0, days, 73_000.0), column(1, 3e6, 3e6, 1_825.0)]]);
    assert_eq!([365.0, 6_000.0, 73_000.0].map(matches), [0.2, 1.0, 1.0]);
}

#[test]
fn columns_of_one_table_have_no_more_combinations_than_it_has_rows() {
    let (small, large) = (|values| column(0, 8e5, 8e5, values), |values| column(1, 6e6, 6e6, values));
    assert_eq!(join_keys(&[[small(2e5), large(2e5)], [small(1e4), large(1e4)]]), 8e5);
    assert_eq!(combinations([small(2e5), small(1e4), large(3.0)]), 24e5);
}
