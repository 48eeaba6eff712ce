"""Runs ten groupings and five joins of the shapes of the H2O benchmark, beside DuckDB and Polars.

The questions and the shape of the data are those of db-benchmark, by H2O.ai and DuckDB Labs
(https://github.com/duckdblabs/db-benchmark). Its code is under the Mozilla Public License 2.0, so the
statements and the generator here are our own. They read Parquet, and return a summary of every column of
the result. The figures are not comparable with the published ones.
"""

from workload import Statement, Workload
from workload_runs import main

# Both sides of a join have n keys, and share nine tenths of them. A prime scatters the keys.
SETUP = """
CREATE MACRO left_key(k, n) AS (1 + k * 2654435761 % (n + n // 10))::INT;
CREATE MACRO right_key(k, n) AS left_key(k + n // 10, n);
"""


def tables(rows: int) -> dict[str, str]:
    key_counts = [max(rows // 1_000_000, 10), max(rows // 1000, 10), rows]

    def joined(key: str, width: int, value: str, salt: int) -> str:
        """Rows in random order, with `width` keys as numbers and as text. The last key is unique."""
        *repeated, size = key_counts[:width]
        keys = [f"{key}(pick(i, {salt + k}, {n}), {n})" for k, n in enumerate(repeated)]
        numbers = (f"{each} AS id{k}" for k, each in enumerate([*keys, f"{key}(i, {size})"], 1))
        texts = (f"'id' || id{k + 1} AS id{k + 4}" for k in range(width))
        return f"""
            SELECT {", ".join([*numbers, *texts])}, round(100 * uniform(i, {salt + 2}), 6) AS {value}
            FROM (FROM range({size}) t(i) ORDER BY bits(i, {salt + 3}))"""

    return {
        "measurements": f"""
            SELECT 'id' || lpad((1 + pick(i, 0, 100))::TEXT, 3, '0') AS id1,
              'id' || lpad((1 + pick(i, 1, 100))::TEXT, 3, '0') AS id2,
              'id' || lpad((1 + pick(i, 2, {rows // 100}))::TEXT, 10, '0') AS id3,
              1 + pick(i, 3, 100)::INT AS id4, 1 + pick(i, 4, 100)::INT AS id5,
              1 + pick(i, 5, {rows // 100})::INT AS id6,
              1 + pick(i, 6, 5)::INT AS v1, 1 + pick(i, 7, 15)::INT AS v2, round(100 * uniform(i, 8), 6) AS v3
            FROM range({rows}) t(i)""",
        "facts": joined("left_key", 3, "v1", salt=10),
        "small": joined("right_key", 1, "v2", salt=20),
        "medium": joined("right_key", 2, "v2", salt=30),
        "big": joined("right_key", 3, "v2", salt=40),
    }


def summary(keys: str, values: list[str]) -> str:
    """Returns a select list that reads every column, so that no engine can leave one out."""
    maxima = [f"MAX({column}) AS max_{column}" for column in (*keys.split(", "), *values)]
    sums = [f"SUM(CAST({column} AS DOUBLE)) AS sum_{column}" for column in values]
    return ", ".join(["COUNT(*) AS n", *maxima, *sums])


def grouped(keys: str, *aggregates: str) -> str:
    named = {f"a{number}": aggregate for number, aggregate in enumerate(aggregates, 1)}
    columns = ", ".join(f"{aggregate} AS {name}" for name, aggregate in named.items())
    groups = f"SELECT {keys}, {columns} FROM measurements GROUP BY {keys}"
    return f"SELECT {summary(keys, list(named))} FROM ({groups}) AS g"


def join(kind: str, table: str, key: str) -> str:
    ids = {"small": (1, 4), "medium": (1, 2, 4, 5), "big": range(1, 7)}[table]
    others = {f"r{k}": f"r.id{k}" for k in ids if f"id{k}" != key}
    columns = ", ".join(f"{column} AS {name}" for name, column in others.items())
    pairs = f"SELECT f.*, {columns}, r.v2 FROM facts AS f {kind} JOIN {table} AS r ON f.{key} = r.{key}"
    return f"SELECT {summary(', '.join([ALL_KEYS, *others]), ['v1', 'v2'])} FROM ({pairs}) AS j"


def mean(column: str) -> str:
    return f"AVG(CAST({column} AS DOUBLE))"


ALL_KEYS = "id1, id2, id3, id4, id5, id6"
# Flink's SQL has no CORR.
R_SQUARED = (
    f"POWER({mean('v1 * v2')} - {mean('v1')} * {mean('v2')}, 2)"
    " / NULLIF(VAR_POP(CAST(v1 AS DOUBLE)) * VAR_POP(CAST(v2 AS DOUBLE)), 0)"
)

STATEMENTS = [
    Statement("group1", grouped("id1", "SUM(v1)")),
    Statement("group2", grouped("id1, id2", "SUM(v1)")),
    Statement("group3", grouped("id3", "SUM(v1)", "AVG(v3)")),
    Statement("group4", grouped("id4", mean("v1"), mean("v2"), "AVG(v3)")),
    Statement("group5", grouped("id6", "SUM(v1)", "SUM(v2)", "SUM(v3)")),
    Statement(
        "group6",
        grouped("id4, id5", "PERCENTILE(v3, 0.5)", "STDDEV_SAMP(v3)"),
        polars=f"""measurements.group_by('id4', 'id5').agg(a1=col('v3').median(), a2=col('v3').std())
            .sql('SELECT {summary("id4, id5", ["a1", "a2"])} FROM self')""",
    ),
    Statement("group7", grouped("id3", "MAX(v1) - MIN(v2)")),
    Statement(
        "group8",
        f"""SELECT {summary("id6", ["v3"])}
        FROM (SELECT id6, v3, ROW_NUMBER() OVER (PARTITION BY id6 ORDER BY v3 DESC) AS place
          FROM measurements) AS g
        WHERE place <= 2""",
        polars=f"""measurements.group_by('id6').agg(col('v3').top_k(2)).explode('v3')
            .sql('SELECT {summary("id6", ["v3"])} FROM self')""",
    ),
    Statement(
        "group9",
        grouped("id2, id4", R_SQUARED),
        duckdb=grouped("id2, id4", "NULLIF(POWER(CORR(v1, v2), 2), 'NaN')"),
        polars=f"""measurements.group_by('id2', 'id4').agg(a1=pl.corr('v1', 'v2'))
            .with_columns(col('a1').pow(2).fill_nan(None))
            .sql('SELECT {summary("id2, id4", ["a1"])} FROM self')""",
    ),
    Statement("group10", grouped(ALL_KEYS, "SUM(v3)", "COUNT(*)")),
    Statement("join1", join("INNER", "small", "id1")),
    Statement("join2", join("INNER", "medium", "id2")),
    Statement("join3", join("LEFT", "medium", "id2")),
    Statement("join4", join("INNER", "medium", "id5")),
    Statement("join5", join("INNER", "big", "id3")),
]
WORKLOAD = Workload("h2o", "Queries in the shape of H2O", 10_000_000, tables, STATEMENTS, SETUP)

if __name__ == "__main__":
    main(WORKLOAD, __doc__)
