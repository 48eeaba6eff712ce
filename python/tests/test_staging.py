"""The file of a data frame stays as long as something reads it, and no longer."""

from pathlib import Path

import pytest
from rig import TICKS, TIMEOUT_S

import thalweg
from thalweg import col

ROWS = {"m": [1, 2]}


@pytest.fixture(params=["embedded", "cluster"])
def staged(request: pytest.FixtureRequest, tmp_path: Path) -> thalweg.Connection:
    address = request.getfixturevalue("address") if request.param == "cluster" else None
    return thalweg.connect(address, staging_dir=tmp_path)


def files(directory: Path) -> set[Path]:
    return set(directory.glob("frame-*"))


def test_files_do_not_pile_up_and_end_with_the_connection(staged: thalweg.Connection, tmp_path: Path) -> None:
    with staged:
        for _ in range(3):
            assert staged.from_arrow(ROWS).to_arrow().num_rows == 2
            assert len(files(tmp_path)) == 1
    assert not files(tmp_path)
    with pytest.raises(thalweg.ThalwegError, match="is closed"):
        staged.from_arrow(ROWS)
    assert not files(tmp_path)


def test_tables_views_and_sql_text_keep_their_files(staged: thalweg.Connection, tmp_path: Path) -> None:
    with staged:
        derived = staged.sql_query("SELECT 1 AS m").filter(col("m").in_table(staged.from_arrow(ROWS)))
        staged.create_temporary_view("v", staged.from_arrow(ROWS))
        text = str(staged.from_arrow(ROWS))
        staged.from_arrow(ROWS)
        tables = derived, staged.from_path("v"), staged.sql_query(text)
        assert [table.to_arrow().num_rows for table in tables] == [1, 2, 2]
    assert not files(tmp_path)


def test_a_job_keeps_its_file_until_it_ends(staged: thalweg.Connection, tmp_path: Path) -> None:
    with staged:
        staged.execute_sql(TICKS)
        job = staged.from_path("endless").union_all(staged.from_arrow(ROWS)).insert_into("sink").submit()
        (file,) = files(tmp_path)
        staged.from_arrow(ROWS)
        assert file.exists()
        job.cancel()
        staged.from_arrow(ROWS)
        assert not file.exists()


def test_a_job_that_outlives_the_connection_keeps_the_file_of_a_view(address: str, tmp_path: Path) -> None:
    with thalweg.connect(address, staging_dir=tmp_path) as first:
        first.execute_sql(TICKS)
        first.create_temporary_view("v", first.from_arrow(ROWS))
        needed = files(tmp_path)
        job = first.submit("INSERT INTO sink SELECT * FROM endless UNION ALL SELECT * FROM v")
        first.from_arrow(ROWS)
    with thalweg.connect(address) as second:
        second.job(job.id).cancel()
    assert files(tmp_path) == needed


def test_schedules_and_lasting_views_keep_their_files(address: str, tmp_path: Path) -> None:
    with thalweg.connect(address, staging_dir=tmp_path) as first:
        first.execute_sql("CREATE TABLE sink (n BIGINT) WITH ('connector' = 'blackhole')")
        first.create_temporary_view("v", first.from_arrow(ROWS))
        insert = first.from_path("v").union_all(first.from_arrow(ROWS)).insert_into("sink")
        first.create_schedule("staged", insert, cron="0 3 1 1 *")
        first.execute_sql(f"create /* lasting */ view thalweg.`default`.staged AS {first.from_arrow(ROWS)}")
        first.from_arrow(ROWS)
    assert len(files(tmp_path)) == 3
    with thalweg.connect(address) as second:
        second.schedule("staged").trigger().wait(TIMEOUT_S)
        assert second.from_path("staged").to_arrow().to_pydict() == ROWS
        second.execute_sql("DROP SCHEDULE staged; DROP VIEW thalweg.`default`.staged")


def test_a_directory_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    with thalweg.connect(staging_dir=tmp_path) as connection:
        tmp_path.rmdir()
        with pytest.raises(thalweg.ThalwegError, match=f"cannot write the data frame to `{tmp_path}`"):
            connection.from_arrow(ROWS)
