"""Runs examples/hive_to_iceberg.sql on a real YARN with Kerberos, between a write and a read of Spark.

The containers have no ticket, so they reach the metastore with a delegation token.
"""

import subprocess
from decimal import Decimal
from pathlib import Path

from engine import binary, clean_environment
from harness import LakeTest
from waiting import TIMEOUT_S

import services

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "hive_to_iceberg.sql"


class Example(LakeTest):
    def test_spark_reads_the_iceberg_table_of_an_application(self):
        metastore = services.secure_metastore()
        spark = services.secure_spark()
        spark.sql(
            f"CREATE DATABASE {self.db}",
            f"""CREATE TABLE {self.db}.orders (country STRING, amount DECIMAL(10, 2))
                PARTITIONED BY (day STRING) STORED AS ORC""",
            f"""INSERT INTO {self.db}.orders VALUES ('de', 100, '2025-12-31'),
                ('de', 1.50, '2026-01-01'), ('fr', 4, '2026-01-01'), ('de', 2.25, '2026-01-02')""",
        )
        script = self.folder / EXAMPLE.name
        script.write_text(EXAMPLE.read_text().replace(".sales.", f".{self.db}."))
        # The binary uploads itself, and most of a development build is symbols.
        stripped = self.folder / "thalweg"
        subprocess.run(["strip", "-o", stripped, binary()], check=True)

        done = subprocess.run(
            [stripped, "run", "-t", "yarn-application", script],
            env=clean_environment(metastore.environment()),
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )

        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assert_rows(
            spark.sql(f"SELECT * FROM iceberg_hive.{self.db}.revenue"),
            [("de", 2, Decimal("3.75")), ("fr", 1, Decimal("4.00"))],
        )
