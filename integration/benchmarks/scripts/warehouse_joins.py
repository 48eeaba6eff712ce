"""The warehouse's joins and subqueries, whose conditions are more than equalities."""

from workload import Statement

IN_NETWORK = "h.ip BETWEEN g.lo AND g.hi"
POLARS_IN_NETWORK = "col('ip') >= col('lo'), col('ip') <= col('hi')"
POLARS_PAIRS = f"hits.join_where(networks, {POLARS_IN_NETWORK})"
# The cast hides the equality, on which Polars would join and then compare all pairs of a country.
POLARS_KEY_PAIRS = f"{POLARS_PAIRS}.filter((col('country') != col('country_right')).cast(pl.Int8) == 0)"
NEAR_ALARM = "h.ts BETWEEN a.raised - INTERVAL '30' SECOND AND a.raised + INTERVAL '30' SECOND"
POLARS_BANDS = """alarms.with_columns(
    since=col('raised') - pl.duration(seconds=30), until=col('raised') + pl.duration(seconds=30))"""
POLARS_IN_BAND = "col('ts') >= col('since'), col('ts') <= col('until')"
SAME_PERSON = "a.id = m.id OR a.name = m.name"
POLARS_SAME_PERSON = """pl.concat([
    accounts.join(members, on='id').select('id', 'member_id'),
    accounts.join(members, on='name').filter(col('id').ne_missing(col('id_right'))).select('id', 'member_id')
])"""
ORDER_SUMS = "SELECT COUNT(*) AS n, SUM(o.total) AS totals FROM orders AS o"
POLARS_ORDER_SUMS = "select(pl.len(), col('total').sum())"


def range_join(name: str, join: str, polars: str) -> Statement:
    return Statement(
        name,
        f"""SELECT COUNT(*) AS n, COUNT(g.network_id) AS matched, SUM(h.size) AS sizes,
          SUM(g.network_id) AS ids
        FROM hits AS h {join}""",
        polars=f"""{polars}
            .select(pl.len(), col('network_id').count(), col('size').sum(), ids=col('network_id').sum())""",
    )


def range_filter(name: str, test: str, how: str) -> Statement:
    return Statement(
        name,
        f"""SELECT COUNT(*) AS n, SUM(h.size) AS sizes FROM hits AS h
        WHERE {test} (SELECT 1 FROM networks AS g WHERE {IN_NETWORK})""",
        polars=f"""hits.join({POLARS_PAIRS}, on='hit_id', how='{how}')
            .select(pl.len(), col('size').sum())""",
    )


def band_join(name: str, kind: str) -> Statement:
    return Statement(
        name,
        f"""SELECT COUNT(*) AS n, SUM(a.alarm_id) AS ids, SUM(h.size) AS sizes
        FROM alarms AS a {kind} JOIN hits AS h ON {NEAR_ALARM}""",
        polars=f"""{POLARS_BANDS}.join_where(hits, {POLARS_IN_BAND}, how='{kind.lower()}')
            .select(pl.len(), col('alarm_id').sum(), col('size').sum())""",
    )


JOINS = [
    range_join("range-join", f"JOIN networks AS g ON {IN_NETWORK}", POLARS_PAIRS),
    range_join(
        "range-left",
        f"LEFT JOIN networks AS g ON {IN_NETWORK}",
        f"hits.join_where(networks, {POLARS_IN_NETWORK}, how='left')",
    ),
    range_filter("range-semi", "EXISTS", "semi"),
    range_filter("range-anti", "NOT EXISTS", "anti"),
    range_join(
        "range-key-join", f"JOIN networks AS g ON h.country = g.country AND {IN_NETWORK}", POLARS_KEY_PAIRS
    ),
    range_join(
        "range-key-left",
        f"LEFT JOIN networks AS g ON h.country = g.country AND {IN_NETWORK}",
        f"hits.join({POLARS_KEY_PAIRS}.select('hit_id', 'network_id'), on='hit_id', how='left')",
    ),
    Statement(
        "range-overlap",
        """SELECT COUNT(*) AS n, SUM(a.alarm_id) AS alarm_ids, SUM(c.campaign_id) AS campaign_ids
        FROM alarms AS a JOIN campaigns AS c ON a.raised < c.closed AND c.opened < a.cleared""",
        polars="""alarms.join_where(campaigns, col('raised') < col('closed'), col('cleared') > col('opened'))
            .select(pl.len(), col('alarm_id').sum(), col('campaign_id').sum())""",
    ),
    band_join("band-join", "INNER"),
    band_join("band-left", "LEFT"),
    Statement(
        "band-key-semi",
        f"""{ORDER_SUMS}
        WHERE EXISTS (SELECT 1 FROM events AS e WHERE e.user_id = o.user_id
          AND e.ts BETWEEN o.ts - INTERVAL '1' HOUR AND o.ts + INTERVAL '1' HOUR)""",
        polars=f"""orders.sort('ts').join_asof(events.select('user_id', seen='ts').sort('seen'), left_on='ts',
                right_on='seen', by='user_id', strategy='nearest', tolerance='1h', check_sortedness=False)
            .drop_nulls('seen').{POLARS_ORDER_SUMS}""",
    ),
    Statement(
        "self-join",
        """SELECT COUNT(*) AS n, SUM(p.amount) AS amounts, MAX(v.latency) AS slowest
        FROM events AS p JOIN events AS v
          ON v.user_id = p.user_id AND v.ts >= p.ts - INTERVAL '1' HOUR AND v.ts < p.ts
        WHERE p.kind = 'purchase' AND v.kind = 'view'""",
    ),
    Statement(
        "or-join",
        f"""SELECT COUNT(*) AS n, SUM(a.id) AS ids, SUM(m.member_id) AS member_ids
        FROM accounts AS a JOIN members AS m ON {SAME_PERSON}""",
        polars=f"{POLARS_SAME_PERSON}.select(pl.len(), col('id').sum(), col('member_id').sum())",
    ),
    Statement(
        "or-left",
        f"""SELECT COUNT(*) AS n, SUM(a.id) AS ids, SUM(m.member_id) AS member_ids
        FROM accounts AS a LEFT JOIN members AS m ON {SAME_PERSON}""",
        polars=f"""accounts.join({POLARS_SAME_PERSON}, on='id', how='left')
            .select(pl.len(), col('id').sum(), col('member_id').sum())""",
    ),
    Statement(
        "or-semi",
        f"""SELECT COUNT(*) AS n, SUM(a.id) AS ids FROM accounts AS a
        WHERE EXISTS (SELECT 1 FROM members AS m WHERE {SAME_PERSON})""",
        polars="""pl.concat([
                accounts.join(members, on='id', how='semi'),
                accounts.join(members, on='id', how='anti').join(members, on='name', how='semi')
            ]).select(pl.len(), col('id').sum())""",
    ),
]

SUBQUERIES = [
    Statement(
        "subquery-max",
        f"""{ORDER_SUMS}
        WHERE o.total > (SELECT MAX(b.total) FROM orders AS b WHERE b.user_id = o.user_id AND b.ts < o.ts)""",
        polars=f"""orders.sort('ts').join_asof(
                orders.sort('ts').select('user_id', 'ts', most=col('total').cum_max().over('user_id')),
                on='ts', by='user_id', allow_exact_matches=False, check_sortedness=False)
            .filter(col('total') > col('most')).{POLARS_ORDER_SUMS}""",
    ),
    Statement(
        "subquery-count",
        """SELECT SUM(earlier) AS n, MAX(earlier) AS most
        FROM (SELECT (SELECT COUNT(*) FROM campaigns AS c WHERE c.opened <= a.raised) AS earlier
          FROM alarms AS a) AS counts""",
        polars="""alarms.sort('raised')
            .join_asof(campaigns.sort('opened').with_row_index('k', 1), left_on='raised', right_on='opened')
            .select(col('k').cast(pl.Int64).sum(), most=col('k').max())""",
    ),
    Statement(
        "subquery-exists",
        f"""{ORDER_SUMS}
        WHERE NOT EXISTS (SELECT 1 FROM orders AS b
          WHERE b.user_id = o.user_id AND b.ts > o.ts AND b.total > o.total)""",
    ),
    Statement(
        "not-in",
        f"{ORDER_SUMS} WHERE o.coupon NOT IN (SELECT b.coupon FROM orders AS b WHERE b.discount > 20)",
    ),
    Statement(
        "not-in-correlated",
        f"""{ORDER_SUMS}
        WHERE o.coupon NOT IN (SELECT b.coupon FROM orders AS b
          WHERE b.user_id = o.user_id AND b.total > 500)""",
        polars=f"""orders
            .join(large := orders.filter(col('total') > 500), on=['user_id', 'coupon'], how='anti')
            .join(large.group_by('user_id').agg(has_null=col('coupon').is_null().any()),
                on='user_id', how='left')
            .filter(col('has_null').is_null() | (~col('has_null') & col('coupon').is_not_null()))
            .{POLARS_ORDER_SUMS}""",
    ),
]
