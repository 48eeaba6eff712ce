"""Webhook receivers and mail servers for the tests of notices, on free loopback ports.

usage: receivers.py DIR

DIR holds `certificate.pem`, `key.pem` and the webhooks' `secret`. The ports go to `DIR/ports.json`, and each
request and mail is appended to `DIR/received.jsonl`. The process ends when its standard input closes.

Signatures are checked by the reference library of Standard Webhooks, and mail is taken by aiosmtpd and parsed
by Python's `email`, so that none of it is judged by our own reading of the specifications.
"""

import asyncio
import email
import email.policy
import json
import logging
import ssl
import sys
import threading
import warnings
from collections import Counter
from functools import partial
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

FOLDER = Path(sys.argv[1])
LOGIN = LoginPassword(b"alice", b"alice-secret")

ports: dict[str, int] = {}
arrivals: Counter[str] = Counter()
lock = threading.Lock()


def record(server: str, to: str, **fields: object) -> int:
    """Logs what has arrived, and returns how much has arrived for `to` by now."""
    with lock, (FOLDER / "received.jsonl").open("a") as log:
        log.write(json.dumps({"server": server, "to": to, **fields}) + "\n")
        arrivals[to] += 1
        return arrivals[to]


class Receiver(BaseHTTPRequestHandler):
    """Answers as the last segment of the path says."""

    def __init__(self, name: str, *arguments: Any) -> None:
        self.name = name
        super().__init__(*arguments)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        try:
            Webhook((FOLDER / "secret").read_text().strip()).verify(body, dict(self.headers.items()))
            signed = True
        except WebhookVerificationError:
            signed = False
        count = record(self.name, self.path, id=self.headers["webhook-id"], signed=signed, body=body.decode())
        match self.path.rsplit("/", 1)[-1]:
            case "hang":
                self.rfile.read()
            case "hang-once" if count == 1:
                self.rfile.read()
            case "fail-twice" if count <= 2:
                self.answer(503)
            case "redirect":
                self.answer(307, location=f"http://127.0.0.1:{ports['unlisted']}/ok")
            case "gone":
                self.answer(410)
            case "garbage":
                self.wfile.write(b"220 not a web server\r\n")
            case _:
                self.answer(204)

    do_GET = do_POST

    def answer(self, status: int, **headers: str) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, format: str, *arguments: Any) -> None:
        pass


class Mailbox:
    """Refuses mail for `nobody@`, and puts off the first for `busy@`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_busy = True

    async def handle_RCPT(self, _: SMTP, __: Session, envelope: Envelope, address: str, ___: object) -> str:
        if address.startswith("nobody@"):
            return "550 5.1.1 no such user"
        if address.startswith("busy@") and self.is_busy:
            self.is_busy = False
            return "451 4.7.1 come back later"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _: SMTP, session: Session, envelope: Envelope) -> str:
        mail = email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default)
        headers = {name.lower(): str(value) for name, value in mail.items()}
        to = ",".join(envelope.rcpt_tos)
        record(self.name, to, headers=headers, body=mail.get_content(), login=bool(session.authenticated))
        return "250 OK"


def authenticate(_: SMTP, __: Session, ___: Envelope, ____: str, login: object) -> AuthResult:
    return AuthResult(success=login == LOGIN, handled=False)


def serve_http(name: str, tls: ssl.SSLContext | None) -> None:
    server = ThreadingTCPServer(("127.0.0.1", 0), partial(Receiver, name))
    server.daemon_threads = True
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    ports[name] = server.socket.getsockname()[1]
    threading.Thread(target=server.serve_forever, daemon=True).start()


async def serve_smtp(name: str, tls: ssl.SSLContext | None, **settings: Any) -> None:
    session = partial(SMTP, Mailbox(name), hostname="localhost", authenticator=authenticate, **settings)
    server = await asyncio.get_running_loop().create_server(session, "127.0.0.1", 0, ssl=tls)
    ports[name] = server.sockets[0].getsockname()[1]


async def main() -> None:
    # aiosmtpd warns of a login without STARTTLS even inside TLS, and logs each refusal that a test provokes.
    warnings.simplefilter("ignore")
    logging.disable()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(FOLDER / "certificate.pem", FOLDER / "key.pem")
    serve_http("http", None)
    serve_http("https", tls)
    serve_http("unlisted", None)
    await serve_smtp("smtp", None)
    await serve_smtp("starttls", None, tls_context=tls, require_starttls=True, auth_required=True)
    await serve_smtp("smtps", tls, auth_required=True, auth_require_tls=False)
    (FOLDER / "received.jsonl").touch()
    (FOLDER / "ports.json").write_text(json.dumps(ports))
    print(f"data={FOLDER}\nready", flush=True)
    await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(main())
