"""The first rows of a table, as text for a terminal or as HTML for a notebook."""

from __future__ import annotations

import html
import itertools
import threading
from dataclasses import dataclass
from typing import TYPE_CHECKING

from thalweg.errors import ThalwegError
from thalweg.jobs import Job, Result

if TYPE_CHECKING:
    from thalweg.table import Table

_CELL_CHARS_MAX = 80


@dataclass
class Preview:
    names: list[str]
    rows: list[list[str]]
    # Why these are not all rows.
    note: str = ""

    @staticmethod
    def of(table: Table, rows: int, timeout_s: float | None) -> Preview:
        """Runs the query until it has given enough rows or its time is up."""
        if rows < 0:
            raise ValueError(f"the number of rows is at least 0, not {rows}")
        connection = table._connection
        query = table.limit(rows + 1)._query()
        started = connection._start(connection._prepared(query), computes=query.computes)
        job = Job(connection, started.value["job"])
        timed_out = threading.Event()

        def cancel() -> None:
            timed_out.set()
            connection._process.send("cancel", job=job.id)

        preview = Preview([], [])
        timer = threading.Timer(timeout_s or 0, cancel)
        try:
            if timeout_s is not None:
                timer.start()
            with Result(job) as result:
                preview.names = [_cell(name) for name in result.schema.names]
                found = (row for batch in result for row in zip(*batch.columns, strict=True))
                for row in itertools.islice(found, rows + 1):
                    preview.rows.append([_cell(value.as_py()) for value in row])
        except ThalwegError:
            if not timed_out.is_set():
                raise
            preview.note = f"The query was cancelled after {timeout_s} s."
        finally:
            timer.cancel()
        if len(preview.rows) > rows:
            preview.rows.pop()
            preview.note = "There are more rows."
        return preview

    def text(self) -> str:
        widths = [max(map(len, column)) for column in zip(self.names, *self.rows, strict=True)]
        rule = ["-" * width for width in widths]
        lines = [
            f"| {' | '.join(map(str.ljust, row, widths))} |" for row in [self.names, rule, *self.rows] if row
        ]
        return "\n".join([*lines, self.note]).rstrip()

    def html(self) -> str:
        def line(tag: str, cells: list[str]) -> str:
            return "<tr>" + "".join(f"<{tag}>{html.escape(cell)}</{tag}>" for cell in cells) + "</tr>"

        body = "".join(line("td", row) for row in self.rows)
        return f"<table><thead>{line('th', self.names)}</thead><tbody>{body}</tbody></table>{self.note}"


def _cell(value: object) -> str:
    text = "NULL" if value is None else str(value)
    cut = text if len(text) <= _CELL_CHARS_MAX else text[: _CELL_CHARS_MAX - 3] + "..."
    # A terminal would obey control characters.
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in cut)
