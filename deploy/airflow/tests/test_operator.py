"""The operator in a running Airflow, on a worker and deferred, against a real JobManager."""

import os
import signal
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest
from rig import ENDLESS, SINK, Run, airflow, ask, cluster, eventually

from thalweg_provider.client import Client

Start = Callable[[str, str], Run]

both_ways = pytest.mark.parametrize("way", ["worker", "deferred"])


@pytest.fixture(scope="module")
def start(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Start]:
    """Starts a run of a DAG with a script."""
    folder = tmp_path_factory.mktemp("site")
    with cluster(folder / "cluster") as (port, token):
        connection = {"conn_type": "thalweg", "host": "127.0.0.1", "port": port, "password": token}
        with airflow(folder, connection) as api:
            yield partial(Run, api, Client([f"127.0.0.1:{port}"], token, None))


def appending(folder: Path) -> str:
    return f"""CREATE TABLE t (id INT) WITH ('connector' = 'filesystem', 'path' = '{folder}', 'format' = 'csv');
        INSERT INTO t VALUES (1); INSERT INTO t SELECT id + 1 FROM t WHERE id = 1 LIMIT 1;"""


def rows(folder: Path) -> list[str]:
    return sorted(row for file in folder.glob("part-*") for row in file.read_text().split())


@both_ways
def test_a_script_runs_once_and_again_when_cleared(start: Start, way: str, tmp_path: Path) -> None:
    run = start(f"{way}_plain", appending(tmp_path))
    run.reaches("success")
    assert rows(tmp_path) == ["1", "2"]
    jobs = run.get("/xcomEntries/return_value")["value"]
    assert run.jobs() == dict.fromkeys(jobs, "FINISHED")
    options = ask(run.cluster, f"/jobs/{jobs[0]}/config")["execution-config"]["user-config"]
    assert options["table.local-time-zone"] == "Asia/Tokyo"
    assert run.cluster.http.headers["Authorization"].split()[1] not in run.log()

    run.clear()
    run.reaches("success", try_number=2)
    assert rows(tmp_path) == ["1", "1", "2", "2"]


@both_ways
def test_a_failure_has_the_reason_and_links_to_the_job_that_failed(start: Start, way: str) -> None:
    run = start(
        f"{way}_retried", f"{SINK} INSERT INTO sink SELECT id FROM absent; INSERT INTO sink VALUES (1);"
    )
    run.reaches("failed", try_number=2)
    assert len(run.jobs()) == 4, "the retry runs the script again"
    eventually(lambda: run.log(2), lambda log: "absent` does not exist" in log and "thalweg why" in log)
    links = eventually(lambda: run.get("/links")["extra_links"], lambda links: all(links.values()))
    pages = {name: ask(run.cluster, url.split("/v1")[1]) for name, url in links.items()}
    assert "absent" in pages["Thalweg job"]["statement"]
    assert "findings" in pages["Thalweg diagnosis"] and "lines" in pages["Thalweg log"]


@both_ways
def test_marking_the_task_cancels_its_jobs(start: Start, way: str) -> None:
    run = start(f"{way}_plain", f"{ENDLESS} INSERT INTO sink VALUES (1);")
    run.reaches("deferred" if way == "deferred" else "running")
    run.jobs_become("RUNNING", "INITIALIZING")
    eventually(run.log, lambda log: "is INITIALIZING" in log)
    run.mark_failed()
    run.jobs_become("CANCELED", "CANCELED")


@both_ways
def test_a_timeout_cancels_the_jobs(start: Start, way: str) -> None:
    run = start(f"{way}_limited", ENDLESS)
    run.reaches("failed")
    run.jobs_become("CANCELED")


def test_the_retry_of_a_killed_worker_waits_for_the_same_job(start: Start) -> None:
    run = start("worker_retried", ENDLESS)
    [job] = run.jobs_become("RUNNING")
    eventually(run.log, lambda log: job in log)
    os.kill(run.get()["pid"], signal.SIGKILL)
    run.reaches("running", try_number=2)
    eventually(lambda: run.log(2), lambda log: "An earlier try has started the script" in log)
    assert run.jobs() == {job: "RUNNING"}

    run.cluster.cancel([job])
    run.reaches("failed", try_number=2)
    assert run.jobs() == {job: "CANCELED"}


def test_a_syntax_error_has_its_line(start: Start) -> None:
    run = start("worker_plain", f"{SINK}\nINSRT INTO sink VALUES (1)")
    run.reaches("failed")
    eventually(run.log, lambda log: "line 2, column 1" in log)
    assert not run.jobs()
