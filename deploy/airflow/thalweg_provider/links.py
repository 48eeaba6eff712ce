"""The links on a task's page. They lead to the job that failed, or else to the script's last job."""

from typing import ClassVar

from airflow.sdk import BaseOperator, BaseOperatorLink
from airflow.sdk.execution_time.xcom import XCom
from airflow.sdk.types import TaskInstanceKey

# The XCom in which the operator leaves the job's address.
JOB_URL_KEY = "thalweg_job_url"


class _Link(BaseOperatorLink):
    label: ClassVar[str]
    route: ClassVar[str]

    @property
    def name(self) -> str:
        return self.label

    def get_link(self, operator: BaseOperator, *, ti_key: TaskInstanceKey) -> str:
        url = XCom.get_value(ti_key=ti_key, key=JOB_URL_KEY)
        return f"{url}{self.route}" if url else ""


class JobLink(_Link):
    """The job's status, vertices and failure."""

    label = "Thalweg job"
    route = ""


class WhyLink(_Link):
    """Why the job waits, is slow or has failed."""

    label = "Thalweg diagnosis"
    route = "/why"


class LogLink(_Link):
    """What the cluster's processes have logged about the job."""

    label = "Thalweg log"
    route = "/logs"
