"""Waits for conditions."""

import time
from collections.abc import Callable

# Only a failing test waits this long.
TIMEOUT_S = 240


def wait_until[T](what: str, look: Callable[[], T | None], interval_s: float = 0.2) -> T:
    """Returns the first result of `look` that is true."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (seen := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {TIMEOUT_S} s for {what}")
        time.sleep(interval_s)
    return seen
