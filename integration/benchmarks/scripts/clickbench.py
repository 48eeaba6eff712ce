"""Runs 43 queries of the shapes of ClickBench on one table of page views, beside DuckDB and Polars.

ClickBench is by ClickHouse (https://github.com/ClickHouse/ClickBench). Its licence, CC BY-NC-SA 4.0, does
not fit this project's, so the table, its data and the statements here are our own. q0 to q42 use the same
operators as the queries in the same places there. The table has only the 25 columns that they name, and an
ORDER BY goes on to break ties. The figures are not comparable with the published ones.
"""

from clickbench_data import REFERRER_HASH, SETUP, URL_HASH, USER_ID, tables
from workload import Statement, Workload
from workload_runs import main


def select(columns: str, where: str = "", rest: str = "") -> str:
    return f"SELECT {columns} FROM page_views{f' WHERE {where}' if where else ''} {rest}".strip()


def top(keys: str, aggregates: str, where: str = "", offset: int = 0) -> str:
    """Returns a query for the ten groups with the largest `n`. A key can have an alias."""
    expressions = ", ".join(key.rpartition(" AS ")[0] or key for key in keys.split(", "))
    names = ", ".join(key.rpartition(" AS ")[2] for key in keys.split(", "))
    limit = f"LIMIT 10 OFFSET {offset}" if offset else "LIMIT 10"
    return select(f"{keys}, {aggregates}", where, f"GROUP BY {expressions} ORDER BY n DESC, {names} {limit}")


def longest(key: str, text: str, more: str = "") -> str:
    """Returns a query for the large groups with the longest texts. It keeps some groups of a small table."""
    return f"""SELECT k, AVG(CAST(CHAR_LENGTH({text}) AS DOUBLE)) AS chars, COUNT(*) AS n{more}
        FROM ({select(f"{key} AS k, {text}", f"{text} <> ''")}) AS v
        GROUP BY k HAVING COUNT(*) > 100 ORDER BY chars DESC, k LIMIT 25"""


def one_site(first_day: int = 1, last_day: int = 31) -> str:
    days = f"view_date BETWEEN DATE '2024-03-{first_day:02}' AND DATE '2024-03-{last_day:02}'"
    return f"site_id = 5 AND {days} AND is_reload = 0"


VIEWS = "COUNT(*) AS n"
USERS = "COUNT(DISTINCT user_id)"
ADS = "SUM(CAST(ad_network AS BIGINT)) AS ads"
WIDTH = "AVG(CAST(screen_width AS DOUBLE)) AS width"
VIEW_FIGURES = f"{VIEWS}, SUM(CAST(is_reload AS BIGINT)) AS reloads, {WIDTH}"
SEARCHES = "phrase <> ''"
FROM_PORTAL = "url LIKE '%portal%'"
COUNTED = "is_excluded = 0"
HOST = r"^https?://(?:www[.])?([^/]+)/.*$"
WIDTH_SUMS = ", ".join(f"SUM(CAST(screen_width AS BIGINT) + {k}) AS s{k}" for k in range(90))
SOURCE = "CASE WHEN search_engine = 0 AND ad_network = 0 THEN referrer ELSE '' END AS came_from"
MINUTE = "FLOOR(view_time TO MINUTE)"

STATEMENTS = [
    Statement("q0", select(VIEWS)),
    Statement("q1", select(VIEWS, "ad_network <> 0")),
    Statement("q2", select(f"{ADS}, {VIEWS}, {WIDTH}")),
    Statement("q3", select("AVG(CAST(user_id AS DOUBLE))")),
    Statement("q4", select(USERS)),
    Statement("q5", select("COUNT(DISTINCT phrase)")),
    Statement("q6", select("MIN(view_date) AS earliest, MAX(view_date) AS latest")),
    Statement(
        "q7",
        select(f"ad_network, {VIEWS}", "ad_network <> 0", "GROUP BY ad_network ORDER BY n DESC, ad_network"),
    ),
    Statement("q8", top("region_id", f"{USERS} AS n")),
    Statement("q9", top("region_id", f"{ADS}, {VIEWS}, {WIDTH}, {USERS} AS users")),
    Statement("q10", top("phone_model", f"{USERS} AS n", "phone_model <> ''")),
    Statement("q11", top("phone_vendor, phone_model", f"{USERS} AS n", "phone_model <> ''")),
    Statement("q12", top("phrase", VIEWS, SEARCHES)),
    Statement("q13", top("phrase", f"{USERS} AS n", SEARCHES)),
    Statement("q14", top("search_engine, phrase", VIEWS, SEARCHES)),
    Statement("q15", top("user_id", VIEWS)),
    Statement("q16", top("user_id, phrase", VIEWS)),
    Statement(
        "q17", select(f"user_id, phrase, {VIEWS}", rest="GROUP BY user_id, phrase LIMIT 10"), compared=[]
    ),
    Statement("q18", top("user_id, EXTRACT(MINUTE FROM view_time) AS m, phrase", VIEWS)),
    Statement("q19", select("user_id", f"user_id = {USER_ID}")),
    Statement("q20", select(VIEWS, FROM_PORTAL)),
    Statement("q21", top("phrase", f"MIN(url) AS first_url, {VIEWS}", f"{FROM_PORTAL} AND {SEARCHES}")),
    Statement(
        "q22",
        top(
            "phrase",
            f"MIN(url) AS first_url, MIN(title) AS first_title, {VIEWS}, {USERS} AS users",
            f"title LIKE '%Portal%' AND url NOT LIKE '%.portal.%' AND {SEARCHES}",
        ),
    ),
    Statement("q23", select("*", FROM_PORTAL, "ORDER BY view_time, view_id LIMIT 10")),
    Statement("q24", select("view_time, phrase", SEARCHES, "ORDER BY view_time LIMIT 10"), compared=[0]),
    Statement("q25", select("phrase", SEARCHES, "ORDER BY phrase LIMIT 10")),
    Statement("q26", select("phrase", SEARCHES, "ORDER BY view_time, phrase LIMIT 10")),
    Statement("q27", longest("site_id", "url")),
    Statement(
        "q28",
        longest(f"REGEXP_EXTRACT(referrer, '{HOST}', 1)", "referrer", ", MIN(referrer) AS first_referrer"),
        polars=f"""page_views.filter(col('referrer') != '')
            .group_by(k=col('referrer').str.extract('{HOST}', 1))
            .agg(chars=col('referrer').str.len_chars().mean(), n=pl.len(), first=col('referrer').min())
            .filter(col('n') > 100).sort('chars', 'k', descending=[True, False]).head(25)""",
    ),
    Statement("q29", select(WIDTH_SUMS)),
    Statement("q30", top("search_engine, ip", VIEW_FIGURES, SEARCHES)),
    Statement("q31", top("view_id, ip", VIEW_FIGURES, SEARCHES)),
    Statement("q32", top("view_id, ip", VIEW_FIGURES)),
    Statement("q33", top("url", VIEWS)),
    Statement("q34", top("'all' AS segment, url", VIEWS)),
    Statement("q35", top("ip, ip - 1 AS ip1, ip - 2 AS ip2, ip - 3 AS ip3", VIEWS)),
    Statement("q36", top("url", VIEWS, f"{one_site()} AND {COUNTED} AND url <> ''")),
    Statement("q37", top("title", VIEWS, f"{one_site()} AND {COUNTED} AND title <> ''")),
    Statement("q38", top("url", VIEWS, f"{one_site()} AND is_link <> 0 AND is_download = 0", offset=1000)),
    Statement(
        "q39", top(f"channel, search_engine, ad_network, {SOURCE}, url", VIEWS, one_site(), offset=1000)
    ),
    Statement(
        "q40",
        top(
            "url_hash, view_date",
            VIEWS,
            f"{one_site()} AND channel IN (-1, 4) AND referrer_hash = {REFERRER_HASH}",
            offset=100,
        ),
    ),
    Statement(
        "q41",
        top(
            "window_width, window_height",
            VIEWS,
            f"{one_site()} AND {COUNTED} AND url_hash = {URL_HASH}",
            offset=1000,
        ),
    ),
    Statement(
        "q42",
        select(
            f"{MINUTE} AS m, {VIEWS}",
            f"{one_site(14, 15)} AND {COUNTED}",
            f"GROUP BY {MINUTE} ORDER BY m LIMIT 10 OFFSET 1000",
        ),
    ),
]
WORKLOAD = Workload("clickbench", "Queries in the shape of ClickBench", 5_000_000, tables, STATEMENTS, SETUP)

if __name__ == "__main__":
    main(WORKLOAD, __doc__)
