"""The faults. Each returns once all daemons run again, whether or not the jobs have recovered."""

import contextlib
import random
import signal
import time
from collections.abc import Callable

import psutil
from hadoop_site import Site
from waiting import wait_until

import services

Fault = Callable[[], None]

# Longer than the heartbeat timeout, so that a paused process returns to find itself replaced.
PAUSE_S = 15


class Faults:
    def __init__(self, site: Site, chance: random.Random) -> None:
        self._site = site
        self._chance = chance
        self.of_services: dict[str, Fault] = {
            "namenode": self._fail_over,
            "datanode": lambda: self._outage(site.hadoop, f"datanode{chance.randint(1, 2)}"),
            "nodemanager": lambda: self._outage(site.hadoop, f"nodemanager{chance.randint(1, 2)}"),
            "resourcemanager": lambda: self._outage(site.hadoop, "resourcemanager"),
            "kdc": lambda: self._outage(site.hadoop, "kdc"),
            "metastore": lambda: self._outage(site.metastore),
            "kafka": lambda: self._outage(site.kafka),
            "mysql": lambda: self._outage(site.mysql),
            "postgres": lambda: self._outage(site.postgres),
        }
        self.of_processes: dict[str, Fault] = {
            "leader": site.cluster.kill_leader,
            "follower": lambda: self._kill_members([site.cluster.leader() % 3 + 1]),
            "quorum": lambda: self._kill_members([1, 2, 3]),
            "leader-pause": lambda: _pause(self._leader()),
            "worker": lambda: _signal(self._worker(), signal.SIGKILL),
            "worker-drain": lambda: _signal(self._worker(), signal.SIGTERM),
            "worker-pause": lambda: _pause(self._worker()),
            "application": site.kill_application,
        }

    def _outage(self, service: services.Service, *roles: str) -> None:
        service.kill(*roles)
        self._stay_down()
        service.start()

    def _stay_down(self) -> None:
        time.sleep(self._chance.uniform(0, 5))

    def _fail_over(self) -> None:
        """Kills the active NameNode, lets the other serve for a while, and goes back to the first."""
        self._site.hadoop.kill("namenode1")
        self._site.tool("haadmin", "-transitionToActive", "--forceactive", "nn2")
        self._stay_down()
        self._site.tool("haadmin", "-transitionToStandby", "nn2")
        self._site.hadoop.start()

    def _kill_members(self, members: list[int]) -> None:
        for member in members:
            self._site.cluster.kill(f"jobmanager{member}")
        self._stay_down()
        for member in members:
            self._site.cluster.start_jobmanager(member)

    def _leader(self) -> psutil.Process:
        cluster = self._site.cluster
        return psutil.Process(cluster.processes[f"jobmanager{cluster.leader()}"].pid)

    def _worker(self) -> psutil.Process:
        return self._chance.choice(wait_until("a worker", self._site.workers))


def _pause(process: psutil.Process) -> None:
    _signal(process, signal.SIGSTOP)
    time.sleep(PAUSE_S)
    _signal(process, signal.SIGCONT)


def _signal(process: psutil.Process, number: signal.Signals) -> None:
    # YARN may have ended the container meanwhile.
    with contextlib.suppress(psutil.NoSuchProcess):
        process.send_signal(number)
