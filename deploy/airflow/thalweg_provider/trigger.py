"""Waits for a script in Airflow's triggerer, so that the task holds no worker slot."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import closing
from dataclasses import asdict
from typing import Any, TypeVar

from airflow.triggers.base import BaseTrigger, TriggerEvent

from thalweg_provider.client import Client, Patience, ThalwegError, Unavailable
from thalweg_provider.hook import ThalwegHook, client_of

T = TypeVar("T")


class ThalwegScriptTrigger(BaseTrigger):
    """Fires when a script's last job has ended.

    The event has the job's `state`, or `timed_out`, or the `error` that ended the wait.

    :param jobs: the script's jobs in order
    :param deadline: seconds since the Unix epoch, after which the trigger fires with `timed_out`
    """

    def __init__(
        self,
        jobs: list[str],
        thalweg_conn_id: str,
        poll_interval: float,
        outage_timeout: float,
        deadline: float | None = None,
    ) -> None:
        super().__init__()  # type: ignore[no-untyped-call]
        self.jobs = jobs
        self.thalweg_conn_id = thalweg_conn_id
        self.poll_interval = poll_interval
        self.outage_timeout = outage_timeout
        self.deadline = deadline

    def serialize(self) -> tuple[str, dict[str, Any]]:
        """Returns what Airflow stores to make the trigger again. The token is not part of it."""
        fields = ("jobs", "thalweg_conn_id", "poll_interval", "outage_timeout", "deadline")
        return f"{__name__}.{type(self).__name__}", {field: getattr(self, field) for field in fields}

    async def run(self) -> AsyncIterator[TriggerEvent]:
        """Waits, and yields the one event."""
        try:
            event = await self._wait()
        except ThalwegError as error:
            event = {"error": str(error)}
        yield TriggerEvent(event)  # type: ignore[no-untyped-call]

    async def on_kill(self) -> None:
        """Cancels the jobs when a user clears the task or marks it. A triggerer's restart does not."""
        with closing(await self._client()) as client:
            await self._call(lambda: client.cancel(self.jobs))

    async def _wait(self) -> dict[str, Any]:
        last = None
        with closing(await self._client()) as client:
            while True:
                # The pause comes first. Airflow fails a task that is queued again while the process that
                # deferred it is still ending.
                await asyncio.sleep(self.poll_interval)
                state = await self._call(lambda: client.state(self.jobs[-1]))
                if state.has_ended:
                    return {"state": asdict(state)}
                if state != last:
                    self.log.info("%s", state)
                last = state
                if self.deadline is not None and time.time() >= self.deadline:
                    return {"timed_out": True}

    async def _client(self) -> Client:
        return await asyncio.to_thread(client_of, await ThalwegHook.aget_connection(self.thalweg_conn_id))

    async def _call(self, request: Callable[[], T]) -> T:
        """Makes a request beside the event loop, which all triggers share. No thread is held for a pause."""
        patience = Patience(self.outage_timeout)
        while True:
            try:
                return await asyncio.to_thread(request)
            except Unavailable as error:
                await asyncio.sleep(patience.pause_after(error))
