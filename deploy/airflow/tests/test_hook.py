"""The hook against real JobManagers: leaders, lost answers, tokens, TLS, and connections that are wrong."""

import json
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from airflow.sdk import Connection
from rig import ENDLESS, SINK, TIMEOUT_S, ask, cluster, eventually, free_port, thalweg

from thalweg_provider.client import ThalwegError, Unavailable
from thalweg_provider.hook import ThalwegHook

INSERT = f"{SINK} INSERT INTO sink VALUES (1);"


def hook_for(outage_s: float = TIMEOUT_S, host: str = "127.0.0.1", **fields: Any) -> ThalwegHook:
    hook = ThalwegHook("test", outage_s)
    extra = json.dumps(fields.pop("extra", {}))
    hook.connection = Connection(conn_id="test", conn_type="thalweg", host=host, extra=extra, **fields)
    return hook


@pytest.fixture(scope="module")
def port(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    with cluster(tmp_path_factory.mktemp("site") / "cluster") as (port, _):
        yield port


def test_a_submission_whose_answer_is_lost_runs_once(port: int) -> None:
    answers = []

    def pass_on_one_request_and_hang_up(server: socket.socket) -> None:
        with server, server.accept()[0] as caller, socket.create_connection(("127.0.0.1", port)) as behind:
            request = b""
            while not request.endswith(b"}"):
                request += caller.recv(65536)
            behind.sendall(request)
            answers.append(behind.recv(65536))

    server = socket.create_server(("127.0.0.1", 0))
    hook = hook_for(port=server.getsockname()[1], extra={"job_managers": [f"127.0.0.1:{port}"]})
    threading.Thread(target=pass_on_one_request_and_hang_up, args=[server], daemon=True).start()
    [job] = hook.submit(INSERT, "once", name="lost")
    assert answers[0].startswith(b"HTTP/1.1 202")
    assert hook.wait(job).has_finished
    assert [
        found["jid"] for found in ask(hook.client, "/jobs/overview")["jobs"] if found["name"] == "lost"
    ] == [job]


def test_a_job_is_followed_through_the_death_of_the_leader(tmp_path: Path) -> None:
    ports = [free_port() for _ in range(3)]
    addresses = [f"127.0.0.1:{port}" for port in ports]
    members = ",".join(f"{member}@{address}" for member, address in enumerate(addresses, 1))
    quorum = {"high-availability.type": "raft", "high-availability.raft.members": members}
    with ExitStack() as stack:
        pids = {}
        for member, port in enumerate(ports, 1):
            own = {
                "rest.port": port,
                "high-availability.raft.member": member,
                "high-availability.raft.dir": "raft",
            }
            pids[f"127.0.0.1:{port}"] = stack.enter_context(
                thalweg(tmp_path / str(member), ["jobmanager"], quorum | own)
            )
        hook = hook_for(host="", extra={"job_managers": ",".join(addresses)})
        [job] = hook.submit(ENDLESS, "through")
        leader = hook.client.leader
        follower = next(address for address in addresses if address != leader)
        assert not hook_for(host="", extra={"job_managers": follower}).state(job).has_ended

        os.kill(pids[leader], signal.SIGKILL)
        assert hook.submit(ENDLESS, "through") == [job]
        hook.stop([job])
        assert hook.state(job).status == "CANCELED"
        assert hook.client.leader != leader


def test_tls_needs_a_certificate_that_the_connection_trusts(tmp_path: Path) -> None:
    def certify(name: str, *flags: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.pem", *flags]
        subprocess.run(command, cwd=tmp_path, check=True)

    certify("ca", "-addext", "keyUsage=keyCertSign")
    leaf = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    certify("host", "-CA", "ca.pem", "-CAkey", "ca.key", *leaf)
    files = {"ca": f"{tmp_path}/ca.pem", "certificate": f"{tmp_path}/host.pem", "key": f"{tmp_path}/host.key"}
    port = free_port()
    options = {f"security.ssl.{key}": value for key, value in files.items()} | {
        "security.ssl.enabled": "true",
        "security.ssl.client-authentication": "all",
        "rest.port": str(port),
    }
    with thalweg(tmp_path / "cluster", ["jobmanager"], options):
        eventually(hook_for(port=port, extra=files).test_connection, lambda answer: answer[0])
        with pytest.raises(ThalwegError, match="CERTIFICATE_VERIFY_FAILED"):
            hook_for(port=port, extra={"tls": True}).submit(INSERT, "untrusted")


def test_a_refusal_is_not_repeated(port: int) -> None:
    with pytest.raises(ThalwegError) as refused:
        hook_for(port=port, password="wrong").submit(INSERT, "refused")
    assert refused.value.code == "unknown-token"


def test_a_forgotten_job_has_ended_but_not_finished(port: int) -> None:
    hook = hook_for(port=port)
    hook.cancel(["0" * 32])
    state = hook.wait("0" * 32)
    assert state.has_ended and not state.has_finished


def test_an_outage_ends_with_the_addresses_that_were_tried() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        with pytest.raises(Unavailable, match=f"gave up after 0.5 s: cannot reach .*127.0.0.1:{port}"):
            hook_for(0.5, port=port).submit(INSERT, "nobody")


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"host": ""}, "has no host"),
        ({"host": "http://127.0.0.1"}, "without a scheme"),
        ({"host": "127.0.0.1:8081"}, "expected a host and a port"),
        ({"extra": {"ssl": True}}, "unknown extra `ssl`"),
        ({"extra": {"tls": "yes"}}, "expected true or false"),
        ({"extra": {"ca": "absent.pem"}}, "cannot read `ca`"),
        ({"password": "two\nlines"}, "is no token"),
    ],
)
def test_a_wrong_connection_is_refused_before_any_request(fields: dict[str, Any], expected: str) -> None:
    with pytest.raises(ThalwegError, match=expected):
        hook_for(**fields).get_conn()
