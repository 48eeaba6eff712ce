"""The table and the form of the cases in `growth.py`."""

from workload import Statement

# A case returns a small summary, and the rows behind that summary grow in proportion to the table.
Case = Statement


def tables(rows: int) -> dict[str, str]:
    """Returns one table in no order, with keys of each distribution."""
    return {
        "t": f"""
            SELECT i AS id, 0::BIGINT AS one, if(i % 2 = 0, 0, i) AS hot, pick(i, 1, 8) AS few,
              i // 4 AS many, if(pick(i, 2, 10) > 0, i, NULL) AS sparse,
              TIMESTAMP '2024-01-01' + to_milliseconds(i * 1000 + pick(i, 3, 1000)) AS ts,
              (pick(i, 4, 1000000) * 0.01)::DECIMAL(10, 2) AS amount, uniform(i, 5) AS score,
              'name-' || i AS name, lpad(i::VARCHAR, 200, 'a long prefix ') AS body,
              [i, pick(i, 6, {rows}), pick(i, 7, 8)] AS tags
            FROM range({rows}) r(i) ORDER BY bits(i, 8)"""
    }
