"""A client of the JobManager's REST API that knows nothing of Airflow.

Every request here is safe to send twice. A call asks each JobManager once, and `Patience` decides how long its
caller goes on while there is no leader.
"""

import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

import httpx

T = TypeVar("T")

CONNECT_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 60.0
REDIRECTS_MAX = 5
# The leader is elsewhere, not elected yet, or busy; or a proxy cannot reach it.
PASSING_STATUSES = {429, 502, 503, 504}


class ThalwegError(Exception):
    """The cluster refused a request, or a script failed. `code` is the REST API's, if there is one."""

    def __init__(self, message: str, code: str | None = None) -> None:
        super().__init__(message)
        self.code = code


class Unavailable(ThalwegError):
    """No JobManager served the request. It may still have taken effect."""


@dataclass(frozen=True)
class JobState:
    """A job's status, such as `RUNNING` or `FAILED`, and why it waits or has failed."""

    job: str
    status: str
    has_ended: bool
    reason: str | None = None

    @property
    def has_finished(self) -> bool:
        """Whether the job has ended well."""
        return self.status == "FINISHED"

    def __str__(self) -> str:
        return f"job {self.job} is {self.status}" + (f": {self.reason}" if self.reason else "")


# The status of a job that the cluster has forgotten, or has lost with its state.
UNKNOWN = "UNKNOWN"


class Patience:
    """Retries requests while the cluster is unavailable, for a limited time."""

    def __init__(self, limit_s: float) -> None:
        self.limit_s = limit_s
        self.since: float | None = None

    def pause_after(self, error: Unavailable) -> float:
        """Returns the seconds to wait before the next attempt. Raises once the time is up."""
        now = time.monotonic()
        self.since = now if self.since is None else self.since
        if now - self.since >= self.limit_s:
            raise Unavailable(f"gave up after {self.limit_s:g} s: {error}") from error
        # A failover takes a second or two. A longer outage is asked about less often.
        return min(max(0.25, (now - self.since) / 2), 10.0, self.limit_s)

    def call(self, request: Callable[[], T]) -> T:
        """Repeats a request until the cluster serves it."""
        while True:
            try:
                return request()
            except Unavailable as error:
                time.sleep(self.pause_after(error))


class Client:
    """Talks to one JobManager or a quorum, and follows its leader."""

    def __init__(self, addresses: Sequence[str], token: str | None, tls: ssl.SSLContext | None) -> None:
        self.addresses = list(addresses)
        self.leader = self.addresses[0]
        self.scheme = "https" if tls else "http"
        # Without TLS the context is unused, and an empty one saves loading the system's certificates.
        self.http = httpx.Client(
            headers={"Authorization": f"Bearer {token}"} if token else {},
            timeout=httpx.Timeout(READ_TIMEOUT_S, connect=CONNECT_TIMEOUT_S),
            verify=tls or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
        )

    def close(self) -> None:
        """Closes the connections."""
        self.http.close()

    def submit(
        self,
        script: str,
        key: str,
        *,
        name: str | None = None,
        configuration: Mapping[str, object] | None = None,
        parallelism: int | None = None,
    ) -> list[str]:
        """Starts a script and returns its jobs in order. With a `key` that was used, it only returns them."""
        options = {option: _option_text(value) for option, value in (configuration or {}).items()}
        body = {
            "script": script,
            "idempotencyKey": key,
            "name": name,
            "configuration": options,
            "parallelism": parallelism,
        }
        return [job["jobid"] for job in self.request("POST", "/sql/jobs", body)["jobs"]]

    def state(self, job: str, wait_s: float = 0) -> JobState:
        """Returns a job's state when it has ended, or after `wait_s`."""
        wait_ms = round(min(wait_s, READ_TIMEOUT_S / 2) * 1000)
        try:
            found = self.request("GET", f"/jobs/{job}/wait?timeout={wait_ms}ms")
        except ThalwegError as error:
            if error.code != "unknown-job":
                raise
            return JobState(job, UNKNOWN, True, "the cluster no longer knows it")
        failure = found["failure"] if found["ended"] else None
        return JobState(
            job, found["status"], found["ended"], failure["message"] if failure else found["waiting"]
        )

    def cancel(self, jobs: Sequence[str]) -> None:
        """Cancels those of a script's jobs that have not ended. It does not wait for them."""
        # From the last to the first, so that none starts because the one before has just finished.
        for job in reversed(jobs):
            try:
                self.request("PATCH", f"/jobs/{job}?mode=cancel")
            except ThalwegError as error:
                if error.code != "unknown-job":
                    raise

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Sends a request to a path under `/v1` of the leader, and returns the JSON response."""
        problems = []
        for address in dict.fromkeys([self.leader, *self.addresses]):
            try:
                return self._request_at(address, method, path, body)
            except Unavailable as error:
                problems.append(str(error))
        raise Unavailable("; ".join(problems))

    def _request_at(self, address: str, method: str, path: str, body: object) -> Any:
        for _ in range(REDIRECTS_MAX):
            try:
                response = self.http.request(method, f"{self.scheme}://{address}/v1{path}", json=body)
            except httpx.TransportError as error:
                # Waiting does not make a certificate valid.
                kind = ThalwegError if "CERTIFICATE_VERIFY_FAILED" in str(error) else Unavailable
                raise kind(f"cannot reach the JobManager at `{address}`: {error}") from error
            if response.status_code != httpx.codes.TEMPORARY_REDIRECT or response.next_request is None:
                found = _parse(response, address)
                self.leader = address
                return found
            # Only the address is followed, so that the token never leaves TLS.
            address = response.next_request.url.netloc.decode()
        raise Unavailable(f"the JobManagers do not agree on a leader: the last one named `{address}`")


def _parse(response: httpx.Response, address: str) -> Any:
    try:
        body = response.json()
    except ValueError:
        body = None
    if response.is_success and isinstance(body, dict):
        return body
    kind = Unavailable if response.status_code in PASSING_STATUSES else ThalwegError
    if not isinstance(body, dict) or "errors" not in body:
        raise kind(f"`{address}` answered with status {response.status_code}, but not as a JobManager does")
    # An error that has only a line names it in its text.
    place = f"line {body['line']}, column {body['column']}: " if "column" in body else ""
    raise kind(place + "; ".join(body["errors"]), body.get("code"))


def _option_text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
