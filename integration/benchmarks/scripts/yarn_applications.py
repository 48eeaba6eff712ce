"""Runs a real YARN and HDFS, and measures what an application's containers take."""

import json
import os
import threading
import time
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from hadoop import Hdfs
from measure import run
from service import running

USER = "alice"
SAMPLE_INTERVAL_S = 0.1
END_TIMEOUT_S = 120
# Hadoop's default. On a busy machine, a JVM can take a minute to register.
PROPERTIES = "yarn.am.liveness-monitor.expiry-interval-ms 600000"


@dataclass(frozen=True)
class Application:
    """What an application took, and what its client printed."""

    cpu_s: float
    megabyte_s: float
    wall_s: float
    output: str


@dataclass(frozen=True)
class Yarn:
    """A running YARN, which runs one application at a time."""

    hdfs: Hdfs
    web: str

    def run(self, client: Sequence[str | Path], environment: dict[str, str] | None = None) -> Application:
        """Runs a client that submits one application and waits for it."""
        site = {"HADOOP_CONF_DIR": f"{self.hdfs.data}/conf/client", "HADOOP_USER_NAME": USER}
        with ContainerCpu(Path(self.hdfs.data)) as containers:
            output = run(client, env=site | (environment or {})).output
            deadline = time.monotonic() + END_TIMEOUT_S
            # The report has a container's megabyte-seconds only once the ResourceManager has released it.
            while self._get("metrics")["clusterMetrics"]["containersAllocated"]:
                if time.monotonic() > deadline:
                    raise SystemExit(f"containers still run {END_TIMEOUT_S} s after their client has ended")
                time.sleep(SAMPLE_INTERVAL_S)
        report = max(self._get("apps")["apps"]["app"], key=lambda report: report["startedTime"])
        if report["finalStatus"] != "SUCCEEDED":
            raise SystemExit(f"{report['id']} has ended as {report['finalStatus']}: {report['diagnostics']}")
        return Application(containers.cpu_s, report["memorySeconds"], report["elapsedTime"] / 1000, output)

    def _get(self, resource: str) -> Any:
        with urllib.request.urlopen(f"{self.web}/ws/v1/cluster/{resource}?user.name={USER}") as answer:
            return json.load(answer)


class ContainerCpu:
    """Samples the CPU time of the processes that work in a container's directory."""

    def __init__(self, hadoop: Path) -> None:
        self._directories = f"{hadoop.resolve()}/nodemanager*/local/usercache/*/appcache/*/container_*"
        # By process id and start time.
        self._ticks: dict[tuple[str, str], int] = {}
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._sample)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()

    @property
    def cpu_s(self) -> float:
        return sum(self._ticks.values()) / os.sysconf("SC_CLK_TCK")

    def _sample(self) -> None:
        while not self._stopped.wait(SAMPLE_INTERVAL_S):
            self._ticks.update(self._processes())

    def _processes(self) -> Iterator[tuple[tuple[str, str], int]]:
        for pid in filter(str.isdigit, os.listdir("/proc")):
            # The process may have ended, or be another user's.
            with suppress(OSError):
                if Path("/proc", pid, "cwd").readlink().match(self._directories):
                    fields = Path("/proc", pid, "stat").read_text().rpartition(")")[2].split()
                    user, system, started = fields[11], fields[12], fields[19]
                    yield (pid, started), int(user) + int(system)


@contextmanager
def running_yarn() -> Iterator[Yarn]:
    """Starts one node. With more, an application might land on one that has yet to download its files."""
    os.environ["THALWEG_HADOOP_PROPERTIES"] = PROPERTIES
    with running("hadoop", "1", "yarn") as endpoints:
        hdfs = Hdfs(endpoints["namenode"], endpoints["data"])
        yield Yarn(hdfs, endpoints["resourcemanager"])
