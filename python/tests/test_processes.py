"""No process, port or file is left over, however Python ends."""

import contextlib
import gc
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from rig import TICKS, TIMEOUT_S, eventually, is_running

import thalweg


@contextlib.contextmanager
def python(code: str, address: str | None = None) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Runs code that has a connection `c`. Yields its process, and the id of the engine's."""
    start = f"""import os, signal, sys, thalweg
signal.signal(signal.SIGINT, signal.default_int_handler)
c = thalweg.connect({address!r})
c.execute_sql({TICKS!r})
print(c._process._child.pid, flush=True)
"""
    command = [sys.executable, "-c", start + code]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        try:
            yield process, int(line(process))
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def line(process: subprocess.Popen[str]) -> str:
    assert process.stdout
    return process.stdout.readline().strip()


def children(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    return [int(child) for listed in lists for child in listed.read_text().split()]


def test_the_end_of_the_interpreter_ends_the_engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    code = "t = c.from_arrow({'a': [1]}); job = c.submit('INSERT INTO sink SELECT * FROM ticks')"
    with python(code) as (process, engine):
        assert process.wait(TIMEOUT_S) == 0
        assert not is_running(engine)
    assert list(tmp_path.iterdir()) == []


def test_a_killed_interpreter_leaves_no_engine_or_function(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    code = """
same = thalweg.udf(input_types=["BIGINT"], result_type="BIGINT")(lambda n: n)
rows = c.from_path("endless").select(thalweg.call(same, thalweg.col("n"))).execute().collect()
next(rows)
if os.fork():
    print("forked", flush=True)
sys.stdin.read()
"""
    with python(code) as (process, engine):
        assert line(process) == "forked"
        functions = children(engine)
        assert functions
        process.kill()
        eventually(lambda: not any(map(is_running, [engine, *functions])))


def test_the_frames_of_a_killed_interpreter_are_deleted_by_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    code = "t = c.from_arrow({'a': [1]}); print('staged', flush=True); input(); print(len(t.to_arrow()))"
    with python(code) as (living, _):
        assert line(living) == "staged"
        with python(code) as (killed, _):
            assert line(killed) == "staged"
        assert len(list(tmp_path.glob("thalweg-frames-*"))) == 2
        with python("c.from_arrow({'a': [1]})") as (later, _):
            assert later.wait(TIMEOUT_S) == 0
        assert len(list(tmp_path.glob("thalweg-frames-*"))) == 1
        assert living.communicate("\n", TIMEOUT_S)[0] == "1\n"


def test_a_fork_leaves_the_connection_to_its_parent() -> None:
    code = """
table = c.from_arrow({"a": [1]})
if not os.fork():
    try:
        table.to_arrow()
    except thalweg.ThalwegError as error:
        print(error)
    sys.exit()
os.wait()
print(table.to_arrow().num_rows)
"""
    with python(code) as (process, _):
        assert "connect again after a fork" in line(process)
        assert line(process) == "1"


@pytest.mark.parametrize(
    "statement", ["SELECT * FROM ticks", "SELECT * FROM endless", "INSERT INTO sink SELECT * FROM ticks"]
)
@pytest.mark.parametrize("on_cluster", [False, True])
def test_ctrl_c_cancels_the_job_and_keeps_the_session(statement: str, on_cluster: bool, address: str) -> None:
    code = f"""
import threading, time
def announce():
    while not any(job.status() == "RUNNING" for job in c.jobs()):
        time.sleep(0.05)
    print("running", flush=True)
threading.Thread(target=announce, daemon=True).start()
try:
    c.execute_sql({statement!r}).to_arrow()
except KeyboardInterrupt:
    print(c.jobs()[0].status(), c.sql_query("SELECT 1").to_arrow().num_rows)
    raise
"""
    with python(code, address if on_cluster else None) as (process, engine):
        assert line(process) == "running"
        # A terminal signals the whole group.
        os.killpg(process.pid, signal.SIGINT)
        assert line(process) == "CANCELED 1"
        process.wait(TIMEOUT_S)
        assert not is_running(engine)


@contextlib.contextmanager
def without_answers_to_submissions(address: str) -> Iterator[str]:
    """Yields the address of a proxy of the cluster."""
    muted: set[socket.socket] = set()

    def forward(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), source:
            while data := source.recv(1 << 16):
                if data.startswith(b"POST /v1/sql/jobs"):
                    muted.add(source)
                if target not in muted:
                    target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def accept() -> None:
        host, port = address.split(":")
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection((host, int(port)))
                for pair in (ends, ends[::-1]):
                    threading.Thread(target=forward, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def test_ctrl_c_cancels_an_unanswered_submission(address: str, cluster: thalweg.Connection) -> None:
    earlier = set(cluster.jobs())
    code = "c.submit('INSERT INTO sink SELECT * FROM endless')"
    with without_answers_to_submissions(address) as proxy, python(code, proxy) as (process, _):
        (job,) = eventually(lambda: set(cluster.jobs()) - earlier)
        os.killpg(process.pid, signal.SIGINT)
        process.wait(TIMEOUT_S)
    eventually(lambda: job.status() == "CANCELED")


def test_an_insert_on_a_cluster_outlives_the_connection(address: str) -> None:
    with thalweg.connect(address) as first:
        first.execute_sql(TICKS)
        job_id = first.from_path("ticks").insert_into("sink").submit().id
    with thalweg.connect(address) as second:
        eventually(lambda: second.job(job_id).status() == "RUNNING")
        second.job(job_id).cancel()


def test_an_embedded_engine_has_no_port_and_shows_no_option() -> None:
    with thalweg.connect(options={"parameter.db_password": "hush"}, token="hush") as connection:
        assert connection.sql_query("SELECT @db_password AS p").to_arrow().to_pydict() == {"p": ["hush"]}
        engine = Path(f"/proc/{connection._process._child.pid}")
        assert b"hush" not in (engine / "cmdline").read_bytes()
        opened = {os.readlink(descriptor) for descriptor in (engine / "fd").iterdir()}
        sockets = {name[len("socket:[") : -1] for name in opened if name.startswith("socket:")}
        # A Unix socket with a name has an eighth field.
        unix = map(str.split, (engine / "net/unix").read_text().splitlines())
        assert sockets and sockets <= {fields[6] for fields in unix if len(fields) == 7}


def test_a_dropped_connection_ends_its_engine() -> None:
    engine = thalweg.connect()._process._child.pid
    gc.collect()
    assert not is_running(engine)


def test_a_dead_or_closed_engine_is_an_error(embedded: thalweg.Connection) -> None:
    embedded.execute_sql(TICKS)
    rows = embedded.from_path("endless").execute()
    embedded._process._child.kill()
    for read in (rows.to_arrow, embedded.jobs):
        with pytest.raises(thalweg.ThalwegError, match="killed by signal 9"):
            read()
    with thalweg.connect() as closed:
        pass
    with pytest.raises(thalweg.ThalwegError, match="is closed"):
        closed.jobs()
