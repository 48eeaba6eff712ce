//! Tests the types and the text of translated expressions. `integration/sql/hiveql` tests their values.

use super::*;
use crate::{
    Dialect::{self, Hive, Spark},
    Position,
    catalog::{Column, Function, Table},
    statement::Statement,
};

struct OneTable;

impl Catalog for OneTable {
    fn table(&self, name: &[String]) -> Result<Option<Table>, String> {
        let row = "ROW<i INT, l BIGINT, y TINYINT, d DOUBLE, f FLOAT, m DECIMAL(10, 2), s STRING, b BOOLEAN, dt DATE, ts TIMESTAMP(6), c CHAR(4), v VARCHAR(5), z INT, n INT, x INT>";
        let Type::Struct(fields) = Type::from_sql(row) else { unreachable!() };
        let columns = fields.into_iter().map(|(name, data_type)| Column::new(name, data_type)).collect();
        Ok(Some(Table { name: name.to_vec(), columns, ..Table::default() }))
    }

    fn function(&self, _: &[String], _: &[Type]) -> Result<Option<Function>, String> {
        Ok(None)
    }

    fn catalog_type(&self, _: &[String]) -> String {
        "hive".to_owned()
    }

    fn current_database(&self) -> String {
        "default".to_owned()
    }

    fn current_user(&self) -> Option<String> {
        None
    }
}

/// Returns the translation or the error, without backticks.
fn translated(expr: &str, dialect: Dialect) -> String {
    let statement =
        Statement::parse(&format!("SELECT {expr} AS r FROM t"), Position::START, &Settings::new(dialect));
    format!("{:?}", statement.and_then(|statement| statement.translate(&OneTable))).replace('`', "")
}

#[test]
fn types_are_those_of_hive_and_spark() {
    for (expr, hive, spark) in [
        ("i / 2", "double", "double"),
        ("rank() OVER (ORDER BY i)", "int", "int"),
        ("y + y", "tinyint", "tinyint"),
        ("f * m", "float", "double"),
        ("m / 3", "decimal(14,6)", "decimal(14,6)"),
        ("m * l", "decimal(30,2)", "decimal(31,2)"),
        ("m % 5", "decimal(3,2)", "decimal(3,2)"),
        ("m * CAST(2 AS INT)", "decimal(12,2)", "decimal(21,2)"),
        ("i * 100.00", "decimal(14,0)", "decimal(16,2)"),
        ("-2147483648", "bigint", "int"),
        ("if(b, m, 0)", "decimal(10,2)", "decimal(12,2)"),
        ("coalesce(i, d, s)", "string", "string"),
        ("round(m, 4)", "decimal(12,4)", "decimal(11,2)"),
        ("dt + INTERVAL '1' DAY", "timestamp", "date"),
        ("sum(m)", "decimal(20,2)", "decimal(20,2)"),
        ("avg(CAST(m AS DECIMAL(36, 10)))", "decimal(38,12)", "decimal(38,14)"),
    ] {
        for (dialect, expected) in [(Hive, hive), (Spark, spark)] {
            let sql = translated(&format!("typeof({expr})"), dialect);
            assert!(sql.contains(&format!("'{expected}'")), "{dialect}: {expr}: {sql}");
        }
    }
}

#[test]
fn usual_conditions_keep_their_columns_bare_for_pushdown() {
    for dialect in [Hive, Spark] {
        for (expr, expected) in [
            ("s = 'a'", "s = 'a'"),
            ("i >= '20240131'", "i >= 20240131"),
            ("l IN (1, 2)", "l IN (1, 2)"),
            ("m BETWEEN 1 AND 2.5", "m BETWEEN 1 AND 2.5"),
            ("v LIKE 'a%'", "v LIKE 'a%'"),
        ] {
            let sql = translated(expr, dialect);
            assert!(sql.contains(expected) && !sql.contains("CAST"), "{sql}");
        }
    }
}

#[test]
fn bad_expressions_get_an_error_that_names_the_problem() {
    let doubling = format!("{}i{}", "nullif(".repeat(30), ", d)".repeat(30));
    for (expr, expected) in [
        ("300Y", "does not fit its type"),
        ("if(b, b, s)", "have no common type"),
        ("dt * 2", "* does not take date and int"),
        ("round()", "takes 1 to 2 arguments"),
        ("rank()", "needs an OVER clause"),
        ("abs(DISTINCT i)", "is not an aggregate"),
        ("rank() OVER w", "window w does not exist"),
        ("rand() LIKE ANY ('1', '2')", "it is random"),
        (&doubling, "exceed 1 MiB"),
    ] {
        let error = translated(expr, Spark);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_function_of_a_constant_quotient_is_rounded_as_a_column() {
    for expr in ["abs(1.0 / 3)", "coalesce(1.0 / 3, 0.5)", "CASE WHEN b THEN 1.0 / 3 END"] {
        let sql = translated(expr, Hive);
        assert!(sql.contains(", 6)) AS r"), "{sql}");
    }
    assert!(translated("round(1.0 / 3, 9)", Hive).contains(", 9)) AS r"));
    assert!(translated("array(1.0 / 3)", Hive).contains("not supported in a collection"));
}
