//! Each operation of the Table API, with the SQL that a user would write instead.

use std::time::Duration;

use thalweg::table::{
    Bound, Cumulate, Over, Session, Slide, Table, TimeUnit, Tumble, array, call, call_sql, col, count_all,
    date, if_then_else, lit, map, null_of, row, timestamp,
};

/// A table, and the same query in SQL. Its aliases of tables are `o`, `c` and `t`.
pub type Case = (Table, String);

fn orders() -> Table {
    Table::from_path("orders")
}

fn case(table: Table, sql: impl Into<String>) -> Case {
    (table, sql.into())
}

pub fn rows() -> Vec<Case> {
    let pairs = orders().select([col("id"), col("amount")]);
    vec![
        case(Table::from_path("default_database.orders"), "SELECT * FROM orders"),
        case(
            orders()
                .filter(col("id").is_less(3).or(col("id").is_greater(9)))
                .filter(col("amount").is_greater(2)),
            "SELECT * FROM orders WHERE (id < 3 OR id > 9) AND amount > 2",
        ),
        case(
            orders().select([(col("amount") * 2).alias("id")]).filter(col("id").is_greater(10)),
            "SELECT * FROM (SELECT amount * 2 AS id FROM orders) AS t WHERE id > 10",
        ),
        case(
            pairs.add_columns([(col("id") + 1).alias("x")]).add_columns([(col("id") + 2).alias("y")]),
            "SELECT id, amount, id + 1 AS x, id + 2 AS y FROM orders",
        ),
        case(
            pairs.add_columns([(col("id") + 1).alias("x")]).add_columns([(col("x") * 2).alias("y")]),
            "SELECT id, amount, x, x * 2 AS y FROM (SELECT id, amount, id + 1 AS x FROM orders) AS t",
        ),
        case(orders().select([col("customer")]).distinct(), "SELECT DISTINCT customer FROM orders"),
        case(
            pairs.order_by([col("amount").desc(), col("id").asc()]).offset(2).fetch(3),
            "SELECT id, amount FROM orders ORDER BY amount DESC, id LIMIT 3 OFFSET 2",
        ),
        case(
            Table::from_sql("SELECT id FROM orders ORDER BY id DESC -- newest first").limit(2),
            "SELECT id FROM orders ORDER BY id DESC LIMIT 2",
        ),
        case(
            Table::from_sql(format!("{};\n", pairs.filter(col("id").is_less(5)))).select([col("amount")]),
            "SELECT amount FROM (SELECT id, amount FROM orders) AS t WHERE id < 5",
        ),
        case(pairs.alias(["a", "b"]), "SELECT * FROM (SELECT id, amount FROM orders) AS t (a, b)"),
        case(
            Table::from_values([[lit(1), lit("a")], [lit(2), lit("b")]]).alias(["n", "s"]),
            "WITH t AS (VALUES (1, 'a'), (2, 'b')) SELECT * FROM t AS c (n, s)",
        ),
    ]
}

pub fn columns() -> Vec<Case> {
    let some = orders().drop_columns([col("tags")]).drop_columns([col("ts")]);
    vec![
        case(some.clone(), "SELECT id, customer, amount FROM orders"),
        case(
            orders().rename_columns([col("id").alias("amount"), col("amount").alias("id")]),
            "SELECT id AS amount, customer, amount AS id, tags, ts FROM orders",
        ),
        case(
            some.rename_columns([col("id").alias("x")]).rename_columns([col("x").alias("y")]),
            "SELECT x AS y, customer, amount FROM (SELECT id AS x, customer, amount FROM orders) AS t",
        ),
        case(
            some.add_or_replace_columns([(col("id") + 1).alias("id"), lit("x").alias("new")]),
            "SELECT id + 1 AS id, customer, amount, 'x' AS new FROM orders",
        ),
        case(
            orders().group_by([(col("id") % 3).alias("rest")]).select([col("rest"), count_all().alias("n")]),
            "SELECT rest, COUNT(*) AS n FROM (SELECT id % 3 AS rest FROM orders) AS t GROUP BY rest",
        ),
    ]
}

pub fn expressions() -> Vec<Case> {
    let (id, amount) = (col("id"), col("amount"));
    let expressions = [
        ((&id + 1) * (&amount - (&id - 2)) / 3 % 5, "(id + 1) * (amount - (id - 2)) / 3 % 5"),
        (-lit(-1) - -id.clone(), "-(-1) - (-id)"),
        (
            !(id.is_less(3) | amount.is_equal(4)) & id.is_not_equal(7),
            "NOT (id < 3 OR amount = 4) AND id <> 7",
        ),
        (id.is_less(3).is_equal(amount.is_null()).is_not_true(), "((id < 3) = (amount IS NULL)) IS NOT TRUE"),
        (id.between(2, &amount + 1), "id BETWEEN 2 AND amount + 1"),
        (id.is_in([1, 2]).or(id.is_in([0; 0])), "id IN (1, 2) OR FALSE"),
        (col("tags").at(2).upper_case().like("T1%"), "UPPER(tags[2]) LIKE 'T1%'"),
        (if_then_else(id.is_less(2), "few", None::<&str>), "CASE WHEN id < 2 THEN 'few' ELSE NULL END"),
        (id.cast("STRING").try_cast("DECIMAL(3, 1)"), "TRY_CAST(CAST(id AS STRING) AS DECIMAL(3, 1))"),
        (
            &id * 1.5 + 2_i64 + null_of("INT").if_null(0),
            "id * 1.5E0 + CAST(2 AS BIGINT) + IFNULL(CAST(NULL AS INT), 0)",
        ),
        (array([f64::NAN, f64::NEG_INFINITY]), "ARRAY[CAST('NaN' AS DOUBLE), CAST('-Infinity' AS DOUBLE)]"),
        (map([("k", &id)]).at("k"), "MAP['k', id]['k']"),
        (row([id.clone()]).cast("ROW<a BIGINT>").get("a"), "CAST(ROW(id) AS ROW<a BIGINT>).a"),
        (lit(&b"\x00\xff"[..]), "X'00FF'"),
        ((col("ts") + id.hours()).extract(TimeUnit::Hour), "EXTRACT(HOUR FROM ts + INTERVAL '1' HOUR * id)"),
        (
            col("ts").floor_to(TimeUnit::Second) - Duration::from_millis(1500),
            "FLOOR(ts TO SECOND) - INTERVAL '1.5' SECOND",
        ),
        (
            call(
                "TIMESTAMPDIFF",
                [
                    TimeUnit::Day.into(),
                    date("2026-01-01").cast("TIMESTAMP"),
                    timestamp("2026-01-03 00:00:00"),
                ],
            ),
            "TIMESTAMPDIFF(DAY, CAST(DATE '2026-01-01' AS TIMESTAMP), TIMESTAMP '2026-01-03 00:00:00')",
        ),
        (call("lpad", [id.cast("STRING"), lit(3), lit("0")]), "LPAD(CAST(id AS STRING), 3, '0')"),
        (call_sql("id + 1 -- next") * 2, "(id + 1) * 2"),
    ];
    let select = |(expr, sql): (thalweg::table::Expr, _)| {
        case(orders().select([expr.alias("x")]), format!("SELECT {sql} AS x FROM orders"))
    };
    expressions.into_iter().map(select).collect()
}

pub fn aggregates() -> Vec<Case> {
    let totals =
        orders().group_by([col("customer")]).select([col("customer"), col("amount").sum().alias("total")]);
    let by_time = Over::partition_by([col("customer")]).order_by([col("ts")]);
    let sum_over = |window: Over, frame: &str| {
        case(
            orders().select([col("id"), col("amount").sum().over(&window).alias("s")]),
            format!(
                "SELECT id, SUM(amount) OVER (PARTITION BY customer ORDER BY ts {frame}) AS s FROM orders"
            ),
        )
    };
    let rank = call("ROW_NUMBER", []).over(&by_time.clone().order_by([col("id").desc()]));
    vec![
        case(
            totals.filter(col("total").is_greater(20)),
            "SELECT customer, SUM(amount) AS total FROM orders GROUP BY customer HAVING SUM(amount) > 20",
        ),
        case(
            orders().select([col("customer").count().distinct(), count_all().filter(col("id").is_less(5))]),
            "SELECT COUNT(DISTINCT customer), COUNT(*) FILTER (WHERE id < 5) FROM orders",
        ),
        case(
            orders().group_by([lit(2), col("customer")]).select([col("customer"), col("id").max()]),
            "SELECT customer, MAX(id) FROM orders GROUP BY customer",
        ),
        sum_over(by_time.clone(), ""),
        sum_over(by_time.clone().preceding(Bound::Rows(2)), "ROWS BETWEEN 2 PRECEDING AND CURRENT ROW"),
        sum_over(
            by_time.clone().preceding(Bound::Range(lit(9).seconds())),
            "RANGE BETWEEN INTERVAL '9' SECOND PRECEDING AND CURRENT ROW",
        ),
        sum_over(by_time.following(Bound::Rows(1)), "ROWS BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING"),
        case(
            orders().add_columns([rank.alias("n")]).filter(col("n").is_less_or_equal(2)).select([col("id")]),
            "SELECT id FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY customer ORDER BY id DESC) AS n
             FROM orders) AS t WHERE n <= 2",
        ),
    ]
}

pub fn windows() -> Vec<Case> {
    let (five, ten) = (lit(5).seconds(), lit(10).seconds());
    let windows = [
        (Tumble::over(Duration::from_secs(10)), "TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND)"),
        (
            Slide::over(&ten).every(&five),
            "HOP(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)",
        ),
        (
            Cumulate::over(&ten).every(&five),
            "CUMULATE(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)",
        ),
        (
            Session::with_gap(&five),
            "SESSION(TABLE orders PARTITION BY customer, DESCRIPTOR(ts), INTERVAL '5' SECOND)",
        ),
    ];
    let mut cases = Vec::from_iter(windows.map(|(window, function)| {
        let grouped = orders().window(window.on(col("ts")).alias("w")).group_by([col("w"), col("customer")]);
        case(
            grouped.select([
                col("customer"),
                col("w").start(),
                col("w").end().alias("e"),
                col("amount").sum(),
            ]),
            format!(
                "SELECT customer, window_start, window_end AS e, SUM(amount) FROM TABLE({function})
                 GROUP BY window_start, window_end, customer"
            ),
        )
    }));
    let first = orders().window(Tumble::over(&five).on(col("ts"))).group_by([]);
    let first = first.select([col("w").rowtime().alias("rt"), count_all().alias("n")]);
    cases.push(case(
        first.window(Tumble::over(&ten).on(col("rt"))).group_by([]).select([col("w").end(), col("n").max()]),
        "WITH t AS (
           SELECT window_time AS rt, COUNT(*) AS n
           FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' SECOND))
           GROUP BY window_start, window_end, window_time)
         SELECT window_end, MAX(n) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(rt), INTERVAL '10' SECOND))
         GROUP BY window_start, window_end",
    ));
    let rows = |path, name, time| {
        Table::from_path(path).window(Tumble::over(&five).on(col(time))).rows().named(name)
    };
    let same = |column| col("o").get(column).is_equal(col("c").get(column));
    cases.push(case(
        rows("orders", "o", "ts")
            .join(&rows("customers", "c", "since"), same("window_start") & same("window_end"))
            .select([col("id"), col("name")]),
        "SELECT id, name FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' SECOND)) AS o
         JOIN TABLE(TUMBLE(TABLE customers, DESCRIPTOR(since), INTERVAL '5' SECOND)) AS c
         ON o.window_start = c.window_start AND o.window_end = c.window_end",
    ));
    cases
}

pub fn joins() -> Vec<Case> {
    let (customers, on) = (Table::from_path("customers"), col("customer").is_equal(col("cid")));
    let recent = col("ts").between(col("since"), col("since") + lit(10).seconds());
    let joins = [
        (orders().join(&customers, on.clone()), "JOIN customers ON customer = cid"),
        (orders().left_outer_join(&customers, on.clone()), "LEFT JOIN customers ON customer = cid"),
        (orders().right_outer_join(&customers, on.clone()), "RIGHT JOIN customers ON customer = cid"),
        (orders().full_outer_join(&customers, on.clone()), "FULL JOIN customers ON customer = cid"),
        (orders().cross_join(&customers).filter(on.clone()), "CROSS JOIN customers WHERE customer = cid"),
        (
            orders().join(&customers, on.and(recent)),
            "JOIN customers ON customer = cid AND ts BETWEEN since AND since + INTERVAL '10' SECOND",
        ),
        (
            orders().join_as_of("customers", col("ts"), on.clone()),
            "JOIN customers FOR SYSTEM_TIME AS OF ts ON customer = cid",
        ),
        (
            orders().left_outer_join_as_of("customers", col("ts"), on),
            "LEFT JOIN customers FOR SYSTEM_TIME AS OF ts ON customer = cid",
        ),
        (
            orders().join_lateral(call("unnest", [col("tags")]), &["name"]),
            "CROSS JOIN UNNEST(tags) AS t (name)",
        ),
        (
            orders().left_outer_join_lateral(call("UNNEST", [col("tags")]).alias("name"), &[]),
            "LEFT JOIN UNNEST(tags) AS t (name) ON TRUE",
        ),
    ];
    let mut cases = Vec::from_iter(joins.map(|(joined, sql)| {
        case(joined.select([col("id"), col("name")]), format!("SELECT id, name FROM orders {sql}"))
    }));
    let small = orders().named("o").filter(col("id").is_less(5));
    cases.push(case(
        small
            .join(&orders().named("c"), col("o").get("amount").is_equal(col("c").get("id")))
            .select([col("o").get("id"), col("c").get("amount")]),
        "SELECT o.id, c.amount FROM (SELECT * FROM orders WHERE id < 5) AS o
         JOIN orders AS c ON o.amount = c.id",
    ));
    cases.push(case(
        orders().filter(col("id").is_in_table(&customers.select([col("cid")]))).select([col("amount")]),
        "SELECT amount FROM orders WHERE id IN (SELECT cid FROM customers)",
    ));
    cases
}

pub fn sets() -> Vec<Case> {
    let (left, right) =
        (orders().select([col("amount")]), Table::from_path("customers").select([col("cid")]));
    let operations = [
        (left.union(&right), "UNION"),
        (left.union_all(&right), "UNION ALL"),
        (left.intersect(&right), "INTERSECT"),
        (left.intersect_all(&right), "INTERSECT ALL"),
        (left.minus(&right), "EXCEPT"),
        (left.minus_all(&right), "EXCEPT ALL"),
    ];
    let sql = |operator| format!("SELECT amount FROM orders {operator} SELECT cid FROM customers");
    let mut cases = Vec::from_iter(operations.map(|(table, operator)| case(table, sql(operator))));
    cases.push(case(
        left.union_all(&right).intersect(&right),
        format!("SELECT * FROM ({}) AS t INTERSECT SELECT cid FROM customers", sql("UNION ALL")),
    ));
    cases.push(case(
        left.minus(&left.minus(&right)),
        format!("SELECT amount FROM orders EXCEPT SELECT * FROM ({}) AS t", sql("EXCEPT")),
    ));
    cases
}
