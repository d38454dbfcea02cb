"""Three real nodes."""

import json
import os
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import httpx

REPOSITORY = Path(__file__).resolve().parents[2]


class Cluster:
    def __init__(
        self, binary: str, folder: Path, *, secure: bool = False, size: int = 3, flags: Sequence[str] = ()
    ) -> None:
        self.binary, self.folder, self.secure, self._flags = binary, folder, secure, flags
        ports = free_ports(2 * size)
        self._http = [f"127.0.0.1:{port}" for port in ports[:size]]
        self._raft = [f"127.0.0.1:{port}" for port in ports[size:]]
        self.urls = [f"{'https' if secure else 'http'}://{address}" for address in self._http]
        self.operator, self.ca = folder / "pki/operator.json", folder / "pki/n0/ca.crt"
        settings: dict[str, Any] = {}
        if secure:
            self.command(
                "secure", "pki", "--out", folder / "pki", *(f"--node=n{i}={self._http[i]}" for i in range(size))
            )
            root = json.loads(self.operator.read_text())["key"]
            trust = ssl.create_default_context(cafile=self.ca)
            settings = {"verify": trust, "headers": {"Authorization": f"Bearer {root}"}}
        self.http = httpx.Client(base_url=self.urls[0], timeout=60, trust_env=False, **settings)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> "Cluster":
        try:
            for node in range(len(self.urls)):
                self.start(node)
            self.wait_until_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.processes:
            self.kill(node)
        self.http.close()

    def command(self, *arguments: object) -> str:
        env = {**os.environ, "RUNLOG_ACCESS": str(self.operator)} if self.secure else None
        done = subprocess.run([self.binary, *map(str, arguments)], env=env, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def start(self, node: int, *extra_flags: str) -> None:
        members = ",".join(f"n{i}={self._raft[i]}@{self._http[i]}" for i in range(len(self.urls)))
        flags = [f"--id=n{node}", f"--data={self.folder}/n{node}", f"--bootstrap={members}"]
        flags += [f"--http={self._http[node]}", f"--raft={self._raft[node]}", "--webhook-allow=127.0.0.1/32"]
        flags += [f"--secure={self.folder}/pki/n{node}"] if self.secure else []
        with open(self.folder / f"n{node}.log", "ab") as output:
            self.processes[node] = subprocess.Popen(
                [self.binary, "serve", *flags, *self._flags, *extra_flags], stdout=output, stderr=output
            )

    def kill(self, node: int) -> None:
        self.processes[node].send_signal(signal.SIGKILL)
        self.processes[node].wait()

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + 300
        for node, url in enumerate(self.urls):
            while not self._is_ready(url):
                assert self.processes[node].poll() is None, (self.folder / f"n{node}.log").read_text()
                assert time.monotonic() < deadline, f"{url} is not ready"
                time.sleep(0.05)

    def upgrade(self, binary: str, *extra_flags: str) -> None:
        """Restarts one node after the other with another program."""
        self.binary = binary
        for node in range(len(self.urls)):
            self.kill(node)
            self.start(node, *extra_flags)
            self.wait_until_ready()

    def _is_ready(self, url: str) -> bool:
        try:
            return self.http.get(f"{url}/readyz").is_success
        except httpx.TransportError:
            return False

    def get(self, path: str, **query: Any) -> Any:
        return self.http.get(path, params={**query, "consistency": "linearizable"}).raise_for_status().json()

    def post(self, path: str, body: Any, **headers: str) -> Any:
        return self.http.post(path, json=body, headers=headers).raise_for_status().json()

    def step_records(self, run_id: str) -> list[dict[str, Any]]:
        found, page = [], {"next": 0, "tail": 1}
        while page["next"] < page["tail"]:
            page = self.get(f"/v1/runs/{run_id}/records", **{"from": page["next"]})
            found += [stored["event"]["event"] for stored in page["records"]]
        return found


def free_ports(count: int) -> list[int]:
    """No other test gets these ports while this process runs. The kernel does not give them to outgoing connections."""
    return [next(_PORTS) for _ in range(count)]


def _reserved_ports() -> Iterator[int]:
    """The blocks are those of internal/freeport. The process that listens on the first port of a block owns it."""
    with ExitStack() as locks:
        for i in range(84):
            block = 10_240 + 256 * ((os.getpid() + i) % 84)
            with suppress(OSError):
                locks.enter_context(socket.create_server(("127.0.0.1", block)))
                yield from filter(_is_free, range(block + 1, block + 256))


def _is_free(port: int) -> bool:
    with suppress(OSError), socket.create_server(("127.0.0.1", port)):
        return True
    return False


_PORTS = _reserved_ports()
