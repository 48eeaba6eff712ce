"""A streaming job that stops in the middle of a bounded scan, while another engine rewrites the table."""

import os
import subprocess

import thalweg
from harness import LakeTest
from waiting import wait_until

ROWS = 3000


class Restore(LakeTest):
    def test_a_compacted_table_is_refused_until_its_version_is_named(self):
        path = self.folder / "t"
        self.spark(f"CREATE TABLE delta.`{path}` USING delta AS SELECT id FROM range(0, {ROWS}, 1, 3)")
        tables = f"""
            CREATE TABLE t WITH ('connector' = 'delta', 'path' = '{path}');
            CREATE TABLE copied (id BIGINT) WITH ('connector' = 'delta', 'path' = '{self.folder}/copied');"""
        cluster = self.new_cluster()
        session = self.new_session(cluster.address)
        session.sql(f"""{tables}
            SET 'execution.runtime-mode' = 'streaming';
            SET 'execution.checkpointing.interval' = '300 ms';
            SET 'table.exec.source.rows-per-second' = '5'""")
        job = session.submit("INSERT INTO copied SELECT * FROM t")
        wait_until("two commits", lambda: len(list(self.folder.glob("copied/_delta_log/*.json"))) >= 2)
        self.spark(f"OPTIMIZE delta.`{path}`", "SELECT 1")

        rescale = [os.environ["THALWEG"], "rescale", "-m", cluster.address, "-p", "3", job.id]
        refusal = subprocess.run(rescale, capture_output=True, text=True, check=False).stderr
        self.assertIn("may repeat its rows", refusal)
        savepoint = job.stop_with_savepoint(str(self.folder / "savepoints"))
        session.sql("RESET 'table.exec.source.rows-per-second'")
        with self.assertRaisesRegex(thalweg.ThalwegError, "may repeat its rows"):
            session.submit("INSERT INTO copied SELECT * FROM t", from_savepoint=savepoint).wait(120)

        session.sql("ALTER TABLE t SET ('versionAsOf' = '0')")
        session.submit("INSERT INTO copied SELECT * FROM t", from_savepoint=savepoint).wait(120)
        self.assertEqual(
            self.sql(f"{tables} SELECT COUNT(*), COUNT(DISTINCT id) FROM copied"), [(ROWS, ROWS)]
        )
