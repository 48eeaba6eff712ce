"""Runs a real HDFS for a benchmark."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from engines import SERVICES
from measure import run
from service import running

SCRIPTS = SERVICES / "hadoop"


@dataclass(frozen=True)
class Hdfs:
    """A running HDFS."""

    url: str
    data: str

    def put(self, local: Path, path: str) -> None:
        """Copies a file or folder with Hadoop's own client, in blocks of the usual size."""
        run([SCRIPTS / "tool.sh", self.data, "dfs", "-Ddfs.blocksize=128m", "-put", local, path])


@contextmanager
def running_hdfs() -> Iterator[Hdfs]:
    with running("hadoop", "1") as endpoints:
        yield Hdfs(endpoints["namenode"], endpoints["data"])
