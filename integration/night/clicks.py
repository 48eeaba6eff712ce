"""A Kafka stream into PostgreSQL: windows that are appended, and totals that are updated."""

import json
import random
import time
from functools import partial

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from hadoop_site import Site
from waiting import TIMEOUT_S
from workload import Input, Repeated, Workload, compare, wait_for_rows

PARTITIONS = 4
CLICKS_PER_TICK = 50

EXPECTED = {
    "windows": """SELECT epoch_ms(ms // 10000 * 10000), page, count(*), sum(price), count(DISTINCT visitor)
        FROM input GROUP BY ALL""",
    "visitors": "SELECT visitor, count(*), sum(price) FROM input GROUP BY ALL",
}


class Clicks(Workload):
    def __init__(self, site: Site, user: str, chance: random.Random) -> None:
        self._site = site
        self._chance = chance
        columns = {"ms": "BIGINT", "visitor": "INT", "page": "VARCHAR", "price": "DECIMAL(10, 2)"}
        self._input = Input(site.folder / "clicks.csv", columns)
        brokers = site.kafka.endpoint("bootstrap")
        settings: dict[str, str | int | float | bool] = {"bootstrap.servers": brokers, "log_level": 0}
        admin = AdminClient(settings)
        admin.create_topics([NewTopic("clicks", PARTITIONS)])["clicks"].result()
        self._producer = Producer({**settings, "enable.idempotence": True, "message.timeout.ms": 0})
        site.psql(
            """CREATE TABLE windows (began timestamp, page text, clicks bigint, price numeric(20, 2), visitors bigint);
            CREATE TABLE visitors (visitor int PRIMARY KEY, clicks bigint, price numeric(20, 2))"""
        )
        postgres = f"""'connector' = 'jdbc', 'url' = 'jdbc:postgresql://{site.postgres.endpoint("server")}/shop',
            'username' = 'alice', 'password' = 'alice-secret', 'sink.delivery-guarantee' = 'exactly-once'"""
        script = f"""
            CREATE TABLE clicks (ms BIGINT, visitor INT, page STRING, price DECIMAL(10, 2),
              clicked AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR clicked AS clicked - INTERVAL '1' SECOND)
            WITH ('connector' = 'kafka', 'topic' = 'clicks', 'format' = 'json',
              'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset');
            CREATE TABLE windows WITH ({postgres}, 'table-name' = 'windows');
            CREATE TABLE visitors WITH ({postgres}, 'table-name' = 'visitors');
            EXECUTE STATEMENT SET BEGIN
              INSERT INTO windows SELECT window_start, page, COUNT(*), SUM(price), COUNT(DISTINCT visitor)
              FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(clicked), INTERVAL '10' SECONDS))
              GROUP BY window_start, window_end, page;
              INSERT INTO visitors SELECT visitor, COUNT(*), SUM(price) FROM clicks WHERE visitor IS NOT NULL
              GROUP BY visitor;
            END"""
        self.stream = site.start_stream(user, "clicks", script)
        self._feed = Repeated(0.25, self._produce)

    def finish(self) -> None:
        self._feed.stop()
        # These end the last window.
        for partition in range(PARTITIONS):
            self._producer.produce("clicks", json.dumps({"ms": _now_ms() + 60_000}), partition=partition)
        if self._producer.flush(TIMEOUT_S):
            raise TimeoutError("Kafka has not taken all clicks")
        for table, query in EXPECTED.items():
            wait_for_rows(table, partial(self._site.psql, f"TABLE {table}"), self._input.query(query))

    def check(self) -> list[str]:
        return [
            compare(f"PostgreSQL's {table}", self._site.psql(f"TABLE {table}"), self._input.query(query))
            for table, query in EXPECTED.items()
        ]

    def _produce(self) -> None:
        chance = self._chance
        for _ in range(CLICKS_PER_TICK):
            click = {
                "ms": _now_ms(),
                "visitor": chance.randrange(5000),
                "page": f"/{chance.randrange(20)}",
                "price": chance.randrange(10_000) / 100,
            }
            self._input.add([list(click.values())])
            self._producer.produce("clicks", json.dumps(click), partition=chance.randrange(PARTITIONS))
        self._producer.poll(0)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
