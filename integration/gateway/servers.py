"""Starts a cluster, and builds the commands of the Java clients, for the gateway's tests."""

import json
import os
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
SERVICES = HERE.parent / "services"
OPENED = ("lang", "net", "nio", "time", "util", "util.concurrent")
JAVA = [
    "java",
    "-Duser.timezone=UTC",
    "-Dfile.encoding=UTF-8",
    *(f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in OPENED),
]
TIMEOUT_S = 120


def jars(*poms: str) -> str:
    """Returns the class path of the jars that these folders of `services` list."""
    fetch = SERVICES / "flink" / "jars.sh"
    folders = (subprocess.check_output([fetch, SERVICES / pom / "pom.xml"], text=True) for pom in poms)
    return ":".join(f"{folder.strip()}/*" for folder in folders)


def with_drivers(source: str, *arguments: str) -> list[str]:
    """Returns the command that runs a Java source file of this folder with both JDBC drivers."""
    return [*JAVA, "-ea", "-cp", jars("gateway/drivers"), str(HERE / source), *arguments]


def with_flink(main: str, *arguments: str) -> list[str]:
    return [*JAVA, "-cp", jars("gateway/flink", "flink"), f"org.apache.flink.table.{main}", *arguments]


def free_port() -> int:
    # The socket stays bound without listening, so that Linux assigns its port to nobody else.
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    port = int(reserved.getsockname()[1])
    reserved.detach()
    return port


def rest(port: int, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", data, TIMEOUT_S) as response:
        return json.load(response)


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        try:
            if holds():
                return
        except OSError:
            pass
        time.sleep(0.05)
    raise TimeoutError(f"waited {TIMEOUT_S} s for {what}")


@contextmanager
def running(command: Sequence[str], folder: Path) -> Iterator[None]:
    """Runs a server that logs into `folder`, and reads its configuration there."""
    (folder / "config.yaml").touch()
    environment = {**os.environ, "FLINK_CONF_DIR": str(folder), "XDG_STATE_HOME": str(folder)}
    with (
        (folder / "server.log").open("a") as log,
        subprocess.Popen(command, stdout=log, stderr=log, env=environment) as server,
    ):
        try:
            yield
        finally:
            server.terminate()


@contextmanager
def cluster(thalweg: str, folder: Path, *options: str) -> Iterator[int]:
    """Runs a JobManager with one worker of two slots. Yields its port."""
    port = free_port()
    given = [f"rest.port={port}", "taskmanager.numberOfTaskSlots=2", f"io.tmp.dirs={folder}", *options]
    with running([thalweg, "jobmanager", "--workers", "1", *(f"-D{option}" for option in given)], folder):
        wait_until("the worker", lambda: rest(port, "/v1/overview")["slots-total"])
        yield port
