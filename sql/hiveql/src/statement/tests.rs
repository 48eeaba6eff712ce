//! The text of translated queries and inserts, and their refusals. `integration/sql/hiveql` tests answers.

use super::*;
use crate::{
    catalog::{Function, FunctionResult, Table},
    dialect::Dialect::{self, Hive, Spark},
    types::Type,
};

/// Has the table `T`, which is Spark's own, tables named after formats, some views, and the functions `words` and `next_id`.
struct OneTable;

impl Catalog for OneTable {
    fn table(&self, name: &[String]) -> Result<Option<Table>, String> {
        if matches!(name[0].as_str(), "parquet" | "orc" | "ntz") {
            let options: &[_] = match name[0].as_str() {
                "ntz" => &[("format", "parquet"), ("timestamp-ntz-columns", "0")],
                format => &[("format", format)],
            };
            return Ok(Some(Table {
                name: name.to_vec(),
                columns: vec![
                    Column::new("ts", Type::Timestamp),
                    Column::new("d", Type::Date),
                    Column::new("f", Type::Float),
                ],
                options: crate::storage::owned(options),
                ..Table::default()
            }));
        }
        if let Some(input) = name[0].strip_prefix("view_of_") {
            let query = Some((Spark, format!("select * from {input}")));
            return Ok(self.table(&[input.to_owned()])?.map(|table| Table { is_view: true, query, ..table }));
        }
        let query = match name[0].as_str() {
            "sorted" => Some("select id, upper(dt) d from t sort by d desc"),
            "hidden" => Some("with w as (select * from sorted) select id, 'a' from w"),
            _ => None,
        };
        Ok((query.is_some() || name[0].eq_ignore_ascii_case("t")).then(|| Table {
            query: query.map(|text| (Spark, text.to_owned())),
            name: vec!["T".to_owned()],
            columns: vec![Column::new("Id", Type::Int), Column::new("dt", Type::String)],
            partition_keys: vec!["dt".to_owned()],
            options: [("connector".to_owned(), "hive".to_owned())].into(),
            ..Table::default()
        }))
    }

    fn function(&self, name: &[String], _: &[Type]) -> Result<Option<Function>, String> {
        let result = match name[0].as_str() {
            "words" => FunctionResult::Table(vec![Column::new("word", Type::String)]),
            "next_id" => FunctionResult::Scalar(Type::Int),
            _ => return Ok(None),
        };
        Ok(Some(Function { name: name.to_vec(), parameters: Vec::new(), result, is_deterministic: false }))
    }

    fn catalog_type(&self, _: &[String]) -> String {
        "hive".to_owned()
    }

    fn current_database(&self) -> String {
        "default".to_owned()
    }

    fn within_view(&self, _: &[String], visit: &mut dyn FnMut(&dyn Catalog)) {
        visit(self);
    }

    fn current_user(&self) -> Option<String> {
        None
    }
}

fn parse(dialect: Dialect, text: &str) -> Statement {
    Statement::parse(text, Position::START, &Settings::new(dialect)).expect("a valid statement")
}

/// Returns the translation or the error, without backticks.
fn translated(dialect: Dialect, text: &str) -> String {
    let sql = parse(dialect, text)
        .translate(&OneTable)
        .map(|it| it.declarations.concat() + &it.sql.unwrap_or_default());
    sql.unwrap_or_else(|error| error.to_string()).replace('`', "")
}

#[test]
fn plain_statements_get_no_casts_and_no_subqueries() {
    assert_eq!(
        translated(
            Hive,
            "select ID, count(*) from t where DT = 'a' group by id, 'k' order by 2 desc limit 3"
        ),
        "SELECT t.Id AS id, COUNT(*) AS _c1 FROM T AS t WHERE (t.dt = 'a') GROUP BY t.Id ORDER BY 2 DESC NULLS FIRST LIMIT 3"
    );
    assert_eq!(
        translated(
            Spark,
            "explain insert overwrite table t partition (DT = 1) select Id from t cluster by id"
        ),
        "EXPLAIN INSERT OVERWRITE T PARTITION (dt = '1') SELECT t.Id FROM T AS t"
    );
}

#[test]
fn clauses_are_rewritten() {
    for (text, part) in [
        ("select row_number() over () from (select id from t sort by dt) s", "ORDER BY s.sort$key ASC"),
        ("select w from t lateral view outer words(dt) v as w", "LEFT JOIN LATERAL TABLE(words(t.dt))"),
        ("insert overwrite directory '/out' select id from t", "'path' = 'defaultfs:///out'"),
        ("select id from t a join t b group by b.id", "SELECT b.Id AS id"),
        (
            "insert overwrite directory '/out' using csv options (header 'true') select * from t",
            "(_col0,_col1 STRING)",
        ),
        ("select collect_list(id) from sorted", "ORDER BY sorted.dt DESC NULLS LAST"),
        ("select max(id) from hidden", "MAX(hidden.Id)"),
        ("with unread as (select * from nowhere) select 1", "SELECT 1 AS _c0"),
    ] {
        assert!(translated(Hive, text).contains(part), "{}", translated(Hive, text));
    }
}

#[test]
fn errors_say_what_and_where() {
    for (dialect, text, part) in [
        (Hive, "select\n idd from t", "line 2, column 2: column idd does not exist: did you mean Id?"),
        (Hive, "select id from t a join t b", "ambiguous: write a.id or b.id"),
        (Hive, "select b.id from t a left semi join t b on a.id = b.id", "column b.id does not exist"),
        (Hive, "select id + 1 n from t group by n", "column n does not exist"),
        (Hive, "select id from t order by 2", "position 2 is not in the select list"),
        (Hive, "select id from t union all select * from t", "have 1 and 2"),
        (Hive, "select input__file__name from t", "virtual column"),
        (Hive, "select transform (id) using 'cat' from t", "TRANSFORM is not supported"),
        (Hive, "select * from t tablesample (10 percent)", "TABLESAMPLE"),
        (Hive, "select words(dt) from (select dt from t cluster by dt) s", "in their order"),
        (Hive, "with a as (select * from t), t as (select 1) select * from a", "read before WITH"),
        (Hive, "insert overwrite directory 'hdfs://nn/' select 1", "a directory of its own"),
        (Hive, "insert into t partition (dt = '') select 1", "cannot be empty"),
        (Hive, "from t insert into t select * insert overwrite table t select *", "two inserts write T"),
        (Spark, "insert overwrite t select * from t", "partitionOverwriteMode=dynamic"),
        (Spark, "select collect_list(id) from (select * from hidden) h", "rows of view"),
        (Spark, "select rand(1)", "with a seed"),
        (Spark, "select next_id() + 1 like any ('1', '2')", "it is random"),
        (Spark, "insert overwrite directory '/out' using orc select id is null from t", "give it an alias"),
        (Hive, "select timestamp '2024-01-01 00:00:00.0000001'", "nanoseconds"),
        (Spark, "select rand() r, r + 1", "compute it in a subquery"),
        (Spark, "select count(*) from t group by 1", "cannot group by count(1)"),
    ] {
        assert!(translated(dialect, text).contains(part), "{text}: {}", translated(dialect, text));
    }
}

#[test]
fn aliases_cannot_double_the_text_without_end() {
    let items: String = (0..60).map(|n| format!(", a{n} + a{n} a{}", n + 1)).collect();
    assert!(parse(Spark, &format!("select id a0{items} from t")).translate(&OneTable).is_err());
}

#[test]
fn with_queries_are_not_tables() {
    let statement =
        parse(Hive, "with w as (select * from a) insert into b select f((select 1 from c)) from W, a");
    assert_eq!(statement.tables(), [["b"], ["a"], ["c"]]);
    assert_eq!(statement.functions(), [["f"]]);
}

#[test]
fn a_view_gets_its_stored_columns() {
    let view = parse(Hive, "select id from t").translate_view(&[Column::new("n", Type::BigInt)], &OneTable);
    assert_eq!(view.as_deref(), Ok("SELECT CAST(`t`.`Id` AS BIGINT) AS `n` FROM `T` AS `t`"));
}

#[test]
fn a_view_of_spark_follows_its_options_or_is_refused() {
    let ansi = "ansi.enabled=true";
    let tokyo = "session.timeZone=Asia/Tokyo";
    let read = |option: &str, query: &str, columns: &[Column]| {
        let text = format!("select {query}\n-- view.sqlConfig: spark.sql.{option}");
        Statement::parse_view(&text, &Settings::new(Spark))?.translate_view(columns, &OneTable)
    };
    for (option, query, part) in [
        (ansi, "sum(id + 1) / 2, max(substring(trim(dt) from 2) || 'a') from t where dt like 'a%'", "SUM("),
        (ansi, "year(d) from orc where d > '2024-01-01' and f > 1", "`f` AS DOUBLE"),
        (ansi, "year(dt), month(dt) from t", "MONTH"),
        (ansi, "year(concat(dt, '-01')) from t", "YEAR FROM spark_ansi_cast("),
        (ansi, "-id from t", "spark_ansi_cast("),
        (ansi, &format!("cast(id as decimal(38, 0)){} from t", " + id".repeat(30)), "spark_ansi_result("),
        ("legacy.timeParserPolicy=LEGACY", "year(trim(dt)) from t", "YEAR"),
        (tokyo, "year(ts) from ntz where ts > '2024-01-01'", "YEAR"),
        (tokyo, "year(ts) from view_of_view_of_ntz", "YEAR"),
        ("legacy.timeParserPolicy=LEGACY", "upper(dt) from t", "`dt`"),
        ("parser.escapedStringLiterals=true", r"'\d'", r"'\d'"),
        (tokyo, "max(case when year(d) > 1 then ts else null end), min(nullif(ts, ts)) from parquet", "MAX("),
        (tokyo, "* from parquet where d > '2024-01-01' order by ts", "`ts`"),
        (tokyo, "year(ts) from orc where ts > '2024-01-01'", "YEAR"),
        ("session.timeZone=UTC", "year(ts) from parquet", "YEAR"),
    ] {
        let sql = read(option, query, &[]).expect(query);
        assert!(sql.contains(part), "{sql}");
    }
    for (option, query, part) in [
        (ansi, "1 / id from t", "divisor"),
        (ansi, "size(split(dt, ',')) from t", "`size`"),
        (ansi, "id from t where dt > 1", "conversion"),
        (ansi, "coalesce(dt, 1) from t", "mix of types"),
        ("ansi.doubleQuotedIdentifiers=true", "\"id\" from t", "double quote"),
        ("legacy.timeParserPolicy=LEGACY", "unix_timestamp(dt) from t", "timeParserPolicy"),
        (tokyo, "year(ts) from parquet", "Asia/Tokyo"),
        (tokyo, "year(ts) from view_of_parquet", "Asia/Tokyo"),
        (tokyo, "1 from parquet where ts > '2024-01-01'", "Asia/Tokyo"),
        (tokyo, "cast(ts as string) from parquet", "Asia/Tokyo"),
        (tokyo, "from_unixtime(id) from t", "Asia/Tokyo"),
        (tokyo, "cast(dt as timestamp) from t", "Asia/Tokyo"),
    ] {
        let error = read(option, query, &[Column::new("n", Type::BigInt)]).expect_err(query);
        assert!(error.message.contains(part), "{error}");
    }
}

#[test]
fn mutations_resolve_names_and_convert_values() {
    let merge = "merge into t using (select 1 id, 'a' dt) s on t.id = s.id when";
    for (text, end) in [
        ("delete from t where DT = \"a\"", "DELETE FROM T AS target WHERE (target.dt = 'a')"),
        ("update t x set x.DT = 1 where id = 2", "UPDATE T AS target SET dt = '1' WHERE (target.Id = 2)"),
        ("update t set other = 1", "column other does not exist"),
        (&format!("{merge} matched then update set *"), "UPDATE SET Id = source.id, dt = source.dt"),
        (&format!("{merge} not matched then insert (id) values (id)"), "INSERT (Id) VALUES (source.id)"),
        (&format!("{merge} not matched then insert values (1)"), "found 1; give one for each column"),
    ] {
        assert!(translated(Spark, text).ends_with(end), "{}", translated(Spark, text));
    }
}

#[test]
fn options_turn_off_sparks_checks() {
    for (key, value, text, check) in [
        ("storeAssignmentPolicy", "legacy", "insert into t select id * 2L, dt from t", "spark_assign"),
        ("mapKeyDedupPolicy", "last_win", "select map(id, 1, 2, 2) from t", "spark_unique_keys"),
    ] {
        assert!(translated(Spark, text).contains(check));
        let mut settings = Settings::new(Spark);
        settings.set(&format!("spark.sql.{key}"), value).unwrap();
        let statement = Statement::parse(text, Position::START, &settings).unwrap();
        assert!(!statement.translate(&OneTable).unwrap().sql.unwrap().contains(check));
    }
}

/// The tables of [`OneTable`] in a zone with daylight saving time.
struct InParis {
    has_legacy_views: bool,
}

impl Catalog for InParis {
    fn table(&self, name: &[String]) -> Result<Option<Table>, String> {
        OneTable.table(name)
    }

    fn function(&self, _: &[String], _: &[Type]) -> Result<Option<Function>, String> {
        Ok(None)
    }

    fn catalog_type(&self, name: &[String]) -> String {
        OneTable.catalog_type(name)
    }

    fn current_database(&self) -> String {
        OneTable.current_database()
    }

    fn current_user(&self) -> Option<String> {
        None
    }

    fn has_time_zone(&self, name: &str) -> bool {
        name == "Europe/Paris"
    }

    fn has_legacy_views(&self) -> bool {
        self.has_legacy_views
    }
}

#[test]
fn a_checked_comparison_keeps_plain_columns_for_joins_and_scans() {
    for (condition, part) in [
        ("a.ts = b.ts", "(a.ts = b.ts) AND"),
        ("a.ts in (b.ts)", "(a.ts = b.ts) AND"),
        ("a.ts < b.ts", "(a.ts < (b.ts + INTERVAL '1' HOUR)) AND"),
        ("a.ts between b.ts and b.d", "(a.ts >= (b.ts - INTERVAL '1' HOUR)) AND"),
        ("'2024-01-01 10:00:00' between a.ts and b.ts", ">= a.ts)"),
    ] {
        let query = parse(Spark, &format!("select 1 from parquet a join parquet b on {condition}"));
        let sql = query.translate_view(&[], &InParis { has_legacy_views: false }).unwrap().replace('`', "");
        assert!(sql.contains(part) && sql.contains("spark_compared_time("), "{sql}");
    }
}

#[test]
fn a_view_has_no_checks_for_the_state_of_an_earlier_release() {
    let text = "select id + 1 from t, parquet a, parquet b where a.ts < b.ts";
    let mut view = parse(Spark, text);
    view.settings.values.insert("spark.sql.ansi.enabled".to_owned(), "true".to_owned());
    for has_legacy_views in [false, true] {
        let sql = view.translate_view(&[], &InParis { has_legacy_views }).unwrap();
        for check in ["spark_ansi_cast(", "spark_compared_time("] {
            assert_eq!(sql.contains(check), !has_legacy_views, "{sql}");
        }
    }
}
