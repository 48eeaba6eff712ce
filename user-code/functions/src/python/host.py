"""The child process that runs one Python function. `ipc.rs` describes its requests."""

from __future__ import annotations

import base64
import contextlib
import faulthandler
import importlib
import inspect
import io
import json
import mmap
import os
import pickle
import socket
import struct
import sys
import traceback
from collections.abc import Iterable
from types import ModuleType
from typing import Any

NO_ROW = 2**64 - 1
MESSAGE_CHARS_MAX = 1000
CLOSE_TIMEOUT_S = 10
# Accumulators are in checkpoints, which must outlive an upgrade of Python.
PICKLE_PROTOCOL = 4
# Parts of the names of files that lie between this one and the user's in a traceback.
LIBRARY_FILES = ("/asyncio/", "/importlib/", "<frozen", "/thalweg/functions.py")

# pyarrow and `conversions.py`, which are imported only when the function runs.
pa: Any = None
conversions: Any = None


class Invalid(Exception):
    """A fault that a restart would meet again."""


class FunctionContext:
    """What a function's `open` gets."""

    def __init__(self, parameters: dict[str, str] | None) -> None:
        self._parameters = parameters

    def get_job_parameter(self, key: str, default_value: str | None = None) -> str | None:
        if self._parameters is None:
            raise Invalid("`pipeline.global-job-parameters` is not of the form `key:value,key:value`")
        return self._parameters.get(key, default_value)


class Host:
    """Serves the requests. Each public method is one."""

    def __init__(self) -> None:
        with open(os.environ["THALWEG_PROGRESS"], "r+b") as file:
            self.progress = memoryview(mmap.mmap(file.fileno(), 8)).cast("Q")
        # The progress of an async function is its oldest row, which need not be the one that has failed.
        self.failed_rows: list[int] = []

    def load(self, identifier: str, path: list[str], options: dict[str, str] | None = None) -> dict[str, Any]:
        self.context = FunctionContext(options)
        # This folder has a copy of `thalweg.functions`, for which an installed package is preferred.
        sys.path[:] = [*path, *sys.path[1:], sys.path[0]]
        try:
            self.fields = unpickled(identifier) if identifier.startswith("pickle:") else imported(identifier)
        except ModuleNotFoundError as error:
            raise missing(error.name) from None
        self.function = self.fields["function"]
        description = {
            "kind": self.fields["kind"],
            "signatures": self.fields["signatures"],
            "is_deterministic": self.fields["deterministic"],
            "can_merge": hasattr(self.function, "merge"),
            "can_retract": hasattr(self.function, "retract"),
        }
        return {"description": description}

    def open(self, model: Any, kind: str, result: str) -> dict[str, Any]:
        if kind != self.fields["kind"]:
            raise Invalid(f"it is no longer a {kind} function: create it again")
        self.type, self.sql_type = model.schema.field(0).type, result
        # An installed `thalweg.functions` may be older than this file, so its helpers are not used.
        if kind == "aggregate" or (
            inspect.isclass(self.function) and {"eval", "__call__"} & set(dir(self.function))
        ):
            self.function = self.function()
        call_open(self.function, self.context)
        self.close_method: Any = getattr(self.function, "close", None)
        if kind != "aggregate" and not callable(self.function):
            self.function = self.function.eval
        self.is_mutable = any(
            conversions.is_mutable(it.type)
            for it in (self.type.value_type if kind == "table" else model.schema)
        )
        self.loop = None
        if any(map(inspect.iscoroutinefunction, (self.function, type(self.function).__call__))):
            import asyncio

            self.loop = asyncio.new_event_loop()
        return {"has_close": inspect.ismethod(self.close_method)}

    def close(self) -> dict[str, Any]:
        faulthandler.dump_traceback_later(CLOSE_TIMEOUT_S, exit=True)
        closing = self.close_method()
        if inspect.isawaitable(closing):
            import asyncio

            (self.loop or asyncio.new_event_loop()).run_until_complete(closing)
        return {}

    def call(self, arguments: Any) -> Any:
        if self.fields["func_type"] != "general":
            return self._call_columns(arguments)
        if self.loop is not None:
            return self._column(self.loop.run_until_complete(self._await_rows(rows_of(arguments))))
        function = self._table_rows if self.fields["kind"] == "table" else self.function
        progress, results = self.progress, []
        copies = self.is_mutable and self.fields["kind"] != "table"
        for progress[0], row in enumerate(rows_of(arguments)):
            results.append(conversions.copied(function(*row)) if copies else function(*row))
        return self._column(results)

    def accumulate(self, stored: Any, groups: Any, arguments: Any) -> Any:
        accumulators, progress = self._accumulators(stored), self.progress
        add, remove = (self.function.accumulate, getattr(self.function, "retract", self.function.accumulate))
        for progress[0], ((group, retracts), row) in enumerate(zip(rows_of(groups), rows_of(arguments))):
            returned = (remove if retracts else add)(accumulators[group], *row)
            if returned is not None and returned is not accumulators[group]:
                raise Invalid("it returned a new accumulator: change the given one in place")
        return self._stored(accumulators)

    def merge(self, stored: Any, others: Any) -> Any:
        accumulators = self._accumulators(stored)
        for group, other in rows_of(others):
            returned = self.function.merge(accumulators[group], [pickle.loads(other)])
            if isinstance(returned, (type(accumulators[group]), list, tuple, dict, set)):
                accumulators[group] = returned
        return self._stored(accumulators)

    def values(self, stored: Any) -> Any:
        return self._column(
            [conversions.copied(self.function.get_value(it)) for it in self._accumulators(stored)]
        )

    def _accumulators(self, stored: Any) -> list[Any]:
        create = self.function.create_accumulator
        return [create() if it is None else pickle.loads(it) for it in stored.column(0).to_pylist()]

    def _stored(self, accumulators: list[Any]) -> Any:
        self.progress[0] = NO_ROW
        try:
            return pa.array([pickle.dumps(it, PICKLE_PROTOCOL) for it in accumulators], pa.binary())
        except (pickle.PicklingError, TypeError, AttributeError) as error:
            raise Invalid(f"its accumulator cannot be stored ({error}): use lists, dicts and sets") from None

    def _table_rows(self, *arguments: Any) -> list[Any]:
        rows = self.function(*arguments)
        if isinstance(rows, (str, bytes, dict)) or not (rows is None or isinstance(rows, Iterable)):
            raise self._wrong_type(rows)
        is_flat = not self.is_mutable
        taken = [
            row if is_flat and type(row) is tuple else conversions.copied(row)
            for row in (() if rows is None else rows)
        ]
        if self.type.value_type.num_fields > 1:
            return taken
        is_row = (tuple,) if pa.types.is_map(self.type.value_type.field(0).type) else (tuple, dict)
        return [row if isinstance(row, is_row) else (row,) for row in taken]

    async def _await_rows(self, rows: Iterable[tuple[Any, ...]]) -> list[Any]:
        import asyncio

        waiting = enumerate(rows)
        running: dict[int, None] = {}
        results: dict[int, Any] = {}

        async def work() -> None:
            for at, row in waiting:
                running[at] = None
                self.progress[0] = next(iter(running))
                try:
                    results[at] = conversions.copied(await self.function(*row))
                except BaseException:
                    self.failed_rows.append(at)
                    raise
                del running[at]
                self.progress[0] = next(iter(running), NO_ROW)

        await asyncio.gather(*(work() for _ in range(self.fields["concurrency"])))
        return [results[at] for at in range(len(results))]

    def _call_columns(self, arguments: Any) -> Any:
        try:
            result = self._apply(arguments)
        except Exception:
            if self.fields["deterministic"]:
                self._find_row(arguments)
            raise
        if isinstance(result, pa.ChunkedArray):
            result = result.combine_chunks()
        try:
            if hasattr(result, "__array__") and not isinstance(result, pa.Array):
                result = conversions.array_of(
                    conversions.in_row_order(result), self.type, self.fields["func_type"] == "pandas"
                )
            if isinstance(result, list):
                return self._column(result)
            if not isinstance(result, pa.Array):
                raise Invalid(f"it returned a {type(result).__name__}, not a column of {self.sql_type}")
            if result.type == self.type:
                return result
            if conversions.may_cast(result.type, self.type):
                return conversions.with_names_of(result, self.type).cast(self.type)
        except (pa.ArrowException, OverflowError, ValueError) as error:
            raise Invalid(f"it returned a column that is not {self.sql_type}: {error}") from None
        raise Invalid(f"it returned a column of {result.type}, which is not {self.sql_type}")

    def _apply(self, arguments: Any) -> Any:
        if self.fields["func_type"] == "arrow":
            return self.function(*arguments.columns)
        columns = [column.to_pandas(integer_object_nulls=True) for column in arguments.columns]
        for column in columns:
            column.index.name = conversions.ROW_INDEX
        return self.function(*columns)

    def _find_row(self, arguments: Any) -> None:
        """Halves the rows of a failed call, and fails for the first one that fails alone."""
        start, count = 0, arguments.num_rows
        while count > 1:
            half = count // 2
            try:
                self._apply(arguments.slice(start, half))
                start, count = start + half, count - half
            except Exception:  # noqa: BLE001
                count = half
        self.progress[0] = start
        self._apply(arguments.slice(start, 1))
        self.progress[0] = NO_ROW

    def _column(self, values: list[Any]) -> Any:
        self.progress[0] = NO_ROW
        faults = (pa.ArrowException, TypeError, ValueError, ArithmeticError)
        convert = conversions.converter(self.type)
        try:
            is_plain = set(map(type, values)) <= {type(None), conversions.plain_class(self.type)}
            return pa.array(values if is_plain else [convert(value) for value in values], self.type)
        except faults:
            for self.progress[0], value in enumerate(values):
                try:
                    pa.array([convert(value)], self.type)
                except faults:
                    raise self._wrong_type(value) from None
            raise

    def _wrong_type(self, value: Any) -> Invalid:
        what = "rows of " if self.fields["kind"] == "table" else ""
        return Invalid(f"it returned the {type(value).__name__} {value!r:.100}, not {what}{self.sql_type}")


def unpickled(identifier: str) -> dict[str, Any]:
    _, version, pickled = identifier.split(":", 2)
    own = f"{sys.version_info.major}.{sys.version_info.minor}"
    if version != own:
        raise Invalid(
            f"it was pickled by Python {version}, and `{sys.executable}` is Python {own}: set "
            f"`python.executable` to a Python {version}, or put the function into a file"
        )
    unpickler = pickle.Unpickler(io.BytesIO(base64.b64decode(pickled)))
    fields: dict[str, Any] = unpickler.load()
    if fields["kind"] == "aggregate":
        register(unpickler.memo.copy().values())
    return fields


def register(objects: Iterable[Any]) -> None:
    """Puts a script's classes and functions into `__main__`, so that accumulators can name them."""
    sys.modules["thalweg_host"] = sys.modules["__main__"]
    script = sys.modules["__main__"] = ModuleType("__main__")
    for each in objects:
        if not (inspect.isclass(each) or inspect.isfunction(each)) or not each.__name__.isidentifier():
            continue
        found: Any = sys.modules.get(each.__module__)
        for part in each.__qualname__.split("."):
            found = getattr(found, part, None)
        # Two of one name could not be told apart in a savepoint, so the second stays unknown.
        if found is not each and not hasattr(script, each.__name__):
            # Built-in types cannot be changed.
            with contextlib.suppress(TypeError):
                each.__module__ = "__main__"
                each.__qualname__ = each.__name__
                setattr(script, each.__name__, each)


def call_open(function: Any, context: FunctionContext) -> None:
    """Calls `open`, unless its parameters show that it has another purpose, as in `open(path)`."""
    method = getattr(function, "open", None)
    if not inspect.ismethod(method):
        return
    names = list(inspect.signature(method).parameters)
    if not names:
        method()
    elif len(names) == 1 and (not callable(function) or names[0].lower().endswith(("context", "ctx", "_"))):
        method(context)


def imported(identifier: str) -> dict[str, Any]:
    module, _, name = identifier.rpartition(".")
    if not module:
        raise Invalid(f"`{identifier}` is not of the form `module.function`")
    function: Any = getattr(importlib.import_module(module), name, None)
    if not callable(function) and not hasattr(function, "eval"):
        raise Invalid(f"module `{module}` has no function `{name}`")
    if not hasattr(function, "signatures"):
        decorators = importlib.import_module("thalweg.functions")
        method = function.__call__ if "__call__" in dir(function) else getattr(function, "eval", None)
        if inspect.isclass(function) and (method is None or hasattr(function, "accumulate")):
            kind = "udaf"
        else:
            kind = "udtf" if any(map(inspect.isgeneratorfunction, (function, method))) else "udf"
        try:
            function = getattr(decorators, kind)(function)
        except TypeError as error:
            raise Invalid(str(error)) from None
    return dict(vars(function))


def missing(module: str | None) -> Invalid:
    return Invalid(
        f"`{sys.executable}` has no module `{module}`: install it, add its file to `python.files`, or set "
        "`python.executable`"
    )


def rows_of(batch: Any) -> Iterable[tuple[Any, ...]]:
    if not batch.num_columns:
        return [()] * int(batch.num_rows)
    return zip(*map(values_of, batch.columns))


def values_of(column: Any) -> Any:
    return column.to_pylist(maps_as_pydicts="lossy") if "map<" in str(column.type) else column.to_pylist()


def describe(error: BaseException) -> str:
    """Returns an exception's class and text, and the line of the user's file that raised it."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
    frames = [frame for frame in frames if not any(part in frame.filename for part in LIBRARY_FILES)]
    own = [frame for frame in frames if frame.filename == frames[0].filename]
    place = f" ({os.path.basename(own[-1].filename)}, line {own[-1].lineno})" if own else ""
    text = " ".join(str(error).split())[:MESSAGE_CHARS_MAX]
    return f"{type(error).__name__}{': ' if text else ''}{text}{place}"


def answer(host: Host, request: dict[str, Any], parts: list[bytearray]) -> list[Any]:
    global pa, conversions
    if parts and pa is None:
        try:
            pa = importlib.import_module("pyarrow")
            conversions = importlib.import_module("thalweg_conversions")
        except ModuleNotFoundError as error:
            raise missing(error.name) from None
    batches = [pa.ipc.open_stream(pa.py_buffer(part)).read_next_batch() for part in parts]
    result = getattr(host, request.pop("request"))(*batches, **request)
    if isinstance(result, dict):
        return [json.dumps(result).encode()]
    batch, sink = (pa.RecordBatch.from_arrays([result], ["result"]), pa.BufferOutputStream())
    with pa.ipc.new_stream(sink, batch.schema) as writer:
        writer.write_batch(batch)
    return [b"{}", sink.getvalue()]


def main() -> None:
    # The user's code must not read the requests as its standard input.
    parent = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    host, requests = Host(), parent.makefile("rb")
    while head := requests.read(8):
        (count,) = struct.unpack("<Q", head)
        parts = [bytearray(length) for length in struct.unpack(f"<{count}Q", requests.read(8 * count))]
        for part in parts:
            requests.readinto(part)
        try:
            response = answer(host, json.loads(parts[0]), parts[1:])
        except BaseException as error:  # noqa: BLE001
            is_thrown, row = (not isinstance(error, Invalid), [*host.failed_rows, host.progress[0]][0])
            message = describe(error) if is_thrown else str(error)
            fault = {"message": message, "is_thrown": is_thrown, "row": None if row == NO_ROW else row}
            response = [json.dumps({"error": fault}, ensure_ascii=False).encode(errors="replace")]
        head = struct.pack(f"<{len(response) + 1}Q", len(response), *map(len, response))
        parent.sendall(b"".join([head, *response]))


if __name__ == "__main__":
    main()
