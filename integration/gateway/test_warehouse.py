"""Creates and replaces tables with pandas and ADBC, on a cluster with a warehouse and rules."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import pandas as pd
import pyarrow as pa
from adbc_driver_flightsql import dbapi
from servers import cluster, rest


def setUpModule():
    global PORT, FOLDER, TOKENS
    FOLDER = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    warehouse = f"table.warehouse.dir={FOLDER}/data/%user"
    PORT = unittest.enterModuleContext(cluster(os.environ["THALWEG"], FOLDER, warehouse))
    TOKENS = {name: create_token(PORT, name) for name in ("ada", "bob")}
    rules = FOLDER / "rules.yaml"
    rules.write_text(json.dumps({"modify": "", "users": [{"who": "*", "paths": [f"{FOLDER}/data"]}]}))
    subprocess.check_output([os.environ["THALWEG"], "rules", "apply", "-m", f"127.0.0.1:{PORT}", rules])


def create_token(port, user):
    return rest(port, "/v1/tokens", {"name": user, "role": "submit"})["token"]


def save(connection, table, if_exists="fail", **columns):
    pd.DataFrame(columns).to_sql(table, connection, if_exists=if_exists, index=False)


def rows(connection, query):
    with connection.cursor() as cursor:
        cursor.execute(query)
        return sorted(cursor.fetchall())


class WarehouseTest(unittest.TestCase):
    def setUp(self):
        self.ada = self.connect(PORT, "ada", TOKENS["ada"])
        self.bob = self.connect(PORT, "bob", TOKENS["bob"])

    def connect(self, port, user, token):
        login = {"username": user, "password": token}
        return self.enterContext(dbapi.connect(f"grpc://127.0.0.1:{port}", login, autocommit=True))

    def test_pandas_creates_appends_and_replaces(self):
        save(self.ada, "prices", n=[1], note=[None])
        save(self.ada, "prices", "append", n=[2], note=["x"])
        self.assertEqual(rows(self.bob, "SELECT * FROM prices"), [(1, None), (2, "x")])
        save(self.ada, "prices", "replace", other=["y"])
        self.assertEqual(rows(self.bob, "SELECT * FROM prices"), [("y",)])
        self.assertEqual(len(list(FOLDER.glob("data/ada/thalweg/default/prices-*"))), 1)

    def test_an_empty_frame_is_refused_and_an_empty_batch_is_ingested(self):
        save(self.ada, "emptied", n=[1])
        for if_exists in ("append", "replace"):
            with self.assertRaises(pd.errors.DatabaseError) as refused:
                save(self.ada, "emptied", if_exists, n=[])
            self.assertIn("pass an empty batch", str(refused.exception.__cause__))
            self.assertEqual(rows(self.bob, "SELECT n FROM emptied"), [(1,)])
        batch = pa.RecordBatch.from_pandas(pd.DataFrame({"n": []}))
        for table, mode in [("blank", "create"), ("blank", "append"), ("emptied", "replace")]:
            with self.ada.cursor() as cursor:
                cursor.adbc_ingest(table, batch, mode=mode)
            self.assertEqual(rows(self.bob, f"SELECT n FROM {table}"), [])

    def test_a_failed_replacement_leaves_the_table(self):
        save(self.ada, "stock", n=[1])
        with self.assertRaises(pd.errors.DatabaseError):
            save(self.ada, "stock", "replace", n=[{}])
        self.assertEqual(rows(self.bob, "SELECT * FROM stock"), [(1,)])

    def test_files_outside_the_warehouse_are_not_overwritten(self):
        options = f"'connector' = 'filesystem', 'format' = 'parquet', 'path' = '{FOLDER}/data/own'"
        rows(self.ada, f"CREATE TABLE own WITH ({options}) AS SELECT 1 AS n")
        save(self.ada, "own", "replace", n=[2])
        self.assertEqual(rows(self.ada, "SELECT n FROM own"), [(2,)])
        self.assertEqual(rows(self.ada, f"SELECT n FROM '{FOLDER}/data/own'"), [(1,)])

    def test_a_new_table_has_no_rows_of_another(self):
        rows(self.ada, "USE CATALOG thalweg")
        rows(self.ada, "CREATE TABLE first_one (n INT)")
        rows(self.ada, "INSERT INTO first_one VALUES (1)")
        rows(self.ada, "CREATE TABLE second_one LIKE first_one")
        rows(self.ada, "DROP TABLE first_one")
        rows(self.ada, "CREATE TABLE first_one (n INT)")
        self.assertEqual(rows(self.ada, "SELECT n FROM first_one UNION ALL SELECT n FROM second_one"), [])

    def test_owners_and_allowed_paths_hold(self):
        save(self.ada, "owned", n=[1])
        with self.assertRaises(pd.errors.DatabaseError):
            save(self.bob, "owned", "replace", n=[2])
        with self.bob.cursor() as cursor:
            for mode in ("append", "replace"):
                with self.assertRaisesRegex(dbapi.Error, "ada"):
                    cursor.adbc_ingest("owned", pa.table({"n": [2]}), mode=mode)
        self.assertEqual(rows(self.ada, "SELECT n FROM owned"), [(1,)])
        rows(self.bob, f"SET 'table.warehouse.dir' = '{FOLDER}/elsewhere'")
        with self.assertRaises(pd.errors.DatabaseError):
            save(self.bob, "outside", n=[1])
        self.assertFalse((FOLDER / "elsewhere").exists())

    def test_information_schema_has_only_the_lasting_tables_of_others(self):
        save(self.ada, "listed", n=[1])
        rows(self.ada, "CREATE VIEW unlisted AS SELECT 1")
        query = "SELECT table_name FROM information_schema.tables WHERE table_name LIKE '%listed'"
        self.assertEqual(rows(self.ada, query), [("listed",), ("unlisted",)])
        self.assertEqual(rows(self.bob, query), [("listed",)])

    def test_with_impersonation_only_the_owner_replaces_a_table(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = [f"table.warehouse.dir={folder}/%user", "security.impersonation.enabled=true"]
        port = self.enterContext(cluster(os.environ["THALWEG"], folder, *options))
        ada = self.connect(port, "ada", create_token(port, "ada"))
        bob = self.connect(port, "bob", create_token(port, "bob"))
        save(ada, "owned", n=[1])
        with self.assertRaisesRegex(dbapi.Error, "belongs to `ada`"):
            rows(bob, "DROP TABLE owned")
        with bob.cursor() as cursor, self.assertRaisesRegex(dbapi.Error, "belongs to `ada`"):
            cursor.adbc_ingest("owned", pa.table({"other": ["x"]}), mode="replace")
        self.assertEqual(rows(ada, "SELECT * FROM owned"), [(1,)])
