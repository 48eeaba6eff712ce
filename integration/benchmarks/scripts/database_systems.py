"""The systems that databases.py writes to and reads from, each with its other clients."""

import shutil
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from engines import SERVICES
from measure import run
from service import running

COLUMNS = (
    "customer BIGINT, status VARCHAR(1), price DOUBLE, ordered TIMESTAMP(3), priority VARCHAR(15), "
    "clerk VARCHAR(15), urgency INT, note VARCHAR(79)"
)
LOGIN = "'username' = 'alice', 'password' = 'alice-secret'"


@dataclass(frozen=True)
class Client:
    """Python code. `write` stores the Arrow table `rows`, and `scan` is an expression that reads one."""

    setup: str
    write: str | None = None
    scan: str | None = None


@dataclass(frozen=True)
class System:
    """A running system with the table `orders`, which has the key `id` and the `COLUMNS`."""

    options: str
    make_empty: Callable[[], object]
    clients: dict[str, Client] = field(default_factory=dict)
    # The options of Flink's connector, if that is compared.
    flink_options: str | None = None
    has_family: bool = False


def mysql_client(server: dict[str, str], statements: str) -> None:
    run([SERVICES / "mysql/client.sh", server["data"]], statements)


def mysql_options(server: dict[str, str], parameters: str = "") -> str:
    url = f"jdbc:mysql://{server['server']}/shop?sslMode=DISABLED&allowPublicKeyRetrieval=true{parameters}"
    return f"'connector' = 'jdbc', 'url' = '{url}', 'table-name' = 'orders', {LOGIN}"


@contextmanager
def mysql(_work: Path) -> Iterator[System]:
    settings = ("skip-log-bin", "innodb-buffer-pool-size=1G", "innodb-redo-log-capacity=512M")
    with running("mysql", "mysql", *settings) as server:
        columns = COLUMNS.replace("TIMESTAMP", "DATETIME")
        ddl = f"DROP TABLE IF EXISTS orders; CREATE TABLE orders (id BIGINT PRIMARY KEY, {columns})"
        url = f"mysql://alice:alice-secret@{server['server']}/shop"
        scan = f"connectorx.read_sql({url!r}, 'SELECT * FROM orders', return_type='arrow')"
        yield System(
            mysql_options(server),
            lambda: mysql_client(server, ddl),
            {"connectorx": Client("import connectorx", scan=scan)},
            mysql_options(server, "&rewriteBatchedStatements=true")
            + ", 'sink.buffer-flush.max-rows' = '5000'",
        )


@contextmanager
def postgres(_work: Path) -> Iterator[System]:
    with running("postgres") as server:
        url = f"postgresql://alice:alice-secret@{server['server']}/shop?sslmode=disable"
        columns = COLUMNS.replace("DOUBLE", "DOUBLE PRECISION")
        ddl = f"DROP TABLE IF EXISTS orders; CREATE TABLE orders (id BIGINT PRIMARY KEY, {columns})"
        adbc = Client(
            f"from adbc_driver_postgresql import dbapi; cursor = dbapi.connect({url!r}, autocommit=True).cursor()",
            write="cursor.adbc_ingest('orders', rows, mode='append')",
            scan="(cursor.execute('SELECT * FROM orders'), cursor.fetch_arrow_table())[1]",
        )
        scan = f"connectorx.read_sql({url!r}, 'SELECT * FROM orders', return_type='arrow')"
        jdbc_url = f"jdbc:postgresql://{server['server']}/shop?sslmode=disable"
        yield System(
            f"'connector' = 'jdbc', 'url' = '{jdbc_url}', 'table-name' = 'orders', {LOGIN}",
            lambda: run([sys.executable, "-c", f"{adbc.setup}; cursor.executescript({ddl!r})"]),
            {"ADBC": adbc, "connectorx": Client("import connectorx", scan=scan)},
        )


@contextmanager
def mongodb(_work: Path) -> Iterator[System]:
    with running("mongodb") as server:
        uri = f"mongodb://alice:alice-secret@{server['server']}"
        client = Client(
            f"import pymongo; from pymongoarrow import api; orders = pymongo.MongoClient({uri!r}).shop.orders",
            write="api.write(orders, rows)",
            scan="api.find_arrow_all(orders, {}, schema=api.Schema.from_arrow(rows.schema))",
        )
        yield System(
            f"'connector' = 'mongodb', 'uri' = '{uri}', 'database' = 'shop', 'collection' = 'orders'",
            lambda: run([sys.executable, "-c", f"{client.setup}; orders.drop()"]),
            {"pymongoarrow": client},
        )


@contextmanager
def hbase(_work: Path) -> Iterator[System]:
    with running("hbase") as server:

        def make_empty() -> None:
            host, _, port = server["commands"].partition(":")
            with socket.create_connection((host, int(port))) as commands:
                commands.sendall(b"create orders f\n\n")
                if (answer := commands.makefile().read()) != "ok\n":
                    raise SystemExit(f"HBase has not created the table: {answer}")

        options = f"'connector' = 'hbase-2.2', 'table-name' = 'orders', 'zookeeper.quorum' = '{server['zookeeper']}'"
        yield System(options, make_empty, flink_options=options, has_family=True)


def files(work: Path, file_format: str, codec: str, clients: dict[str, Client]) -> System:
    folder = work / "orders"

    def make_empty() -> None:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()

    options = f"'connector' = 'filesystem', 'path' = '{folder}', 'format' = '{file_format}', {codec}"
    return System(options, make_empty, clients)


@contextmanager
def orc(work: Path) -> Iterator[System]:
    write = f"orc.write_table(rows, '{work}/orders/all.orc', compression='snappy', dictionary_key_size_threshold=0.8)"
    yield files(
        work, "orc", "'orc.compress' = 'SNAPPY'", {"pyarrow": Client("from pyarrow import orc", write)}
    )


@contextmanager
def avro(work: Path) -> Iterator[System]:
    write = f"frame.write_avro('{work}/orders/all.avro', compression='snappy', name='orders')"
    polars = Client("import polars; frame = polars.from_arrow(rows)", write)
    yield files(work, "avro", "'avro.codec' = 'snappy'", {"Polars": polars})


SYSTEMS = {
    "MySQL": mysql,
    "PostgreSQL": postgres,
    "MongoDB": mongodb,
    "HBase": hbase,
    "ORC": orc,
    "Avro": avro,
}
