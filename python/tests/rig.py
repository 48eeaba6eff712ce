"""What the tests share."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

ROOT = Path(__file__).parents[2]
TABLES = (ROOT / "integration/sql/table_api.sql").read_text()
TICKS = """
    CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '200',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '999999999');
    CREATE TABLE endless (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
    CREATE TABLE sink (n BIGINT) WITH ('connector' = 'blackhole');
    SET 'execution.runtime-mode' = 'streaming';
"""

# Only a failing test waits this long.
TIMEOUT_S = 120


def eventually(look: Callable[[], T]) -> T:
    """Returns the first result of `look` that is true."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (seen := look()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)
    return seen


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False
