"""Starts Hive, its metastore, the REST catalog, Spark, MinIO and Hadoop of `integration/services` on first use.

They end with this process. If THALWEG_LAKES names a directory, they keep their data there and stay up, so that
the next run finds them.
"""

import atexit
import functools
import os
import socket
import subprocess
from multiprocessing.connection import Client
from pathlib import Path

import pyarrow as pa
from pyarrow.fs import S3FileSystem
from values import Row, rows_of
from waiting import TIMEOUT_S

SERVICES = Path(__file__).resolve().parent.parent / "services"


class Service:
    """A folder of `integration/services`, running with its data in `folder`."""

    def __init__(self, kind: str, name: str, *arguments: str | Path) -> None:
        self._scripts = SERVICES / kind
        self._arguments = arguments
        if kept := os.environ.get("THALWEG_LAKES"):
            self.folder = Path(kept, name).resolve()
            self.start()
        else:
            self.folder = self._run_until_exit()

    def start(self) -> None:
        """Starts the service on its former port unless it is running, and waits until it is ready."""
        command = [self._scripts / "start.sh", self.folder, *self._arguments]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)

    def kill(self, *roles: str) -> None:
        subprocess.run([self._scripts / "stop.sh", self.folder, *roles], check=True)

    def endpoint(self, name: str) -> str:
        return dict(line.split("=", 1) for line in (self.folder / "endpoints").read_text().splitlines())[name]

    def restart(self) -> None:
        self.kill()
        self.start()

    def log_tail(self) -> str:
        log = self.folder / f"{self._scripts.name}.log"
        return f"--- {log.name}\n{log.read_text(errors='replace')[-3000:]}"

    def _run_until_exit(self) -> Path:
        command = [self._scripts / "run.sh", *self._arguments]
        script = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        atexit.register(script.communicate)
        for line in script.stdout or ():
            if line.startswith("data="):
                return Path(line.strip().removeprefix("data="))
        raise RuntimeError(f"{self._scripts.name} has not started")


class Catalog(Service):
    """A metastore or a REST catalog."""

    @property
    def uri(self) -> str:
        return (self.folder / "uri").read_text().strip()

    @property
    def port(self) -> int:
        return int((self.folder / "port").read_text())


class Metastore(Catalog):
    def __init__(self, name: str, *arguments: str | Path) -> None:
        super().__init__("hive-metastore", name, *arguments)
        self.conf_dir = self.folder / "conf"

    def environment(self) -> dict[str, str]:
        """Returns the variables of a client: HIVE_CONF_DIR, and those of the metastore's Hadoop."""
        command = ["bash", "--norc", "-c", '. "$0" && /usr/bin/env -0', str(self.folder / "env")]
        entries = subprocess.check_output(command, env={}, text=True).split("\0")
        return dict(entry.split("=", 1) for entry in entries if entry.startswith(("HIVE", "HADOOP", "KRB5")))


class Minio(Service):
    """An S3 server with the bucket `lake`."""

    def __init__(self) -> None:
        super().__init__("minio", "minio")
        self.url = self.endpoint("url")

    def environment(self) -> dict[str, str]:
        """Returns the variables with which Thalweg reaches this server."""
        return {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_ACCESS_KEY_ID": "alice",
            "AWS_SECRET_ACCESS_KEY": "alice-secret",
        }

    def files(self) -> S3FileSystem:
        """Returns Arrow's client, whose paths start with the bucket: `lake/a/b`."""
        return S3FileSystem(
            endpoint_override=self.url, region="us-east-1", access_key="alice", secret_key="alice-secret"
        )


class MySql(Service):
    def __init__(self) -> None:
        super().__init__("mysql", "mysql")
        self.port = int(self.endpoint("server").rsplit(":", 1)[1])

    def sql(self, statements: str) -> None:
        subprocess.run([self._scripts / "client.sh", self.folder, "-e", statements], check=True)


class SparkError(Exception):
    """Spark has refused a statement, or its job has failed."""


class Spark(Service):
    """One Spark session. All tests share it, so they name tables in full and run neither `USE` nor `SET`."""

    def __init__(self, name: str, metastore: Metastore, *settings: str) -> None:
        super().__init__("spark", name, metastore.folder, *settings)
        self.hadoop_warehouse = self.folder / "iceberg"

    def sql(self, *statements: str, settings: dict[str, str] | None = None) -> list[Row]:
        """Runs statements with these settings of Spark, and returns the rows of the last."""
        return rows_of(self.arrow(*statements, settings=settings))

    def arrow(
        self, *statements: str, settings: dict[str, str] | None = None, timeout_s: float = TIMEOUT_S
    ) -> pa.Table:
        with Client(str(self.folder / "socket")) as server:
            server.send((statements, settings or {}))
            if not server.poll(timeout_s):
                # The statement would block the requests of all later tests.
                self.restart()
                raise TimeoutError(f"waited {timeout_s} s for Spark to run {statements}")
            response = server.recv()
        if isinstance(response, str):
            lines = response.splitlines()
            raise SparkError("\n".join(line for line in lines if not line.startswith("\t")))
        return response


class Hive(Service):
    """One session of Hive's own SQL engine. All tests share it, so they name tables in full."""

    ZONE = "America/New_York"

    def __init__(self) -> None:
        super().__init__("hive", "hive", metastore().folder, self.ZONE)

    def sql(self, *statements: str) -> list[tuple[str, ...]]:
        """Runs statements, and returns the rows of the last as Hive prints them."""
        lines: list[str] = []
        for statement in statements:
            with socket.socket(socket.AF_UNIX) as server:
                server.settimeout(TIMEOUT_S)
                server.connect(str(self.folder / "socket"))
                server.sendall(statement.encode())
                server.shutdown(socket.SHUT_WR)
                with server.makefile(encoding="utf-8") as answer:
                    status, *lines = answer.read().removesuffix("\n").split("\n")
            if status != "ok":
                raise RuntimeError(f"Hive has failed on {statement}: {lines}\n{self.log_tail()}")
        return [tuple(line.split("\t")) for line in lines]


@functools.cache
def hive() -> Hive:
    return Hive()


@functools.cache
def metastore() -> Metastore:
    return Metastore("metastore")


@functools.cache
def earlier_metastore(version: str) -> Metastore:
    """Returns a metastore of Hive 2.3.10 or 3.1.3, which Spark does not see."""
    return Metastore(f"metastore-{version}", version)


@functools.cache
def rest_catalog() -> Catalog:
    return Catalog("iceberg-rest", "rest")


@functools.cache
def mysql() -> MySql:
    return MySql()


@functools.cache
def minio() -> Minio:
    return Minio()


@functools.cache
def spark() -> Spark:
    """Returns Spark, with the catalog `iceberg_rest` beside those that its start.sh describes."""
    return Spark("spark", metastore(), *_rest_settings())


@functools.cache
def spark_in(zone: str) -> Spark:
    """Returns a Spark whose session and JVM have this time zone."""
    if zone == "UTC":
        return spark()
    name = f"spark-{zone.replace('/', '-')}"
    return Spark(name, metastore(), *_rest_settings(), f"spark.sql.session.timeZone={zone}")


def _rest_settings() -> list[str]:
    catalog = "spark.sql.catalog.iceberg_rest"
    return [
        f"{catalog}=org.apache.iceberg.spark.SparkCatalog",
        f"{catalog}.type=rest",
        f"{catalog}.uri={rest_catalog().uri}",
        f"{catalog}.cache-enabled=false",
    ]


@functools.cache
def secure_hadoop() -> Service:
    """Returns HDFS and YARN with one node and Kerberos."""
    return Service("hadoop", "secure-hadoop", "1", "yarn", "secure")


@functools.cache
def secure_metastore() -> Metastore:
    """Returns a metastore with Kerberos and delegation tokens, whose warehouse is in `secure_hadoop`."""
    return Metastore("secure-metastore", secure_hadoop().folder)


@functools.cache
def secure_spark() -> Spark:
    return Spark("secure-spark", secure_metastore())
