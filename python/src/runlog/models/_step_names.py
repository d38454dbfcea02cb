"""Names the step of a model request, so that a new host finds the stored reply.

Libraries send parallel requests in no fixed order, so the name cannot be a number. It is made of the request's digests,
from coarse to exact: `model:TURN:SHAPE:TIMELESS:WHOLE`. A request's *fit* with a recorded one says how many agree:

    digest      is computed from                                              the fit, if it is the last that agrees
    TURN        the last user message, and the number of tool results since   SAME_TURN, the lowest above NONE
    SHAPE       the request without the words that have a digit               SAME_SHAPE
    TIMELESS    the request without its times                                 SAME_BUT_TIMES
    WHOLE       the whole request                                             EQUAL, the highest

Host A sends a prompt with "It is 09:00", stores the reply, and dies. Host B sends it with "It is 09:05". This request
has *changed*: it equals no recorded one. So it *takes* the recorded step that it fits best, which means that it gets
the name of that step, and thus its reply. A request that fits no recorded step gets a new name.
"""

import asyncio
import math
import time
from collections import Counter
from typing import NamedTuple

from .._errors import RunlogError
from .._records._dropped_model_calls import RecordedModelCalls, is_model_call
from .._records._journal import Journal
from .._records._scope_history import entries_of
from ._reassigned_replies import AMBIGUOUS_REQUESTS, ReassignedReply
from ._request_recognition import Digests
from ._request_similarity import Similarity, similarity_of

MAX_SIBLING_WAIT = 1.0
"""How many seconds a changed request waits for parallel requests, which may fit a recorded step better."""

_SHORT_WAIT = 0.02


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

    def __init__(self, journal: Journal, prefix: str, model_calls: RecordedModelCalls) -> None:
        """`prefix` begins the names of the scope's steps.

        If no other step has used a recorded reply, a host may *drop* that step, and send another request instead.
        `model_calls` knows which steps are `droppable`, and which a host has `dropped` already.
        """
        self._journal, self._model_calls = journal, model_calls
        self._untaken_steps = _recorded_steps(journal, prefix)
        self._waiting_requests = Counter[Digests]()  # those in `_let_siblings_choose`
        # The stored replies that changed requests have taken.
        self._reassigned_replies: list[ReassignedReply] = []

    async def name_for(self, request: Digests) -> str:
        """Returns the name of a request's step, which the caller must begin at once. It can raise `steps_diverged`."""
        is_changed = not any(step.digests == request for step in self._untaken_steps)
        if is_changed:
            await self._let_siblings_choose(request)
            best_similarity = _best_similarity(request, self._candidates(request))
            # Raise `steps_diverged` if a reply that another changed request has taken could belong to this one.
            for reply in self._reassigned_replies:
                reply.check_against(request, best_similarity)

        candidates = self._candidates(request)
        if not candidates:
            return _name_of(request)
        step = candidates[0]
        has_stored_reply = any(candidate.ended_at < math.inf for candidate in candidates)
        if step.digests != request and has_stored_reply:
            if self._is_guess(request, candidates):
                if step.name in self._model_calls.droppable | self._model_calls.dropped:
                    return _name_of(request)  # nothing depends on the stored reply, so call the model again
                raise RunlogError("steps_diverged", AMBIGUOUS_REQUESTS)
            self._reassigned_replies.append(ReassignedReply(recorded=step.digests, receiver=request))
        self._untaken_steps.remove(step)
        return _name_of(step.digests)

    async def _let_siblings_choose(self, request: Digests) -> None:
        """Waits a while, so that parallel requests can take the recorded steps that they fit better."""
        self._waiting_requests[request] += 1
        began = time.monotonic()
        try:
            while candidates := self._candidates(request):
                similarity = similarity_of(request, candidates[0].digests)
                # If another request has already changed as much, a better fit is unlikely to come. So wait less.
                is_usual = any(reply.similarity <= similarity for reply in self._reassigned_replies)
                if time.monotonic() - began >= (_SHORT_WAIT if is_usual else MAX_SIBLING_WAIT):
                    return
                await asyncio.sleep(_SHORT_WAIT)
        finally:
            self._waiting_requests -= Counter([request])

    def _candidates(self, request: Digests) -> list[_RecordedStep]:
        """Returns the best of the steps that a request may take, the oldest first."""
        allowed = [step for step in self._untaken_steps if self._may_take(request, step)]
        best_similarity = _best_similarity(request, allowed)
        return [step for step in allowed if similarity_of(request, step.digests) == best_similarity]

    def _may_take(self, request: Digests, step: _RecordedStep) -> bool:
        similarity = similarity_of(request, step.digests)
        if similarity < self._required_similarity(step):
            return False
        return not any(similarity_of(waiting, step.digests) > similarity for waiting in self._waiting_requests)

    def _required_similarity(self, step: _RecordedStep) -> Similarity:
        if step.name in self._model_calls.dropped:  # its prompt can depend on another dropped reply
            return Similarity.SAME_BUT_TIMES
        if step.name in self._model_calls.droppable:
            is_inherited_from_failed_run = "retried" in self._journal.finished.get(step.name, ())
            if is_inherited_from_failed_run:
                return Similarity.SAME_SHAPE  # a reworded prompt may be the fix for the failure, and needs a new reply
        return Similarity.SAME_TURN

    def _is_guess(self, request: Digests, candidates: list[_RecordedStep]) -> bool:
        """Returns whether it would be arbitrary to give the first candidate to this request."""
        first = candidates[0]
        if any(step.digests != first.digests and step.called_at < first.ended_at for step in candidates):
            return True  # different candidates ran in parallel, so their order in the log is chance
        competitors = (waiting for waiting in self._waiting_requests if waiting != request)
        return any(first in self._candidates(competitor) for competitor in competitors)


def _recorded_steps(journal: Journal, prefix: str) -> list[_RecordedStep]:
    history = entries_of(journal.records_by_scope.get(prefix, ()))
    end_by_name = {entry.name: index for index, entry in enumerate(history) if entry.kind != "call"}
    return [
        _RecordedStep(entry.name, _digests_in(entry.name), index, end_by_name.get(entry.name, math.inf))
        for index, entry in enumerate(history)
        if entry.kind == "call" and is_model_call(entry.name)
    ]


def _best_similarity(request: Digests, steps: list[_RecordedStep]) -> Similarity:
    return max((similarity_of(request, step.digests) for step in steps), default=Similarity.NONE)


def _name_of(digests: Digests) -> str:
    """WHOLE is omitted if it equals TIMELESS."""
    return "model:" + ":".join(digests[:3] if digests.timeless == digests.whole else digests)


def _digests_in(full_name: str) -> Digests:
    """Parses a name such as `scope/model:TURN:SHAPE:TIMELESS:WHOLE#1`."""
    digests = full_name.rpartition("/")[2].partition("#")[0].split(":")[1:]
    return Digests(digests[0], digests[1], digests[2], digests[-1])
