"""A host with steps that uses only HTTP. docs/howto/http.md explains it. The module `shop` is your own code."""

import hashlib
import itertools
import json
import sys
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

import shop

NODES, HOLDER, LEASE_MS = sys.argv[1:], str(uuid.uuid4()), 15_000
WITHDRAWN = {"metadata": {"runlog.withdrawn": True}}


def agent(run: "Run") -> None:
    euros = run.step("model", lambda key: shop.ask_model(run.messages, run.say))
    receipt = run.step("charge", lambda key: shop.charge(euros, key))
    run.step("mail", lambda key: shop.mail(receipt, key))


def send(method: str, path: str, body: Any = None, headers: Any = None, timeout: int = 4) -> Any:
    """Repeats a request until a node accepts or rejects it."""
    data = None if body is None else json.dumps(body).encode()
    for node in itertools.cycle(NODES):
        try:
            with urlopen(Request(node + path, data, headers or {}, method=method), timeout=timeout) as answer:
                return json.load(answer)
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code < 500 and error.code != 429:
                raise Rejected(error.read().decode()) from error
            time.sleep(0.5)


def record(**content: Any) -> Any:
    return {"type": "RAW", "source": "runlog.record", "event": content}


class Rejected(Exception): ...
class Cancelled(Exception): ...
class StepFailed(Exception): ...


class Run:
    def __init__(self, claim: Any) -> None:
        self.id, self.thread, self.epoch = claim["runId"], claim["threadId"], claim["epoch"]
        self.first_id = claim.get("firstRunId", self.id)  # differs in a retry
        self.path = "/v1/runs/" + quote(self.id, safe="")
        self.seq, self.message, self.over = 0, "", threading.Event()
        self.uses: Counter[str] = Counter()

    def renew(self) -> None:
        with suppress(Rejected):  # the next append is rejected, too
            while not self.over.wait(LEASE_MS / 3000):
                send("PUT", self.path + "/lease", headers={"Run-Epoch": self.epoch})

    def append(self, *events: Any) -> Any:
        producer = {"Producer-Id": HOLDER, "Producer-Epoch": self.epoch, "Producer-Seq": self.seq}
        answer = send("POST", self.path + "/events", events, {"Run-Epoch": self.epoch, **producer})
        self.seq += 1
        return answer

    def take_over(self) -> None:
        fresh = "?consistency=linearizable"
        query = self.path + "/records" + fresh + "&earlier=true&retried=true&from="
        page = send("GET", query + "0")
        self.began_in = {step["name"]: step["runId"] for step in page.get("earlier", [])}
        kept = [r for step in page.get("earlier", []) if step.get("kept") for r in step["records"]]
        records = kept + page.get("retried", [])
        while True:
            records += [envelope["event"] for envelope in page["records"]]
            if page["next"] >= page["tail"]:
                break
            page = send("GET", query + str(page["next"]))
        self.ended = {r["event"]["step"]: r["event"] for r in records if "step" in r["event"]}
        for message in send("GET", self.path + fresh)["open"]["messages"]:
            self.append({"type": "TEXT_MESSAGE_END", "messageId": message, **WITHDRAWN})
        transcript = "/v1/runs/" + quote(self.first_id, safe="") + "/transcript"
        messages = send("GET", transcript + fresh + "&at=1&scope=branch")["messages"]
        self.messages = [m for m in messages if "runlog.untrusted" not in (m.get("metadata") or {})]

    def say(self, text: str) -> None:
        if not self.message:
            self.message = f"{self.id}-{self.epoch}-{self.seq}"
            self.append({"type": "TEXT_MESSAGE_START", "messageId": self.message, "role": "assistant"})
        self.append({"type": "TEXT_MESSAGE_CONTENT", "messageId": self.message, "delta": text})

    def step(self, label: str, work: Callable[[str], Any]) -> Any:
        self.uses[label] += 1
        name = f"{label}#{self.uses[label]}"  # a label has no %, / or #
        if name not in self.ended:
            if self.append(record(begin=name)).get("cancelRequested"):
                raise Cancelled
            key = hashlib.sha256(f"{self.began_in.get(name, self.first_id)}\0{name}".encode()).hexdigest()[:32]
            try:
                outcome, mark = {"value": json.loads(json.dumps(work(key)))}, {}
            except Exception as error:
                outcome, mark = {"error": str(error)}, WITHDRAWN
            ends = [{"type": "TEXT_MESSAGE_END", "messageId": self.message, **mark}] if self.message else []
            self.append(*ends, record(step=name, **outcome))
            self.ended[name], self.message = outcome, ""
        if "error" in self.ended[name] or "interrupted" in self.ended[name]:
            raise StepFailed(self.ended[name].get("error", "interrupted"))
        return self.ended[name].get("value")

    def host(self) -> None:
        threading.Thread(target=self.renew, daemon=True).start()
        finished = {"type": "RUN_FINISHED", "threadId": self.thread, "runId": self.id}
        try:
            self.take_over()
            agent(self)
            self.append(finished)
        except Cancelled:
            self.append({**finished, "outcome": {"type": "cancelled"}})
        except Exception as error:
            failure = record(failure={"name": type(error).__name__, "message": str(error)})
            self.append(failure, {"type": "RUN_ERROR", "message": "The agent has failed."})
        finally:
            self.over.set()


claim_key = str(uuid.uuid4())
while True:
    wanted = {"holder": HOLDER, "agent": "shop", "leaseMs": LEASE_MS, "waitMs": 5000}
    for claim in send("POST", "/v1/claims", wanted, {"Idempotency-Key": claim_key}, timeout=9)["runs"]:
        claim_key = str(uuid.uuid4())  # only now, because a proxy can deliver an earlier attempt late
        try:
            Run(claim).host()
        except Rejected as problem:  # another host has the run, or it has ended
            print(problem, file=sys.stderr)
