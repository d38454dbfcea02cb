#!/usr/bin/env python3
"""Measures the memory of a node whose readers stall or vanish during a replay. Needs Linux and ss.

A reader that stalls reads nothing more. A reader that vanishes also drops all packets, as if its cable were pulled.
Many readers can use up the memory that the kernel allows for TCP, so use a machine that does nothing else.
"""

import argparse
import contextlib
import ctypes
import http.client
import json
import os
import re
import resource
import socket
import struct
import subprocess
import tempfile
import time
from pathlib import Path

EVENTS = "/v1/runs/r/events"
SO_ATTACH_FILTER = 26
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # in BPF: return 0


def free_ports() -> tuple[int, int]:
    """Returns two ports that nothing listens on."""
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        return a.getsockname()[1], b.getsockname()[1]


def call(port: int, path: str, events: object = None) -> None:
    """Sends events, or a GET without them. Raises OSError unless it succeeds."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("POST" if events else "GET", path, json.dumps(events) if events else None)
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(response.read())


def write_run(port: int) -> None:
    """Waits for the node, and writes 16 MB."""
    for _ in range(300):
        with contextlib.suppress(OSError):
            call(port, "/readyz")
            break
        time.sleep(0.1)
    call(port, EVENTS, {"type": "RUN_STARTED"})
    for _ in range(20):
        call(port, EVENTS, [{"type": "CUSTOM", "name": "log", "value": os.urandom(8000).hex()} for _ in range(50)])


def open_reader(port: int, accept: str, vanish: bool, after: int) -> socket.socket:
    """Begins a replay, and stops after so many bytes."""
    reader = socket.socket()
    reader.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)  # as on Ethernet
    if after == 1:
        reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)  # the kernel's memory is left to the node
    reader.connect(("127.0.0.1", port))
    reader.sendall(f"GET {EVENTS} HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\n\r\n".encode())
    accepted = b"HTTP/1.1 200"
    if not reader.recv(len(accepted) + after, socket.MSG_WAITALL).startswith(accepted):
        raise OSError("the node has rejected a reader")
    if vanish:
        reader.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(DROP_ALL)))
    return reader


def report(when: str, pid: int, port: int) -> None:
    """Prints the memory of the node and of its sockets."""
    sockets = subprocess.check_output(["ss", "-Htmn", f"sport = :{port}"], text=True)
    queued = [int(size) for size in re.findall(r",w(\d+),", sockets)]
    (node,) = re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    print(
        f"{when}: {sockets.count('ESTAB')} connections, node {int(node) >> 10} MiB,",
        f"kernel {sum(queued) >> 20} MiB, largest socket {max(queued, default=0) >> 10} KiB",
        flush=True,
    )


def main() -> None:
    """Starts a node and its readers, and reports three times."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--readers", type=int, default=10_000)
    parser.add_argument("--accept", default="text/event-stream", help="application/json reads a page")
    parser.add_argument("--vanish", action="store_true")
    parser.add_argument("--after", type=int, default=1, help="bytes that each reader takes first")
    args = parser.parse_args()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    port, raft = free_ports()
    with contextlib.ExitStack() as stack:
        data = stack.enter_context(tempfile.TemporaryDirectory())
        api, peer = f"127.0.0.1:{port}", f"127.0.0.1:{raft}"
        flags = f"--id n1 --http {api} --raft {peer} --bootstrap n1={peer}@{api}"
        node = stack.enter_context(
            subprocess.Popen([args.binary, "serve", "--data", data, "--log-level", "error", *flags.split()])
        )
        stack.callback(node.kill)
        write_run(port)
        report("without readers", node.pid, port)
        for _ in range(args.readers):
            stack.enter_context(open_reader(port, args.accept, args.vanish, args.after))
        time.sleep(1)
        report("with readers", node.pid, port)
        time.sleep(16)
        report("after their time limit", node.pid, port)


if __name__ == "__main__":
    main()
