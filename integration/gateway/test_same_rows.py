"""Runs the same scripts in `thalweg run`, the page's editor, the gateway, Flight SQL and Python."""

import csv
import datetime
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from zoneinfo import ZoneInfo

import thalweg
from adbc_driver_flightsql import dbapi
from servers import HERE, TIMEOUT_S, cluster, rest

ZONE = "Asia/Tokyo"
FILES = "WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{folder}/t')"
# The table `slow` keeps the job running when the next statement arrives.
COUNT_AFTER_INSERT = [
    "SET 'parallelism.default' = '1'",
    f"CREATE TABLE t (n INT) {FILES}",
    "CREATE TABLE source (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '20000')",
    "CREATE TABLE slow (n INT) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '40000')",
    "EXECUTE STATEMENT SET BEGIN INSERT INTO t SELECT n FROM source; INSERT INTO slow SELECT n FROM source; END",
    "SELECT COUNT(*) FROM t",
]
SCRIPTS = {
    "a batch insert": (COUNT_AFTER_INSERT, [["20000"]]),
    "a bounded stream": (["SET 'execution.runtime-mode' = 'streaming'", *COUNT_AFTER_INSERT], [["20000"]]),
    "values": (
        [
            f"SET 'table.local-time-zone' = '{ZONE}'",
            "SELECT TO_TIMESTAMP_LTZ(0, 3), 9007199254740993, 1.50, 'a;ü', TRUE, DATE '2024-02-29'",
        ],
        [["1970-01-01 09:00:00.000", "9007199254740993", "1.50", "a;ü", "TRUE", "2024-02-29"]],
    ),
    "the warehouse": (
        [
            "USE CATALOG thalweg",
            "CREATE OR REPLACE TABLE kept AS SELECT 1 AS n",
            "INSERT INTO kept VALUES (2)",
            "SELECT n, data_type FROM kept, information_schema.columns WHERE table_name = 'kept' ORDER BY n",
        ],
        [["1", "INT"], ["2", "INT"]],
    ),
}


def setUpModule():
    global PORT
    folder = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    warehouse = f"table.warehouse.dir={folder}/warehouse"
    PORT = unittest.enterModuleContext(cluster(os.environ["THALWEG"], folder, warehouse))
    os.environ["THALWEG_BINARY"] = os.environ["THALWEG"]


def as_text(value):
    if isinstance(value, datetime.datetime):
        return value.astimezone(ZoneInfo(ZONE)).replace(tzinfo=None).isoformat(" ", "milliseconds")
    return str(value).upper() if isinstance(value, bool) else str(value)


def editor(*scripts):
    """Returns the rows of the last script, or its error."""
    command = ["node", "--no-warnings", HERE / "editor.mjs", f"http://127.0.0.1:{PORT}/", *scripts]
    return json.loads(subprocess.check_output(command, timeout=TIMEOUT_S))


def by_run(statements):
    with tempfile.NamedTemporaryFile("w", suffix=".sql") as script:
        print(*statements, sep=";\n", file=script, flush=True)
        command = [os.environ["THALWEG"], "run", "-m", f"127.0.0.1:{PORT}", "--output", "csv", script.name]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    return done.stderr if done.returncode else list(csv.reader(done.stdout.splitlines()))[1:]


def by_page(statements):
    return editor(";\n".join(statements))


def by_gateway(statements):
    # By default, the gateway waits for no insert, as in Flink.
    handle = rest(PORT, "/v4/sessions", {"properties": {"table.dml-sync": "true"}})["sessionHandle"]
    for statement in statements:
        started = rest(PORT, f"/v4/sessions/{handle}/statements", {"statement": statement})
        uri = f"/v4/sessions/{handle}/operations/{started['operationHandle']}/result/0?rowFormat=PLAIN_TEXT"
        rows = []
        while uri:
            page = rest(PORT, uri)
            rows += [change["fields"] for change in (page.get("results") or {}).get("data", [])]
            uri = page.get("nextResultUri")
    return rows


def by_flight(statements):
    with (
        dbapi.connect(f"grpc://127.0.0.1:{PORT}", autocommit=True) as connection,
        connection.cursor() as cursor,
    ):
        for statement in statements:
            cursor.execute(statement)
            rows = cursor.fetchall()
    return [[as_text(value) for value in row] for row in rows]


def by_python(statements):
    with thalweg.connect(f"127.0.0.1:{PORT}") as connection:
        rows = connection.execute_sql(";\n".join(statements)).collect()
        return [[as_text(value) for value in row.values()] for row in rows]


class SameRowsTest(unittest.TestCase):
    def test_every_client_gives_the_same_rows(self):
        for name, (statements, expected) in SCRIPTS.items():
            for client in (by_run, by_page, by_gateway, by_flight, by_python):
                with (
                    self.subTest(script=name, client=client.__name__),
                    tempfile.TemporaryDirectory() as folder,
                ):
                    self.assertEqual(client([text.format(folder=folder) for text in statements]), expected)

    def test_the_editor_runs_a_changed_script_again(self):
        script = """
            CREATE DATABASE d;
            CREATE /* a comment */ TABLE d.`a b`(n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '{rows}');
            create temporary view v AS SELECT COUNT(*) AS c FROM d.`a b`;
            SELECT c FROM v"""
        self.assertEqual(editor(script.format(rows=1), script.format(rows=2)), [["2"]])

    def test_the_editor_replaces_nothing_lasting_and_nothing_of_the_same_run(self):
        for script in [
            "CREATE VIEW thalweg.`default`.a AS SELECT 1",
            "USE CATALOG thalweg; CREATE VIEW b AS SELECT 1",
        ]:
            self.assertIn("exists already", editor(script, script))
        self.assertIn("exists already", editor("CREATE VIEW v AS SELECT 1; CREATE VIEW v AS SELECT 2"))

    def test_the_first_page_has_the_warnings_of_planning(self):
        file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "sales.csv"
        file.write_text("id;amount\n1;7,25\n2;12,50\n")
        session = f"/v4/sessions/{rest(PORT, '/v4/sessions', {})['sessionHandle']}"
        # The log holds back repeats, but not those of another statement.
        for _ in range(2):
            started = rest(PORT, f"{session}/statements", {"statement": f"SELECT * FROM '{file}'"})
            page = {"nextResultUri": f"{session}/operations/{started['operationHandle']}/result/0"}
            while "results" not in page:
                page = rest(PORT, page["nextResultUri"])
            self.assertIn("column `amount`", page["warnings"][0])
            self.assertEqual(rest(PORT, f"/v1/jobs/{page['jobID']}/warnings")["planning"], page["warnings"])
