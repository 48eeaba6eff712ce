"""A TCP proxy on loopback that loses chosen requests or answers, for Thrift and HTTP alike."""

import contextlib
import socket
import threading
from dataclasses import dataclass, field

# What only the request of a commit contains.
METASTORE_COMMIT = b"alter_table"
REST_COMMIT = b'"requirements"'


@dataclass
class Loss:
    marker: bytes
    reaches_server: bool
    pauses: bool = False
    happened: threading.Event = field(default_factory=threading.Event)


class Proxy:
    """Forwards the connections to its `port` to a server's port."""

    def __init__(self, server_port: int) -> None:
        self._server_port = server_port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self._lock = threading.Lock()
        self._losses: list[Loss] = []
        self._sockets: set[socket.socket] = set()
        self._sent = bytearray()
        self._flowing = threading.Event()
        self._flowing.set()
        threading.Thread(target=self._accept, daemon=True).start()

    def drop_answer(self, marker: bytes) -> threading.Event:
        """Lets the server execute the next request that contains `marker`, and then closes its connection."""
        return self._lose(Loss(marker, reaches_server=True))

    def drop_request(self, marker: bytes) -> threading.Event:
        """Closes the connection of the next request that contains `marker`, before the server gets the marker."""
        return self._lose(Loss(marker, reaches_server=False))

    def pause_at(self, marker: bytes) -> threading.Event:
        """Holds back the next request that contains `marker`, and all requests after it, until `resume`."""
        return self._lose(Loss(marker, reaches_server=True, pauses=True))

    def resume(self) -> None:
        self._flowing.set()

    def count(self, marker: bytes) -> int:
        """Returns how often clients have sent these bytes, such as the name of a call."""
        with self._lock:
            return self._sent.count(marker)

    def cut(self) -> None:
        """Closes the open connections, as a restart of the server would."""
        with self._lock:
            _shut_down(*self._sockets)

    def close(self) -> None:
        """Also refuses new connections."""
        _shut_down(self._listener)
        self._listener.close()
        self.resume()
        self.cut()

    def _lose(self, loss: Loss) -> threading.Event:
        with self._lock:
            self._losses.append(loss)
        return loss.happened

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        address = ("127.0.0.1", self._server_port)
        with contextlib.suppress(OSError), client, socket.create_connection(address) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with self._lock:
                self._sockets |= {client, server}
            unanswered: list[Loss] = []
            answers = threading.Thread(
                target=self._forward_answers, args=[server, client, unanswered], daemon=True
            )
            answers.start()
            with contextlib.suppress(OSError):
                self._forward_requests(client, server, unanswered)
            _shut_down(client, server)
            answers.join()
            with self._lock:
                self._sockets -= {client, server}

    def _forward_requests(self, client: socket.socket, server: socket.socket, unanswered: list[Loss]) -> None:
        before = b""
        while data := client.recv(1 << 16):
            if loss := self._take_loss(before, data):
                if not loss.reaches_server:
                    loss.happened.set()
                    return
                if loss.pauses:
                    self._flowing.clear()
                    loss.happened.set()
                else:
                    unanswered.append(loss)
            self._flowing.wait()
            server.sendall(data)
            before = (before + data)[-256:]

    def _forward_answers(self, server: socket.socket, client: socket.socket, unanswered: list[Loss]) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 16):
                if unanswered:
                    unanswered[0].happened.set()
                    break
                client.sendall(data)
        _shut_down(client, server)

    def _take_loss(self, before: bytes, data: bytes) -> Loss | None:
        """Finds a marker that ends in `data`. It may begin in the bytes before."""
        with self._lock:
            self._sent += data
            for loss in self._losses:
                if loss.marker in (before + data)[max(0, len(before) - len(loss.marker) + 1) :]:
                    self._losses.remove(loss)
                    return loss
        return None


def _shut_down(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
