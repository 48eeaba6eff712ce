"""Collects the scripts that run through both Flink and Thalweg: SQL tests, examples and generated queries."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import generator
import slt
from answer import TEST_DIR
from thalweg import is_query

ROOT = Path(__file__).resolve().parents[2]
MODES = ("BATCH", "STREAMING")
# As in `integration/tests/integration/sql/selection.rs`.
STREAMING_FOLDERS = ("window", "updating", "join", "nested", "sets")
# The oracle cannot read checked-in Parquet and ORC files, and its connectors cannot change stored rows. The
# tests of DataFusion's optimizer have DuckDB's answers, and this Flink has no clauses after `*`, no
# recursion, no graph functions, no dialects, no `GROUPING SETS` after a list of keys, no training of models,
# no functions in SQL and no checks in `INSERT`.
NOT_COMPARABLE = (
    "columnar/*.slt",
    "graphs/*.slt",
    "hiveql/*.slt",
    "models/*.slt",
    "optimizer/*.slt",
    "query/hive_grouping_sets.slt",
    "query/recursion.slt",
    "sets/sql_functions.slt",
    "sets/wildcard_clauses.slt",
    "table/mutations.slt",
    "updating/graphs.slt",
    "write/checks.slt",
)
SET_MODE = re.compile(r"SET\s+'execution.runtime-mode'\s*=\s*'(batch|streaming)'", re.IGNORECASE)
# Examples that are abridged, need a service, or never end.
NOT_RUNNABLE = re.compile(
    r"\.\.\.|\$\{|://|monitor-interval|'connector'\s*=\s*'(?!filesystem|datagen|print|blackhole)"
)


@dataclass(frozen=True)
class Script:
    """The statements of one session, each with its line or number."""

    name: str
    mode: str
    statements: list[tuple[int, str]]


def tests() -> Iterator[Script]:
    """Yields the `.slt` files."""
    for file in sorted(ROOT.glob("integration/sql/**/*.slt")):
        if any(map(file.match, NOT_COMPARABLE)):
            continue
        records = list(slt.parse(file.read_text(encoding="utf-8")))
        for mode in MODES if file.parent.name in STREAMING_FOLDERS else MODES[:1]:
            admitted = (record for record in records if record.runs_with("flink", mode.lower()))
            yield _script(file, mode, [(each.line, sql) for each in admitted for sql in _split(each.sql)])


def examples() -> Iterator[Script]:
    """Yields the `sql` blocks of each page of the manual, with their tables in a temporary directory."""
    for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        # Their functions need files, or are not in Flink. java_test.py compares those in Java.
        if page.name in ("user-functions.md", "java-functions.md"):
            continue
        # This Flink has no Iceberg catalog, and their warehouses are not in the temporary directory.
        if page.name in ("external-catalogs.md", "sync-database.md"):
            continue
        # This Flink has no Hive dialect.
        if page.name in ("hiveql.md", "workflows.md"):
            continue
        if statements := list(_examples(page.read_text(encoding="utf-8"))):
            yield from (_script(page, mode, statements) for mode in MODES)


def generated(seeds: Iterable[int]) -> Iterator[Script]:
    """Yields the queries of each seed, numbered from 0, after the statements that create their tables."""
    for seed in seeds:
        tables = generator.tables(seed)
        statements = [node.sql() for node in tables + generator.queries(seed)]
        yield from (
            Script(f"generated/{seed}", mode, list(enumerate(statements, -len(tables)))) for mode in MODES
        )


def _examples(page: str) -> Iterator[tuple[int, str]]:
    for block in re.finditer(r"```sql\n(.*?)```", page, re.DOTALL):
        line = page.count("\n", 0, block.start()) + 1
        text = re.sub(r"(?m)(^|\s)-- .*", "", block[1])
        text = re.sub(r"('path'\s*=\s*')(\w+:)?/*", rf"\1{TEST_DIR}/", text)
        yield from ((line, sql) for sql in _split(text) if not NOT_RUNNABLE.search(sql))


def _split(text: str) -> list[str]:
    """Splits at semicolons that end a line, except inside `EXECUTE STATEMENT SET`."""
    return re.findall(r"(?s)(EXECUTE STATEMENT SET.*?;\s*END|\S.*?)(?:; *\n|;?\s*\Z)", text)


def _script(file: Path, mode: str, statements: list[tuple[int, str]]) -> Script:
    """Adapts statements to the oracle, which cannot change its mode and has only text formats."""
    kept, wanted = [], mode
    for line, sql in statements:
        if setting := SET_MODE.fullmatch(sql):
            wanted = setting[1].upper()
        elif wanted == mode or not is_query(sql):
            sql = re.sub(r"'format' = '(parquet|orc|avro)'", "'format' = 'json'", sql)
            # Many tests call their time column `at`, which Flink reserves.
            kept.append((line, re.sub(r"('[^']*'|`[^`]*`)|\bat\b", lambda word: word[1] or "`at`", sql)))
    return Script(str(file.relative_to(ROOT)), mode, kept)
