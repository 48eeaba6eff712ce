"""Decorators that make a Python function or class callable from SQL.

Workers get a copy of this file, so it imports only the standard library.
"""

from __future__ import annotations

import base64
import dataclasses
import datetime
import decimal
import functools
import inspect
import io
import pickle
import sys
import types
import typing
from collections.abc import Callable, Sequence
from typing import Any, Literal, TypedDict, overload

__all__ = ["AggregateFunction", "UserFunction", "udaf", "udf", "udtf"]

Kind = Literal["scalar", "table", "aggregate"]
FuncType = Literal["general", "arrow", "pandas"]

_SQL_TYPES: dict[object, str] = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE",
    str: "STRING",
    bytes: "BYTES",
    decimal.Decimal: "DECIMAL(38, 18)",
    datetime.date: "DATE",
    datetime.time: "TIME(6)",
    datetime.datetime: "TIMESTAMP(6)",
}


class Signature(TypedDict):
    """The SQL types of one way to call a function."""

    parameters: list[str]
    is_variadic: bool
    result: str


@dataclasses.dataclass(frozen=True)
class UserFunction:
    """A decorated function. Calling it with an expression gives an expression, and else the plain result.

    Lasting catalogs hold these fields by name, so a new one needs a default wherever it is read.
    """

    function: Callable[..., Any]
    name: str
    kind: Kind
    signatures: list[Signature]
    deterministic: bool
    func_type: FuncType = "general"
    concurrency: int = 1

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        # A worker has only this file, and then there are no expressions.
        expressions = sys.modules.get("thalweg.expressions")
        if expressions and any(isinstance(argument, expressions.Expression) for argument in args):
            return expressions.call(self, *args, **kwargs)
        function = self.function if self.kind == "aggregate" else _method(_instance(self.function))
        return function(*args, **kwargs)

    def create_statement(self, name: str | None = None, *, temporary: bool = True) -> str:
        """Returns the `CREATE OR REPLACE FUNCTION` statement that carries this function. `name` is SQL."""
        return self._statement("TEMPORARY FUNCTION" if temporary else "FUNCTION", name or _quote(self.name))

    def _statement(self, what: str, name: str) -> str:
        try:
            pickled = base64.b64encode(_pickled(vars(self))).decode()
        except (TypeError, pickle.PicklingError) as error:
            raise TypeError(
                f"`{self.name}` cannot be sent to the engine: {error}; create that object inside the function"
            ) from error
        identifier = f"pickle:{sys.version_info.major}.{sys.version_info.minor}:{pickled}"
        return f"CREATE OR REPLACE {what} {name} AS '{identifier}' LANGUAGE PYTHON"


class AggregateFunction:
    """The base of a class for `udaf`, which has these methods:

    - `create_accumulator()` returns the state of a new group: a list, a dict or anything else that `pickle`
      can store.
    - `accumulate(accumulator, *arguments)` adds a row, in place.
    - `get_value(accumulator)` returns the group's result.
    - `retract(accumulator, *arguments)`, which is optional, takes a row out again.
    - `merge(accumulator, others)`, which is optional, adds a list of other accumulators.
    """


@overload
def udf(
    function: Callable[..., Any],
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
    func_type: FuncType = "general",
    concurrency: int = 16,
) -> UserFunction: ...


@overload
def udf(
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
    func_type: FuncType = "general",
    concurrency: int = 16,
) -> Callable[[Callable[..., Any]], UserFunction]: ...


def udf(
    function: Callable[..., Any] | None = None,
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
    func_type: FuncType = "general",
    concurrency: int = 16,
) -> UserFunction | Callable[[Callable[..., Any]], UserFunction]:
    """Declares a scalar function. Types that are not given come from its annotations.

    With `func_type` "arrow" or "pandas" it takes and returns whole columns. An `async def` works on up to
    `concurrency` rows at a time.
    """
    if func_type not in typing.get_args(FuncType):
        raise ValueError(f"func_type is 'general', 'arrow' or 'pandas', not {func_type!r}")
    if concurrency < 1:
        raise ValueError(f"concurrency is at least 1, not {concurrency}")

    def decorate(function: Callable[..., Any]) -> UserFunction:
        name = _name(function)
        if func_type != "general" and inspect.iscoroutinefunction(_method(function)):
            raise TypeError(f"`{name}` cannot be both async and vectorised")
        if func_type != "general" and result_type is None:
            raise TypeError(f"`{name}` is vectorised, so it needs a result_type such as 'BIGINT'")
        result = result_type or _sql_type(_hints(function).get("return"), name, "result_type")
        signatures = _signatures(function, name, input_types, result, typed=func_type == "general")
        return UserFunction(function, name, "scalar", signatures, deterministic, func_type, concurrency)

    return decorate if function is None else decorate(function)


@overload
def udtf(
    function: Callable[..., Any],
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
) -> UserFunction: ...


@overload
def udtf(
    *, input_types: Sequence[str] | None = None, result_type: str | None = None, deterministic: bool = True
) -> Callable[[Callable[..., Any]], UserFunction]: ...


def udtf(
    function: Callable[..., Any] | None = None,
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
) -> UserFunction | Callable[[Callable[..., Any]], UserFunction]:
    """Declares a table function, which yields tuples, or plain values if it has one column.

    `result_type` is a `ROW<...>`, or the type of the only column, `f0`.
    """

    def decorate(function: Callable[..., Any]) -> UserFunction:
        name = _name(function)
        yielded = next(iter(typing.get_args(_hints(function).get("return"))), None)
        result = (result_type or _sql_type(yielded, name, "result_type")).strip()
        row = result if result.upper().startswith("ROW") else f"ROW<f0 {result}>"
        return UserFunction(
            function, name, "table", _signatures(function, name, input_types, row), deterministic
        )

    return decorate if function is None else decorate(function)


@overload
def udaf(
    cls: type[Any],
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
) -> UserFunction: ...


@overload
def udaf(
    *, input_types: Sequence[str] | None = None, result_type: str | None = None, deterministic: bool = True
) -> Callable[[type[Any]], UserFunction]: ...


def udaf(
    cls: type[Any] | None = None,
    /,
    *,
    input_types: Sequence[str] | None = None,
    result_type: str | None = None,
    deterministic: bool = True,
) -> UserFunction | Callable[[type[Any]], UserFunction]:
    """Declares an aggregate function: a class with the methods that `AggregateFunction` describes."""

    def decorate(cls: type[Any]) -> UserFunction:
        name = _name(cls)
        for method in ("create_accumulator", "accumulate", "get_value"):
            if not hasattr(cls, method):
                raise TypeError(f"`{name}` needs the method `{method}`")
        result = result_type or _sql_type(_hints(cls.get_value).get("return"), name, "result_type")
        signatures = _signatures(cls.accumulate, name, input_types, result, skipped=2)
        return UserFunction(cls, name, "aggregate", signatures, deterministic)

    return decorate if cls is None else decorate(cls)


def _signatures(
    function: Callable[..., Any],
    name: str,
    input_types: Sequence[str] | None,
    result: str,
    *,
    typed: bool = True,
    skipped: int = 0,
) -> list[Signature]:
    """Returns one signature for each number of arguments that the defaults allow."""
    if input_types is not None:
        given = [input_types] if isinstance(input_types, str) else list(input_types)
        return [Signature(parameters=given, is_variadic=False, result=result)]
    hints = _hints(function) if typed else {}
    signatures: list[Signature] = []
    parameters: list[str] = []
    # The method of a class still has `self`.
    skipped += _is_function_class(function)
    for parameter in list(inspect.signature(_method(function)).parameters.values())[skipped:]:
        if parameter.kind in (parameter.KEYWORD_ONLY, parameter.VAR_KEYWORD):
            break
        if parameter.default is not parameter.empty:
            signatures.append(Signature(parameters=list(parameters), is_variadic=False, result=result))
        hint = hints.get(parameter.name, Any)
        parameters.append("ANY" if hint in (Any, object) else _sql_type(hint, name, "input_types"))
        if parameter.kind is parameter.VAR_POSITIONAL:
            return [*signatures, Signature(parameters=parameters, is_variadic=True, result=result)]
    return [*signatures, Signature(parameters=parameters, is_variadic=False, result=result)]


def _is_function_class(function: object) -> bool:
    """Tells a class whose instances are functions from one that is called itself, such as `str`."""
    return inspect.isclass(function) and not {"eval", "__call__"}.isdisjoint(dir(function))


def _instance(function: Any) -> Any:
    return function() if _is_function_class(function) else function


def _method(function: Any) -> Any:
    """Returns what is called for each row."""
    if _is_function_class(function):
        return function.__call__ if "__call__" in dir(function) else function.eval
    return function if callable(function) else getattr(function, "eval", function)


def _pickled(value: object) -> bytes:
    import cloudpickle

    def cached(function: Callable[..., Any], parameters: dict[str, Any]) -> object:
        return functools.lru_cache(**parameters)(function)

    class Pickler(cloudpickle.Pickler):  # type: ignore[misc, unused-ignore]
        def reducer_override(self, part: Any) -> Any:
            # `lru_cache` pickles only a name, and a worker cannot import a script or a local function.
            is_cached = type(part) is functools._lru_cache_wrapper
            if is_cached and (part.__module__ == "__main__" or "<" in part.__qualname__):
                return cached, (part.__wrapped__, part.cache_parameters())
            return super().reducer_override(part)

    file = io.BytesIO()
    Pickler(file).dump(value)
    return file.getvalue()


def _hints(function: Callable[..., Any]) -> dict[str, Any]:
    function = _method(function)
    is_object = not inspect.isroutine(function)
    return typing.get_type_hints(type(function).__call__ if is_object else function)


def _sql_type(hint: Any, name: str, option: str) -> str:
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in (typing.Union, getattr(types, "UnionType", typing.Union)):
        others = [argument for argument in arguments if argument is not type(None)]
        if len(others) == 1:
            return _sql_type(others[0], name, option)
    elif origin is list and arguments:
        return f"ARRAY<{_sql_type(arguments[0], name, option)}>"
    elif origin is dict and arguments:
        return f"MAP<{', '.join(_sql_type(argument, name, option) for argument in arguments)}>"
    elif origin is tuple and arguments and ... not in arguments:
        return _row({f"f{at}": argument for at, argument in enumerate(arguments)}, name, option)
    elif hint in _SQL_TYPES:
        return _SQL_TYPES[hint]
    elif hasattr(hint, "_fields") or hasattr(hint, "__required_keys__"):
        # A NamedTuple or a TypedDict.
        return _row(typing.get_type_hints(hint), name, option)
    found = "no annotation" if hint is None else f"the annotation {hint!r}, which has no SQL type"
    raise TypeError(f"`{name}` has {found}: give the decorator {option} in SQL, such as 'BIGINT'")


def _row(fields: dict[str, Any], name: str, option: str) -> str:
    columns = (f"{_quote(field)} {_sql_type(hint, name, option)}" for field, hint in fields.items())
    return f"ROW<{', '.join(columns)}>"


def _name(function: Callable[..., Any]) -> str:
    return getattr(function, "__name__", type(function).__name__)


def _quote(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"
