"""The files in which an engine reads data frames, and when each is deleted.

A file is needed while a table object, a definition of the session or an open job refers to it. The files that
nothing needs are deleted before the next one is written, and at the end of the connection.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
import tempfile
import threading
import uuid
import weakref
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from thalweg import _frames
from thalweg._process import Process, wait
from thalweg.errors import ThalwegError

if TYPE_CHECKING:
    import pyarrow

_PRIVATE_PREFIX = "thalweg-frames-"
_LISTING_TIMEOUT_S = 5
_ENDED = ("FINISHED", "FAILED", "CANCELED")

_FILE_NAME = re.compile(r"frame-[0-9a-f]{32}\.parquet")
_GAP = r"(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)"
_DEFINITION = re.compile(rf"{_GAP}*(?:CREATE(?:{_GAP}+OR{_GAP}+REPLACE)?|ALTER){_GAP}+(\w+)", re.IGNORECASE)


@dataclass(eq=False)
class StagedFrame:
    """A data frame's file. The tables that read the file hold this object."""

    path: Path
    staging: Staging

    def hold(self) -> None:
        """Keeps the file until the connection ends, because SQL text with its path may be run at any time."""
        self.staging._held.add(self)


class Staging:
    """The staged frames of one connection: in the user's directory, or else in a private one."""

    def __init__(self, process: Process, directory: Path | None, is_embedded: bool) -> None:
        self._process = process
        self._directory = directory
        self._is_embedded = is_embedded
        self._private: tuple[Path, int] | None = None
        self._creating = threading.Lock()
        # The files that are this connection's to delete, with the jobs that may read each.
        self._files: dict[Path, set[str]] = {}
        self._frames: weakref.WeakValueDictionary[str, StagedFrame] = weakref.WeakValueDictionary()
        self._held: set[StagedFrame] = set()
        self._in_views: set[StagedFrame] = set()

    def write(self, rows: pyarrow.Table) -> StagedFrame:
        """Writes a Parquet file."""
        import pyarrow.parquet

        self._process.check_open()
        self._delete([file for file in list(self._files) if file.name not in self._frames])
        with self._creating:
            if self._directory is None:
                self._private = _private_directory()
                self._directory = self._private[0]
        frame = StagedFrame(self._directory / f"frame-{uuid.uuid4().hex}.parquet", self)
        self._frames[frame.path.name] = frame
        self._files[frame.path] = set()
        try:
            pyarrow.parquet.write_table(rows, frame.path)
        except OSError as error:
            why = os.strerror(error.errno) if error.errno else error
            raise ThalwegError(
                f"cannot write the data frame to `{self._directory}`: {why}; choose another `staging_dir`"
            ) from None
        return frame

    def note(self, statement: str, job: str | None, is_temporary: bool) -> None:
        """Records which files a statement has made its job or its definition depend on."""
        frames = {frame for name in _FILE_NAME.findall(statement) if (frame := self._frames.get(name))}
        if job is not None:
            # An embedded job ends with the connection, which holds the files of views until then.
            for frame in frames if self._is_embedded else frames | self._in_views:
                self._files.get(frame.path, set()).add(job)
        elif definition := _DEFINITION.match(statement):
            kind = definition[1].upper()
            self._in_views |= frames
            # A schedule copies the views that it reads, and any other definition may be in a lasting catalog.
            if kind != "TEMPORARY" and not is_temporary:
                for frame in list(self._in_views if kind == "SCHEDULE" else frames):
                    self._files.pop(frame.path, None)

    def close(self) -> None:
        """Ends the process, and deletes the files that nothing outside of it needs."""
        if self._process.is_inherited:
            return
        try:
            if not self._is_embedded:
                self._delete(list(self._files))
        finally:
            self._process.close()
            if self._is_embedded:
                for file in list(self._files):
                    _unlink(file)
            if self._private:
                shutil.rmtree(self._private[0], ignore_errors=True)
                os.close(self._private[1])

    def _delete(self, files: list[Path]) -> None:
        """Deletes those of the files that no open job reads."""
        jobs = {job for file in files for job in list(self._files.get(file, ()))}
        open_jobs = self._open_among(jobs) if jobs else jobs
        for file in files:
            if open_jobs.isdisjoint(self._files.get(file, ())) and self._files.pop(file, None) is not None:
                _unlink(file)

    def _open_among(self, jobs: set[str]) -> set[str]:
        """Without an answer, each of the jobs may still be open."""
        try:
            listing = wait(self._process.send("execute", sql="SHOW JOBS"), _LISTING_TIMEOUT_S)
        except (ThalwegError, TimeoutError):
            return jobs
        rows = _frames.decode(listing.rows).to_pylist()
        return jobs & {row["job id"] for row in rows if row["status"] not in _ENDED}


def _unlink(file: Path) -> None:
    with contextlib.suppress(OSError):
        file.unlink()


def _private_directory() -> tuple[Path, int]:
    """Makes a temporary directory, and returns it with its lock. Deletes those that killed processes left."""
    parent = Path(tempfile.gettempdir())
    for other in parent.glob(f"{_PRIVATE_PREFIX}*"):
        with contextlib.suppress(OSError):
            if other.lstat().st_uid == os.getuid():
                os.close(_lock(other))
                shutil.rmtree(other)
    # The directory gets its name only when it is locked.
    new = Path(tempfile.mkdtemp(prefix=f".{_PRIVATE_PREFIX}", dir=parent))
    lock = _lock(new)
    return new.rename(parent / new.name[1:]), lock


def _lock(directory: Path) -> int:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor
