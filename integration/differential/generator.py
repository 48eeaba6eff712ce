"""Generates tables and queries from a seed, by expanding the rules of `expressions.py` and `queries.py`.

In a rule, `{name}` stands for one of the rules of that name, and `{name@ab}` also sets the aliases whose
columns it may read: `a` to `c` are relations, `t` to `v` are tables, and `_` is none. `X` and `Y` are types
chosen once per query, and `T` once per rule. DuckDB's form of a rule refers to the same parts by number, as
in `{0}`. The first rule of each name is its simplest.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from random import Random

from answer import TEST_DIR
from expressions import (
    COMPARABLE_TYPES,
    CONDITIONALS,
    EXPRESSIONS,
    LITERALS,
    NOT_FOR_SPECIAL_FLOATS,
    ORDERED_TYPES,
    SPECIAL_FLOATS,
    TYPES,
    WORDS,
    Grammar,
    Rule,
)
from queries import QUERIES

QUERIES_PER_SEED = 50
TABLE_ROWS = {"t1": 10, "t2": 7}
VERSION_ROWS = 8
ROWS_PER_STEP = 3
PART = re.compile(r"\{([A-Za-z_]+)(?:@(\w+))?\}")
NESTED_COLUMNS = {"int": ["c_row.n", "c_map['a']"], "string": ["c_row.s", "c_rows[1].s"]}


@dataclass(frozen=True)
class Language:
    """The rules that queries are made of."""

    grammar: Grammar
    expressions: Grammar
    literals: Grammar
    y_types: Sequence[str]
    # The names of the `int` columns of a relation, and of a table beside `c_int`.
    relation_keys: Sequence[str] = ("k",)
    table_keys: Sequence[str] = ()
    # The share of values that are computed, where the depth allows it.
    computed_share: float = 0.75
    has_nan: bool = False

    def with_special_floats(self) -> Language:
        """Adds NaN of both signs, the infinities and -0.0."""
        literals = {name: rules + SPECIAL_FLOATS.get(name, []) for name, rules in self.literals.items()}
        return replace(self.without(NOT_FOR_SPECIAL_FLOATS), literals=literals, has_nan=True)

    def without(self, unwanted: Sequence[Rule]) -> Language:
        """Leaves out some expressions."""
        kept = {
            name: [rule for rule in rules if rule not in unwanted] for name, rules in self.expressions.items()
        }
        return replace(self, expressions=kept)


SMALL = Language(WORDS | QUERIES, EXPRESSIONS, LITERALS, COMPARABLE_TYPES)


@dataclass(frozen=True)
class Node:
    """An expanded rule. Nodes of one name and scope can replace each other."""

    name: str
    scope: str
    rule: Rule
    parts: tuple[Node, ...] = ()
    simplest: Node | None = None

    def sql(self) -> str:
        """Returns the text for Flink and Thalweg."""
        return PART.sub("{}", _flink_form(self.rule)).format(*(part.sql() for part in self.parts))

    def duckdb_sql(self) -> str | None:
        """Returns the text for DuckDB, if it has an equivalent."""
        form = PART.sub("{}", self.rule) if isinstance(self.rule, str) else self.rule[1]
        parts = [part.duckdb_sql() for part in self.parts]
        return None if form is None or None in parts else form.format(*parts)

    def is_sorted(self) -> bool:
        """Returns whether the rule ends with `ORDER BY`, and so fixes the order of the rows."""
        form = _flink_form(self.rule)
        before, found, _ = form.rpartition("ORDER BY")
        return bool(found) and before.count("(") == before.count(")")

    def reductions(self) -> Iterator[Node]:
        """Yields copies in which one node is replaced by a descendant or by its simplest form."""
        if self.simplest:
            yield self.simplest
        yield from (
            node for node in self._descendants() if (node.name, node.scope) == (self.name, self.scope)
        )
        for index, part in enumerate(self.parts):
            for reduced in part.reductions():
                yield replace(self, parts=(*self.parts[:index], reduced, *self.parts[index + 1 :]))

    def _descendants(self) -> Iterator[Node]:
        for part in self.parts:
            yield part
            yield from part._descendants()


def tables(seed: int, language: Language = SMALL) -> list[Node]:
    """Returns the statements that create and fill the small tables."""
    random = Random(f"tables {seed}")
    expander = _Expander(random, language)
    rules = [rule for name, count in TABLE_ROWS.items() for rule in _table(name, range(count), "", random)]
    # Rows that can have equal times get different keys, so one version is valid at any time.
    keys = [row % ROWS_PER_STEP for row in range(VERSION_ROWS)]
    rules += _table("versioned", keys, " PRIMARY KEY NOT ENFORCED", Random(f"versions {seed}"))
    return [expander.apply("statement", "_", rule, 0) for rule in rules]


def _table(name: str, ids: Sequence[int], constraint: str, random: Random) -> list[Rule]:
    """Times advance in steps of 4 s. They are out of order within a step, but none is late."""
    ours, theirs = (", ".join(f"c_{each} {TYPES[each][engine]}" for each in TYPES) for engine in (0, 1))
    columns = f"id INT{constraint}, ts TIMESTAMP(3), {ours}, WATERMARK FOR ts AS ts - INTERVAL '5' SECOND"
    options = f"'connector' = 'filesystem', 'path' = '{TEST_DIR}/{name}', 'format' = 'json'"
    values = ", ".join(f"CAST({{{each}}} AS {{{each}_type}})" for each in TYPES)
    seconds = (row // ROWS_PER_STEP * 4 + random.randrange(4) for row in range(len(ids)))
    rows = (f"({id_}, TIMESTAMP '2024-01-01 00:00:{at:02}.000', {values})" for id_, at in zip(ids, seconds))
    create = f"CREATE TABLE {name}"
    return [
        (f"{create} ({columns}) WITH ({options})", f"{create} (id INT, ts TIMESTAMP, {theirs})"),
        f"INSERT INTO {name} VALUES {', '.join(rows)}",
    ]


def queries(seed: int, language: Language = SMALL) -> list[Node]:
    """Returns the queries of a seed."""
    randoms = (Random(f"query {seed} {index}") for index in range(QUERIES_PER_SEED))
    return [_Expander(random, language).expand("query", "_", random.randint(1, 3)) for random in randoms]


def each_query(seed: int, language: Language) -> list[Node]:
    """Returns one query for each rule named `query`."""
    expander = _Expander(Random(f"each query {seed}"), language)
    return [expander.apply("query", "_", rule, 1) for rule in language.grammar["query"]]


class _Expander:
    """Makes the random choices for one query. `depth` limits how far relations and expressions nest."""

    def __init__(self, random: Random, language: Language) -> None:
        self.random, self.language = random, language
        self.types = {"X": random.choice(ORDERED_TYPES), "Y": random.choice(language.y_types)}

    def expand(self, name: str, scope: str, depth: int) -> Node:
        if name in TYPES:
            rule = self._expression(name, scope, depth)
        elif name == "relation" and depth <= 0:
            rule = self.language.grammar[name][0]
        else:
            rule = self.random.choice(self.language.grammar[name])
        nests = name in TYPES or name == "relation"
        return replace(self.apply(name, scope, rule, depth - nests), simplest=self._simplest(name, scope))

    def apply(self, name: str, scope: str, rule: Rule, depth: int) -> Node:
        types = self.types | {"T": self.random.choice(ORDERED_TYPES), "same": name}
        parts = tuple(
            # Conditions on plain columns would be too tame.
            self.expand(
                types.get(part, part), inner or scope, max(depth, 1) if part == "bool" and inner else depth
            )
            for part, inner in PART.findall(_flink_form(rule))
        )
        if self.language.has_nan and self._orders_floats(_flink_form(rule), parts):
            # `<` and `>` are FALSE for NaN, as in Flink. DuckDB takes NaN for the largest value.
            rule = (_flink_form(rule), None)
        return Node(name, scope, rule, parts)

    def _orders_floats(self, form: str, parts: Sequence[Node]) -> bool:
        operators = [part.rule for part in parts if part.name == "compare"]
        orders = "{not}BETWEEN" in form or any(operator not in ("=", "<>") for operator in operators)
        operands = [self.types["X"]] if ".x {compare}" in form else [part.name for part in parts]
        return orders and any(name in ("float", "double", "number") for name in operands)

    def _expression(self, name: str, scope: str, depth: int) -> Rule:
        if depth > 0 and self.random.random() < self.language.computed_share:
            return self.random.choice(self.language.expressions[name] + CONDITIONALS)
        if (columns := self._columns(name, scope)) and self.random.random() < 0.85:
            return self.random.choice(columns)
        return (
            f"CAST(NULL AS {{{name}_type}})"
            if self.random.random() < 0.2
            else self.random.choice(self.language.literals[name])
        )

    def _columns(self, name: str, scope: str) -> list[str]:
        relation = dict.fromkeys(self.language.relation_keys, "int") | {
            "x": self.types["X"],
            "y": self.types["Y"],
        }
        of_relation = [column for column in relation if relation[column] == name]
        of_table = [f"c_{name}", *NESTED_COLUMNS.get(name, [])]
        of_table += self.language.table_keys if name == "int" else ()
        columns = dict.fromkeys("abc", of_relation) | dict.fromkeys("tuv", of_table)
        return [f"{alias}.{column}" for alias in scope for column in columns.get(alias, [])]

    def _simplest(self, name: str, scope: str) -> Node:
        grammar, literals = self.language.grammar, self.language.literals
        rule = [*self._columns(name, scope), *literals[name]][0] if name in TYPES else grammar[name][0]
        parts = PART.findall(_flink_form(rule))
        types = self.types | {"T": "int"}
        simplest = (self._simplest(types.get(part, part), inner or scope) for part, inner in parts)
        return Node(name, scope, rule, tuple(simplest))


def _flink_form(rule: Rule) -> str:
    return rule if isinstance(rule, str) else rule[0]
