"""Runs generated queries in many ways, compares the answers with each other and with DuckDB's, and reduces
each query that shows a new fault.
"""

import argparse
import itertools
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import duck
import generator
import large_tables
import thalweg
from answer import TEST_DIR, Answer
from generator import SMALL, Node
from large_queries import LARGE
from rewrite_queries import REWRITES
from slt import Record
from verdicts import NEW_FAULT, Difference, Report, shown

Ways = Mapping[str, Mapping[str, str]]

BATCH = {"execution.runtime-mode": "BATCH", "parallelism.default": "1"}
STREAM = BATCH | {"execution.runtime-mode": "STREAMING"}
PARALLEL = {"parallelism.default": "4"}
UNOPTIMISED = BATCH | {"table.optimizer.enabled": "false"}
# The first way is compared with DuckDB, and the others with the first.
SMALL_WAYS = {
    "batch": BATCH,
    "parallel batch": BATCH | PARALLEL | {"table.optimizer.join.broadcast-threshold": "0"},
    "unoptimised batch": UNOPTIMISED,
    "stream": STREAM,
    "parallel stream": STREAM | PARALLEL,
    "stream on lsm": STREAM | {"state.backend.type": "lsm"},
}
LARGE_WAYS = {
    "batch": BATCH,
    "unoptimised batch": UNOPTIMISED,
    "batch at parallelism 2": BATCH | {"parallelism.default": "2"},
    # Less memory makes batches smaller.
    "batch at parallelism 7": BATCH
    | {"parallelism.default": "7", "taskmanager.memory.process.size": "256mb"},
}
REWRITE_WAYS = {way: SMALL_WAYS[way] for way in ("batch", "parallel batch", "unoptimised batch")}
SET_MODE = "SET 'execution.runtime-mode' = '{}'"
SEEDS_PER_ROUND = 2
RESTORES = "restores"
REDUCTION_ATTEMPTS_MAX = 200
REDUCTIONS_PER_SESSION = 6


class Trial:
    """Runs queries on the tables of one seed."""

    def __init__(self, binary: Path, ways: Ways, setup: Sequence[str], reference: duck.Database) -> None:
        self.binary, self.ways, self.setup, self.duckdb = binary, ways, setup, reference

    def run(self, name: str, queries: Sequence[Node], report: Report) -> dict[str, Answer]:
        """Reports the first difference of each query. Returns the other queries with their answers."""
        agreed = dict(enumerate(self._answers("batch", queries)))
        for way in self.ways:
            answers = (
                list(agreed.values())
                if way == "batch"
                else self._answers(way, [queries[at] for at in agreed])
            )
            for index, answer in zip(list(agreed), answers, strict=True):
                if found := self._difference(way, queries[index], agreed[index], answer):
                    if found.verdict()[0] == NEW_FAULT:
                        found = self._reduce(way, queries[index], found)
                    report.add(f"{name}, query {index}", found)
                    del agreed[index]
        for index in agreed:
            report.counts["same, without DuckDB" if self.duckdb.answer(queries[index]).error else "same"] += 1
        return {queries[index].sql(): answer for index, answer in agreed.items()}

    def execute(self, way: str, statements: Sequence[str]) -> list[Answer]:
        """Answers the statements in a session that has the tables."""
        answers = thalweg.run(self.binary, self.ways[way], [*self.setup, *statements])
        for sql, answer in zip([*self.setup, *statements], answers, strict=True):
            if answer.error and not thalweg.is_query(sql):
                raise SystemExit(f"cannot make the tables ({way}): {answer.error}\n{sql}")
        return answers[len(self.setup) :]

    def _answers(self, way: str, queries: Sequence[Node]) -> list[Answer]:
        return list(map(_normalized, queries, self.execute(way, [query.sql() for query in queries])))

    def _difference(self, way: str, query: Node, batch: Answer, answer: Answer) -> Difference | None:
        if way != "batch":
            differs = not batch.error and shown(batch) != shown(answer)
            return Difference(f"batch / {way}", query.sql(), shown(batch), shown(answer)) if differs else None
        if answer.error:
            return Difference(way, query.sql(), [], shown(answer))
        reference = _normalized(query, self.duckdb.answer(query))
        expected, actual = duck.comparable(reference), duck.comparable(answer)
        differs = not reference.error and expected != actual
        return Difference("DuckDB / batch", query.sql(), expected, actual) if differs else None

    def _reduce(self, way: str, query: Node, found: Difference) -> Difference:
        """Tries shorter queries, shortest first, and continues from each that still shows a new fault."""
        tried: set[str] = set()
        while len(tried) < REDUCTION_ATTEMPTS_MAX:
            candidates = {node.sql(): node for node in query.reductions()}
            shorter = [sql for sql in candidates if len(sql) < len(found.sql) and sql not in tried]
            if not shorter:
                break
            nodes = [candidates[sql] for sql in sorted(shorter, key=len)[:REDUCTIONS_PER_SESSION]]
            tried.update(node.sql() for node in nodes)
            answers = {each: self._answers(each, nodes) for each in {"batch", way}}
            for node, batch, answer in zip(nodes, answers["batch"], answers[way], strict=True):
                reduced = self._difference(way, node, batch, answer)
                if reduced and reduced.way == found.way and reduced.verdict()[0] == NEW_FAULT:
                    query, found = node, reduced
                    break
        return found


def _normalized(query: Node, answer: Answer) -> Answer:
    """Numbers the rows of a sorted result. Drops the sign of zero, because a group keeps either zero."""
    rows = (tuple("0.0" if cell == "-0.0" else cell for cell in row) for row in answer.rows)
    if query.is_sorted():
        rows = ((f"#{number:05}", *row) for number, row in enumerate(rows))
    return replace(answer, rows=tuple(rows))


def small_trial(binary: Path, seed: int, special_floats: bool, report: Report) -> list[Record]:
    """Tries batches and streams on a few rows. Returns the queries on which all ways agree, as a test."""
    language = SMALL.with_special_floats() if special_floats else SMALL
    tables = generator.tables(seed, language)
    setup = [statement.sql() for statement in tables]
    reference = duck.Database([str(statement.duckdb_sql()) for statement in tables])
    agreed = Trial(binary, SMALL_WAYS, setup, reference).run(
        f"seed {seed}", generator.queries(seed, language), report
    )
    # An interrupted INSERT would write several files, and reading those could make rows late.
    setup = [SET_MODE.format("BATCH"), *setup, SET_MODE.format("STREAMING")]
    records = [Record("statement ok", sql) for sql in setup]
    for sql, answer in agreed.items():
        # The restore test would tell -0.0 from 0.0.
        if not any("0.0" in row for row in answer.rows):
            letters = "T" * max(map(len, answer.rows), default=1)
            records.append(Record(f"query {letters} rowsort", sql, tuple(answer.lines())))
    return records


def large_trial(binary: Path, seed: int, special_floats: bool, folder: Path) -> Trial:
    """Writes the large tables of a seed into `folder`."""
    tables = large_tables.tables(seed, folder, special_floats)
    trial = Trial(binary, LARGE_WAYS, tables.declarations, duck.Database(tables.duckdb))
    trial.execute("batch", tables.inserts)
    return trial


def rewrite_trial(binary: Path, seed: int, report: Report) -> None:
    """Tries each rule of `rewrite_queries.py` once. DuckDB must answer, because all ways may share a fault."""
    queries = generator.each_query(seed, REWRITES)
    with tempfile.TemporaryDirectory() as folder:
        tables = large_tables.tables(seed, Path(folder), special_floats=False)
        trial = Trial(binary, REWRITE_WAYS, tables.declarations, duck.Database(tables.duckdb))
        for query in queries:
            if error := trial.duckdb.answer(query).error:
                raise SystemExit(f"DuckDB cannot answer (seed {seed}): {error}\n{query.duckdb_sql()}")
        trial.run(f"seed {seed}, rewrites", queries, report)


def run_round(arguments: argparse.Namespace, first_seed: int, report: Report) -> None:
    """Tries a few seeds, then hands the queries on the small tables to the restore test."""
    with tempfile.TemporaryDirectory() as tests:
        for seed in range(first_seed, first_seed + SEEDS_PER_ROUND):
            special_floats = _has_special_floats(arguments, seed)
            if arguments.only in (None, "small"):
                records = small_trial(arguments.binary, seed, special_floats, report)
                text = "\n".join(["control substitution on\n", *map(str, records)])
                Path(tests, f"seed_{seed}.slt").write_text(text, encoding="utf-8")
            if arguments.only in (None, "large"):
                queries = generator.queries(seed, LARGE.with_special_floats() if special_floats else LARGE)
                with tempfile.TemporaryDirectory() as folder:
                    trial = large_trial(arguments.binary, seed, special_floats, Path(folder))
                    trial.run(f"seed {seed}, large tables", queries, report)
            if arguments.only in (None, "rewrites"):
                rewrite_trial(arguments.binary, seed, report)
        if arguments.restore:
            run_restore_test(arguments.restore, tests, report)


def print_tables(arguments: argparse.Namespace, folder: Path) -> None:
    """Prints the script that gives a session the tables of a seed."""
    special_floats = _has_special_floats(arguments, arguments.seed)
    folder.mkdir()
    small = generator.tables(arguments.seed, SMALL.with_special_floats() if special_floats else SMALL)
    large = large_trial(arguments.binary, arguments.seed, special_floats, folder)
    for sql in [*(statement.sql() for statement in small), *large.setup]:
        print(sql.replace(TEST_DIR, str(folder)) + ";")


def _has_special_floats(arguments: argparse.Namespace, seed: int) -> bool:
    return seed % 2 == 1 and not arguments.plain_floats


def run_restore_test(command: Sequence[str], folder: str, report: Report) -> None:
    """Runs the files in `folder` with restores, and counts those. The test's output shows only if it fails."""
    environment = os.environ | {"THALWEG_SQL_DIR": folder, "RUST_TEST_NOCAPTURE": "1"}
    ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if not ended.returncode and (restored := re.search(r"restored jobs: (\d+)", ended.stderr)):
        report.counts[RESTORES] += int(restored[1])
    else:
        print(f"restore test: {NEW_FAULT}\n{ended.stdout}{ended.stderr}", flush=True)
        report.counts[NEW_FAULT] += 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve())
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--time", type=int, default=0, help="seconds after which no further round starts")
    parser.add_argument("--only", choices=["small", "large", "rewrites"], help="run only these queries")
    parser.add_argument("--plain-floats", action="store_true", help="leave out NaN, the infinities and -0.0")
    parser.add_argument(
        "--tables", type=Path, help="only print the first seed's tables, kept in this new directory"
    )
    parser.add_argument("--restore", nargs=argparse.REMAINDER, help="the command that runs the restore test")
    arguments = parser.parse_args()
    if arguments.tables:
        print_tables(arguments, arguments.tables.resolve())
        return 0
    if arguments.only in ("large", "rewrites"):
        arguments.restore = None
    report, start = Report(), time.monotonic()
    for seed in itertools.count(arguments.seed, SEEDS_PER_ROUND):
        run_round(arguments, seed, report)
        seconds = time.monotonic() - start
        print(f"seeds {arguments.seed} to {seed + SEEDS_PER_ROUND - 1} in {seconds:.0f} s: ", end="")
        status = report.summarize()
        if seconds >= arguments.time:
            break
    if arguments.restore and not report.counts[RESTORES]:
        raise SystemExit("no job was restored")
    return status


if __name__ == "__main__":
    sys.exit(main())
