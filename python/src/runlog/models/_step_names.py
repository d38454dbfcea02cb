"""Names the step of a model request, so that a new host finds the stored reply.

Numbering the requests would not work, because libraries send parallel requests in no fixed order. One hash of the
request would not work either, because a prompt can contain the time, and a deploy can change it. So a name has four
hashes, from coarse to exact: `model:TURN:SHAPE:TIMELESS:WHOLE`. They cover the point in the conversation, the request
without words that have digits, the request without times, and the whole request. WHOLE is omitted if it equals
TIMELESS.

The "fit" of two requests is the number of leading hashes that agree. A "changed" request equals no recorded step. It
takes the name, and so the reply, of the recorded step with the best fit. If several steps or requests fit equally well,
that choice can be a guess. The run then fails, with one exception: if no later step has used the recorded reply, that
reply is "dropped", and the request is sent anew.
"""

import asyncio
import math
import time
from collections import Counter
from typing import NamedTuple

from .._api_types import JsonObject
from .._errors import RunlogError
from .._records._dropped_model_calls import RecordedModelCalls, is_model_call
from .._records._journal import Journal
from .._records._scope_history import entries_of
from .._warnings import warn_once
from ._request_recognition import Digests

MAX_SIBLING_WAIT = 1.0
"""How many seconds a changed request waits for parallel requests, which may fit a recorded step better."""

_SHORT_WAIT = 0.02  # the wait if other requests have already changed as much
_SAME_TURN, _SAME_SHAPE, _SAME_BUT_TIMES = 1, 2, 3  # results of `_fit`
_AMBIGUOUS = (
    "Several requests to a model have the same last user message, and their prompts have changed since an earlier "
    "host sent them. So this host cannot tell their replies apart. "
    "Put each call or branch into its own step with run.step."
)


class _RecordedStep(NamedTuple):
    """A model step that an earlier host has begun."""

    name: str
    digests: Digests
    called_at: int
    """The index of the step's start in the scope's history."""
    ended_at: float
    """The index of the step's end in that history. It is infinite if the step never ended."""


class StepNames:
    """The model steps of one scope on one host."""

    def __init__(self, journal: Journal, prefix: str, replies: RecordedModelCalls) -> None:
        """`prefix` begins the names of the scope's steps. `replies` says which recorded replies may be dropped."""
        self._journal, self._replies = journal, replies
        entries = entries_of(journal.records_by_scope.get(prefix, ()))
        ends = {entry.name: at for at, entry in enumerate(entries) if entry.kind != "call"}
        self._untaken_steps = [
            _RecordedStep(entry.name, _digests_in(entry.name), at, ends.get(entry.name, math.inf))
            for at, entry in enumerate(entries)
            if entry.kind == "call" and is_model_call(entry.name)
        ]
        # The changed requests that are waiting in `_let_siblings_choose`.
        self._waiting = Counter[Digests]()
        # Pairs of a recorded request and the changed request that has got its reply.
        self._reassigned: list[tuple[Digests, Digests]] = []

    async def name_for(self, request: Digests) -> str:
        """Returns the name of a request's step. The caller must begin that step at once.

        It raises `steps_diverged` where it would have to guess.
        """
        is_changed = not any(step.digests == request for step in self._untaken_steps)
        if is_changed:
            await self._let_siblings_choose(request)
            self._check_reassigned(request)
        # If the request takes a recorded step, the name has the hashes of that step.
        candidates = self._candidates(request)
        digests = self._take(request, candidates) if candidates else request
        return "model:" + ":".join(digests[:3] if digests.timeless == digests.whole else digests)

    def _check_reassigned(self, request: Digests) -> None:
        """Raises if an earlier changed request has got a stored reply that this request fits as well, or better.

        For example, the log has the reply to a request A. After a deploy, this host has sent A1, which has got that
        reply, and now sends A2. Both fit A equally well, so the reply may belong to A2.

        Only their order could tell the two requests apart, and timers can reverse that order. If they differ only in
        their times, which is usual in a polling loop, this only warns.
        """
        best_own_fit = max((_fit(request, step.digests) for step in self._candidates(request)), default=0)
        for recorded, changed in self._reassigned:
            changed_fit = _fit(changed, recorded)
            likeness = _fit(request, changed)
            # This request competes with the changed request for the reply if both hold:
            # - No untaken step fits this request better than the recorded request has fitted the changed one.
            # - This request is at least as similar to the changed request as the recorded request is.
            competes = best_own_fit <= changed_fit <= likeness
            if _fit(request, recorded) > changed_fit or (competes and likeness < _SAME_BUT_TIMES):
                raise RunlogError("steps_diverged", _AMBIGUOUS)
            if competes and likeness == _SAME_BUT_TIMES:
                warn_once(
                    "several requests to a model differ only in their times, so a new host has given them the stored "
                    "replies in their order. If that order can change, put each into its own step"
                )

    async def _let_siblings_choose(self, request: Digests) -> None:
        """Waits a while, so that parallel requests can take the recorded steps that they fit better."""
        self._waiting[request] += 1
        began = time.monotonic()
        try:
            while candidates := self._candidates(request):
                fit = _fit(request, candidates[0].digests)
                # If another request has already changed as much, a better fit is unlikely to come. So wait less.
                is_usual = any(_fit(other, recorded) <= fit for recorded, other in self._reassigned)
                if time.monotonic() - began >= (_SHORT_WAIT if is_usual else MAX_SIBLING_WAIT):
                    return
                await asyncio.sleep(_SHORT_WAIT)
        finally:
            self._waiting -= Counter([request])

    def _candidates(self, request: Digests) -> list[_RecordedStep]:
        """Returns the steps that fit best, without those that fit a waiting request better."""
        free = [step for step in self._untaken_steps if self._may_take(request, step)]
        best = max((_fit(request, step.digests) for step in free), default=0)
        return [step for step in free if _fit(request, step.digests) == best]

    def _may_take(self, request: Digests, step: _RecordedStep) -> bool:
        fit = _fit(request, step.digests)
        return fit >= self._least_fit(step) and all(_fit(waiting, step.digests) <= fit for waiting in self._waiting)

    def _least_fit(self, step: _RecordedStep) -> int:
        """Returns the minimum fit with which a request may take a recorded step.

        If a scope's history ends with model steps, a new host may drop them and send other requests. `droppable` has
        the steps for which that is allowed, and `dropped` those that a host has dropped already.
        """
        if step.name in self._replies.dropped:  # its prompt can depend on another dropped reply
            return _SAME_BUT_TIMES
        # "retried" marks a reply that this run has inherited from the failed run that it retries.
        if step.name in self._replies.droppable and "retried" in self._journal.finished.get(step.name, ()):
            return _SAME_SHAPE  # a reworded prompt may be the fix for the failure
        return _SAME_TURN

    def _take(self, request: Digests, candidates: list[_RecordedStep]) -> Digests:
        """Takes the first candidate, and returns its digests. It raises if the choice could mix up replies."""
        first = candidates[0]
        is_changed = first.digests != request
        has_stored_reply = any(step.ended_at < math.inf for step in candidates)
        if is_changed and has_stored_reply:
            if self._is_guess(request, candidates):
                # A reply that may be dropped needs no guess: the request becomes a new step with its own name.
                if first.name in self._replies.droppable | self._replies.dropped:
                    return request
                raise RunlogError("steps_diverged", _AMBIGUOUS)
            self._reassigned.append((first.digests, request))
        self._untaken_steps.remove(first)
        return first.digests

    def _is_guess(self, request: Digests, candidates: list[_RecordedStep]) -> bool:
        """Returns whether the order of the candidates is arbitrary, or another waiting request wants the first one."""
        first = candidates[0]
        # Another candidate began before the first one had ended, so their order in the log is chance.
        were_parallel = any(step.digests != first.digests and step.called_at < first.ended_at for step in candidates)
        competitors = (waiting for waiting in self._waiting if waiting != request)
        return were_parallel or any(first in self._candidates(competitor) for competitor in competitors)


def earlier_replies(journal: Journal) -> list[JsonObject]:
    """Returns the replies that earlier hosts have stored, also inside steps that this host skips."""
    records = journal.finished.copy().items()  # any thread may call this
    return [record["value"] for name, record in records if is_model_call(name) and "value" in record]


def _digests_in(step: str) -> Digests:
    """Parses a step name such as `scope/model:TURN:SHAPE:TIMELESS:WHOLE#1`."""
    digests = step.rpartition("/")[2].partition("#")[0].split(":")[1:]
    return Digests(digests[0], digests[1], digests[2], digests[-1])


def _fit(request: Digests, recorded: Digests) -> int:
    """Returns how many digests agree, from the first."""
    return next((index for index, digest in enumerate(request) if digest != recorded[index]), len(request))
