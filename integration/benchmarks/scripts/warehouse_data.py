"""Generates the tables of a shop's warehouse.

All tables and the time that they span grow with the number of events, so the output of each join grows in
proportion. The comments give the sizes at 5 M events, which span 87 days.
"""

SETUP = """
CREATE MACRO moment(micros) AS TIMESTAMP '2024-01-01' + to_microseconds(micros);
CREATE MACRO money(cents) AS (cents * 0.01)::DECIMAL(10, 2);
CREATE MACRO country(k) AS chr(65 + (k // 26)::INT) || chr(65 + (k % 26)::INT);
CREATE MACRO person(k) AS 'customer-' || lower(hex(pick(k, 0, 1099511627776)));
"""
EVENT_GAP_MICROS = 1_500_000
NETWORK_SPACING = 40_000


def tables(rows: int) -> dict[str, str]:
    users, networks, accounts = rows // 50, rows * 9 // 500, rows // 25
    span = rows * EVENT_GAP_MICROS
    return {
        # 5 M in the order of time, without ties. Each of 100,000 users has bursts of about four events.
        "events": f"""
            SELECT i AS event_id, skewed(i // 512 * 128 + pick(i, 1, 128), 2, {users}, 1.5) AS user_id,
              moment(i * {EVENT_GAP_MICROS} + pick(i, 3, {EVENT_GAP_MICROS})) AS ts,
              CASE pick(i, 4, 10) WHEN 0 THEN 'purchase' WHEN 1 THEN 'cart' WHEN 2 THEN 'search'
                ELSE 'view' END AS kind,
              country(skewed(user_id, 5, 200, 3)) AS country,
              ['phone', 'desktop', 'tablet', 'tv'][1 + skewed(i, 6, 4, 2)] AS device,
              '/catalog/item-' || skewed(i, 7, {rows // 500}, 3) AS page,
              money(100 + skewed(i, 8, 50000, 3)) AS amount,
              round(5 - 80 * ln(1 - uniform(i, 9)), 3) AS latency
            FROM range({rows}) t(i)""",
        # 1 M. The coupon is NULL unless the order has a discount.
        "orders": f"""
            SELECT i AS order_id, skewed(i, 10, {users}, 1.5) AS user_id, moment(pick(i, 11, {span})) AS ts,
              country(skewed(user_id, 5, 200, 3)) AS country, money(500 + skewed(i, 12, 90000, 3)) AS total,
              if(pick(i, 13, 10) < 7, 1 + pick(i, 14, 30), 0)::INT AS discount,
              if(discount > 0, pick(i, 15, {rows // 10}), NULL) AS coupon
            FROM range({rows // 5}) t(i)""",
        # 90,000 ranges of addresses, in no order and with gaps between them.
        "networks": f"""
            SELECT i AS network_id, i * {NETWORK_SPACING} AS lo,
              lo + {NETWORK_SPACING - 1} - skewed(i, 16, {NETWORK_SPACING}, 4) AS hi,
              country(pick(i, 17, 200)) AS country
            FROM range({networks}) t(i) ORDER BY bits(i, 18)""",
        # 300,000. Most have the country of their network.
        "hits": f"""
            SELECT i AS hit_id, pick(i, 19, {networks * NETWORK_SPACING}) AS ip,
              moment(pick(i, 20, {span})) AS ts, 200 + skewed(i, 21, 100000, 4) AS size,
              country(pick(if(pick(i, 22, 10) < 9, ip // {NETWORK_SPACING}, i), 17, 200)) AS country
            FROM range({rows * 3 // 50}) t(i)""",
        # 30,000 of up to ten minutes.
        "alarms": f"""
            SELECT i AS alarm_id, moment(pick(i, 23, {span})) AS raised,
              raised + to_seconds(1 + skewed(i, 24, 600, 3)) AS cleared
            FROM range({rows * 3 // 500}) t(i)""",
        # 20,000 of up to two days, which overlap.
        "campaigns": f"""
            SELECT i AS campaign_id, country(pick(i, 25, 200)) AS country,
              moment(pick(i, 26, {span})) AS opened,
              opened + to_seconds(600 + skewed(i, 27, 172800, 8)) AS closed
            FROM range({rows // 250}) t(i)""",
        # 200,000.
        "accounts": f"SELECT i AS id, person(i) AS name FROM range({accounts}) t(i) ORDER BY bits(i, 28)",
        # 90,000, which match an account by id, by name, by both or not at all. Some have no id.
        "members": f"""
            SELECT i AS member_id, if(pick(i, 29, 20) > 0, pick(i, 30, {2 * accounts}), NULL) AS id,
              person(pick(i, if(pick(i, 31, 2) = 0, 30, 32), {2 * accounts})) AS name
            FROM range({networks}) t(i)""",
    }
