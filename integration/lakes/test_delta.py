"""Delta tables, which Spark and we both read and write."""

import datetime
import json
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from urllib.parse import urlsplit

from harness import LakeTest
from pyarrow.fs import FileSelector
from thalweg import ThalwegError
from values import NAN
from waiting import wait_until

import services

UTC = datetime.UTC


class DeltaTest(LakeTest):
    def setUp(self):
        super().setUp()
        self.path = self.folder / "t"
        self.in_spark = f"delta.`{self.path}`"

    def declare(self, columns="", name="t", path=None, options=""):
        options = f"'connector' = 'delta', 'path' = '{path or self.path}'{options}"
        return f"CREATE TABLE {name} {columns} WITH ({options});"

    def commit_file(self, version):
        return self.path / f"_delta_log/{version:020}.json"

    def commit(self, *actions):
        """Adds a version, as another engine would."""
        self.commit_file(self.versions()).write_text("\n".join(map(json.dumps, actions)))

    def actions(self, version, kind):
        lines = self.commit_file(version).read_text().splitlines()
        return [action[kind] for action in map(json.loads, lines) if kind in action]

    def versions(self):
        return len(list(self.path.glob("_delta_log/*.json")))

    def assert_both(self, query, expected=None):
        """Both engines give the same rows for a query on `{t}`."""
        in_spark = self.spark(query.format(t=self.in_spark))
        self.assert_rows(self.sql(query.format(t="t")), in_spark)
        if expected is not None:
            self.assert_rows(in_spark, expected)


class Reads(DeltaTest):
    def test_deletion_vectors_and_time_travel(self):
        self.spark(
            f"CREATE TABLE {self.in_spark} USING delta TBLPROPERTIES ('delta.enableDeletionVectors' = 'true') "
            "AS SELECT id, CAST(id AS STRING) AS name, array(id) AS a FROM range(0, 100000, 1, 2)",
            f"DELETE FROM {self.in_spark} WHERE id % 3 = 0 AND id < 50000",
        )
        self.assertEqual([add["deletionVector"]["cardinality"] for add in self.actions(1, "add")], [16667])
        left = [n for n in range(100000) if n % 3 or n >= 50000]
        cluster = self.new_cluster()
        streaming = self.new_session(options={"execution.runtime-mode": "streaming"})
        for session in (self.session, self.new_session(cluster.address)):
            session.sql(self.declare())
            self.assertEqual(session.sql("SELECT COUNT(*) FROM t"), [(len(left),)])
            self.assertEqual(session.sql("SELECT MIN(id), SUM(a[1]) FROM t"), [(1, sum(left))])
            joined = "SELECT t.name FROM t JOIN (VALUES (3), (4), (60000)) v(id) ON t.id = v.id"
            self.assert_rows(session.sql(joined), [("4",), ("60000",)])
        few = "SELECT id FROM t WHERE id BETWEEN 49997 AND 50001"
        self.assert_rows(streaming.sql(self.declare() + few), [(49997,), (49999,), (50000,), (50001,)])

        written_s = self.commit_file(0).stat().st_mtime
        written = datetime.datetime.fromtimestamp(written_s + 0.001, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[
            :-3
        ]
        for clause in (
            "/*+ OPTIONS('versionAsOf' = '0') */",
            f"/*+ OPTIONS('timestampAsOf' = '{written}') */",
            f"FOR SYSTEM_TIME AS OF TIMESTAMP '{written}'",
        ):
            self.assertEqual(self.sql(f"SELECT COUNT(*) FROM t {clause}"), [(100000,)])
        self.assert_refused(
            "SELECT * FROM t /*+ OPTIONS('versionAsOf' = '7') */", "no version 7", "newest is 1"
        )
        self.assert_refused(
            "SELECT * FROM t /*+ OPTIONS('timestampAsOf' = '2000-01-01') */", "no version as of 2000-01-01"
        )
        self.assert_refused(
            "SELECT * FROM t /*+ OPTIONS('versionAsOf' = '0') */ FOR SYSTEM_TIME AS OF NOW()", "excludes"
        )
        self.sql("SET 'table.local-time-zone' = 'Asia/Tokyo'")
        self.assert_refused(
            f"SELECT * FROM t /*+ OPTIONS('timestampAsOf' = '{written}') */", "needs an offset"
        )

        clone = self.folder / "clone"
        self.spark(f"CREATE TABLE delta.`{clone}` SHALLOW CLONE {self.in_spark}")
        self.assertEqual(
            self.sql(self.declare(name="c", path=clone) + "SELECT SUM(id) FROM c"), [(sum(left),)]
        )

        self.sql("INSERT OVERWRITE t SELECT * FROM t WHERE id < 5")
        self.assert_both("SELECT id FROM {t}", [(1,), (2,), (4,)])

    def test_inline_and_damaged_deletion_vectors(self):
        values = ", ".join(f"({n})" for n in range(30))
        self.sql(self.declare("(id INT)") + f"INSERT INTO t VALUES {values}")
        (add,) = self.actions(0, "add")
        features = {"readerFeatures": ["deletionVectors"], "writerFeatures": ["deletionVectors"]}
        self.commit({"protocol": {"minReaderVersion": 3, "minWriterVersion": 7, **features}})

        def delete(storage, text, cardinality):
            nonlocal add
            vector = {"storageType": storage, "pathOrInlineDv": text, "sizeInBytes": 44}
            old, add = add, add | {"deletionVector": vector | {"cardinality": cardinality}}
            self.commit({"remove": old}, {"add": add})

        # The rows of the protocol's example, in the portable format that its text prescribes.
        inline = "^Bg9^0rr910000000000iXQKl0rr91000f55c8Xg0@@D72lkbi5=-{L"
        delete("i", inline, 6)
        self.assert_both("SELECT id FROM {t}", [(n,) for n in range(30) if n not in (3, 4, 7, 11, 18, 29)])
        # The example itself is big-endian, and Spark cannot read it either.
        delete("i", "wi5b=000010000siXQKl0rr91000f55c8Xg0@@D72lkbi5=-{L", 6)
        self.assert_refused("SELECT id FROM t", "cannot read the deletion vector of", add["path"])
        delete("i", inline, 7)
        self.assert_refused("SELECT id FROM t", "has 6 rows, but the log says 7")
        delete("u", "ab^-aqEH.-t@S}K{vb[*k^", 6)
        self.assert_refused("SELECT id FROM t", "/ab/deletion_vector_d2c639aa-", "VACUUM")

    def test_files_that_lack_every_column_and_dates_that_became_timestamps(self):
        properties = "'delta.columnMapping.mode' = 'name', 'delta.enableTypeWidening' = 'true'"
        properties += ", 'delta.feature.timestampNtz' = 'supported'"
        self.spark(
            f"CREATE TABLE {self.in_spark} USING delta TBLPROPERTIES ({properties}) AS "
            "SELECT DATE '2024-01-02' AS d",
            f"ALTER TABLE {self.in_spark} ALTER COLUMN d TYPE TIMESTAMP_NTZ",
            f"ALTER TABLE {self.in_spark} ADD COLUMN n INT",
        )
        self.sql("SET 'table.local-time-zone' = 'Asia/Tokyo';" + self.declare())
        midnight = datetime.datetime.fromisoformat("2024-01-02")
        self.assert_both("SELECT * FROM {t}", [(midnight, None)])
        self.assertEqual(self.sql("SELECT MAX(d) FROM t"), [(midnight,)])
        self.assertEqual(self.sql("SELECT n FROM t WHERE d < TIMESTAMP '2024-01-02 00:00:01'"), [(None,)])
        self.assertEqual(self.sql(self.declare("(n INT)", "only_n") + "SELECT * FROM only_n"), [(None,)])

    def test_expired_vacuumed_and_damaged_versions(self):
        self.sql(self.declare("(a INT)") + "INSERT INTO t VALUES (1); INSERT OVERWRITE t VALUES (2)")
        first, second = (self.path / self.actions(version, "add")[0]["path"] for version in (0, 1))
        first.unlink()
        at_version = "SELECT * FROM t /*+ OPTIONS('versionAsOf' = '{}') */".format
        self.assert_refused(at_version(0), "version 0", first.name, "VACUUM")
        content = second.read_bytes()
        # The first lacks a footer, and the second has a footer but no pages.
        footer = int.from_bytes(content[-8:-4], "little") + 8
        for damaged in (bytes(len(content)), content[-footer:].rjust(len(content), b"\xff")):
            second.write_bytes(damaged)
            with self.assertRaisesRegex(ThalwegError, f"{second.name}`: not a valid Parquet") as raised:
                self.sql("SELECT * FROM t")
            self.assertNotIn("malformed-records", str(raised.exception))
        second.write_bytes(content)

        # Version 2 describes the table, but only version 1 has its file.
        self.commit(*({kind: self.actions(0, kind)[0]} for kind in ("protocol", "metaData")))
        for version in (0, 1):
            self.commit_file(version).rename(self.folder / str(version))
        self.assert_refused("SELECT * FROM t", "version 0 is missing")
        for version in (0, 1):
            (self.folder / str(version)).rename(self.commit_file(version))
        self.sql("INSERT INTO t VALUES (3);" * 8)
        for version in (0, 1):
            self.commit_file(version).unlink()
        self.assertEqual(self.sql("SELECT SUM(a) FROM t"), [(26,)])
        for version in (1, 2, 9):
            self.assert_refused(at_version(version), f"no version {version}", "expired")

    def test_the_optimizer_gets_statistics_and_files_pass_the_allowlist(self):
        self.sql(self.declare("(a INT)") + "INSERT INTO t VALUES (7), (8)")
        self.assertIn("Project: 2 AS n, 8 AS m", self.sql("EXPLAIN SELECT COUNT(*) n, MAX(a) m FROM t")[0][0])
        self.assertIn("Scan: t, format=parquet", self.sql("EXPLAIN SELECT a FROM t")[0][0])
        (add,) = self.actions(0, "add")
        outside = (self.path / add["path"]).rename(self.folder / "outside.parquet")
        self.commit({"remove": add}, {"add": add | {"path": outside.as_uri()}})
        self.assert_rows(self.sql("SELECT a FROM t"), [(7,), (8,)])
        self.session = self.new_session(options={"security.paths.allow": str(self.path)})
        self.assert_refused(self.declare() + "SELECT a FROM t", "outside.parquet", "security.paths.allow")

    def test_mapped_and_widened_columns(self):
        for mode in ("name", "id"):
            with self.subTest(mode):
                self.setUp()
                properties = f"'delta.columnMapping.mode' = '{mode}', 'delta.checkpointInterval' = '2'"
                self.spark(
                    f"CREATE TABLE {self.in_spark} USING delta PARTITIONED BY (p) TBLPROPERTIES ({properties}) AS "
                    "SELECT 1 AS a, 'b' AS b, array(named_struct('x', 2, 'y', 'y')) AS l, 'p' AS p",
                    f"ALTER TABLE {self.in_spark} RENAME COLUMN l.element.x TO `x 2`",
                    f"ALTER TABLE {self.in_spark} DROP COLUMN b",
                    f"ALTER TABLE {self.in_spark} RENAME COLUMN a TO b",
                )
                self.sql(f"DROP TABLE IF EXISTS t; {self.declare()}")
                self.sql("INSERT INTO t SELECT b + 1, l, 'q' FROM t")
                self.assertTrue((self.path / f"_delta_log/{4:020}.checkpoint.parquet").exists())
                self.assert_both("SELECT * FROM {t}", [(1, [(2, "y")], "p"), (2, [(2, "y")], "q")])
                first = self.sql("SELECT a, b FROM t /*+ OPTIONS('versionAsOf' = '0') */")
                self.assertEqual(first, [(1, "b")])
        self.spark(
            f"ALTER TABLE {self.in_spark} SET TBLPROPERTIES ('delta.enableTypeWidening' = 'true')",
            f"ALTER TABLE {self.in_spark} ALTER COLUMN b TYPE BIGINT",
        )
        self.assert_refused("SELECT * FROM t", "`b` is declared as INT", "BIGINT")
        self.assertEqual(self.sql(self.declare(name="w") + "SELECT b FROM w WHERE b > 1"), [(2,)])

    def test_partition_values_and_skipped_files(self):
        self.spark(
            f"CREATE TABLE {self.in_spark} USING delta PARTITIONED BY (s, d, ts, ntz, n, f) AS SELECT * FROM VALUES "
            "(1, 'a b/%:ü+', DATE '2024-01-02', TIMESTAMP '2024-01-02 03:04:05.000006', "
            "TIMESTAMP_NTZ '2024-01-02 03:04:05', 1.50, 1e10), (2, NULL, NULL, NULL, NULL, NULL, NULL) "
            "v(id, s, d, ts, ntz, n, f)",
            settings={"spark.sql.session.timeZone": "Asia/Tokyo"},
        )
        self.sql(self.declare())
        self.assert_both("SELECT * FROM {t}")
        self.sql("INSERT OVERWRITE t SELECT id + 10, s, d, ts, ntz, n, f FROM t")
        self.assert_both("SELECT * FROM {t}")
        self.assert_rows(self.sql("SELECT id FROM t"), [(11,), (12,)])
        for file in self.path.glob("s=__HIVE_DEFAULT_PARTITION__/**/*.parquet"):
            file.unlink()
        for condition in ("id = 11", "id IN (5, 11) OR id < 0", "s LIKE 'a%'", "n = 1.5", "ts IS NOT NULL"):
            self.assertEqual(self.sql(f"SELECT id FROM t WHERE {condition}"), [(11,)])
        self.assert_refused("SELECT SUM(id) FROM t", "s=__HIVE_DEFAULT_PARTITION__", "is gone")

    def test_bad_tables(self):
        self.assert_refused(self.declare(), "no Delta table at")
        self.sql(self.declare("(a INT, at TIMESTAMP_LTZ(3))") + "INSERT INTO t VALUES (1, NULL)")
        self.assert_refused(
            self.declare("(b INT)", "b") + "SELECT * FROM b", "has no column `b`", "`a`, `at`"
        )
        self.assert_refused(self.declare("(at TIMESTAMP)", "l") + "SELECT * FROM l", "TIMESTAMP_LTZ(6)")
        self.assert_refused(self.declare("(a BIGINT)", "w") + "INSERT INTO w VALUES (1)", "has the type INT")
        self.assert_refused(
            "INSERT INTO t /*+ OPTIONS('versionAsOf' = '0') */ VALUES (1, NULL)", "earlier version"
        )
        other = self.folder / "other"
        self.assert_refused(
            self.declare("(a TIME)", "n", other) + "INSERT INTO n VALUES (NULL)", "TIME", "`a`"
        )
        self.assert_refused("DELETE FROM t", "delta")
        self.commit_file(1).write_text('{"add": {"pa')
        self.assert_refused("SELECT * FROM t", f"cannot read the Delta table `file://{self.path}`")


class Writes(DeltaTest):
    def test_spark_skips_files_by_our_statistics(self):
        columns = "(id INT NOT NULL, s STRING, n DECIMAL(38, 2), ts TIMESTAMP_LTZ(6), ntz TIMESTAMP(6), "
        self.sql(self.declare(columns + "f DOUBLE, r ROW<d DATE>)"))
        long, large, time = "ü" * 100, "123456789012345678901234567890.01", "2024-01-02 03:04:05.000999"
        self.sql(
            f"INSERT INTO t VALUES (1, '{long}', {large}, TIMESTAMP '{time}', TIMESTAMP '{time}', "
            "CAST('NaN' AS DOUBLE), ROW(DATE '2024-01-02')), (2, 'a', -1, NULL, NULL, 1, NULL)"
        )
        conditions = [
            f"s = '{long}'",
            f"n = {large}",
            f"ts = '{time}'",
            f"ntz = '{time}'",
            "r.d = '2024-01-02'",
        ]
        query = f"SELECT id, n, f FROM {{t}} WHERE {' AND '.join(conditions)}"
        self.assert_both(query, [(1, Decimal(large), NAN)])
        self.assertEqual(self.spark(f"SELECT id FROM {self.in_spark} WHERE f > 2"), [(1,)])
        self.spark(f"INSERT INTO {self.in_spark} (id) VALUES (3)")
        for add in self.actions(0, "add"):
            (self.path / add["path"]).unlink()
        conditions = [
            "id > 2",
            "s < 'a'",
            "n < -1",
            "ts > '2025-01-01'",
            "ntz < '2020-01-01'",
            "r.d > '2025-01-01'",
        ]
        self.assertEqual(
            self.spark(f"SELECT id FROM {self.in_spark} WHERE {' OR '.join(conditions)}"), [(3,)]
        )

    def test_overwrite_replaces_the_partitions_that_it_writes(self):
        self.sql(self.declare("(id BIGINT, p BIGINT) PARTITIONED BY (p)"))
        self.sql("INSERT INTO t SELECT 1, 1 WHERE FALSE")
        self.assertEqual(self.sql("SELECT * FROM t"), [])
        self.sql(
            "CREATE TABLE g (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', "
            "'fields.id.start' = '0', 'fields.id.end' = '19');"
            "INSERT INTO t SELECT id, id FROM g;"
            "INSERT OVERWRITE t SELECT id + 100, p FROM t WHERE p < 2;"
            "INSERT OVERWRITE t PARTITION (p = 2) SELECT id FROM g WHERE FALSE"
        )
        self.assert_both("SELECT * FROM {t}", [(100, 0), (101, 1), *((n, n) for n in range(3, 20))])
        self.assert_rows(self.sql(f"SELECT * FROM '{self.path}'"), self.sql("SELECT * FROM t"))
        self.assert_refused("SHOW PARTITIONS t", "DISTINCT")

    def test_features_of_spark(self):
        properties = "'delta.enableInCommitTimestamps' = 'true', 'delta.checkpointPolicy' = 'v2', "
        properties += "'delta.checkpointInterval' = '2', 'delta.appendOnly' = 'true'"
        self.spark(f"CREATE TABLE {self.in_spark} (a INT NOT NULL) USING delta TBLPROPERTIES ({properties})")
        self.sql(self.declare("(a INT)") + "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
        self.assertTrue(list(self.path.glob(f"_delta_log/{2:020}.checkpoint*")))
        self.assert_refused("INSERT INTO t VALUES (CAST(NULL AS INT))", "'a'", "null")
        self.assert_refused("INSERT OVERWRITE t VALUES (3)", "`delta.appendOnly`")
        self.spark(
            f"INSERT INTO {self.in_spark} VALUES (3)",
            f"ALTER TABLE {self.in_spark} ADD CONSTRAINT positive CHECK (a > 0)",
        )
        self.assert_refused("INSERT INTO t VALUES (4)", "`checkConstraints`", "`positive`")
        self.assert_both("SELECT * FROM {t}", [(1,), (2,), (3,)])

    def test_a_stream_writes_each_row_once_across_a_kill_and_a_savepoint(self):
        cluster = self.new_cluster()
        session = self.new_session(cluster.address)
        session.sql(
            "SET 'execution.runtime-mode' = 'streaming'; SET 'execution.checkpointing.interval' = '300 ms';"
            "CREATE TABLE g (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', "
            "'fields.id.start' = '1', 'fields.id.end' = '4000', 'rows-per-second' = '500');"
            + self.declare("(id BIGINT)")
        )
        job = session.submit("INSERT INTO t SELECT * FROM g")
        wait_until("two commits", lambda: self.versions() >= 2)
        cluster.kill_worker(0)
        before = self.versions()
        wait_until("commits after the kill", lambda: self.versions() >= before + 2)
        savepoint = job.stop_with_savepoint(str(self.folder / "savepoints"))
        self.sql(self.declare())
        self.assertLess(self.sql("SELECT COUNT(*) FROM t"), [(4000,)])
        session.submit("INSERT INTO t SELECT * FROM g", from_savepoint=savepoint).wait(120)
        self.assert_both("SELECT COUNT(*), COUNT(DISTINCT id) FROM {t}", [(4000, 4000)])


class OnS3(DeltaTest):
    def setUp(self):
        super().setUp()
        self.minio, self.key = services.minio(), f"lake/{self.db}"
        self.path = f"s3://{self.key}"

    def connect(self, **variables):
        session = self.new_session(environment=self.minio.environment() | variables)
        columns = "(id INT, p STRING) PARTITIONED BY (p)"
        session.sql(self.declare(columns, options=", 'sink.s3.no-other-engine' = 'true'"))
        return session

    def log_files(self):
        return [
            file.base_name
            for file in self.minio.files().get_file_info(FileSelector(f"{self.key}/_delta_log"))
        ]

    def test_a_write_needs_the_option_that_no_other_engine_writes(self):
        self.session = self.connect()
        self.sql("INSERT INTO t VALUES (1, 'a')")
        for scheme in ("s3", "s3a"):
            self.sql(self.declare(name=scheme, path=f"{scheme}://{self.key}"))
            for insert in ("INSERT INTO", "INSERT OVERWRITE"):
                self.assert_refused(
                    f"{insert} {scheme} VALUES (2, 'a')", "Spark", "`sink.s3.no-other-engine`"
                )
        created = self.declare(name="c", path=f"{self.path}-c").removesuffix(";")
        self.assert_refused(f"{created} AS SELECT 1 AS a", "`sink.s3.no-other-engine`")
        self.sql("INSERT INTO s3a /*+ OPTIONS('sink.s3.no-other-engine' = 'true') */ VALUES (3, 'a')")
        self.assert_rows(self.sql("SELECT id FROM s3"), [(1,), (3,)])

    def test_concurrent_writers(self):
        sessions = [self.connect() for _ in range(3)]

        def write(number):
            for n in range(number, 12, 3):
                sessions[number].sql(f"INSERT INTO t VALUES ({n}, 'a b:%{n % 2}')")

        with ThreadPoolExecutor() as threads:
            list(threads.map(write, range(3)))
        self.assertIn(f"{10:020}.checkpoint.parquet", self.log_files())
        sessions[0].sql("INSERT OVERWRITE t VALUES (100, 'a b:%0')")
        expected = [(100, "a b:%0"), *((n, "a b:%1") for n in range(1, 12, 2))]
        self.assert_rows(sessions[1].sql("SELECT * FROM t"), expected)

    def test_a_commit_whose_answer_is_lost_is_made_once(self):
        proxy = self.new_proxy(urlsplit(self.minio.url).port)
        self.session = self.connect(AWS_ENDPOINT_URL=f"http://127.0.0.1:{proxy.port}")
        for version, insert in enumerate(("INSERT INTO", "INSERT OVERWRITE", "INSERT INTO")):
            lost = proxy.drop_answer(f"PUT /{self.key}/_delta_log/{version:020}.json".encode())
            self.sql(f"{insert} t VALUES ({version}, 'a')")
            self.assertTrue(lost.is_set())
        self.assert_rows(self.sql("SELECT id FROM t"), [(1,), (2,)])
        self.assertEqual(len(self.log_files()), 3)

    def test_rejected_credentials_are_not_taken_for_a_missing_table(self):
        self.connect().sql("INSERT INTO t VALUES (1, 'a')")
        self.session = self.connect(AWS_ACCESS_KEY_ID="bob")
        for statement in ("SELECT * FROM t", "INSERT INTO t VALUES (2, 'a')"):
            self.assert_refused(statement, "rejects the credentials", self.path)
