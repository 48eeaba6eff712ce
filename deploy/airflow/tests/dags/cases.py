"""One DAG for each way to wait. A test gives the script in the `conf` of its run."""

from datetime import timedelta
from typing import Any

from airflow.sdk import DAG

from thalweg_provider.operator import ThalwegSqlOperator

KINDS: dict[str, dict[str, Any]] = {
    "plain": {},
    "retried": {"retries": 1, "retry_delay": timedelta(0)},
    "limited": {"execution_timeout": timedelta(seconds=10)},
}

for way, deferrable in [("worker", False), ("deferred", True)]:
    for kind, arguments in KINDS.items():
        with DAG(f"{way}_{kind}", is_paused_upon_creation=False):
            ThalwegSqlOperator(
                task_id="script",
                sql="{{ dag_run.conf['sql'] }}",
                configuration={"table.local-time-zone": "{{ 'Asia/' ~ 'Tokyo' }}", "table.dml-sync": True},
                deferrable=deferrable,
                **arguments,
            )
