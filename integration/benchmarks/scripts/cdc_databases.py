"""Runs the databases whose changes `cdc.py` captures, and makes the statements that change them."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from engines import SERVICES
from measure import run
from service import running

# Flink CDC 3.5 sends statements that MySQL 8.4 has removed.
MYSQL_VERSION = "8.0.33"
PASSWORD = "alice-secret"
SEED_ROWS = 10_000
TRANSACTION_ROWS = 10


@dataclass(frozen=True)
class Database:
    """A running server with the table `orders`."""

    name: str
    # Reads statements, and prints rows with tabs between their values.
    client: list[str | Path]
    options: str
    flink_options: str
    created_text: str
    # Removes what a killed job has left.
    cleanup: str

    def sql(self, statements: str) -> str:
        return run(self.client, statements, {"PGPASSWORD": PASSWORD}).output

    def fill(self, rows: int) -> None:
        numbers = ", ".join(f"({number})" for number in range(SEED_ROWS))
        inserts = (insert(first, SEED_ROWS) for first in range(0, rows, SEED_ROWS))
        self.sql(
            f"CREATE TABLE seed (n INT PRIMARY KEY); INSERT INTO seed VALUES {numbers}; {''.join(inserts)}"
        )


def insert(first: int, rows: int) -> str:
    return f"""INSERT INTO orders SELECT {first} + n, n, n * 0.01, CONCAT('order of user-', n),
        TIMESTAMP '2026-01-31 10:00:00.123' FROM seed WHERE n < {rows};\n"""


def changes(rows: int, count: int) -> str:
    """Returns short transactions: three fifths update, and the others insert rows and delete them again."""
    statements = []
    for number in range(count // TRANSACTION_ROWS // 5):
        added = rows + number * TRANSACTION_ROWS
        statements.append(insert(added, TRANSACTION_ROWS))
        for part in range(3):
            # A prime spreads the updates over the table.
            first = (number * 3 + part) * 7919 * TRANSACTION_ROWS % rows
            statements.append(f"UPDATE orders SET amount = amount + 1 WHERE {between(first)};\n")
        statements.append(f"DELETE FROM orders WHERE {between(added)};\n")
    return "".join(statements)


def between(first: int) -> str:
    return f"id BETWEEN {first} AND {first + TRANSACTION_ROWS - 1}"


def connection(connector: str, server: dict[str, str]) -> str:
    host, _, port = server["server"].partition(":")
    return f"""'connector' = '{connector}', 'hostname' = '{host}', 'port' = '{port}', 'username' = 'alice',
        'password' = '{PASSWORD}', 'database-name' = 'shop', 'table-name' = 'orders'"""


def create(timestamp: str) -> str:
    return f"""CREATE TABLE orders (id BIGINT PRIMARY KEY, account BIGINT, amount DECIMAL(12, 2),
        note VARCHAR(40), created {timestamp}(3));"""


@contextmanager
def mysql() -> Iterator[Database]:
    os.environ["THALWEG_MYSQL_VERSION"] = MYSQL_VERSION
    settings = ("innodb-buffer-pool-size=2G", "innodb-redo-log-capacity=1G", "default-time-zone=+00:00")
    with running("mysql", "mysql", *settings) as server:
        client: list[str | Path] = [SERVICES / "mysql/client.sh", server["data"], "--skip-column-names"]
        options = connection("mysql-cdc", server) + ", 'server-time-zone' = 'UTC'"
        database = Database("MySQL", client, options, "", "CAST(created AS CHAR)", "")
        database.sql(create("DATETIME"))
        yield database


@contextmanager
def postgres() -> Iterator[Database]:
    with running("postgres", "wal_level=logical", "shared_buffers=1GB", "max_wal_size=4GB") as server:
        url = f"postgresql://alice@{server['server']}/shop"
        database = Database(
            "PostgreSQL",
            ["psql", url, "--quiet", "--no-align", "--tuples-only", "-F", "\t", "-v", "ON_ERROR_STOP=1"],
            connection("postgres-cdc", server) + ", 'schema-name' = 'public', 'slot.name' = 'bench'",
            ", 'decoding.plugin.name' = 'pgoutput', 'scan.incremental.snapshot.enabled' = 'true'",
            "created::text",
            """SELECT pg_terminate_backend(active_pid, 60000) FROM pg_replication_slots WHERE active;
               SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots;""",
        )
        database.sql(create("TIMESTAMP") + "ALTER TABLE orders REPLICA IDENTITY FULL;")
        yield database


DATABASES = {"mysql": mysql, "postgres": postgres}
