"""The streams of `growth.py`. Each returns a number `x`, in rows that grow at most as its input does."""

from growth_case import Case

BOUNDS = "window_start, window_end"
HOUR = "INTERVAL '1' HOUR"
STEP = "INTERVAL '5' SECOND"
SUMS = "(SELECT k, id / 2 AS pair, SUM(v) AS v FROM s GROUP BY k, id / 2)"
# Two keys that get all rows, or a new key for every four rows.
KEYS = {"hot": "MOD(id, 2)", "many": "id / 4"}


def windows(function: str, lengths: str, table: str = "s") -> str:
    return f"TABLE({function}(TABLE {table}, DESCRIPTOR(ts), {lengths}))"


def by_window(call: str, rows: str) -> str:
    return f"SELECT {call} AS x FROM {rows} GROUP BY k, {BOUNDS}"


def top(count: int, order: str, rows: str = "s", by: str = "k") -> str:
    rank = f"ROW_NUMBER() OVER (PARTITION BY {by} ORDER BY {order})"
    return f"SELECT v AS x FROM (SELECT *, {rank} AS n FROM {rows}) WHERE n <= {count}"


def over(call: str, frame: str = "") -> str:
    return f"SELECT {call} OVER (PARTITION BY k ORDER BY ts {frame}) AS x FROM s"


def join(kind: str, condition: str = "TRUE", left: str = "s", right: str = "s") -> str:
    value = "COALESCE(a.v, 1) + COALESCE(b.v, 2)"
    return f"SELECT {value} AS x FROM {left} AS a {kind} JOIN {right} AS b ON a.k = b.id AND {condition}"


def cases(key: str) -> list[Case]:
    # A key is in the result of each window that has one of its rows, so many keys get short windows.
    size = HOUR if key == "hot" else "INTERVAL '10' SECOND"
    tumble = windows("TUMBLE", STEP)
    hours = f"(SELECT * FROM {windows('TUMBLE', HOUR)})"
    near = f"a.ts BETWEEN b.ts - {HOUR} AND b.ts + {HOUR}"
    queries = {
        "aggregate": "SELECT COUNT(DISTINCT v) + MAX(v) AS x FROM s GROUP BY k",
        "aggregate-changes": f"SELECT MIN(v) + SUM(v) AS x FROM {SUMS} GROUP BY ROLLUP (k)",
        "tumble": by_window("SUM(v)", tumble),
        "hop": by_window("COUNT(DISTINCT v)", windows("HOP", f"{STEP}, {size}")),
        "cumulate": by_window("COUNT(DISTINCT v) + MAX(v)", windows("CUMULATE", f"{STEP}, {size}")),
        "session": by_window("COUNT(DISTINCT v)", windows("SESSION", HOUR, "s PARTITION BY k")),
        "top": top(100, "v DESC"),
        "top-changes": top(10, "v DESC", SUMS),
        "top-window": top(3, "v DESC", tumble, f"k, {BOUNDS}"),
        "deduplicate": top(1, "ts DESC"),
        "over-range": over("MAX(v)", f"RANGE BETWEEN {HOUR} PRECEDING AND CURRENT ROW"),
        "over-number": over("ROW_NUMBER()"),
        "over-ahead": over("LEAD(v)"),
        "join": join("LEFT"),
        "join-interval": join("INNER", near),
        "join-interval-outer": join("FULL", near),
        "join-window": join(
            "LEFT", "a.window_start = b.window_start AND a.window_end = b.window_end", hours, hours
        ),
        "join-temporal": """SELECT a.v + b.v AS x
            FROM s AS a JOIN latest FOR SYSTEM_TIME AS OF a.ts AS b ON a.k = b.k""",
        "join-lookup": join(
            "LEFT", left="(SELECT *, PROCTIME() AS pt FROM s)", right="stored FOR SYSTEM_TIME AS OF a.pt"
        ),
        "pattern": f"""SELECT x FROM s MATCH_RECOGNIZE (
            PARTITION BY k ORDER BY ts MEASURES A.v + B.id AS x AFTER MATCH SKIP PAST LAST ROW
            PATTERN (A M*? B) WITHIN {HOUR} DEFINE A AS A.v < 100000, B AS B.v > 990000)""",
    }
    if key == "hot":
        # A call that looks ahead recomputes its partition for each batch, as the manual says.
        del queries["over-ahead"]
    return [Case(f"{name}-{key}", sql) for name, sql in queries.items()]


def key_of(case: Case) -> str:
    """Returns the expression of the column `k`."""
    return KEYS["hot" if case.name.endswith("-hot") else "many"]


FILTER = Case("filter", "SELECT v AS x FROM s WHERE v > 5")
STREAMS = [
    FILTER,
    Case("unnest", "SELECT x FROM s CROSS JOIN UNNEST(ARRAY[k, v]) AS u (x)"),
    Case("sort", "SELECT v AS x FROM s ORDER BY ts"),
    *(case for key in KEYS for case in cases(key)),
]
