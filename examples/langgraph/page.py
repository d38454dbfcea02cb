"""Serves the chat page of ../chat-page, for a cluster without access control on this machine."""

import http.server
import itertools
import threading
from pathlib import Path

_FOLDER = Path(__file__).resolve().parent.parent / "chat-page"
_FILES = {"/": ("index.html", "text/html"), "/page.js": ("page.js", "text/javascript")}


def serve_page(port: int, nodes: list[str]) -> str:
    """Starts a server in a thread, and returns its address."""
    next_node = itertools.cycle(nodes).__next__

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path = self.path.partition("?")[0]
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if path.startswith("/v1/"):
                self._answer(307, "Location", next_node() + self.path)
            elif path == "/ticket":
                self._answer(200, "Content-Type", "text/plain", b"unchecked")
            elif path in _FILES and (file := _FOLDER / _FILES[path][0]).exists():
                self._answer(200, "Content-Type", _FILES[path][1], file.read_bytes())
            else:
                self.send_error(404, explain=f"The page is in {_FOLDER}")

        do_POST = do_GET

        def _answer(self, status: int, header: str, value: str, body: bytes = b"") -> None:
            self.send_response(status)
            self.send_header(header, value)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *arguments: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"
