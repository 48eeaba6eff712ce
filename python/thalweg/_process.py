"""The child process that holds a SQL session, and the requests to it.

`cli/src/command/sql_session.rs` describes the protocol. The child ends when its socket closes, so it does not
outlive this process, however that ends. Two threads use the socket, so that a `KeyboardInterrupt` cannot cut
a message in two.
"""

import contextlib
import itertools
import json
import math
import os
import queue
import shutil
import socket
import subprocess
import threading
import time
import weakref
from collections.abc import Mapping, Sequence
from concurrent import futures
from concurrent.futures import Future
from pathlib import Path
from typing import Any, NamedTuple

from thalweg.errors import JobError, SqlError, ThalwegError

# The child takes up to 3 s to cancel its jobs.
EXIT_TIMEOUT_S = 10
_WAKE_INTERVAL_S = 0.1


class Response(NamedTuple):
    value: Any
    # An Arrow IPC stream, or nothing.
    rows: bytes


def binary() -> str:
    """Returns the binary that `THALWEG_BINARY` names, or else the wheel's."""
    path = os.environ.get("THALWEG_BINARY") or str(Path(__file__).parent / "bin" / "thalweg")
    if not shutil.which(path):
        raise ThalwegError(f"`{path}` is not a program: install a wheel of `thalweg`, or set THALWEG_BINARY")
    return path


def wait(response: Future[Response], timeout_s: float = math.inf) -> Response:
    """Waits for a response. It wakes up often, because a signal that another thread gets does not wake it."""
    deadline = time.monotonic() + timeout_s
    while not futures.wait([response], min(_WAKE_INTERVAL_S, timeout_s)).done:
        if time.monotonic() >= deadline:
            raise TimeoutError(f"the job has not ended within {timeout_s} s")
    return response.result()


class Process:
    """Runs `thalweg sql-session`. Any thread may send requests."""

    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        command = [binary(), "sql-session", *arguments]
        self._socket, theirs = socket.socketpair()
        self._socket.settimeout(None)
        with theirs:
            # In a session of its own, the child does not get the terminal's Ctrl-C.
            self._child = subprocess.Popen(
                command, stdin=theirs.fileno(), env=environment, start_new_session=True
            )
        self._ids = itertools.count(1)
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        opened: Future[Response] = Future()
        self._pending = {0: opened}
        self._why_closed: str | None = None
        self._owner = os.getpid()
        _processes.add(self)
        for work in (self._write, self._read):
            threading.Thread(target=work, name="thalweg", daemon=True).start()
        try:
            wait(opened)
        except BaseException:
            self._child.kill()
            self.close()
            raise

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a fork of the one that started the child."""
        return os.getpid() != self._owner

    def check_open(self) -> None:
        """Raises the error that a request would get from a closed connection."""
        if self._why_closed:
            raise ThalwegError(self._why_closed)

    def call(self, op: str, **fields: object) -> Response:
        """Sends a request and waits for its response."""
        return wait(self.send(op, **fields))

    def send(self, op: str, **fields: object) -> Future[Response]:
        """Sends a request. It takes no lock, so a finalizer may call it."""
        number = next(self._ids)
        line = json.dumps({"id": number, "op": op, **fields}, ensure_ascii=False).encode() + b"\n"
        response = self._pending[number] = Future()
        self._requests.put(line)
        if self._why_closed:
            self._fail_pending(self._why_closed)
        return response

    def interrupt(self, response: Future[Response]) -> None:
        """Gives up a statement that a cluster has not answered, and cancels its job."""
        for number, pending in self._pending.copy().items():
            if pending is response:
                self.send("interrupt", request=number)

    def close(self) -> None:
        """Ends the child and waits for it."""
        if self.is_inherited:
            return
        self._why_closed = self._why_closed or "the connection is closed"
        self._requests.put(None)
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._child.wait(EXIT_TIMEOUT_S)
        finally:
            self._child.kill()
            self._child.wait()
            self._socket.close()

    def _write(self) -> None:
        # The reading thread reports a child that has ended.
        with contextlib.suppress(OSError):
            while line := self._requests.get():
                self._socket.sendall(line)
            self._socket.shutdown(socket.SHUT_WR)

    def _read(self) -> None:
        try:
            with contextlib.suppress(OSError), self._socket.makefile("rb") as stream:
                while (line := stream.readline()).endswith(b"\n"):
                    head = json.loads(line)
                    rows = stream.read(head["bytes"])
                    if len(rows) == head["bytes"]:
                        self._resolve(head, rows)
        except BaseException:
            self._child.kill()
            raise
        finally:
            code = self._child.wait()
            how = f"was killed by signal {-code}" if code < 0 else f"has ended with code {code}"
            self._fail_pending(f"the process `thalweg` {how}: see the standard error, and connect again")

    def _resolve(self, head: dict[str, Any], rows: bytes) -> None:
        response = self._pending.pop(head["id"], None)
        if response is None:
            return
        if "error" not in head:
            response.set_result(Response(head["value"], rows))
            return
        kinds = {"sql": SqlError, "job": JobError}
        kind = kinds.get((head["code"] or "").partition("-")[0], ThalwegError)
        response.set_exception(kind(head["error"], head["code"]))

    def _fail_pending(self, why: str) -> None:
        self._why_closed = self._why_closed or why
        with contextlib.suppress(KeyError):
            while True:
                self._pending.popitem()[1].set_exception(ThalwegError(self._why_closed))

    def _disown(self) -> None:
        """Closes a fork's copy of the socket, which would keep the child alive."""
        self._why_closed = "the connection belongs to the parent process: connect again after a fork"
        self._pending = {}
        if (descriptor := self._socket.detach()) >= 0:
            os.close(descriptor)


_processes: weakref.WeakSet[Process] = weakref.WeakSet()


def _disown_all() -> None:
    for process in _processes:
        process._disown()


os.register_at_fork(after_in_child=_disown_all)
