"""Sums up each day's orders on the cluster of the connection `thalweg_default`."""

from datetime import UTC, datetime

from airflow.sdk import DAG

from thalweg_provider.operator import ThalwegSqlOperator

with DAG("nightly", schedule="30 2 * * *", start_date=datetime(2026, 12, 1, tzinfo=UTC)):
    ThalwegSqlOperator(
        task_id="revenue",
        # The tables are in the cluster's lasting catalog.
        sql="""
            INSERT OVERWRITE revenue PARTITION (dt = '{{ macros.ds_add(ds, -1) }}')
            SELECT region, COUNT(*), SUM(amount) FROM orders
            WHERE dt = '{{ macros.ds_add(ds, -1) }}' GROUP BY region
        """,
        configuration={"execution.runtime-mode": "batch"},
        deferrable=True,
        retries=2,
    )
