"""Spark reads the Iceberg tables that `sync_database` keeps up to date, also after their schemas have changed."""

import subprocess
from decimal import Decimal
from pathlib import Path

from engine import binary, clean_environment
from harness import ICEBERG_CATALOGS, LakeTest, create_catalog
from waiting import wait_until

import services

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "mysql_to_iceberg.sql"


class SyncDatabase(LakeTest):
    def script(self):
        """Creates the test's database in MySQL, and returns the example for it."""
        mysql = services.mysql()
        mysql.sql(
            f"""DROP DATABASE IF EXISTS {self.db}; CREATE DATABASE {self.db};
            CREATE TABLE {self.db}.orders (id INT PRIMARY KEY, price DECIMAL(6, 2));
            INSERT INTO {self.db}.orders VALUES (1, 1.5), (2, 2.5), (3, 3.5)"""
        )
        script = EXAMPLE.read_text().replace("'db', 'port' = '3306'", f"'127.0.0.1', 'port' = '{mysql.port}'")
        script = script.replace("name' = 'shop'", f"name' = '{self.db}'")
        return script.replace("lake.shop", f"lake.{self.db}")

    def follow(self, script, environment, spark, catalog):
        command = [binary(), "sql", "-D", "execution.checkpointing.interval=1s", "-e", script]
        job = self.enterContext(subprocess.Popen(command, env=clean_environment(environment)))
        self.addCleanup(job.kill)

        def becomes(table, expected):
            def is_equal():
                self.assertIsNone(job.poll())
                try:
                    return spark.sql(f"SELECT * FROM {catalog}.{self.db}.{table} ORDER BY id") == expected
                except services.SparkError as error:
                    self.assertIn("NOT_FOUND", str(error))
                    return False

            wait_until(f"{expected} in {catalog}", is_equal, interval_s=1)

        becomes("orders", [(1, Decimal("1.5")), (2, Decimal("2.5")), (3, Decimal("3.5"))])
        services.mysql().sql(
            f"""USE {self.db};
            ALTER TABLE orders MODIFY id BIGINT, MODIFY price DECIMAL(12, 2), ADD state VARCHAR(9) DEFAULT 'open';
            UPDATE orders SET id = 5000000000, price = 1234567890 WHERE id = 1; DELETE FROM orders WHERE id = 2;
            CREATE TABLE customers (id INT PRIMARY KEY); INSERT INTO customers VALUES (7)"""
        )
        becomes("orders", [(3, Decimal("3.5"), "open"), (5000000000, Decimal(1234567890), "open")])
        becomes("customers", [(7,)])
        job.kill()

    def test_the_example_on_hdfs(self):
        metastore = services.secure_metastore()
        self.follow(self.script(), metastore.environment(), services.secure_spark(), "iceberg_hive")

    def test_each_catalog(self):
        for catalog in ICEBERG_CATALOGS:
            with self.subTest(catalog):
                script = self.script().replace("hdfs:///tmp", self.folder.as_uri())
                script = script.replace("CALL", f"{create_catalog(catalog)} CALL")
                script = "\n".join(line for line in script.splitlines() if "CATALOG lake" not in line)
                self.follow(script.replace("'lake.", f"'{catalog}."), {}, services.spark(), catalog)
