"""Upgrades a standing quorum on YARN from an earlier release, as the manual says, under a stream and schedules."""

import argparse
import random

from clicks import Clicks
from engine import binary
from faults import Faults
from hadoop_site import Site, running_site
from reports import Reports
from waiting import wait_until
from workload import finish_and_check, wait_for_streams

# Earlier releases run all jobs as the cluster's user.
USER = "thalweg"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("earlier", help="the binary of the earlier release")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 16))
    arguments = parser.parse_args()
    print(f"seed {arguments.seed}")
    chance = random.Random(arguments.seed)
    with running_site() as site:
        site.cluster.binary = arguments.earlier
        site.start()
        reports = Reports(site, (USER, USER), chance, seconds=300, is_hiveql=False)
        workloads = [Clicks(site, USER, chance), reports]
        wait_until("a run", lambda: reports.has_ended(0), interval_s=1)
        wait_for_streams(site, workloads)
        upgrade(site)
        wait_for_streams(site, workloads)
        if reports.has_ended(-1):
            raise AssertionError("the upgrade has taken so long that no run is left for the new release")
        # Now the new release restores what it has stored itself.
        faults = Faults(site, chance)
        for kind in ("worker", "quorum"):
            faults.of_processes[kind]()
            wait_for_streams(site, workloads)
        finish_and_check(site, workloads)


def upgrade(site: Site) -> None:
    cluster = site.cluster
    cluster.binary = binary()
    leader = cluster.leader()
    for member in sorted((1, 2, 3), key=lambda member: member == leader):
        process = cluster.processes[f"jobmanager{member}"]
        process.terminate()
        process.wait()
        cluster.start_jobmanager(member)
        wait_until("all members to catch up", lambda: have_caught_up(site))
    site.kill_application()


def have_caught_up(site: Site) -> bool:
    status = site.cluster.rest("/quorum")
    return all(
        member["state"] in ("leader", "follower") and member["last-log-index"] == status["last-log-index"]
        for member in status["members"]
    )


if __name__ == "__main__":
    main()
