"""Samples memory, descriptors and files, and checks that they level off."""

import contextlib
import os
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

import psutil
from hadoop_site import CHECKPOINTS, Site

PERIODS = 6
# A figure has levelled off if its peak in the last period is within this factor and this number of the one before.
GROWTH_MAX = 1.1
SLACK = 4


class Usage:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._peaks: defaultdict[str, list[int]] = defaultdict(lambda: [0] * PERIODS)

    def sample(self, progress: float) -> None:
        """`progress` goes from 0 to 1."""
        site = self._site
        jobmanagers = [psutil.Process(process.pid) for process in site.cluster.processes.values()]
        figures = {
            **_of_processes("JobManager", jobmanagers),
            **_of_processes("Worker", site.workers()),
            "Files of the JobManagers": _count_files([site.cluster.folder]),
            "Files of the workers": _count_files(site.hadoop.folder.glob("nodemanager*/*/usercache")),
            "Files of checkpoints": site.count_files(CHECKPOINTS),
            "Files of staging": site.count_files("/user/thalweg"),
            "Files of Iceberg": site.count_files(f"/tmp/warehouse-{site.metastore.port}/shop.db"),
            "Tables in PostgreSQL": int(site.psql("SELECT count(*) FROM pg_stat_user_tables")[0][0]),
        }
        period = min(int(progress * PERIODS), PERIODS - 1)
        for name, value in figures.items():
            self._peaks[name][period] = max(self._peaks[name][period], value)

    def report(self) -> list[str]:
        rows = (
            f"{name:<28}" + "".join(f"{peak:>7}" for peak in peaks) for name, peaks in self._peaks.items()
        )
        return [f"Peaks in {PERIODS} equal periods:", *rows]

    def growing(self) -> list[str]:
        return [name for name, peaks in self._peaks.items() if peaks[-1] > peaks[-2] * GROWTH_MAX + SLACK]


def _of_processes(role: str, processes: list[psutil.Process]) -> dict[str, int]:
    """Returns the most that one process has. Pages of the binary do not count."""
    megabytes = [0]
    descriptors = [0]
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            memory = process.memory_info()
            megabytes.append((memory.rss - memory.shared) >> 20)
            descriptors.append(process.num_fds())
    return {f"{role}, MiB": max(megabytes), f"{role}, descriptors": max(descriptors)}


def _count_files(folders: Iterable[Path]) -> int:
    return sum(len(inner) + len(files) for folder in folders for _, inner, files in os.walk(folder))
