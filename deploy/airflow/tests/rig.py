"""Real JobManagers and a real Airflow, as processes on this host."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx

from thalweg_provider.client import Client, Patience

# Only a failing test waits this long.
TIMEOUT_S = 240

SINK = "CREATE TABLE sink (id INT) WITH ('connector' = 'blackhole');"
ENDLESS = f"""{SINK} SET 'execution.runtime-mode' = 'streaming';
    CREATE TABLE ticks (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
    INSERT INTO sink SELECT id FROM ticks;"""


def eventually[T](look: Callable[[], T], holds: Callable[[T], object] = bool) -> T:
    """Returns the first result of `look` that `holds` accepts."""
    deadline = time.monotonic() + TIMEOUT_S
    while not holds(seen := look()):
        assert time.monotonic() < deadline, f"timed out; last seen: {seen}"
        time.sleep(0.5)
    return seen


def free_port() -> int:
    # The socket stays bound without listening, so that Linux assigns its port to nobody else.
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    port = int(reserved.getsockname()[1])
    reserved.detach()
    return port


@contextmanager
def running(command: Sequence[str], environment: Mapping[str, str], log: Path) -> Iterator[int]:
    """Runs a server, and yields its process id. Its children end with it."""
    with log.open("w") as out:
        process = subprocess.Popen(
            command, env=environment, cwd=log.parent, stdout=out, stderr=out, start_new_session=True
        )
    try:
        yield process.pid
    finally:
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(10)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def thalweg(folder: Path, arguments: Sequence[str], options: Mapping[str, object]) -> Any:
    """Returns a context in which a process of the binary that `THALWEG` names runs in `folder`."""
    folder.mkdir()
    (folder / "config.yaml").write_text("taskmanager.host: 127.0.0.1\n")
    environment = {"HOME": str(folder), "TMPDIR": str(folder), "THALWEG_CONF_DIR": str(folder)}
    flags = [f"-D{key}={value}" for key, value in options.items()]
    return running([os.environ["THALWEG"], *arguments, *flags], environment, folder / "out.log")


def ask(client: Client, path: str) -> Any:
    """Gets a path of a cluster, once that has a leader."""
    return Patience(TIMEOUT_S).call(lambda: client.request("GET", path))


@contextmanager
def cluster(folder: Path) -> Iterator[tuple[int, str]]:
    """Runs a JobManager with a worker. Yields its port, and a token with the role `submit`."""
    port = free_port()
    options = {"rest.port": port, "taskmanager.numberOfTaskSlots": 4}
    with thalweg(folder, ["jobmanager", "--workers", "1"], options):
        local = Client([f"127.0.0.1:{port}"], None, None)
        ask(local, "/overview")
        yield port, local.request("POST", "/tokens", {"role": "submit"})["token"]


class Run:
    """The one task of a DAG run."""

    def __init__(self, api: httpx.Client, cluster: Client, dag: str, sql: str) -> None:
        self.api, self.cluster, self.dag, self.id = api, cluster, dag, uuid.uuid4().hex
        self.path = f"/dags/{dag}/dagRuns/{self.id}/taskInstances/script"
        body = {"dag_run_id": self.id, "logical_date": None, "conf": {"sql": sql}}
        api.post(f"/dags/{dag}/dagRuns", json=body).raise_for_status()

    def get(self, suffix: str = "") -> Any:
        return self.api.get(self.path + suffix).raise_for_status().json()

    def reaches(self, *states: str, try_number: int = 1) -> Any:
        """Waits until the try has one of the states. Fails at once if it ends in another."""
        task = eventually(
            self.get,
            lambda task: task["try_number"] == try_number and task["state"] in (*states, "success", "failed"),
        )
        assert task["state"] in states, self.log(try_number)
        return task

    def log(self, try_number: int = 1) -> str:
        return json.dumps(self.get(f"/logs/{try_number}")["content"])

    def jobs(self) -> dict[str, str]:
        """Returns the status of each job that the task has started."""
        jobs = ask(self.cluster, "/jobs/overview")["jobs"]
        return {job["jid"]: job["state"] for job in jobs if job["name"] == f"{self.dag}.script {self.id}"}

    def jobs_become(self, *statuses: str) -> dict[str, str]:
        return eventually(self.jobs, lambda jobs: sorted(jobs.values()) == sorted(statuses))

    def mark_failed(self) -> None:
        self.api.patch(self.path, json={"new_state": "failed"}).raise_for_status()

    def clear(self) -> None:
        """Clears the task once its DAG run has ended. Before that, the scheduler may end the run over it."""
        eventually(lambda: self.api.get(f"/dags/{self.dag}/dagRuns/{self.id}").json()["state"] != "running")
        body = {"dag_run_id": self.id, "dry_run": False, "only_failed": False}
        self.api.post(f"/dags/{self.dag}/clearTaskInstances", json=body).raise_for_status()


@contextmanager
def airflow(home: Path, connection: Mapping[str, object]) -> Iterator[httpx.Client]:
    """Runs an API server, a scheduler with its workers, and a triggerer. Yields a client of the API."""
    port = free_port()
    settings = {
        "API__BASE_URL": f"http://127.0.0.1:{port}",
        "CORE__EXECUTION_API_SERVER_URL": f"http://127.0.0.1:{port}/execution/",
        "CORE__DAGS_FOLDER": str(Path(__file__).parent / "dags"),
        "CORE__LOAD_EXAMPLES": "false",
        "CORE__PARALLELISM": "2",
        "CORE__SIMPLE_AUTH_MANAGER_ALL_ADMINS": "true",
        "API_AUTH__JWT_SECRET": uuid.uuid4().hex * 2,
        "WORKERS__MIN_HEARTBEAT_INTERVAL": "1",
    }
    programs = Path(sys.executable).parent
    environment = {f"AIRFLOW__{key}": value for key, value in settings.items()} | {
        "AIRFLOW_HOME": str(home),
        "AIRFLOW_CONN_THALWEG_DEFAULT": json.dumps(connection),
        "HOME": str(home),
        "PATH": f"{programs}:{os.environ['PATH']}",
    }
    program = str(programs / "airflow")
    for command in (["db", "migrate"], ["dags", "reserialize"]):
        subprocess.run([program, *command], env=environment, check=True)
    with ExitStack() as stack:
        api = stack.enter_context(httpx.Client(base_url=f"http://127.0.0.1:{port}/api/v2", timeout=TIMEOUT_S))

        def start(name: str, *flags: str) -> None:
            stack.enter_context(running([program, name, *flags], environment, home / f"{name}.log"))

        def token() -> str | None:
            with suppress(httpx.ConnectError):
                return str(api.get(f"http://127.0.0.1:{port}/auth/token").json()["access_token"])
            return None

        start("api-server", "--host", "127.0.0.1", "--port", str(port), "--workers", "1")
        start("scheduler", "--skip-serve-logs")
        start("triggerer", "--skip-serve-logs")
        api.headers["Authorization"] = f"Bearer {eventually(token)}"
        yield api
