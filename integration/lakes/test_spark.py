"""Spark reads what Thalweg writes, and Thalweg reads what Spark writes: all types, in two time zones.

Both engines copy a Parquet file of pyarrow, and each answer is compared with the values in samples.py.
"""

import datetime
import zoneinfo

import pyarrow.parquet
import samples
import thalweg
from harness import LakeTest, create_catalog, create_database
from values import rows_of

import services

ZONES = ("UTC", "America/Los_Angeles")


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


def on_the_clock(value, zone):
    """Replaces each instant by what a clock in the zone shows."""
    match value:
        case datetime.datetime() if value.tzinfo:
            return value.astimezone(zoneinfo.ZoneInfo(zone)).replace(tzinfo=None)
        case list() | tuple():
            return type(value)(on_the_clock(part, zone) for part in value)
        case dict():
            return {key: on_the_clock(part, zone) for key, part in value.items()}
    return value


class Exchange:
    """The tests of each kind of table. A subclass says how the engines create it."""

    catalog = "hive"
    spark_clause = ""
    our_options = ""
    # The columns of `samples.TYPES` that this kind of table cannot hold.
    lacks = ()
    # Whether Spark's `timestamp` is our TIMESTAMP, so that both engines must be in the same zone.
    has_clock_times = False
    # Whether Thalweg declares the table by its path.
    is_declared = False

    def test_thalweg_reads_what_spark_writes(self):
        for zone in ZONES:
            with self.subTest(zone=zone):
                self.prepare(zone, [column for column in samples.TYPES if column.name not in self.lacks])
                self.create_in_spark()
                self.insert_in_spark()
                self.declare()
                self.assert_columns(self.ours.sql(f"SELECT * FROM {self.our_name}"), self.rows_for_us)

    def test_spark_reads_what_thalweg_writes(self):
        for zone in ZONES:
            with self.subTest(zone=zone):
                self.prepare(zone, [column for column in samples.TYPES if column.name not in self.lacks])
                self.create()
                self.ours.sql(f"INSERT INTO {self.our_name} SELECT * FROM source")
                self.declare_in_spark()
                self.assert_columns(self.theirs.sql(f"SELECT * FROM {self.spark_name}"), self.rows)

    def prepare(self, zone, columns):
        """Writes the source, and chooses both engines and the name of a table."""
        self.columns, self.theirs = columns, services.spark_in(zone)
        name = f"t{ZONES.index(zone)}"
        self.our_name = "t" if self.is_declared else f"{self.catalog}.{self.db}.{name}"
        self.spark_name = f"{self.catalog}.{self.db}.{name}".removeprefix("hive.")
        self.path, self.source = self.folder / name, self.folder / f"{name}.parquet"
        table = samples.to_arrow(columns)
        pyarrow.parquet.write_table(table, self.source)
        self.rows = rows_of(table)
        self.rows_for_us = on_the_clock(self.rows, zone) if self.has_clock_times else self.rows
        create_database(self.catalog, self.db)
        our_zone = zone if self.has_clock_times else self.zone_beside(zone)
        self.ours = self.new_session(options={"table.local-time-zone": our_zone})
        if not self.is_declared:
            self.ours.sql(create_catalog(self.catalog))
        self.ours.sql(f"""
            CREATE TABLE source ({self.our_columns()})
            WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{self.source}')""")

    def zone_beside(self, sparks_zone):
        """Instants and clock times must not depend on the zone, so Thalweg takes the other."""
        return next(zone for zone in ZONES if zone != sparks_zone)

    def our_columns(self):
        text = ", ".join(["id INT", *(f"`{column.name}` {column.our_type}" for column in self.columns)])
        return text.replace("TIMESTAMP_LTZ", "TIMESTAMP") if self.has_clock_times else text

    def spark_columns(self):
        return ", ".join(["id INT", *(f"{column.name} {column.spark_type}" for column in self.columns)])

    def create(self):
        options = self.our_options and f"WITH ({self.our_options})"
        self.ours.sql(f"CREATE TABLE {self.our_name} ({self.our_columns()}) {options}")

    def create_in_spark(self, partitioning=""):
        self.theirs.sql(
            f"CREATE TABLE {self.spark_name} ({self.spark_columns()}) {self.spark_clause} {partitioning}"
        )

    def insert_in_spark(self):
        self.theirs.sql(f"INSERT INTO {self.spark_name} SELECT * FROM parquet.`{self.source}`")

    def declare(self, partitioning=""):
        """Makes Spark's table known to Thalweg, where no catalog does."""

    def declare_in_spark(self):
        """Makes Thalweg's table known to Spark, where no catalog does."""

    def assert_columns(self, actual, expected):
        """Compares by column, so that a failure names each type that is wrong."""
        names = ["id", *(column.name for column in self.columns)]
        self.assertEqual([len(row) for row in actual], [len(names)] * len(expected))
        actual, expected = (zip(*sorted(rows, key=lambda row: row[0])) for rows in (actual, expected))
        wrong = [
            f"{name}: {value!r} instead of {wanted!r}"
            for name, values, wanted_values in zip(names, actual, expected)
            for value, wanted in zip(values, wanted_values)
            if value != wanted
        ]
        if wrong:
            self.fail("\n".join(wrong))


class Partitioned(Exchange):
    partitioning = ", ".join(f"`{column.name}`" for column in samples.PARTITIONS)
    # Lists the partitions in Spark, if the table keeps such a list.
    partitions_query = "SHOW PARTITIONS {}"

    def test_both_write_partitions_with_odd_values(self):
        self.prepare(ZONES[1], samples.PARTITIONS)
        self.create_in_spark(f"PARTITIONED BY ({self.partitioning})")
        self.insert_in_spark()
        self.declare(f"PARTITIONED BY ({self.partitioning})")
        self.ours.sql(f"INSERT INTO {self.our_name} SELECT * FROM source")
        self.assert_columns(self.ours.sql(f"SELECT * FROM {self.our_name}"), self.rows_for_us * 2)
        self.assert_columns(self.read_partitions_in_spark(), self.rows * 2)
        if self.partitions_query:
            # A value that the two engines spell differently would count twice.
            partitions = self.theirs.sql(self.partitions_query.format(self.spark_name))
            self.assertEqual(len(partitions), len(self.rows), partitions)
        for number, text in enumerate(samples.PARTITION_TEXTS):
            found = self.ours.sql(f"SELECT id FROM {self.our_name} WHERE label = {quoted(text)}")
            self.assertEqual(found, [(number,)] * 2, text)

    def read_partitions_in_spark(self):
        return self.theirs.sql(f"SELECT * FROM {self.spark_name}")


# --- Plain files


class Files(Exchange):
    is_declared = True
    format = ""

    def prepare(self, zone, columns):
        super().prepare(zone, columns)
        self.spark_clause = f"USING {self.format} LOCATION '{self.path}'"

    def create(self):
        self.declare()

    def declare(self, partitioning=""):
        self.ours.sql(f"""
            CREATE TABLE t ({self.our_columns()}) {partitioning}
            WITH ('connector' = 'filesystem', 'path' = '{self.path}', 'format' = '{self.format}'
                  {self.our_options and ","} {self.our_options})""")

    def declare_in_spark(self):
        self.create_in_spark()


class ParquetFiles(Files, Partitioned, LakeTest):
    format = "parquet"
    our_options = "'partition.default-name' = '__HIVE_DEFAULT_PARTITION__'"
    partitions_query = None

    def test_both_write_partitions_with_odd_values(self):
        # Spark names a directory by its clock time, and `filesystem` takes that of a TIMESTAMP_LTZ for UTC.
        self.has_clock_times = True
        super().test_both_write_partitions_with_odd_values()
        self.has_clock_times = False
        self.ours.sql("DROP TABLE t")
        self.declare(f"PARTITIONED BY ({self.partitioning})")
        with self.assertRaisesRegex(thalweg.ThalwegError, "declare `seen` as TIMESTAMP"):
            self.ours.sql("SELECT * FROM t WHERE seen = TO_TIMESTAMP_LTZ(1, 0)")

    def read_partitions_in_spark(self):
        return self.theirs.sql(f"MSCK REPAIR TABLE {self.spark_name}", f"SELECT * FROM {self.spark_name}")


class OrcFiles(Files, LakeTest):
    format = "orc"
    has_clock_times = True
    # Spark stores `timestamp_ntz` as a number.
    lacks = ("clock_times",)


class AvroFiles(Files, LakeTest):
    format = "avro"
    our_options = "'avro.timestamp_mapping.legacy' = 'false'"
    # Spark reads Avro's `int` into no narrower type.
    lacks = ("by_number", "int8", "int16")


class JsonFiles(Files, LakeTest):
    format = "json"
    our_options = "'json.timestamp-format.standard' = 'ISO-8601'"
    # Keys are strings, Spark writes milliseconds, and Thalweg refuses the seconds of an old offset from UTC.
    lacks = ("by_number", "microseconds", "far_instants")


# --- Tables of Hive


class HiveTable(Exchange):
    has_clock_times = True
    # Hive has one kind of timestamp.
    lacks = ("clock_times",)


class HiveParquet(HiveTable, Partitioned, LakeTest):
    spark_clause = "STORED AS PARQUET"
    our_options = "'format' = 'parquet'"


class HiveOrc(HiveTable, LakeTest):
    spark_clause = "STORED AS ORC"
    our_options = "'format' = 'orc'"


class HiveText(HiveTable, LakeTest):
    spark_clause = "STORED AS TEXTFILE"
    our_options = "'format' = 'hive-text'"
    lacks = (*HiveTable.lacks, "controls")


class HiveAvro(HiveTable, LakeTest):
    spark_clause = "STORED AS AVRO"
    our_options = "'format' = 'avro'"
    has_clock_times = False
    # Hive's Avro has milliseconds.
    lacks = (*HiveTable.lacks, "by_number", "microseconds")

    def zone_beside(self, sparks_zone):
        """Hive counts instants before 1900 with the present offset of its zone."""
        return sparks_zone

    def our_columns(self):
        return super().our_columns().replace("TIMESTAMP_LTZ(6)", "TIMESTAMP_LTZ(3)")


class SparkParquet(HiveTable, Partitioned, LakeTest):
    """A table that keeps its schema in Spark's properties. Only Spark creates one."""

    spark_clause = "USING parquet"

    def create(self):
        self.create_in_spark()


# --- Iceberg and Delta


class Iceberg(Partitioned, LakeTest):
    catalog = "iceberg_rest"
    spark_clause = "USING iceberg"
    partitions_query = "SELECT partition FROM {}.partitions"

    def test_both_compute_the_same_transforms(self):
        self.partitioning = (
            "bucket(64, label), truncate(10, number), bucket(64, price), months(sold), hours(seen)"
        )
        self.test_both_write_partitions_with_odd_values()


class Delta(Partitioned, LakeTest):
    is_declared = True
    partitions_query = None

    def prepare(self, zone, columns):
        super().prepare(zone, columns)
        self.spark_name = f"delta.`{self.path}`"

    def create(self):
        self.ours.sql(
            f"CREATE TABLE t ({self.our_columns()}) WITH ('connector' = 'delta', 'path' = '{self.path}')"
        )

    def create_in_spark(self, partitioning=""):
        self.theirs.sql(
            f"CREATE TABLE {self.spark_name} USING delta {partitioning} AS SELECT * FROM parquet.`{self.source}`"
        )

    def insert_in_spark(self):
        """One commit has created and filled the table, because Spark's commits to Delta take seconds."""

    def declare(self, partitioning=""):
        self.ours.sql(f"CREATE TABLE t WITH ('connector' = 'delta', 'path' = '{self.path}')")
