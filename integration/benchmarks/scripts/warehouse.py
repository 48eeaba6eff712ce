"""Runs the statements of an ordinary warehouse that TPC-H lacks, beside DuckDB and Polars.

They are joins on ranges and on OR, correlated subqueries, moving frames and aggregates that keep their
values. Each returns a small summary.
"""

from warehouse_data import SETUP, tables
from warehouse_joins import JOINS, SUBQUERIES
from workload import Statement, Workload
from workload_runs import main

WEEK = "PARTITION BY user_id ORDER BY ts RANGE BETWEEN INTERVAL '7' DAY PRECEDING AND CURRENT ROW"
SEVERAL = ["SUM(amount)", "COUNT(*)", "MIN(latency)", "MAX(latency)", "AVG(latency)"]
# Polars' fastest moving sums do not take decimals, so they add cents.
POLARS_CENTS = "col('amount').to_physical().cast(pl.Int64)"
POLARS_MONEY = ".cast(pl.Decimal(38, 2)) / 100"
POLARS_WEEKS = "sort('user_id', 'ts').rolling('ts', period='7d', closed='both', group_by='user_id')"


def moving(window: str, *aggregates: str, table: str = "events") -> str:
    """Returns a query for the sum of each aggregate over the frames of all rows."""
    columns = ", ".join(f"{aggregate} OVER w AS a{k}" for k, aggregate in enumerate(aggregates))
    sums = ", ".join(f"SUM(a{k}) AS s{k}" for k in range(len(aggregates)))
    return f"SELECT {sums} FROM (SELECT {columns} FROM {table} WINDOW w AS ({window})) AS frames"


def spread(name: str, keys: str) -> Statement:
    return Statement(
        name,
        f"""SELECT COUNT(*) AS n, SUM(p50) AS p50s, SUM(p95) AS p95s, SUM(deviation) AS deviations
        FROM (SELECT PERCENTILE(latency, 0.5) AS p50, PERCENTILE(latency, 0.95) AS p95,
            STDDEV_SAMP(latency) AS deviation
          FROM events GROUP BY {keys}) AS g""",
    )


def distinct_users(name: str, key: str) -> Statement:
    return Statement(
        name,
        f"""SELECT {key}, COUNT(DISTINCT user_id) AS users FROM events
        GROUP BY {key} ORDER BY users DESC, {key} LIMIT 20""",
    )


FRAMES = [
    Statement(
        "frame-range-sum",
        moving(WEEK, "SUM(amount)"),
        polars=f"""events.select(
            {POLARS_CENTS}.rolling_sum_by('ts', '7d', closed='both').over('user_id').sum(){POLARS_MONEY})""",
    ),
    Statement(
        "frame-range-several",
        moving(WEEK, *SEVERAL),
        polars=f"""events.{POLARS_WEEKS}
            .agg(a0=col('amount').sum(), a1=pl.len().cast(pl.Int64), a2=col('latency').min(),
                a3=col('latency').max(), a4=col('latency').mean())
            .select(col('^a[0-4]$').sum())""",
    ),
    Statement(
        "frame-range-distinct",
        moving(WEEK, "COUNT(DISTINCT discount)", table="orders"),
        polars=f"""orders.{POLARS_WEEKS}
            .agg(col('discount').n_unique()).select(col('discount').cast(pl.Int64).sum())""",
    ),
    Statement(
        "frame-rows-several",
        moving("PARTITION BY user_id ORDER BY ts ROWS BETWEEN 9 PRECEDING AND CURRENT ROW", *SEVERAL),
        polars=f"""events.sort('ts').select(
            a0={POLARS_CENTS}.rolling_sum(10, min_samples=1).over('user_id').sum(){POLARS_MONEY},
            a1=(pl.int_range(pl.len()) + 1).clip(upper_bound=10).over('user_id').sum(),
            a2=col('latency').rolling_min(10, min_samples=1).over('user_id').sum(),
            a3=col('latency').rolling_max(10, min_samples=1).over('user_id').sum(),
            a4=col('latency').rolling_mean(10, min_samples=1).over('user_id').sum())""",
    ),
    Statement(
        "frame-rows-wide",
        moving(
            "PARTITION BY country ORDER BY ts ROWS BETWEEN 500 PRECEDING AND 500 FOLLOWING",
            "MIN(latency)",
            "MAX(latency)",
            "STDDEV_SAMP(latency)",
        ),
        polars="""events.sort('ts').select(
                a0=col('latency').rolling_min(1001, min_samples=1, center=True).over('country').sum(),
                a1=col('latency').rolling_max(1001, min_samples=1, center=True).over('country').sum(),
                a2=col('latency').rolling_std(1001, min_samples=2, center=True).over('country').sum())""",
    ),
    Statement(
        "sessions",
        """SELECT COUNT(*) AS n, MAX(steps) AS longest, MAX(spent) AS dearest
        FROM (SELECT COUNT(*) AS steps, SUM(amount) AS spent
          FROM (SELECT user_id, amount,
              SUM(is_first) OVER (PARTITION BY user_id ORDER BY ts ROWS UNBOUNDED PRECEDING) AS session_id
            FROM (SELECT user_id, ts, amount,
                CASE WHEN ts <= LAG(ts) OVER (PARTITION BY user_id ORDER BY ts) + INTERVAL '30' MINUTE
                  THEN 0 ELSE 1 END AS is_first
              FROM events) AS marked) AS numbered
          GROUP BY user_id, session_id) AS sessions""",
        polars="""events.sort('user_id', 'ts')
            .group_by((col('user_id').ne_missing(col('user_id').shift())
                | (col('ts').diff() > pl.duration(minutes=30))).cum_sum())
            .agg(steps=pl.len(), spent=col('amount').sum())
            .select(pl.len(), col('steps', 'spent').max())""",
    ),
]

AGGREGATES = [
    spread("percentile-few", "country, device"),
    spread("percentile-many", "page, device"),
    distinct_users("distinct-few", "country"),
    distinct_users("distinct-many", "page"),
    Statement(
        "listagg",
        """SELECT COUNT(*) AS n, SUM(CAST(CHAR_LENGTH(pages) AS BIGINT)) AS chars,
          MAX(CHAR_LENGTH(pages)) AS longest
        FROM (SELECT LISTAGG(page, ',') AS pages FROM events GROUP BY user_id) AS g""",
    ),
]
WORKLOAD = Workload(
    "warehouse",
    "Range joins, subqueries and frames",
    5_000_000,
    tables,
    [*JOINS, *SUBQUERIES, *FRAMES, *AGGREGATES],
    SETUP,
)

if __name__ == "__main__":
    main(WORKLOAD, __doc__)
