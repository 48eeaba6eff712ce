"""A site: Hadoop with Kerberos, its metastore, Kafka, two databases, and a standing quorum with workers on YARN."""

import contextlib
import csv
import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psutil
from cluster import Cluster
from engine import clean_environment
from waiting import TIMEOUT_S, wait_until

import services

CHECKPOINTS = "/tmp/checkpoints"
SECRET = "the-secret-of-the-drill"

# The defaults give up after 30 restarts without a quiet hour, and soon wait a minute before each.
OPTIONS: dict[str, object] = {
    "restart-strategy.type": None,
    "restart-strategy.fixed-delay.attempts": None,
    "restart-strategy.fixed-delay.delay": None,
    "restart-strategy.exponential-delay.attempts-before-reset-backoff": 10_000,
    "restart-strategy.exponential-delay.max-backoff": "3 s",
    "execution.checkpointing.dir": f"hdfs://{CHECKPOINTS}",
    "execution.checkpointing.interval": "3 s",
    "security.cluster.secret": SECRET,
}


class Site:
    """Its quorum runs as the user `thalweg`, and is not started yet."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        # An unmanaged application is submitted through a proxy user.
        os.environ["THALWEG_HADOOP_PROPERTIES"] = "hadoop.proxyuser.thalweg.users alice,thalweg"
        self.hadoop = services.Service("hadoop", "hadoop", "2", "ha", "yarn", "secure")
        self.kerberos = self.hadoop.folder / "kerberos"
        self.metastore = services.Metastore("metastore", self.hadoop.folder)
        self.kafka = services.Service("kafka", "kafka")
        self.mysql = services.mysql()
        self.postgres = services.Service("postgres", "postgres")
        self.tool("dfs", "-D", "fs.permissions.umask-mode=000", "-mkdir", "-p", CHECKPOINTS)
        login = {
            "security.kerberos.login.keytab": self.kerberos / "thalweg.keytab",
            "security.kerberos.login.principal": "thalweg@THALWEG.TEST",
        }
        self.cluster = Cluster(
            folder / "cluster",
            jobmanagers=3,
            workers=0,
            options={**OPTIONS, **login},
            environment={**self.metastore.environment(), "KRB5CCNAME": str(folder / "no-tickets")},
        )
        self.cluster.jobmanager_flags = ["--yarn"]

    def start(self) -> None:
        self.cluster.folder.mkdir()
        for member in (1, 2, 3):
            self.cluster.start_jobmanager(member)
        create = ["token", "create", "--role=admin", "--name=drill", f"-Dsecurity.cluster.secret={SECRET}"]

        def token() -> str | None:
            with contextlib.suppress(subprocess.CalledProcessError):
                return self.thalweg("nobody", *create).strip()
            return None

        self.cluster.token = wait_until("a leader", token, interval_s=2)

    @functools.cached_property
    def spark(self) -> services.Spark:
        """Reads the tables at the end, so that no check depends on our own readers."""
        return services.Spark("spark", self.metastore)

    def thalweg(self, user: str, *arguments: str | Path) -> str:
        """Runs a command with the user's ticket, and returns its output."""
        command = [self.cluster.binary, *arguments, "-m", self.cluster.address]
        return subprocess.check_output(command, env=self.environment(user), text=True, timeout=TIMEOUT_S)

    def query(self, user: str, script: str) -> list[list[str]]:
        return list(csv.reader(self.thalweg(user, "sql", "--output=csv", "-e", script).splitlines()))[1:]

    def script(self, name: str, text: str) -> Path:
        path = self.folder / f"{name}.sql"
        path.write_text(text)
        return path

    def start_stream(self, user: str, name: str, script: str) -> str:
        """Returns the id of the script's job."""
        return self.thalweg(user, "run", "-d", self.script(name, script)).split()[-1]

    def tool(self, *arguments: str | Path) -> str:
        """Runs one of Hadoop's own tools as the superuser."""
        command = [services.SERVICES / "hadoop/tool.sh", self.hadoop.folder, *arguments]
        return subprocess.check_output(command, text=True, timeout=TIMEOUT_S)

    def kill_application(self) -> None:
        for application in re.findall(r"(?m)^application_\w+", self.tool("application", "-list")):
            self.tool("application", "-kill", application)

    def count_files(self, path: str) -> int:
        """Counts the files and directories below a path of HDFS, without the start of a JVM."""
        url = f"{self.hadoop.endpoint('web')}/webhdfs/v1{path}?op=GETCONTENTSUMMARY"
        command = ["curl", "-sSf", "--noproxy", "*", "--negotiate", "-u", ":", url]
        answer = subprocess.check_output(command, env=self.environment("admin"), timeout=TIMEOUT_S)
        summary = json.loads(answer)["ContentSummary"]
        return int(summary["fileCount"] + summary["directoryCount"])

    def psql(self, statement: str) -> list[list[str]]:
        url = f"postgresql://alice:alice-secret@{self.postgres.endpoint('server')}/shop"
        program = shutil.which("psql") or max(Path("/usr/lib/postgresql").glob("*/bin/psql"))
        output = subprocess.check_output([program, "-qt", "--csv", "-c", statement, url], text=True)
        return list(csv.reader(output.splitlines()))

    def workers(self) -> list[psutil.Process]:
        """Returns the workers in this Hadoop's containers."""
        found = []
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):
                is_ours = process.environ().get("LOCAL_DIRS", "").startswith(f"{self.hadoop.folder}/")
                if is_ours and process.name() == "thalweg":
                    found.append(process)
        return found

    def environment(self, user: str) -> dict[str, str]:
        return clean_environment(
            {**self.metastore.environment(), "KRB5CCNAME": f"FILE:{self.kerberos / user}.tickets"}
        )


@contextlib.contextmanager
def running_site() -> Iterator[Site]:
    """After a failure, the inputs and the logs of the quorum and its workers are kept."""
    folder = Path(tempfile.mkdtemp(prefix="thalweg-night-"))
    site = Site(folder)
    try:
        yield site
    except BaseException as error:
        for logs in site.hadoop.folder.glob("nodemanager*/logs"):
            shutil.copytree(logs, folder / logs.parent.name)
        error.add_note(f"The inputs and logs are in {folder}")
        raise
    finally:
        site.cluster.stop()
    shutil.rmtree(folder)
