"""Runs JobManagers and workers as processes, and kills them."""

import contextlib
import json
import random
import socket
import subprocess
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from engine import binary, clean_environment
from waiting import TIMEOUT_S, wait_until

_ENDED = ("FINISHED", "FAILED", "CANCELED")


class Cluster:
    """A quorum of JobManagers, and workers with four slots each. Their logs and checkpoints are in `folder`.

    An option whose value is None keeps its default.
    """

    def __init__(
        self,
        folder: Path,
        jobmanagers: int = 1,
        workers: int = 1,
        options: Mapping[str, object] | None = None,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self.folder = folder
        self.jobmanager_options: Mapping[str, object] = {}
        self.jobmanager_flags: list[str] = []
        self.binary = binary()
        self.token: str | None = None
        self.ports = _free_ports(jobmanagers)
        self._workers = workers
        self._environment = clean_environment({"XDG_STATE_HOME": str(folder), **(environment or {})})
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.address = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        members = (f"{member}@127.0.0.1:{port}" for member, port in enumerate(self.ports, 1))
        self._options = {
            "high-availability.type": "raft",
            "high-availability.raft.members": ",".join(members),
            "execution.checkpointing.dir": (folder / "checkpoints").as_uri(),
            "restart-strategy.type": "fixed-delay",
            "restart-strategy.fixed-delay.attempts": 1000,
            "restart-strategy.fixed-delay.delay": "500 ms",
            "taskmanager.numberOfTaskSlots": 4,
            "parallelism.default": 2,
            "table.local-time-zone": "UTC",
            "io.tmp.dirs": folder,
            **(options or {}),
        }

    def start(self) -> None:
        (self.folder / "checkpoints").mkdir(parents=True)
        for member in range(1, len(self.ports) + 1):
            self.start_jobmanager(member)
        for index in range(self._workers):
            self._start_worker(index)
        wait_until("the workers", lambda: self.rest("/overview")["taskmanagers"] == self._workers)

    def stop(self) -> None:
        for name in list(self.processes):
            self.kill(name)

    def kill_worker(self, index: int = 0) -> None:
        """Kills a worker with SIGKILL, and starts another."""
        self.kill(f"worker{index}")
        self._start_worker(index)

    def kill_leader(self) -> None:
        """Kills the leading JobManager with SIGKILL, and starts it again on its state."""
        member = self.leader()
        self.kill(f"jobmanager{member}")
        self.start_jobmanager(member)

    def leader(self) -> int:
        return wait_until("a leader", lambda: self._ask_leader("/overview", None))[0]

    def submit(self, script: str) -> str:
        """Has the leader plan and run a script with one job. Returns the job's id."""
        return str(self.rest("/sql/jobs", {"script": script})["jobid"])

    def checkpoints(self, job: str) -> int:
        """Returns the id of the job's latest completed checkpoint, or 0."""
        latest = self.rest(f"/jobs/{job}/checkpoints").get("latest", {}).get("completed")
        return int(latest["id"]) if latest else 0

    def wait_for_checkpoint(self, job: str) -> None:
        """Waits until the job has completed a further checkpoint, or has finished."""
        before = self.checkpoints(job)
        wait_until("a checkpoint", lambda: self.has_finished(job) or self.checkpoints(job) > before)

    def wait_for_end(self, job: str) -> None:
        wait_until("the job to finish", lambda: self.has_finished(job))

    def has_finished(self, job: str) -> bool:
        """Raises the job's failures if it has ended in another way."""
        status = self.rest(f"/jobs/{job}/status")["status"]
        if status in _ENDED and status != "FINISHED":
            raise AssertionError(f"the job is {status}: {self.rest(f'/jobs/{job}/exceptions')}")
        return bool(status == "FINISHED")

    def rest(self, path: str, body: object = None) -> Any:
        """Returns the leader's response, and waits for a leader if there is none."""
        data = None if body is None else json.dumps(body).encode()
        return wait_until(f"a leader to answer {path}", lambda: self._ask_leader(path, data))[1]

    def log_tails(self) -> str:
        logs = sorted(self.folder.glob("*.log"))
        return "\n".join(f"--- {log.name}\n{log.read_text(errors='replace')[-3000:]}" for log in logs)

    def _ask_leader(self, path: str, data: bytes | None) -> tuple[int, Any] | None:
        """Returns the leader's member id and its response."""
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        for member, port in enumerate(self.ports, 1):
            connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
            with contextlib.suppress(ConnectionError, HTTPException), contextlib.closing(connection):
                connection.request("GET" if data is None else "POST", f"/v1{path}", data, headers)
                response = connection.getresponse()
                if response.status < 300:
                    return member, json.load(response)
                if response.status not in (307, 503):
                    raise AssertionError(f"{path}: {response.status} {response.read().decode()}")
        return None

    def start_jobmanager(self, member: int) -> None:
        name = f"jobmanager{member}"
        own = {
            "rest.port": self.ports[member - 1],
            "high-availability.raft.member": member,
            "high-availability.raft.dir": self.folder / name,
            **self.jobmanager_options,
        }
        self._start(name, ["jobmanager", *self.jobmanager_flags], own)

    def _start_worker(self, index: int) -> None:
        self._start(f"worker{index}", ["worker"], {})

    def _start(self, name: str, arguments: list[str], own: Mapping[str, object]) -> None:
        flags = [f"-D{key}={value}" for key, value in {**self._options, **own}.items() if value is not None]
        # The process ends with this one, even if this one is killed.
        command = ["setpriv", "--pdeathsig", "KILL", self.binary, *arguments, *flags]
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self._environment
            )

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()


def _free_ports(count: int) -> list[int]:
    """They are below the ephemeral range, so that a killed process finds its port free again."""
    ports: list[int] = []
    for port in random.sample(range(30000, 32768), 200):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.append(port)
        if len(ports) == count:
            return ports
    raise OSError("no ports are free")
