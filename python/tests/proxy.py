"""A proxy in front of a node, which fails as networks do."""

import http.server
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from email.message import Message

import httpx

Fault = Callable[[str, str], str | tuple[int, bytes] | None]
"""Gets method and path, without the instance of a claim.

It returns `before` or `after` to break the connection then, a response, or None.
"""


def refusal(status: int, code: str) -> tuple[int, bytes]:
    """Returns an error response as a node gives it."""
    return status, f'{{"type":"urn:runlog:problem:{code}","code":"{code}"}}'.encode()


@contextmanager
def proxy(node: str, fault: Fault, saw: Callable[[str, Message], object] = lambda *_: None) -> Iterator[str]:
    """`saw` gets the path and the headers of each request, and can change the headers."""
    tls_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # unused, but httpx would load its certificates each time

    class Handler(http.server.BaseHTTPRequestHandler):
        def handle(self) -> None:
            with suppress(httpx.TransportError, ConnectionError):  # if one side leaves, the other loses its connection
                super().handle()

        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            saw(self.path, self.headers)
            what = fault(self.command, self.path.partition("?instance=")[0])
            token = None
            if what in (None, "after"):
                # A long poll can outlast the proxy, so each request has a client that only its own thread closes.
                with httpx.Client(base_url=node, timeout=60, trust_env=False, verify=tls_context) as client:
                    response = client.request(self.command, self.path, content=body, headers=self.headers.items())
                what = what or (response.status_code, response.content)
                token = response.headers.get("Runlog-Token")
            if isinstance(what, tuple):
                self.send_response(what[0])
                self.send_header("Content-Length", str(len(what[1])))
                if token:
                    self.send_header("Runlog-Token", token)
                self.end_headers()
                self.wfile.write(what[1])

        do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
