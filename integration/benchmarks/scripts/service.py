"""Runs a real service for a benchmark."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from engines import SERVICES


@contextmanager
def running(service: str, *arguments: str) -> Iterator[dict[str, str]]:
    """Yields the service's endpoints by role. The script stops the service when its input is closed."""
    command = [str(SERVICES / service / "run.sh"), *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as script:
        endpoints: dict[str, str] = {}
        for line in script.stdout or ():
            if line == "ready\n":
                yield endpoints
                return
            role, _, address = line.strip().partition("=")
            endpoints[role] = address
    raise SystemExit(f"{service} did not start")
