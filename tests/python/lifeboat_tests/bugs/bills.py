"""The dependency of the services: an HTTP service that keeps bills.

It is also the oracle. It counts each bill itself, and knows nothing of Lifeboat.
"""

import contextlib
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Bills(ThreadingHTTPServer):
    """`POST` adds a bill for each line. `PUT` skips the orders that have one."""

    request_queue_size = 512

    def __init__(self, path: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.path = path
        self.address = f"127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.orders: list[str] = []
        path.touch()

    def add(self, orders: list[str], is_idempotent: bool) -> None:
        with self.lock, self.path.open("a") as file:
            for order in orders:
                if not (is_idempotent and order in self.orders):
                    self.orders.append(order)
                    file.write(f"billed {order}\n")

    def handle_error(self, request: object, client_address: object) -> None:
        """Crashes of the service break its connections."""


class Handler(BaseHTTPRequestHandler):
    server: Bills

    def do_POST(self) -> None:
        self.bill(is_idempotent=False)

    def do_PUT(self) -> None:
        self.bill(is_idempotent=True)

    def bill(self, is_idempotent: bool) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.add(body.decode().split(), is_idempotent)
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def serve_bills(path: Path) -> Iterator[Bills]:
    with Bills(path) as bills:
        threading.Thread(target=bills.serve_forever, daemon=True).start()
        try:
            yield bills
        finally:
            bills.shutdown()
