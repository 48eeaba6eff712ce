"""Kills workers, the leader and the catalog under a streaming job, while Spark writes to the job's table.

THALWEG_KILLS sets the number of kills for each sink, and THALWEG_SEED changes their order and delays.
"""

import itertools
import os
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from harness import LakeTest, create_catalog, create_database
from waiting import wait_until

import services

KILLS = int(os.environ.get("THALWEG_KILLS") or 3)
SEED = int(os.environ.get("THALWEG_SEED") or 1)
CHECKPOINT_INTERVAL_S = 0.5
ROWS_PER_FILE = 20
# Spark's commit must get in between those of the stream, and must give up before the harness does.
ICEBERG = """USING iceberg TBLPROPERTIES ('commit.retry.num-retries' = '50', 'commit.retry.max-wait-ms' = '200',
    'commit.retry.total-timeout-ms' = '30000')"""


class Feed:
    """Adds files with the numbers 0, 1, 2, ... to a directory, until it is stopped."""

    def __init__(self, folder):
        self.folder, self.rows = folder, 0
        folder.mkdir()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def stop(self):
        self._stopped.set()
        self._thread.join()

    def _run(self):
        while not self._stopped.wait(CHECKPOINT_INTERVAL_S / 2):
            hidden = self.folder / ".next"
            hidden.write_text("".join(f"{self.rows + index}\n" for index in range(ROWS_PER_FILE)))
            hidden.rename(self.folder / f"{self.rows}.csv")
            self.rows += ROWS_PER_FILE


class Drill(LakeTest):
    def test_hive(self):
        # By default, rows are committed only once a minute.
        hint = "/*+ OPTIONS('sink.rolling-policy.rollover-interval' = '1 ms') */"
        self.drill_in("hive", "STORED AS PARQUET", services.metastore(), hint)

    def test_iceberg_in_a_metastore(self):
        self.drill_in("iceberg_hive", ICEBERG, services.metastore())

    def test_iceberg_in_a_rest_catalog(self):
        self.drill_in("iceberg_rest", ICEBERG, services.rest_catalog())

    def test_iceberg_in_a_hadoop_catalog(self):
        self.drill_in("iceberg_hadoop", ICEBERG, None)

    def test_delta(self):
        path = self.folder / "table"
        self.spark(f"CREATE TABLE delta.`{path}` (id BIGINT, part INT) USING delta PARTITIONED BY (part)")
        self.drill(f"CREATE TABLE t WITH ('connector' = 'delta', 'path' = '{path}');", "t", f"delta.`{path}`")

    def drill_in(self, catalog, storage, server, hint=""):
        create_database(catalog, self.db)
        table = f"{catalog}.{self.db}.t"
        in_spark = table.removeprefix("hive.")
        self.spark(f"CREATE TABLE {in_spark} (id BIGINT, part INT) {storage} PARTITIONED BY (part)")
        self.drill(create_catalog(catalog), table, in_spark, server, hint)

    def drill(self, declaration, table, in_spark, server=None, hint=""):
        feed = Feed(self.folder / "numbers")
        self.addCleanup(feed.stop)
        cluster = self.new_cluster(jobmanagers=3, workers=2, options={"taskmanager.numberOfTaskSlots": 2})
        try:
            # New partitions keep appearing, so that the commits of the Hive sink need the metastore.
            job = cluster.submit(f"""
                SET 'execution.runtime-mode' = 'streaming';
                SET 'execution.checkpointing.interval' = '{CHECKPOINT_INTERVAL_S * 1000:.0f} ms';
                SET 'parallelism.default' = '3';
                {declaration}
                CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv',
                  'path' = '{feed.folder}', 'source.monitor-interval' = '200 ms');
                INSERT INTO {table} {hint} SELECT id, CAST(id / 200 AS INT) FROM numbers""")
            written, unsure = self.kill_under(cluster, job, in_spark, server, feed)
            feed.stop()
            self.sql(declaration)
            count = f"SELECT COUNT(DISTINCT id) FROM {table} WHERE id >= 0"
            wait_until("all rows", lambda: cluster.has_finished(job) or self.sql(count) == [(feed.rows,)], 2)
            # A commit that is repeated late must be seen too.
            cluster.wait_for_checkpoint(job)
        except Exception as error:
            servers = [services.spark(), *filter(None, [server])]
            tails = [cluster.log_tails(), *(each.log_tail() for each in servers)]
            error.add_note("\n".join([f"seed {SEED}", *tails]))
            raise
        cluster.stop()
        self.assertTrue(written, "none of Spark's inserts has succeeded")
        expected = Counter([*range(feed.rows), *written])
        for rows in (self.spark(f"SELECT id FROM {in_spark}"), self.sql(f"SELECT id FROM {table}")):
            found = Counter(number for (number,) in rows)
            lost, doubled = expected - found, found - expected - Counter(unsure)
            self.assertEqual((sorted(lost), sorted(doubled)), ([], []), f"lost and doubled, with seed {SEED}")

    def kill_under(self, cluster, job, in_spark, server, feed):
        """Returns the negative numbers that Spark has inserted, and those whose insert has failed.

        Such an insert may have been committed before its catalog was killed.
        """
        chance = random.Random(SEED)
        kinds = ["worker", "leader", *(["catalog"] if server else [])]
        kills = list(itertools.islice(itertools.cycle(kinds), KILLS))
        chance.shuffle(kills)
        written, unsure = [], []
        with ThreadPoolExecutor(1) as background:
            for number, kind in enumerate(kills, 1):
                cluster.wait_for_checkpoint(job)
                row = f"({-number}, {feed.rows // 200})"
                insert = background.submit(self.spark, f"INSERT INTO {in_spark} VALUES {row}")
                # The kill falls on any moment between two commits.
                time.sleep(chance.uniform(0, 2 * CHECKPOINT_INTERVAL_S))
                match kind:
                    case "worker":
                        cluster.kill_worker(chance.randrange(2))
                    case "leader":
                        cluster.kill_leader()
                    case "catalog":
                        server.restart()
                failure = insert.exception()
                if failure and not isinstance(failure, services.SparkError):
                    raise failure
                (unsure if failure else written).append(-number)
        return written, unsure
