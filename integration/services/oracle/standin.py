"""Serves Oracle's protocol with seerdb, over the PostgreSQL of a data directory that start.sh has prepared.

seerdb expects PostgreSQL 16 with a recent orafce, which cannot be installed here. This file supplies what the
tests need of them, and rewrites what seerdb does not translate. None of it says how Oracle behaves.

usage: standin.py DATA_DIR
"""

import logging
import re
import ssl
import sys
import time
from collections.abc import Sequence
from decimal import Decimal
from functools import partial
from pathlib import Path
from threading import Thread
from typing import Any

import psycopg
from seerdb.common import crypto, tns
from seerdb.server import auth, framing, lockout, session
from seerdb.server.backend import BackendError
from seerdb.server.backends import postgres
from seerdb.server.service import serve

INSTEAD_OF_ORAFCE = """
    CREATE SCHEMA IF NOT EXISTS oracle;
    CREATE OR REPLACE VIEW sys.dual AS SELECT 'X'::varchar AS dummy;
    CREATE OR REPLACE FUNCTION oracle.trunc(timestamp) RETURNS timestamp
      LANGUAGE sql IMMUTABLE AS $$ SELECT date_trunc('day', $1) $$;
    CREATE OR REPLACE FUNCTION oracle.sys_extract_utc(timestamptz) RETURNS timestamp
      LANGUAGE sql IMMUTABLE AS $$ SELECT $1 AT TIME ZONE 'UTC' $$;
    CREATE OR REPLACE FUNCTION oracle.sys_extract_utc(ora_tstz) RETURNS timestamp
      LANGUAGE sql IMMUTABLE AS $$ SELECT ($1).utc AT TIME ZONE 'UTC' $$;
"""

# For the tests of the connector's guards: a scan of the table STALLED is answered late, and this number is sent
# with more digits than the driver has room for.
STALL_S = 30
MALFORMED = Decimal("424242.424242")
# The character set lacks this character. Oracle's Globalization Support Guide says that such a one is replaced.
UNSUPPORTED = "\ua66e"

# The driver's packets have 8,192 bytes, of which 10 are the header.
FULL_PACKET_BYTES = 8182
NEXT_PACKET_TIMEOUT_S = 5
read_packet = framing.PacketStream.read_packet

STRING_OR_QUOTED_NAME = re.compile(r"'[^']*'|\"[A-Z][A-Z0-9_]*\"")
MERGE_OF_BINDS = re.compile(r"(MERGE INTO (\S+) t USING \()(?=SELECT :1 .* INSERT \((.*?)\) VALUES)")


def typed_source(merge: re.Match[str]) -> str:
    """PostgreSQL takes a bound NULL in the source of a MERGE for text, unless the table gives the types."""
    columns = ", ".join(f"{name} c{position}" for position, name in enumerate(merge[3].split(", ")))
    return f"{merge[1]}SELECT {columns} FROM {merge[2]} WHERE 1 = 0 UNION ALL "


def rewritten(sql: str, rows: Sequence[Sequence[Any]]) -> str:
    if any(value is None for row in rows for value in row):
        sql = MERGE_OF_BINDS.sub(typed_source, sql)
    # The version of a table at the only change number is a table of its own, if a test has created one.
    sql = sql.replace("DBMS_FLASHBACK.GET_SYSTEM_CHANGE_NUMBER", "42").replace('" AS OF SCN 42', '_AT_42"')
    # seerdb stores an unquoted name in lower case, and then misses it in quoted upper case.
    sql = STRING_OR_QUOTED_NAME.sub(lambda found: found[0] if found[0][0] == "'" else found[0][1:-1], sql)
    # It also fails on a quoted table after a schema.
    sql = sql.replace('ALICE."', '"')
    # Oracle checks a unique key at the end of a statement (Database Concepts, "States of Integrity Constraints").
    if sql.startswith("CREATE TABLE"):
        sql = re.sub(r" UNIQUE(?=[,)])", " UNIQUE DEFERRABLE", sql)
    # The tests of all databases create this type, which Oracle lacks.
    sql = sql.replace(" BIGINT", " NUMBER(18)")
    return sql.replace("SELECT num_rows FROM", "SELECT CAST(NULL AS NUMBER) FROM")


class Backend(postgres.PostgresBackend):
    def execute(self, sql: str, binds: Sequence[Any] = ()) -> Any:
        if sql.endswith('."STALLED"'):
            time.sleep(STALL_S)
        binds = [value.replace(UNSUPPORTED, "?") if isinstance(value, str) else value for value in binds]
        while True:
            try:
                return super().execute(rewritten(sql, [binds]), binds)
            except (BackendError, psycopg.Error) as error:
                # The dictionary's views fail if another session drops a table meanwhile.
                if "could not open relation with OID" not in str(error) or " FROM all_" not in sql:
                    raise
                self.rollback()

    def execute_many(self, sql: str, rows: Sequence[Sequence[Any]]) -> Any:
        return super().execute_many(rewritten(sql, rows), rows)


def read_request(stream: Any, *, within: float | None = None) -> tuple[int, bytes] | None:
    """Joins a request's packets. seerdb ends an array of binds at a packet that ends between two rows."""
    packet: tuple[int, bytes] | None = read_packet(stream, within=within)
    if packet is None or within is not None or len(packet[1]) != FULL_PACKET_BYTES:
        return packet
    try:
        # This calls `read_request` in turn.
        rest = read_packet(stream, within=NEXT_PACKET_TIMEOUT_S)
    except TimeoutError:
        return packet
    return rest and (packet[0], packet[1] + rest[1])


def ports(endpoints: Path) -> dict[str, int]:
    return {line.split("=")[0]: int(line.split(":")[1]) for line in endpoints.read_text().split()}


def main() -> None:
    data = Path(sys.argv[1])
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    lockout.configure(0)
    postgres._HELPER_FUNCTIONS_DDL = postgres._HELPER_FUNCTIONS_DDL.replace("$1 IS JSON", "true")
    # seerdb reports the same rule for every foreign key.
    postgres._ORACLE_DICTIONARY_DDL = postgres._ORACLE_DICTIONARY_DDL.replace(
        "'NO ACTION' AS delete_rule", "rc.delete_rule::text AS delete_rule"
    )
    postgres._ORAFCE_HELPERS_DDL = INSTEAD_OF_ORAFCE
    # seerdb offers thin drivers a password verifier of version 11G, which the Rust driver lacks.
    session.make_challenge = partial(auth.make_challenge, verifier_type=crypto.VFR_12C_SHA2)
    framing.PacketStream.read_packet = read_request
    encode = tns.encode_token_decimal
    tns.encode_token_decimal = lambda value: b"\xc1" + b"\x2b" * 30 if value == MALFORMED else encode(value)
    port = ports(data / "postgres/endpoints")["server"]
    database = f"host=127.0.0.1 port={port} dbname=shop user=alice password=alice-secret sslmode=disable"
    with psycopg.connect(database) as connection:
        connection.execute("CREATE SCHEMA IF NOT EXISTS oracle")

    def backend(release: str) -> Backend:
        return Backend(database, credentials={"ALICE": "alice-secret"}, presents=release)

    # The first connection installs the dictionary, which two must not do at once.
    backend("23ai").close()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(data / "postgres/server.pem", data / "postgres/server.key")
    listeners = {"server": ("23ai", None), "old": ("12.1", None), "tls": ("23ai", tls)}
    for name, port in ports(data / "endpoints").items():
        release, context = listeners[name]
        options = {"backend_factory": lambda release=release: backend(release), "ssl_context": context}
        Thread(target=serve, args=("127.0.0.1", port), kwargs={"encryption": "accepted", **options}).start()


if __name__ == "__main__":
    main()
