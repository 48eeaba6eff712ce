"""Writes Nexmark's events to a real Kafka, at once or in real time, and reads what the engines wrote."""

import tempfile
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from engines import SERVICES, Engines

NEXMARK = SERVICES.parent / "nexmark"
PARTITIONS = 2
# A paced producer sends the events of each hundredth of a second together.
TICKS_PER_SECOND = 100
TIMEOUT_S = 60


def generate(engines: Engines, count: int, rate: int) -> Iterator[bytes]:
    """Yields JSON records in order. `rate` is their number in a second of event time."""
    tables = (NEXMARK / "tables.sql").read_text().replace("${EVENTS}", str(count))
    with tempfile.TemporaryDirectory() as folder:
        engines.thalweg(
            f"""{tables.replace("${RATE}", str(rate))}
            CREATE TABLE records WITH ('connector' = 'filesystem', 'format' = 'json', 'path' = '{folder}',
                'sink.rolling-policy.file-size' = '100gb')
            AS {(NEXMARK / "events.sql").read_text()};""",
            "parallelism.default=1",
        )
        (file,) = Path(folder).glob("part*")
        with file.open("rb") as lines:
            yield from (line.rstrip() for line in lines)


class Topics:
    """The clients of one broker."""

    def __init__(self, servers: str) -> None:
        self.servers = servers
        self._admin = AdminClient({"bootstrap.servers": servers})
        self._producer = Producer({"bootstrap.servers": servers})

    def create(self) -> str:
        """Returns the name of a new topic, whose records carry the time of their arrival."""
        name = uuid.uuid4().hex
        topic = NewTopic(name, PARTITIONS, config={"message.timestamp.type": "LogAppendTime"})
        self._admin.create_topics([topic])[name].result()
        return name

    def delete(self, topic: str) -> None:
        self._admin.delete_topics([topic])[topic].result()

    def send(self, topic: str, records: Sequence[bytes]) -> None:
        """Spreads the records over the partitions, and waits until the broker has them."""
        for number, record in enumerate(records):
            self._producer.produce(topic, record, partition=number % PARTITIONS)
        if self._producer.flush(TIMEOUT_S):
            raise SystemExit(f"Kafka took no records for {TIMEOUT_S} s")

    def send_paced(self, topic: str, ticks: Iterator[list[bytes]]) -> Iterator[float]:
        """Sends one list of records for each tick, and yields the time at which it did."""
        begun = time.time()
        for number, records in enumerate(ticks):
            time.sleep(max(0, begun + number / TICKS_PER_SECOND - time.time()))
            sent = time.time()
            self.send(topic, records)
            yield sent

    def committed(self, topic: str, group: str) -> int:
        """Returns how many records the last checkpoint of the group's job had read."""
        consumer = Consumer({"bootstrap.servers": self.servers, "group.id": group})
        offsets = consumer.committed([TopicPartition(topic, p) for p in range(PARTITIONS)], TIMEOUT_S)
        consumer.close()
        return sum(max(0, partition.offset) for partition in offsets)

    def drain(self, topic: str) -> Iterator[tuple[float, bytes]]:
        """Yields the arrival time and the value of each record, and then deletes the topic."""
        consumer = Consumer(
            {"bootstrap.servers": self.servers, "group.id": topic, "enable.partition.eof": True}
        )
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        ended = 0
        while ended < PARTITIONS:
            message = consumer.poll(TIMEOUT_S)
            if message is None:
                raise SystemExit(f"Kafka sent no records for {TIMEOUT_S} s")
            error = message.error()
            if error is None:
                yield message.timestamp()[1] / 1000, message.value() or b""
            elif error.code() == KafkaError._PARTITION_EOF:
                ended += 1
            else:
                raise SystemExit(f"cannot read `{topic}`: {error}")
        consumer.close()
        self.delete(topic)
