"""Runs Flink's SQL client and JDBC driver, Arrow's JDBC driver and ADBC against a cluster, all unmodified.

The environment variable THALWEG names the binary.
"""

import datetime
import os
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
from decimal import Decimal
from pathlib import Path

import pandas as pd
import pyarrow as pa
from adbc_driver_flightsql import dbapi
from servers import (
    HERE,
    SERVICES,
    TIMEOUT_S,
    cluster,
    free_port,
    rest,
    running,
    wait_until,
    with_drivers,
    with_flink,
)

ENDLESS = "CREATE TABLE endless (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100')"


def setUpModule():
    global PORT, TOKEN
    folder = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    PORT = unittest.enterModuleContext(cluster(os.environ["THALWEG"], folder))
    TOKEN = rest(PORT, "/v1/tokens", {"role": "submit"})["token"]


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def tearDown(self):
        wait_until("the client's jobs to end", lambda: rest(PORT, "/v1/overview")["jobs-running"] == 0)

    def run_java(self, command, **environment):
        # These programs run for seconds, so the optimising compiler would not pay off.
        command = [command[0], "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *command[1:]]
        done = subprocess.run(
            command,
            env={**os.environ, **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout


class JavaTest(ClientTest):
    def test_flinks_jdbc_driver(self):
        command = with_drivers("FlinkJdbc.java", f"jdbc:flink://127.0.0.1:{PORT}", self.folder)
        self.run_java(command, FLINK_REST_CLIENT_HEADERS=f"Authorization:Bearer {TOKEN}")

    def test_arrows_jdbc_driver(self):
        url = f"jdbc:arrow-flight-sql://127.0.0.1:{PORT}?useEncryption=false"
        self.run_java(with_drivers("FlightJdbc.java", url, TOKEN, self.folder))

    def test_arrows_clients_by_tls(self):
        folder, port = Path(self.folder), free_port()
        tls = subprocess.check_output([SERVICES / "certificates.sh", folder], text=True).split()
        command = [os.environ["THALWEG"], "jobmanager", "--workers", "1", f"-Drest.port={port}", *tls]
        self.enterContext(running(command, folder))
        wait_until("the port", lambda: socket.create_connection(("127.0.0.1", port)).close() is None)
        roots = {"adbc.flight.sql.client_option.tls_root_certs": (folder / "ca.pem").read_text()}
        with (
            dbapi.connect(f"grpc+tls://127.0.0.1:{port}", roots, autocommit=True) as connection,
            connection.cursor() as cursor,
        ):
            cursor.execute("SELECT 'by TLS'")
            self.assertEqual(cursor.fetchall(), [("by TLS",)])
        url = f"jdbc:arrow-flight-sql://127.0.0.1:{port}?tlsRootCerts={folder}/ca.pem"
        counted = self.run_java(with_drivers("CountRows.java", url, "VALUES (1), (2)"))
        self.assertEqual(counted.split()[0], "2")

    def test_flinks_sql_client(self):
        script = Path(self.folder, "script.sql")
        script.write_text(f"""
            SET 'sql-client.execution.result-mode' = 'tableau';
            SET 'table.dml-sync' = 'true';
            CREATE TABLE t (k STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{self.folder}/t');
            CREATE TABLE nowhere (k STRING) WITH ('connector' = 'blackhole');
            EXECUTE STATEMENT SET BEGIN
              INSERT INTO t VALUES ('a'), ('a');
              INSERT INTO nowhere VALUES ('c');
            END;
            BEGIN STATEMENT SET;
            INSERT INTO t VALUES ('b');
            END;
            DESCRIBE t;
            SET 'execution.runtime-mode' = 'batch';
            SELECT k, COUNT(*) AS c FROM t GROUP BY k ORDER BY k;
            SELECT ARRAY[1, NULL], MAP[1, 'x'], ROW(TRUE, 1.50), INTERVAL '1-2' YEAR TO MONTH, INTERVAL '1' DAY;
            SET 'execution.runtime-mode' = 'streaming';
            SET 'sql-client.execution.result-mode' = 'tableau';
            {ENDLESS};
            SELECT 'streamed' AS s FROM endless LIMIT 2;
            SELECT nope FROM t;
        """)
        Path(self.folder, "config.yaml").touch()
        client = with_flink("client.SqlClient", "gateway", "-e", f"127.0.0.1:{PORT}", "-f", str(script))
        printed = " ".join(self.run_java(client, FLINK_CONF_DIR=self.folder, HOME=self.folder).split())
        for expected in [
            "Complete execution of the SQL update statement",
            "| k | STRING |",
            "| a | 2 | | b | 1 |",
            "| [1, NULL] | {1=x} | (TRUE, 1.50) | +1-02 | +1 00:00:00.000 |",
            "| +I | streamed | | +I | streamed |",
            "column `nope` does not exist",
        ]:
            self.assertIn(expected, printed)


class AdbcTest(ClientTest):
    def setUp(self):
        super().setUp()
        self.connection = self.connect(username="anybody", password=TOKEN)
        self.cursor = self.enterContext(self.connection.cursor())

    def connect(self, **options):
        return self.enterContext(dbapi.connect(f"grpc://127.0.0.1:{PORT}", options, autocommit=True))

    def rows(self, query, *parameters):
        self.cursor.execute(query, parameters or None)
        return self.cursor.fetchall()

    def create(self, columns, clause=""):
        options = f"'connector' = 'filesystem', 'format' = 'parquet', 'path' = '{self.folder}'"
        self.rows(f"CREATE TABLE t ({columns}) {clause} WITH ({options})")

    def test_the_example_of_the_manual(self):
        page = (HERE / "../../docs/sql/flight-sql.md").read_text()
        example = page.split("```python")[1].split("```")[0].replace("localhost:8081", f"127.0.0.1:{PORT}")
        printed = subprocess.check_output([sys.executable, "-c", example], text=True, timeout=TIMEOUT_S)
        self.assertEqual(printed, "[{'answer': 42}]\n")

    def test_a_parameter_of_each_type_comes_back(self):
        values = (
            True,
            -(2**63),
            0.1,
            Decimal("12345678901234567890.12"),
            "'; -- ? @x \\ ü\n",
            b"\x00\xff",
            datetime.date(2024, 2, 29),
            datetime.time(1, 2, 3, 456789),
            datetime.datetime.fromisoformat("2024-02-29 01:02:03.456789"),
            datetime.datetime.fromisoformat("2024-02-29 01:02:03.456789+02:00"),
            datetime.datetime.fromisoformat("2024-02-29 01:02:03.456+02:00"),
            None,
        )
        self.assertEqual(self.rows("SELECT " + ", ".join("?" * len(values)), *values), [values])

    def test_nested_values_have_plain_strings_unless_views_are_asked_for(self):
        query = (
            "SELECT 'x' AS s, ARRAY['a', NULL] AS a, MAP['k', 'v'] AS m, CAST(ROW('r') AS ROW<f STRING>) AS r"
        )
        expected = [{"s": "x", "a": ["a", None], "m": [("k", "v")], "r": {"f": "r"}}]
        with_views = self.connect(**{"adbc.flight.sql.rpc.call_header.thalweg-string-views": "true"})
        for connection, string in [(self.connection, pa.string()), (with_views, pa.string_view())]:
            with connection.cursor() as cursor:
                cursor.execute(query)
                table = cursor.fetch_arrow_table()
                self.assertEqual(
                    (table.to_pylist(), table.schema.field("a").type.value_type), (expected, string)
                )

    def test_rows_are_ingested_and_inserted(self):
        self.create("id BIGINT, name STRING")
        table = pa.table({"name": [f"row {n}" for n in range(100_000)], "id": range(100_000)})
        self.assertEqual(self.cursor.adbc_ingest("t", table, mode="append"), 100_000)
        self.cursor.execute("SELECT name, id FROM t ORDER BY id")
        self.assertEqual(self.cursor.fetch_arrow_table().to_pydict(), table.to_pydict())
        self.cursor.adbc_ingest("t", table.slice(0, 1), mode="replace")
        self.cursor.executemany("INSERT INTO t VALUES (?, ?)", [(1, "b"), (2, None)])
        self.assertEqual(self.rows("SELECT * FROM t ORDER BY id"), [(0, "row 0"), (1, "b"), (2, None)])
        with self.assertRaisesRegex(dbapi.Error, "exists already"):
            self.cursor.adbc_ingest("t", table)
        with self.assertRaisesRegex(dbapi.Error, "nope"):
            self.cursor.adbc_ingest("t", pa.table({"nope": [1]}), mode="append")
        wait_until("the staged rows to go", lambda: not list(Path(self.folder).glob("_ingest-*")))

    def test_a_lasting_table_takes_pythons_integers_by_its_plain_name(self):
        options = f"'connector' = 'filesystem', 'format' = 'csv', 'path' = '{self.folder}'"
        self.rows(f"CREATE TABLE thalweg.`default`.sales (n INT, m SMALLINT) WITH ({options})")
        self.addCleanup(self.rows, "DROP TABLE thalweg.`default`.sales")
        self.assertEqual(self.connection.adbc_get_table_schema("sales").types, [pa.int32(), pa.int16()])
        self.assertEqual(self.rows("SHOW TABLES"), [("sales",)])
        self.assertEqual(self.rows("SHOW TABLES FROM default_catalog.default_database"), [])
        self.cursor.adbc_ingest("sales", pa.table({"n": [1], "m": [2]}), mode="append")
        self.cursor.executemany("INSERT INTO sales VALUES (?, ?)", [(3, 4)])
        with self.assertRaisesRegex(dbapi.Error, "`m` has a value beyond the range of its column, SMALLINT"):
            self.cursor.adbc_ingest("sales", pa.table({"n": [1], "m": [2**15]}), mode="append")
        with self.assertRaisesRegex(dbapi.Error, "a parameter has a value beyond"):
            self.cursor.executemany("INSERT INTO sales VALUES (?, ?)", [(2**31, 4)])
        with self.assertRaisesRegex(dbapi.Error, "a frame without rows"):
            self.cursor.adbc_ingest("sales", pa.schema([("n", pa.int32())]).empty_table(), mode="append")
        self.assertEqual(self.rows("SELECT * FROM sales ORDER BY n"), [(1, 2), (3, 4)])

    def test_rows_of_uneven_size_fit_into_messages(self):
        self.create("id INT")
        self.cursor.adbc_ingest("t", pa.table({"id": range(4000)}), mode="append")
        self.assertEqual(len(self.rows("SELECT REPEAT('x', IF(id < 40, 500000, 1)) FROM t")), 4000)

    def test_replacing_leaves_only_the_new_rows_or_only_the_old(self):
        self.create("n BIGINT, shop STRING", "PARTITIONED BY (shop)")
        self.rows("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
        self.cursor.adbc_ingest("t", pa.table({"n": [3], "shop": ["a"]}), mode="replace")
        # This cluster has no warehouse.
        with self.assertRaises(pd.errors.DatabaseError):
            pd.DataFrame({"n": [4]}).to_sql("t", self.connection, if_exists="replace", index=False)
        self.assertEqual(self.rows("SELECT n FROM t"), [(3,)])

    def test_an_overlong_decimal_is_refused(self):
        self.create("d DECIMAL(4, 2), a ARRAY<DECIMAL(4, 2)>")
        for columns in [{"d": [Decimal("100.5")]}, {"d": [100]}, {"a": [[Decimal("100.5")]]}]:
            with self.assertRaisesRegex(dbapi.Error, "beyond the range"):
                self.cursor.adbc_ingest("t", pa.table(columns), mode="append")

    def test_the_fields_of_ingested_rows_go_by_name(self):
        row = "ROW<a INT, b BIGINT>"
        self.create(f"r {row}, l ARRAY<{row}>, m MAP<STRING, {row}>, other {row}")
        kind = pa.struct([("b", pa.int64()), ("a", pa.int64())])
        value = {"a": 1, "b": 2**40}
        columns = {
            "r": pa.array([value], kind),
            "l": pa.array([[value, None]], pa.list_(kind)),
            "m": pa.array([[("k", value)]], pa.map_(pa.string(), kind)),
            "other": [{"b": 1, "c": 2**40}],
        }
        self.cursor.adbc_ingest("t", pa.table(columns), mode="append")
        self.assertEqual(self.rows("SELECT * FROM t"), [(value, [value, None], [("k", value)], value)])

    def test_floats_are_ingested_if_their_columns_hold_them(self):
        self.create("n INT, f FLOAT")
        frame = pd.DataFrame({"n": [1, None], "f": [0.5, float("inf")]})
        frame.to_sql("t", self.connection, if_exists="append", index=False)
        for column, value, error in [("n", 1.5, "a fraction"), ("n", 1e10, "beyond"), ("f", 1e300, "beyond")]:
            with self.assertRaisesRegex(dbapi.Error, error):
                self.cursor.adbc_ingest("t", pa.table({column: [value]}), mode="append")
        self.assertEqual(self.rows("SELECT * FROM t ORDER BY f"), [(1, 0.5), (None, float("inf"))])

    def test_an_instant_in_the_repeated_hour_keeps_its_value(self):
        self.rows("SET 'table.local-time-zone' = 'Europe/Berlin'")
        for text in [
            "2024-10-27 00:30:00.000001Z",
            "2024-10-27 01:30:00.000001Z",
            "1969-12-31 23:59:59.999999Z",
        ]:
            instant = datetime.datetime.fromisoformat(text)
            self.assertEqual(self.rows("SELECT ?", instant)[0][0].astimezone(datetime.UTC), instant)

    def test_an_integer_is_bound_wherever_its_literal_stands(self):
        self.create("twice AS n * 2, s SMALLINT, n INT, d DECIMAL(10, 2)")
        self.rows("INSERT INTO t VALUES (?, ?, 1.52), (?, ?, NULL)", 1, 1, 2, 2)
        self.rows("INSERT INTO t (n) SELECT ? + 1", 2)
        self.assertEqual(self.rows("SELECT n FROM t WHERE ROUND(d, ?) = 1.5", 1), [(1,)])
        moving = "SELECT SUM(n) OVER (ORDER BY n ROWS ? PRECEDING) FROM t ORDER BY n LIMIT ?"
        self.assertEqual(self.rows(moving, 1, 3), [(1,), (3,), (5,)])
        self.assertEqual(
            self.rows("SELECT DATE '2024-03-01' + INTERVAL ? DAY, ? * 2", -1, 2**30),
            [(datetime.date(2024, 2, 29), 2**31)],
        )

    def test_statement_sets_take_parameters(self):
        self.create("n SMALLINT")
        insert = "INSERT INTO t VALUES (?)"
        self.rows(f"EXECUTE STATEMENT SET BEGIN {insert}; {insert}; END", 1, 2)
        self.rows("BEGIN STATEMENT SET")
        self.rows(insert, 3)
        self.rows(insert, 4)
        self.rows("END")
        self.assertEqual(self.rows("SELECT n FROM t ORDER BY n"), [(1,), (2,), (3,), (4,)])

    def test_metadata_and_session_options(self):
        self.create("id BIGINT NOT NULL, twice AS id * 2")
        self.assertEqual(self.connection.adbc_get_info()["vendor_name"], "Thalweg")
        schema = self.connection.adbc_get_table_schema("t")
        self.assertEqual((schema.names, schema.types), (["id", "twice"], [pa.int64()] * 2))
        self.assertEqual(self.cursor.adbc_execute_schema("SELECT twice FROM t").names, ["twice"])
        catalogs = self.connection.adbc_get_objects().read_all().to_pylist()
        tables = catalogs[0]["catalog_db_schemas"][0]["db_schema_tables"]
        self.assertEqual([table["table_name"] for table in tables], ["t"])
        self.connection.adbc_current_catalog = "thalweg"
        self.assertEqual(self.connection.adbc_current_db_schema, "default")
        self.assertEqual(self.rows("SHOW CURRENT CATALOG"), [("thalweg",)])

    def test_a_stream_is_read_and_cancelled(self):
        self.rows(ENDLESS)
        self.cursor.execute("SELECT COUNT(*) FROM endless")
        self.assertEqual([self.cursor.fetchone()[0] for _ in range(3)], ["+I", "-U", "+U"])
        threading.Thread(target=self.cursor.adbc_cancel).start()
        with self.assertRaisesRegex(Exception, "(?i)cancel"):
            self.cursor.fetchall()

    def test_errors_have_their_kinds(self):
        with self.assertRaisesRegex(dbapi.ProgrammingError, "line 1, column 8: column `nope`"):
            self.rows("SELECT nope")
        with self.assertRaisesRegex(dbapi.Error, "UNAUTHENTICATED.*token is not known"):
            self.connect(username="anybody", password="wrong")


if __name__ == "__main__":
    unittest.main()
