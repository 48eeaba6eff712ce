"""Runs statements in Flink, through `integration/services/flink/Oracle.java`."""

import json
import os
import socket
import subprocess
import tempfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from answer import TEST_DIR, Answer, cell, materialize

ORACLE = Path(__file__).resolve().parents[1] / "services/flink/oracle.sh"


def run(mode: str, statements: Sequence[str]) -> list[Answer]:
    """Answers the statements in a new session, in `BATCH` or `STREAMING` mode."""
    with (
        tempfile.TemporaryDirectory() as folder,
        socket.create_connection(("127.0.0.1", _port())) as connection,
        connection.makefile("rw", encoding="utf-8") as session,
    ):
        print(mode, file=session)
        answers = []
        for statement in statements:
            print(json.dumps(statement.replace(TEST_DIR, folder)), file=session, flush=True)
            if not (reply := session.readline()):
                raise SystemExit(f"Flink broke down on this statement: {statement}")
            answers.append(_decode(reply.replace(folder, TEST_DIR)))
        return answers


def _decode(line: str) -> Answer:
    reply = json.loads(line)
    if "error" in reply:
        return Answer(error=reply["error"].splitlines()[0])
    changes = reply.get("rows", [])
    return materialize(tuple(cell(None if text == "<NULL>" else text) for text in row) for row in changes)


@cache
def _port() -> int:
    """Starts Flink on first use, unless `THALWEG_FLINK_PORT` names a running one."""
    if port := os.environ.get("THALWEG_FLINK_PORT"):
        return int(port)
    # The other end of the pipe closes when this process ends, however it ends, and that stops Flink.
    lifeline, _ = os.pipe()
    output = subprocess.Popen([ORACLE], stdin=lifeline, stdout=subprocess.PIPE).stdout
    if output is None or not (line := output.readline()):
        raise SystemExit("Flink did not start")
    return int(line)
