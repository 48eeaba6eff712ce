"""Turns an Airflow connection into a client, and waits for scripts on a worker."""

import ssl
from collections.abc import Mapping, Sequence
from functools import cached_property, partial
from typing import Any

from airflow.sdk import BaseHook, Connection

from thalweg_provider.client import UNKNOWN, Client, JobState, Patience, ThalwegError

DEFAULT_PORT = 8081
DEFAULT_OUTAGE_S = 300.0
EXTRAS = ("job_managers", "tls", "ca", "certificate", "key", "link_url")


class ThalwegHook(BaseHook):
    """Runs scripts on the cluster of a connection.

    :param thalweg_conn_id: the connection, whose password is the token
    :param outage_timeout: seconds for which a request is repeated while the cluster is unavailable
    """

    conn_name_attr = "thalweg_conn_id"
    default_conn_name = "thalweg_default"
    conn_type = "thalweg"
    hook_name = "Thalweg"

    def __init__(
        self, thalweg_conn_id: str = default_conn_name, outage_timeout: float = DEFAULT_OUTAGE_S
    ) -> None:
        super().__init__()
        self.thalweg_conn_id = thalweg_conn_id
        self.outage_timeout = outage_timeout

    @classmethod
    def get_ui_field_behaviour(cls) -> dict[str, Any]:
        """Adapts Airflow's form for a connection."""
        return {"hidden_fields": ["schema", "login"], "relabeling": {"password": "Token"}}

    @cached_property
    def connection(self) -> Connection:
        """The Airflow connection."""
        return self.get_connection(self.thalweg_conn_id)

    @cached_property
    def client(self) -> Client:
        """The client, for requests that the hook has no method for."""
        return client_of(self.connection)

    def get_conn(self) -> Client:
        """Returns the client."""
        return self.client

    def test_connection(self) -> tuple[bool, str]:
        """Answers the `Test` button of Airflow's form."""
        try:
            return True, f"The cluster has {self.client.request('GET', '/overview')['slots-total']} slots."
        except ThalwegError as error:
            return False, str(error)

    def submit(
        self,
        script: str,
        key: str,
        *,
        name: str | None = None,
        configuration: Mapping[str, object] | None = None,
        parallelism: int | None = None,
    ) -> list[str]:
        """Starts a script once for each `key`, and returns its jobs in order."""
        options: dict[str, Any] = {"name": name, "configuration": configuration, "parallelism": parallelism}
        return Patience(self.outage_timeout).call(partial(self.client.submit, script, key, **options))

    def state(self, job: str, wait_s: float = 0) -> JobState:
        """Returns a job's state when it has ended, or after `wait_s`."""
        return Patience(self.outage_timeout).call(partial(self.client.state, job, wait_s))

    def wait(self, job: str, poll_interval: float = 10) -> JobState:
        """Waits for a job to end, and logs its state when that has changed."""
        last = None
        while last is None or not last.has_ended:
            state = self.state(job, poll_interval)
            if state != last:
                self.log.info("%s", state)
            last = state
        return last

    def cancel(self, jobs: Sequence[str]) -> None:
        """Cancels those of a script's jobs that have not ended."""
        Patience(self.outage_timeout).call(partial(self.client.cancel, jobs))

    def stop(self, jobs: Sequence[str]) -> None:
        """Cancels a script's jobs and waits until all have ended."""
        self.cancel(jobs)
        for job in jobs:
            self.wait(job)

    def first_failure(self, jobs: Sequence[str]) -> JobState:
        """Returns the job that kept a script from finishing."""
        states = (self.state(job) for job in jobs[:-1])
        failed = (state for state in states if state.has_ended and state.status not in ("FINISHED", UNKNOWN))
        return next(failed, None) or self.state(jobs[-1])

    def job_url(self, job: str) -> str:
        """Returns the address of a job for a browser."""
        base = self.connection.extra_dejson.get("link_url") or f"{self.client.scheme}://{self.client.leader}"
        return f"{base.rstrip('/')}/v1/jobs/{job}"


def client_of(connection: Connection) -> Client:
    """Returns a client for a connection. Raises `ThalwegError` if the connection is not valid."""
    extra = connection.extra_dejson
    name = f"connection `{connection.conn_id}`"
    # A mistyped `tls` would send the token in clear text.
    if unknown := sorted(extra.keys() - EXTRAS):
        raise ThalwegError(f"{name} has the unknown extra `{unknown[0]}`: expected {', '.join(EXTRAS)}")
    token = (connection.password or "").strip()
    if not (token.isascii() and token.isprintable()):
        raise ThalwegError(f"the password of {name} is no token: expected one line of letters and digits")
    return Client(_addresses(connection, name), token, _tls(extra, name))


def _addresses(connection: Connection, name: str) -> list[str]:
    more = connection.extra_dejson.get("job_managers") or []
    addresses = [address.strip() for address in (more.split(",") if isinstance(more, str) else more)]
    if host := connection.host:
        host = f"[{host}]" if host.count(":") > 1 and not host.startswith("[") else host
        addresses.insert(0, f"{host}:{connection.port or DEFAULT_PORT}")
    if not addresses:
        raise ThalwegError(f"{name} has no host")
    for address in addresses:
        host, _, port = address.rpartition(":")
        if (
            not host
            or not port.isdigit()
            or any(c in host for c in "/@, ")
            or (":" in host and host[0] != "[")
        ):
            raise ThalwegError(f"{name} names `{address}`: expected a host and a port, without a scheme")
    return addresses


def _tls(extra: Mapping[str, Any], name: str) -> ssl.SSLContext | None:
    wanted = str(extra.get("tls", "ca" in extra or "certificate" in extra)).lower()
    if wanted not in ("true", "false"):
        raise ThalwegError(f"`tls` of {name} cannot be `{wanted}`: expected true or false")
    if wanted == "false":
        return None
    try:
        context = ssl.create_default_context(cafile=extra.get("ca"))
        if "certificate" in extra:
            context.load_cert_chain(extra["certificate"], extra.get("key"))
    except OSError as error:
        raise ThalwegError(f"cannot read `ca`, `certificate` or `key` of {name}: {error}") from error
    return context
