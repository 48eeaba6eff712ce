"""Runs SQL scripts on a Thalweg cluster from Apache Airflow.

The modules, lowest first: `client`, `hook`, `links`, `trigger`, `operator`.
"""

from typing import Any


def get_provider_info() -> dict[str, Any]:
    """Describes the package to Airflow, which finds this function by an entry point."""
    return {
        "package-name": "airflow-provider-thalweg",
        "name": "Thalweg",
        "description": "Runs SQL scripts on a Thalweg cluster.",
        "connection-types": [
            {"connection-type": "thalweg", "hook-class-name": "thalweg_provider.hook.ThalwegHook"}
        ],
        "extra-links": [f"thalweg_provider.links.{link}" for link in ("JobLink", "WhyLink", "LogLink")],
    }
