"""Jobs, and the results of queries."""

from __future__ import annotations

import contextlib
import math
import os
import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from thalweg import _frames
from thalweg._process import Response, wait
from thalweg.errors import ThalwegError

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from thalweg.connection import Connection

Directory = str | os.PathLike[str]


@dataclass(frozen=True)
class Job:
    """A job of the embedded engine or of the cluster."""

    _connection: Connection = field(repr=False, compare=False)
    id: str

    def status(self) -> str:
        """Returns the status, such as `RUNNING`, `FINISHED`, `FAILED` or `CANCELED`."""
        return str(self._call("status").value)

    def wait(self, timeout_s: float | None = None) -> None:
        """Waits for the job to finish. Neither a `TimeoutError` nor Ctrl-C cancels it.

        Raises `JobError` if the job has failed or was cancelled.
        """
        self._connection._process.check_open()
        # A loop with a timeout must not leave a request behind in each round.
        waits = self._connection._waits
        ended = waits.get(self.id)
        if ended is None:
            ended = waits[self.id] = self._connection._process.send("wait", job=self.id)
            job_id = self.id
            ended.add_done_callback(lambda _: waits.pop(job_id, None))
        wait(ended, math.inf if timeout_s is None else timeout_s)

    def cancel(self) -> None:
        """Cancels the job unless it has ended, and waits until it has."""
        self._call("cancel")

    def trigger_savepoint(self, directory: Directory | None = None) -> str:
        """Takes a savepoint, by default in `execution.checkpointing.savepoint-dir`, and returns its path."""
        return self._savepoint(directory, "go-on")

    def stop_with_savepoint(self, directory: Directory | None = None, *, drain: bool = False) -> str:
        """Stops the job with a savepoint, and returns its path. With `drain`, all windows fire first."""
        savepoint = self._savepoint(directory, "drain" if drain else "stop")
        self.wait()
        return savepoint

    def _savepoint(self, directory: Directory | None, then: str) -> str:
        target = None if directory is None else os.fspath(directory)
        return str(self._call("savepoint", directory=target, then=then).value)

    def _call(self, op: str, **fields: object) -> Response:
        return self._connection._process.call(op, job=self.id, **fields)

    @contextlib.contextmanager
    def _cancelled_on_interrupt(self) -> Iterator[None]:
        try:
            yield
        except KeyboardInterrupt:
            with contextlib.suppress(ThalwegError):
                self.cancel()
            raise


class Result:
    """The rows of a statement, which can be read once. Iterating gives Arrow batches as they arrive.

    An updating result has the kind of each change in a first column `op`. Closing the result, dropping it or
    leaving a loop over it cancels its query.
    """

    def __init__(self, job: Job | None, listing: bytes = b"") -> None:
        #: The query's job. A statement such as `SHOW TABLES` has none.
        self.job = job
        self._is_read = False
        if job is not None:
            self._cancel = weakref.finalize(self, job._connection._process.send, "cancel", job=job.id)
            with job._cancelled_on_interrupt():
                listing = job._call("open").rows
        self._listing = _frames.decode(listing)

    @property
    def schema(self) -> pyarrow.Schema:
        """The columns."""
        return self._listing.schema

    def __iter__(self) -> Iterator[pyarrow.RecordBatch]:
        if self._is_read:
            raise ThalwegError("the result was read or closed before: run the query again")
        self._is_read = True
        if self.job is None:
            yield from self._listing.to_batches()
            return
        try:
            with self.job._cancelled_on_interrupt():
                while rows := self.job._call("fetch").rows:
                    yield from _frames.decode(rows).to_batches()
            self._cancel.detach()
        finally:
            # The garbage collector may run this on any thread, so it must not wait.
            self._cancel()

    def collect(self) -> Iterator[dict[str, Any]]:
        """Yields the rows as they arrive."""
        for batch in self:
            yield from batch.to_pylist()

    def iter_pandas(self) -> Iterator[pandas.DataFrame]:
        """Yields the batches as they arrive."""
        return (_frames.to_pandas(batch) for batch in self)

    def iter_polars(self) -> Iterator[polars.DataFrame]:
        """Yields the batches as they arrive."""
        return (_frames.to_polars(batch) for batch in self)

    def to_arrow(self) -> pyarrow.Table:
        """Waits for all rows."""
        return self._listing.from_batches(list(self), self.schema)

    def to_pandas(self) -> pandas.DataFrame:
        """Waits for all rows."""
        return _frames.to_pandas(self.to_arrow())

    def to_polars(self) -> polars.DataFrame:
        """Waits for all rows."""
        return _frames.to_polars(self.to_arrow())

    def close(self) -> None:
        """Cancels the query unless it has ended, and waits until it has."""
        self._is_read = True
        if self.job is not None:
            self._cancel.detach()
            self.job.cancel()

    def __enter__(self) -> Result:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
