"""Runs scripts through Flink and Thalweg, and shows each difference with its reason or as a fault."""

import argparse
import hashlib
import json
import re
import sys
from collections.abc import Sequence
from pathlib import Path

import flink
import scripts
import thalweg
from answer import Answer
from scripts import Script
from verdicts import Difference, Report, shown

STORED_ANSWERS = Path(__file__).with_name("flink_answers.jsonl")
STORED_SEEDS = range(1000, 1002)


def compare(binary: Path, script: Script, expected: Sequence[list[str]], report: Report) -> None:
    """Runs a script through Thalweg and reports how its answers differ from Flink's."""
    options = {
        "execution.runtime-mode": script.mode,
        "parallelism.default": "1",
        "table.local-time-zone": "UTC",
    }
    answers = thalweg.run(binary, options, [sql for _, sql in script.statements])
    for (line, sql), theirs, ours in zip(script.statements, expected, answers, strict=True):
        if ours.error and theirs and theirs[0].startswith("error: "):
            report.counts["refused by both"] += 1
        elif theirs == _lines(sql, ours):
            report.counts["same"] += 1
        else:
            report.add(
                f"{script.name}:{line}", Difference(f"Flink / {script.mode}", sql, theirs, shown(ours))
            )


def ask_flink(script: Script) -> list[list[str]]:
    """Returns Flink's answer to each statement."""
    statements = [sql for _, sql in script.statements]
    return list(map(_lines, statements, flink.run(script.mode, statements)))


def store(short_form: Sequence[Script]) -> None:
    """Rewrites the stored answers, and asks Flink only about scripts that have changed."""
    known = load()
    answers = {_key(script): known.get(_key(script)) or ask_flink(script) for script in short_form}
    lines = (
        json.dumps([key, answer], ensure_ascii=False) + "\n" for key in answers for answer in answers[key]
    )
    STORED_ANSWERS.write_text("".join(lines), encoding="utf-8")


def load() -> dict[str, list[list[str]]]:
    """Returns the stored answers of each script."""
    answers: dict[str, list[list[str]]] = {}
    for key, answer in map(json.loads, STORED_ANSWERS.read_text(encoding="utf-8").splitlines()):
        answers.setdefault(key, []).append(answer)
    return answers


def _key(script: Script) -> str:
    words = " ".join(sql for _, sql in script.statements).split()
    return f"{script.name} {script.mode} {hashlib.sha256(' '.join(words).encode()).hexdigest()[:8]}"


def _lines(sql: str, answer: Answer) -> list[str]:
    """Leaves out plans and what sinks print, and spells bytes without Flink's `x'..'`."""
    if not answer.error and re.match(r"INSERT|EXECUTE|EXPLAIN", sql, re.IGNORECASE):
        return []
    return sorted(
        re.sub(r"\bx'([0-9a-f]*)'", lambda bytes_: bytes_[1] or "(empty)", line) for line in shown(answer)
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--only", default="", help="a pattern for the names of the scripts to run")
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--seeds", type=int, nargs="+", default=STORED_SEEDS, help="other generated queries")
    source.add_argument("--stored", action="store_true", help="run the short form, with stored answers")
    source.add_argument("--store", action="store_true", help="update the stored answers, then use them")
    arguments = parser.parse_args()

    short_form = [*scripts.examples(), *scripts.generated(arguments.seeds)]
    if arguments.store:
        store(short_form)
    is_short, stored, report = arguments.stored or arguments.store, load(), Report()
    for script in short_form if is_short else [*scripts.tests(), *short_form]:
        if not script.statements or not re.search(arguments.only, script.name):
            continue
        expected = stored.get(_key(script)) if is_short else ask_flink(script)
        if expected is None:
            raise SystemExit(f"the SQL of {script.name} has changed; run `make test-flink ARGS=--store`")
        compare(arguments.binary.resolve(), script, expected, report)
    return report.summarize()


if __name__ == "__main__":
    sys.exit(main())
