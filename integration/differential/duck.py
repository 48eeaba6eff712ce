"""Answers generated queries with DuckDB."""

import math
import re
from collections.abc import Sequence

import duckdb
from answer import Answer, cell
from generator import Node


class Database:
    """The tables of one seed, with Flink's rules for division and for the order of NULLs."""

    def __init__(self, statements: Sequence[str]) -> None:
        self.connection = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        self.connection.execute("SET integer_division = true")
        self.connection.execute("SET default_null_order = 'nulls_first_on_asc_last_on_desc'")
        for statement in statements:
            self.connection.execute(statement)

    def answer(self, query: Node) -> Answer:
        """Returns the rows as Thalweg prints them, apart from trailing zeros."""
        if (sql := query.duckdb_sql()) is None:
            return Answer(error="DuckDB has no equivalent")
        try:
            rows = self.connection.execute(sql).fetchall()
        except duckdb.Error as error:
            return Answer(error=str(error))
        return Answer(tuple(tuple(cell(_text(value)) for value in row) for row in rows))


def comparable(answer: Answer) -> list[str]:
    """Returns the lines without trailing zeros in fractions, because DuckDB derives other scales."""
    text = re.sub(r"\d\.\d+E-?\d+", lambda number: str(float(number[0])), "\n".join(answer.lines()))
    return sorted(re.sub(r"(\.\d*[1-9])0+\b|\.0+\b", r"\1", text).splitlines())


def _text(value: object) -> str:
    match value:
        case None:
            return "NULL"
        case bool():
            return str(value).upper()
        case float() if not math.isfinite(value):
            return str(value).replace("inf", "Infinity").replace("nan", "NaN")
        case bytes():
            return value.hex()
        case list():
            return f"[{', '.join(map(_text, value))}]"
        # Rows arrive as dictionaries too. No generated map has their field names as keys.
        case {"n": number, "s": string}:
            return f"({_text(number)}, {_text(string)})"
        case dict():
            return "{" + ", ".join(f"{key}={_text(item)}" for key, item in value.items()) + "}"
        case _:
            return str(value)
