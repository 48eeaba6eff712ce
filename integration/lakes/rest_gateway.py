"""Stands in front of the REST catalog and adds what that server lacks: logins, a prefix and pages."""

import base64
import hashlib
import hmac
import json
import re
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, quote, urlsplit

CLIENT_ID, CLIENT_SECRET = "etl", "open sesame&="
ACCESS_KEY, SECRET_KEY = "AKIDEXAMPLE", "example-secret-key"
WAREHOUSE = "arn:aws:s3tables:eu-west-1:1:bucket/lake"
_BASIC = "Basic " + base64.b64encode(f"{CLIENT_ID}:{CLIENT_SECRET}".encode()).decode()
PREFIX = f"catalogs/{quote(WAREHOUSE, safe='')}"
_SIGNATURE = re.compile(
    rf"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/(\d+/eu-west-1/glue/aws4_request), SignedHeaders=(\S+), Signature=(\w+)"
)


class RestGateway(ThreadingHTTPServer):
    """Accepts its newest OAuth token, the client's password, or AWS's signature."""

    def __init__(self, catalog_port: int) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.catalog_port = catalog_port
        self.uri = f"http://127.0.0.1:{self.server_port}/iceberg"
        self.tokens_issued = 0
        self.token: str | None = None
        self.is_read_only = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: RestGateway

    def do_GET(self) -> None:
        status, answer = self._answer(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_DELETE = do_GET

    def log_message(self, *_: Any) -> None:
        pass

    def _answer(self, body: bytes) -> tuple[int, Any]:
        url = urlsplit(self.path)
        resource, query = url.path.removeprefix("/iceberg/v1/"), parse_qs(url.query)
        if resource == "oauth/tokens":
            return self._issue_token(parse_qs(body.decode()))
        logins = (_BASIC, f"Bearer {self.server.token}")
        if self.headers["Authorization"] not in logins and not self._is_signed(body):
            return 401, {"error": {"message": "Not authorized"}}
        if resource == "config" and self.headers["Realm"] == "other":
            return 200, {"defaults": {"prefix": "other"}, "overrides": {}}
        if resource == "config" and query == {"warehouse": [WAREHOUSE]}:
            return 200, {"defaults": {}, "overrides": {"prefix": PREFIX}}
        if not resource.startswith(f"{PREFIX}/"):
            return 400, {"error": {"message": "No such warehouse"}}
        if self.server.is_read_only and self.command != "GET":
            return 403, {"error": {"message": "The user may only read"}}
        status, answer = self._forward(resource.removeprefix(f"{PREFIX}/"), body)
        if names := answer.get("identifiers"):
            page = int(query.get("pageToken", ["0"])[0])
            following = str(page + 1) if page + 1 < len(names) else None
            answer = {"identifiers": [names[page]], "next-page-token": following}
        return status, answer

    def _issue_token(self, form: dict[str, list[str]]) -> tuple[int, Any]:
        if (form["client_id"], form["client_secret"]) != ([CLIENT_ID], [CLIENT_SECRET]):
            return 401, {"error": "invalid_client"}
        self.server.tokens_issued += 1
        self.server.token = f"token-{self.server.tokens_issued}"
        return 200, {"access_token": self.server.token, "token_type": "bearer", "expires_in": 3600}

    def _is_signed(self, body: bytes) -> bool:
        parts = _SIGNATURE.fullmatch(self.headers["Authorization"] or "")
        if not parts:
            return False
        scope, names, signature = parts.groups()
        url = urlsplit(self.path)
        headers = "".join(f"{name}:{self.headers[name]}\n" for name in names.split(";"))
        request = [self.command, quote(url.path), url.query, headers, names, hashlib.sha256(body).hexdigest()]
        digest = hashlib.sha256("\n".join(request).encode()).hexdigest()
        key = f"AWS4{SECRET_KEY}".encode()
        for text in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{self.headers['X-Amz-Date']}\n{scope}\n{digest}"]:
            key = hmac.digest(key, text.encode(), "sha256")
        return key.hex() == signature

    def _forward(self, resource: str, body: bytes) -> tuple[int, Any]:
        connection = HTTPConnection("127.0.0.1", self.server.catalog_port, timeout=60)
        try:
            connection.request(self.command, f"/v1/{resource}", body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "{}")
        finally:
            connection.close()
