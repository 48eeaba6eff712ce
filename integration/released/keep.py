#!/usr/bin/env python3
"""Archives the data that a release stores, and checks that a later build can read all of it.

  keep.py make BINARY ARCHIVE
      Stops streaming jobs half way with savepoints. Writes the savepoints, the quorum's directory and the
      job history to ARCHIVE (.tar.xz).
  keep.py check BINARY ARCHIVE
      Resumes each job from its savepoint and compares the result with the same query run as a batch job.
      The quorum must still have its schedule, token and finished jobs.

There is one archive per format version, named after the commit that wrote it. Never change an archive.
"""

import atexit
import csv
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import time
import urllib.request
from pathlib import Path

BID = """CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, `dateTime` TIMESTAMP(3), WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '1' SECOND)
WITH ('connector' = 'nexmark', 'table' = 'bid', 'events.num' = '60000', 'first-event.rate' = '10000', 'next-event.rate' = '10000', 'max-emit-speed' = '%s');
CREATE TABLE auction (id BIGINT, seller BIGINT, category BIGINT, `dateTime` TIMESTAMP(3), expires TIMESTAMP(3), WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '1' SECOND)
WITH ('connector' = 'nexmark', 'table' = 'auction', 'events.num' = '60000', 'first-event.rate' = '10000', 'next-event.rate' = '10000', 'max-emit-speed' = '%s');
"""
T = "TABLE bid, DESCRIPTOR(`dateTime`)"
QUERIES = {
    "aggregate": "SELECT auction, COUNT(*) AS n, SUM(price) AS s, MIN(price) AS lo, AVG(price) AS a, COUNT(DISTINCT bidder) AS d FROM bid GROUP BY auction",
    "tumble": f"SELECT window_start AS w, bidder, COUNT(*) AS n, MAX(price) AS m FROM TABLE(TUMBLE({T}, INTERVAL '2' SECOND)) GROUP BY window_start, window_end, bidder",
    "hop": f"SELECT window_start AS w, auction, COUNT(*) AS n FROM TABLE(HOP({T}, INTERVAL '1' SECOND, INTERVAL '4' SECOND)) GROUP BY window_start, window_end, auction",
    "session": "SELECT bidder, window_start AS w, COUNT(*) AS n FROM TABLE(SESSION(TABLE bid PARTITION BY bidder, DESCRIPTOR(`dateTime`), INTERVAL '1' SECOND)) GROUP BY bidder, window_start, window_end",
    "join": "SELECT a.id, a.category, COUNT(*) AS n, SUM(b.price) AS s FROM auction a JOIN bid b ON a.id = b.auction GROUP BY a.id, a.category",
    "outer_join": "SELECT a.id, b.bidder FROM auction a LEFT JOIN bid b ON a.id = b.auction AND b.price > 5000000",
    "interval_join": "SELECT a.id, b.price FROM auction a JOIN bid b ON a.id = b.auction AND b.`dateTime` BETWEEN a.`dateTime` AND a.`dateTime` + INTERVAL '1' SECOND",
    "top_n": "SELECT auction, price, r FROM (SELECT auction, price, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, bidder) AS r FROM bid) WHERE r <= 3",
    "last_row": "SELECT bidder, `dateTime` FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder ORDER BY `dateTime` DESC) AS r FROM bid) WHERE r = 1",
    "over": "SELECT auction, `dateTime` AS t, SUM(price) OVER (PARTITION BY auction ORDER BY `dateTime` RANGE BETWEEN INTERVAL '1' SECOND PRECEDING AND CURRENT ROW) AS s FROM bid WHERE MOD(auction, 7) = 0",
}
BACKENDS = {"memory": list(QUERIES), "lsm": ["aggregate", "join", "top_n", "tumble"]}

PARTS = ["quorum", "history", "savepoints"]
# Fixed, because the archived quorum and history refer to files by absolute path.
HOME = "/tmp/thalweg-released"


def empty_home():
    shutil.rmtree(HOME, ignore_errors=True)
    os.makedirs(HOME)
    return HOME


def script(query, stream):
    speed = "false" if stream else "true"
    head = (
        "SET 'execution.runtime-mode' = 'STREAMING';\nSET 'execution.checkpointing.interval' = '1 s';\n"
        if stream
        else ""
    )
    return head + BID % (speed, speed) + query + ";\n"


class Cluster:
    def __init__(self, binary, folder, port):
        self.binary, self.folder, self.at = binary, folder, f"127.0.0.1:{port}"
        options = {
            "rest.port": port,
            "execution.checkpointing.dir": f"file://{folder}/checkpoints",
            "high-availability.type": "raft",
            "high-availability.raft.member": 1,
            "high-availability.raft.members": f"1@{self.at}",
            "high-availability.raft.dir": f"{folder}/quorum",
            "jobmanager.archive.fs.dir": f"file://{folder}/history",
            "taskmanager.numberOfTaskSlots": 4,
        }
        arguments = [f"-D{name}={value}" for name, value in options.items()]
        with open(f"{folder}/log", "a") as log:
            self.process = subprocess.Popen(
                [binary, "jobmanager", "--workers", "1..2", *arguments], stdout=log, stderr=log
            )
        atexit.register(self.stop)
        self.until(
            lambda: json.load(urllib.request.urlopen(f"http://{self.at}/v1/overview", timeout=2)).get(
                "taskmanagers"
            ),
            "the cluster is ready",
        )

    def until(self, condition, what, seconds=60):
        end = time.time() + seconds
        while time.time() < end:
            try:
                found = condition()
                if found:
                    return found
            except OSError:
                pass
            time.sleep(0.1)
        sys.exit(f"not within {seconds} s: {what}")

    def run(self, *arguments, check=True):
        done = subprocess.run(
            [self.binary, *arguments, "-m", self.at], capture_output=True, text=True, check=False, timeout=180
        )
        if check and done.returncode:
            sys.exit(f"`{' '.join(arguments)}` failed: {done.stderr[-800:]}")
        return done

    def jobs(self):
        return re.findall(r"[0-9a-f]{32}", self.run("list").stdout)

    def stop(self):
        self.process.terminate()
        self.process.wait(30)


def rows(text):
    return sorted(csv.reader(text.splitlines()[1:]))


def make(binary, archive):
    home = empty_home()
    cluster = Cluster(binary, home, 20911)
    for backend, names in BACKENDS.items():
        for name in names:
            path = f"{home}/{name}.sql"
            Path(path).write_text(script(QUERIES[name], True))
            client = subprocess.Popen(
                [
                    binary,
                    "sql",
                    "-m",
                    cluster.at,
                    "-D",
                    f"state.backend.type={backend}",
                    "-f",
                    path,
                    "--output",
                    "csv",
                ],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            job = cluster.until(cluster.jobs, f"{name} runs")[0]
            cluster.until(
                lambda job=job: (
                    json.load(
                        urllib.request.urlopen(f"http://{cluster.at}/v1/jobs/{job}/checkpoints", timeout=5)
                    )["counts"]["completed"]
                    >= 2
                ),
                f"{name} has checkpoints",
            )
            cluster.run("stop", "-p", f"file://{home}/savepoints/{backend}/{name}", job)
            client.wait(60)
            print("kept", backend, name, flush=True)
    Path(f"{home}/nightly.sql").write_text(
        "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);"
    )
    cluster.run(
        "schedule",
        "add",
        "nightly",
        f"{home}/nightly.sql",
        "--cron",
        "30 2 * * *",
        "--time-zone",
        "Europe/Berlin",
    )
    cluster.run("token", "create", "--role", "read", "--name", "auditor")
    cluster.stop()
    with tarfile.open(archive, "w:xz") as tar:
        for part in PARTS:
            tar.add(f"{home}/{part}", part)
    shutil.rmtree(home)


def check(binary, archive):
    home, wrong = empty_home(), []
    with tarfile.open(archive) as tar:
        # Python has extraction filters only since 3.11.4.
        tar.extraction_filter = getattr(tarfile, "data_filter", None)
        tar.extractall(home)
    cluster = Cluster(binary, home, 20911)
    if "nightly" not in cluster.run("schedule", "list").stdout:
        wrong.append("the schedule is gone")
    if "auditor" not in cluster.run("token", "list").stdout:
        wrong.append("the token is gone")
    if (
        len(json.load(urllib.request.urlopen(f"http://{cluster.at}/v1/jobs/overview", timeout=5))["jobs"])
        < 10
    ):
        wrong.append("ended jobs are gone")
    for backend, names in BACKENDS.items():
        for name in names:
            path = f"{home}/{name}.sql"
            Path(path).write_text(script(QUERIES[name], True))
            savepoint = os.listdir(f"{home}/savepoints/{backend}/{name}")[0]
            resumed = cluster.run(
                "sql",
                "-D",
                f"execution.state-recovery.path=file://{home}/savepoints/{backend}/{name}/{savepoint}",
                "-D",
                f"state.backend.type={backend}",
                "-f",
                path,
                "--output",
                "csv",
                check=False,
            )
            batch = subprocess.run(
                [binary, "sql", "-f", "/dev/stdin", "--output", "csv"],
                input=script(QUERIES[name], False),
                capture_output=True,
                text=True,
                check=False,
                timeout=180,
            )
            if resumed.returncode:
                wrong.append(
                    f"{backend} {name}: {' '.join(resumed.stderr.split('[ERROR]')[-1].split())[:300]}"
                )
            elif rows(resumed.stdout) != rows(batch.stdout):
                wrong.append(
                    f"{backend} {name}: {len(rows(resumed.stdout))} rows, as a batch {len(rows(batch.stdout))}"
                )
    cluster.stop()
    shutil.rmtree(home)
    total = 3 + sum(map(len, BACKENDS.values()))
    print(f"{total - len(wrong)} of {total} stored items were restored", *wrong, sep="\n  ")
    return bool(wrong)


if __name__ == "__main__":
    verb, binary, archive = sys.argv[1:]
    sys.exit({"make": make, "check": check}[verb](os.path.abspath(binary), os.path.abspath(archive)))
