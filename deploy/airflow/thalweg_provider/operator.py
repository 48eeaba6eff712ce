"""The operator that runs a SQL script on a cluster."""

import time
import uuid
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from functools import cached_property
from typing import Any, ClassVar, cast

from airflow.sdk import BaseOperator, Context, conf
from airflow.sdk.exceptions import AirflowFailException, AirflowTaskTimeout

from thalweg_provider.client import JobState, ThalwegError
from thalweg_provider.hook import DEFAULT_OUTAGE_S, ThalwegHook
from thalweg_provider.links import JOB_URL_KEY, JobLink, LogLink, WhyLink
from thalweg_provider.trigger import ThalwegScriptTrigger

# The entry of the task state store that has the task's `Submission`.
SUBMISSION_KEY = "thalweg_submission"
# Airflow kills a task soon after asking it to stop.
KILL_OUTAGE_S = 10.0


@dataclass(frozen=True)
class Submission:
    """What a try leaves for the next one. It is stored before the script is sent, and again with the jobs."""

    key: str
    # Airflow raises it when a user clears the task, but not for a retry.
    max_tries: int
    jobs: list[str] | None = None


class ThalwegSqlOperator(BaseOperator):
    """Runs a SQL script, waits for it, and returns the ids of its jobs.

    A retry goes on waiting for the jobs of the try before, unless those have failed. So a worker that dies does
    not make the script run twice. A task that is cleared, marked or timed out cancels its jobs.

    :param sql: the script, or the name of a `.sql` file (templated)
    :param thalweg_conn_id: the connection to the cluster
    :param job_name: the name of the jobs; by default DAG, task and run (templated)
    :param configuration: session options, such as `execution.runtime-mode` (templated)
    :param parallelism: overrides `parallelism.default`
    :param deferrable: waits in the triggerer instead of on a worker
    :param poll_interval: seconds between two looks at the jobs
    :param outage_timeout: seconds after which an unavailable cluster fails the try
    """

    template_fields: Sequence[str] = ("sql", "job_name", "configuration")
    template_ext: Sequence[str] = (".sql",)
    template_fields_renderers: ClassVar[dict[str, str]] = {"sql": "sql", "configuration": "json"}
    operator_extra_links = (JobLink(), WhyLink(), LogLink())

    def __init__(
        self,
        *,
        sql: str,
        thalweg_conn_id: str = ThalwegHook.default_conn_name,
        job_name: str = "{{ ti.dag_id }}.{{ ti.task_id }} {{ run_id }}",
        configuration: Mapping[str, object] | None = None,
        parallelism: int | None = None,
        deferrable: bool = conf.getboolean("operators", "default_deferrable", fallback=False),
        poll_interval: float = 5,
        outage_timeout: float = DEFAULT_OUTAGE_S,
        **kwargs: Any,
    ) -> None:
        super().__init__(**kwargs)
        if poll_interval <= 0:
            raise ValueError(f"`poll_interval` cannot be {poll_interval}: expected more than 0 seconds")
        self.sql = sql
        self.thalweg_conn_id = thalweg_conn_id
        self.job_name = job_name
        self.configuration = configuration
        self.parallelism = parallelism
        self.deferrable = deferrable
        self.poll_interval = poll_interval
        self.outage_timeout = outage_timeout
        self._jobs: list[str] = []
        self._is_killed = False

    @cached_property
    def hook(self) -> ThalwegHook:
        """The hook of the operator's connection."""
        return ThalwegHook(self.thalweg_conn_id, self.outage_timeout)

    def execute(self, context: Context) -> list[str]:
        """Starts the script unless an earlier try has, and waits for it or defers."""
        deadline = time.time() + self.execution_timeout.total_seconds() if self.execution_timeout else None
        jobs = self._jobs = self._jobs_of_earlier_try(context) or self._submit_anew(context)
        if self._is_killed:
            self.on_kill()
        if not jobs:
            self.log.warning("The script has no statement that starts a job.")
            return jobs
        self.log.info("The script's jobs: %s", " ".join(jobs))
        context["ti"].xcom_push(JOB_URL_KEY, self.hook.job_url(jobs[-1]))
        # The jobs run in order and a failure ends all later ones, so the last one speaks for the script.
        if not self.deferrable:
            return self._conclude(context, jobs, self.hook.wait(jobs[-1], self.poll_interval))
        trigger = ThalwegScriptTrigger(
            jobs, self.thalweg_conn_id, self.poll_interval, self.outage_timeout, deadline
        )
        self.defer(trigger=trigger, method_name="execute_complete", kwargs={"jobs": jobs})

    def execute_complete(self, context: Context, event: dict[str, Any], jobs: list[str]) -> list[str]:
        """Ends the task after its trigger has fired."""
        self._jobs = jobs
        if "error" in event:
            raise ThalwegError(f"{event['error']}; the jobs may still run")
        if "timed_out" in event:
            self.hook.cancel(jobs)
            raise AirflowTaskTimeout(f"the script has not finished in {self.execution_timeout}")
        return self._conclude(context, jobs, JobState(**event["state"]))

    def on_kill(self) -> None:
        """Cancels the jobs."""
        self._is_killed = True
        if not self._jobs:
            return
        # This runs in a signal handler. The interrupted code may be using the hook's client, or be talking to
        # Airflow's supervisor, so there is a new client for the connection that is already known.
        hook = ThalwegHook(self.thalweg_conn_id, min(self.outage_timeout, KILL_OUTAGE_S))
        hook.connection = self.hook.connection
        try:
            with closing(hook.client):
                hook.cancel(self._jobs)
        except ThalwegError as error:
            self.log.error("Cannot cancel the jobs %s: %s", " ".join(self._jobs), error)

    def _jobs_of_earlier_try(self, context: Context) -> list[str] | None:
        """Returns the jobs to go on with. If there are none, it stops the known jobs of an earlier try."""
        stored = context["task_state_store"].get(SUBMISSION_KEY)
        if stored is None:
            return None
        earlier = Submission(**cast(dict[str, Any], stored))
        is_retry = earlier.max_tries == context["ti"].max_tries
        if earlier.jobs is None:
            return self._repeat(context, earlier) if is_retry else None
        if is_retry and earlier.jobs:
            state = self.hook.state(earlier.jobs[-1])
            if state.has_finished or not (state.has_ended or state.status in ("FAILING", "CANCELLING")):
                self.log.info("An earlier try has started the script: %s", state)
                return earlier.jobs
        self.hook.stop(earlier.jobs)
        return None

    def _repeat(self, context: Context, earlier: Submission) -> list[str] | None:
        """Sends a submission again that had no answer. Its key starts nothing if it did arrive."""
        try:
            return self._submit(context, earlier)
        except ThalwegError as error:
            if error.code != "idempotency-key-reused":
                raise
            raise AirflowFailException(
                "an earlier try has started another version of the script: see what became of it with "
                "`thalweg list`, and then clear the task"
            ) from error

    def _submit_anew(self, context: Context) -> list[str]:
        submission = Submission(f"airflow-{uuid.uuid4().hex}", context["ti"].max_tries)
        context["task_state_store"].set(SUBMISSION_KEY, asdict(submission))
        return self._submit(context, submission)

    def _submit(self, context: Context, submission: Submission) -> list[str]:
        self._jobs = self.hook.submit(
            self.sql,
            submission.key,
            name=self.job_name,
            configuration=self.configuration,
            parallelism=self.parallelism,
        )
        context["task_state_store"].set(SUBMISSION_KEY, asdict(replace(submission, jobs=self._jobs)))
        return self._jobs

    def _conclude(self, context: Context, jobs: list[str], last: JobState) -> list[str]:
        if last.has_finished:
            return jobs
        failed = self.hook.first_failure(jobs)
        # Somebody may have cancelled only the last job.
        self.hook.cancel(jobs)
        context["ti"].xcom_push(JOB_URL_KEY, self.hook.job_url(failed.job))
        raise ThalwegError(f"{failed} (`thalweg why {failed.job}` shows more)")
