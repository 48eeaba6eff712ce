import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest
from rig import eventually

import thalweg
from thalweg._process import binary


@pytest.fixture(scope="session", autouse=True)
def _configuration(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keeps the developer's configuration and catalogs out of the tests."""
    folder = tmp_path_factory.mktemp("home")
    (folder / "config.yaml").write_text("taskmanager.host: 127.0.0.1\n")
    with pytest.MonkeyPatch.context() as patch:
        for name in ("THALWEG_OPTIONS", "THALWEG_TOKEN"):
            patch.delenv(name, raising=False)
        for name in ("HOME", "THALWEG_CONF_DIR"):
            patch.setenv(name, str(folder))
        yield


@pytest.fixture(scope="session")
def address(_configuration: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Runs a JobManager with a worker."""
    # The socket stays bound without listening, so that Linux assigns its port to nobody else.
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    port = int(reserved.getsockname()[1])
    reserved.detach()
    options = {
        "rest.port": port,
        "taskmanager.numberOfTaskSlots": 4,
        "security.user-code.enabled": "true",
    }
    command = [
        binary(),
        "jobmanager",
        "--workers",
        "1",
        *(f"-D{key}={value}" for key, value in options.items()),
    ]
    folder = tmp_path_factory.mktemp("cluster")
    with (folder / "out.log").open("w") as log:
        process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log, start_new_session=True)

    def listens() -> bool:
        assert process.poll() is None, (folder / "out.log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        eventually(listens)
        yield f"127.0.0.1:{port}"
    finally:
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(10)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@pytest.fixture
def embedded() -> Iterator[thalweg.Connection]:
    with thalweg.connect() as connection:
        yield connection


@pytest.fixture
def cluster(address: str) -> Iterator[thalweg.Connection]:
    with thalweg.connect(
        address, options={"python.executable": sys.executable, "parallelism.default": 2}
    ) as connection:
        yield connection


@pytest.fixture(params=["embedded", "cluster"])
def connection(request: pytest.FixtureRequest) -> thalweg.Connection:
    found: thalweg.Connection = request.getfixturevalue(request.param)
    return found
