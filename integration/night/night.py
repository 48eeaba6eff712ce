"""The drill of a night: two users' streams, schedules and queries run on one site under random faults."""

import argparse
import random
import time
from collections import Counter

from clicks import Clicks
from faults import Faults
from hadoop_site import Site, running_site
from queries import Queries
from reports import Reports
from shop import Shop
from usage import Usage
from workload import Workload, finish_and_check, wait_for_streams

USERS = ("alice", "bob")
# A process that is killed cannot show a leak, so after this part of the night only the services fail.
KILLS_UNTIL = 2 / 3
# The share of the faults that the next one follows before the jobs have recovered.
OVERLAPPING = 0.2
# Caches and histories are still filling in a shorter night.
LEVEL_AFTER_MINUTES = 60


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=90, help="at least 3")
    parser.add_argument("--faults", type=int, default=200)
    parser.add_argument("--kinds", nargs="+", help="only these kinds of faults.py")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 16))
    arguments = parser.parse_args()
    print(f"seed {arguments.seed}")
    with running_site() as site:
        site.cluster.jobmanager_options = {
            "security.impersonation.enabled": "true",
            "security.spnego.enabled": "true",
            "security.spnego.keytab": site.kerberos / "http.keytab",
            # The default history takes longer to fill than the part without kills, and would hide a leak.
            "jobstore.max-capacity": "100",
        }
        site.start()
        workloads = [
            Shop(site, "alice", random.Random(arguments.seed)),
            Clicks(site, "bob", random.Random(arguments.seed)),
            Reports(site, USERS, random.Random(arguments.seed), arguments.minutes * 60),
            Queries(site, USERS),
        ]
        usage = inject_faults(site, workloads, arguments)
        print(*usage.report(), sep="\n")
        finish_and_check(site, workloads)
        if arguments.minutes < LEVEL_AFTER_MINUTES:
            print(f"Whether these peaks level off is judged only from {LEVEL_AFTER_MINUTES} minutes on.")
        elif growing := usage.growing():
            raise AssertionError(f"still growing: {growing}")


def inject_faults(site: Site, workloads: list[Workload], arguments: argparse.Namespace) -> Usage:
    chance = random.Random(arguments.seed)
    faults = Faults(site, chance)
    usage = Usage(site)
    counts: Counter[str] = Counter()
    began = time.monotonic()
    for number in range(1, arguments.faults + 1):
        progress = number / arguments.faults
        allowed = faults.of_services | (faults.of_processes if progress <= KILLS_UNTIL else {})
        kinds = arguments.kinds or list(allowed)
        # Each kind has its turn before one is repeated.
        kind = chance.choice(
            [kind for kind in kinds if counts[kind] == min(counts[other] for other in kinds)]
        )
        counts[kind] += 1
        started = time.monotonic()
        print(f"{time.strftime('%T')} fault {number}: {kind}", end="", flush=True)
        (faults.of_services | faults.of_processes)[kind]()
        restarted = time.monotonic()
        print(f" for {restarted - started:.0f} s", end="", flush=True)
        if chance.random() < OVERLAPPING and progress < 1:
            print()
            continue
        wait_for_streams(site, workloads)
        print(f", then checkpoints after {time.monotonic() - restarted:.0f} s", flush=True)
        usage.sample(progress)
        due = began + progress * arguments.minutes * 60
        time.sleep(max(0, due - time.monotonic()) + chance.uniform(0, 3))
    print(f"{counts.total()} faults in {(time.monotonic() - began) / 60:.0f} minutes: {dict(counts)}")
    return usage


if __name__ == "__main__":
    main()
