"""Makes the commands that run a Nexmark query on a Kafka topic, with the same script for both engines."""

import re
import uuid
from dataclasses import dataclass
from pathlib import Path

from engines import JAVA, SERVICES, Engines
from measure import run
from stream_topics import NEXMARK, Topics

ENGINES = ("Thalweg", "Flink")
# Flink cannot plan q6, and cannot look q13's rows up in a file. The answer of q12 depends on the clock.
QUERIES = [f"q{number}" for number in range(24) if number not in (6, 12, 13)]
CHECKPOINT_INTERVAL_S = 10
BLACKHOLE = "'connector' = 'blackhole'"


@dataclass(frozen=True)
class Jobs:
    """The engines, the broker, and a folder for scripts and checkpoints."""

    engines: Engines
    topics: Topics
    folder: Path

    def kafka(self, topic: str, record_format: str) -> str:
        """Returns the options of a table."""
        return f"""'connector' = 'kafka', 'topic' = '{topic}', 'format' = '{record_format}',
            'properties.bootstrap.servers' = '{self.topics.servers}'"""

    def script(self, engine: str, query: str, topic: str, sink: str, *, is_bounded: bool) -> Path:
        """Writes a script whose consumer group has the engine's name."""
        source = f"""{self.kafka(topic, "json")}, 'properties.group.id' = '{engine}',
            'scan.startup.mode' = 'earliest-offset',
            'scan.bounded.mode' = '{"latest-offset" if is_bounded else "unbounded"}'"""
        tables = re.sub(r"'connector' = 'nexmark'[^)]*", source, (NEXMARK / "tables.sql").read_text())
        select = (NEXMARK / f"{query}.sql").read_text()
        text = re.sub(r"--.*", "", f"{tables} CREATE TABLE answers WITH ({sink}) AS {select}")
        file = self.folder / f"{uuid.uuid4().hex}.sql"
        file.write_text("".join(f"{statement}\n;\n" for statement in text.split(";")))
        return file

    def thalweg(self, script: Path) -> list[str | Path]:
        return [self.engines.binary, "sql", "-f", script, *(f"-D{option}" for option in self._options())]

    def flink(self, *arguments: str | Path) -> list[str | Path]:
        """Takes options and scripts. Flink has its fastest usual settings: heap state and object reuse."""
        classes = run([SERVICES / "flink/local.sh"]).output.strip()
        java = [*JAVA, "-Xmx8g", "-XX:+UseParallelGC", f"-Djava.io.tmpdir={self.folder}", "-cp", classes]
        return [*java, "RunTimed", *self._options(), "pipeline.object-reuse=true", *arguments]

    def _options(self) -> list[str]:
        return [
            "execution.runtime-mode=streaming",
            f"parallelism.default={self.engines.threads}",
            f"execution.checkpointing.interval={CHECKPOINT_INTERVAL_S}s",
            f"execution.checkpointing.dir=file://{self.folder}/checkpoints",
            "restart-strategy.type=none",
        ]
