"""Queries by Flight SQL. One may fail during a fault, but no answer may be wrong."""

import itertools
from collections import Counter

from adbc_driver_flightsql import dbapi
from hadoop_site import Site
from shop import ACCOUNTS, BALANCE, CATALOG
from waiting import TIMEOUT_S
from workload import Repeated, Workload, compare

# No commit shows half of a transaction, and no run is doubled even for a while.
ANSWERS = {
    "SELECT COUNT(*), SUM(balance) FROM lake.shop.accounts": (ACCOUNTS, f"{ACCOUNTS * BALANCE}.00"),
    "SELECT COUNT(*) - COUNT(DISTINCT ms) FROM hive.reports.ledger": (0,),
}


class Queries(Workload):
    def __init__(self, site: Site, users: tuple[str, str]) -> None:
        self._site = site
        tokens = [self._token(user) for user in users]
        self._turns = itertools.cycle(itertools.product(tokens, ANSWERS))
        self._answers = 0
        self._errors: Counter[str] = Counter()
        self._asking = Repeated(3, self._ask)

    def finish(self) -> None:
        self._asking.stop()

    def check(self) -> list[str]:
        before = self._errors.copy()
        for _ in range(2 * len(ANSWERS)):
            self._ask()
        if errors := self._errors - before:
            raise AssertionError(f"queries fail without a fault: {list(errors)}")
        return [
            f"Flight SQL: {self._answers:,} right answers, and {self._errors.total()} errors during faults"
        ]

    def _token(self, user: str) -> str:
        return self._site.thalweg(user, "token", "create", "--role=submit", f"--name={user}-flight").strip()

    def _ask(self) -> None:
        token, query = next(self._turns)
        port = self._site.cluster.ports[self._site.cluster.leader() - 1]
        settings = {
            f"adbc.flight.sql.rpc.timeout_seconds.{call}": str(TIMEOUT_S) for call in ("query", "fetch")
        }
        settings["adbc.flight.sql.authorization_header"] = f"Bearer {token}"
        try:
            with (
                dbapi.connect(f"grpc://127.0.0.1:{port}", db_kwargs=settings, autocommit=True) as connection,
                connection.cursor() as cursor,
            ):
                cursor.execute(CATALOG)
                cursor.execute(query)
                rows = cursor.fetchall()
        except (dbapi.Error, OSError) as error:
            self._errors[str(error)] += 1
            return
        compare(query, rows, [ANSWERS[query]])
        self._answers += 1
