"""The public function `invoke`, which runs an app of ADK with the conversation of a run."""

from collections.abc import Collection
from contextlib import aclosing
from typing import Any, Literal

from google.adk import Event, Runner
from google.adk.agents.run_config import RunConfig, StreamingMode  # type: ignore[attr-defined]
from google.adk.apps import App
from google.adk.artifacts import BaseArtifactService
from google.adk.auth.credential_service.base_credential_service import BaseCredentialService
from google.adk.memory import BaseMemoryService
from google.adk.sessions import BaseSessionService, Session
from google.adk.workflow import BaseNode
from google.genai.types import Content

import runlog

from ._durable_app import durable_app
from ._history import History
from ._no_repeat import NoRepeat, ToolReference
from ._open_calls import OpenCalls, ask_for_approvals
from ._reader_events import ReaderEvents
from ._session_service import SessionService
from ._shared_state import SharedState
from ._turn import Turn


async def invoke(
    run: runlog.Run[Any],
    app: App | BaseNode,
    *,
    user_id: str | None = None,
    state: dict[str, Any] | None = None,
    state_delta: dict[str, Any] | None = None,
    run_config: RunConfig | None = None,
    session_service: BaseSessionService | None = None,
    artifact_service: BaseArtifactService | None = None,
    memory_service: BaseMemoryService | None = None,
    credential_service: BaseCredentialService | None = None,
    no_repeat: Collection[ToolReference] = (),
    approvals_need: Literal["write"] | None = None,
    allow_untrusted_edits: bool = False,
    partial_history: bool = False,
) -> Session:
    """Runs an app, an agent or a workflow with the user's new message, and returns the session.

    Model requests and tools become steps. The session is that of the run's branch, and has the id of the thread.
    `state` has the values with which it begins. `state_delta` and `run_config` go to `Runner.run_async`, and the
    services to the `Runner`. A service needs a `user_id`. `session_service` keeps only `user:` and `app:` state.

    If a tool needs a confirmation, the run ends as `waiting`, and `invoke` continues in the run with the decision. With
    `approvals_need`, only a credential that may write to the thread can decide. With `allow_untrusted_edits`, a browser
    can edit the arguments of a call.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. If an earlier run
    of the session was deleted, this raises RunlogError. With `partial_history`, the session begins again with the
    transcript, and without its state.

    The interrupt of `request_confirmation` has the request's payload in `metadata.payload`. After a new user message,
    its approval fails with `interrupt_outdated`. A reply is not live if its agent has an `after_model_callback` or a
    planner that rewrites it, or if a plugin has `after_model_callback` or `on_event_callback`.

    ADK drops the tier and the searches of other providers than Google, so their cost is incomplete. No cost has the
    storage of a context cache.
    """
    if not isinstance(app, App | BaseNode):
        raise TypeError(f"invoke takes an App, an agent or a workflow, not {type(app).__name__}")
    if user_id is None and (session_service or artifact_service or memory_service or credential_service):
        raise TypeError("A service keeps data for each user, so invoke needs a user_id")
    run_config = run_config or RunConfig(streaming_mode=StreamingMode.SSE)
    if run_config.support_cfc or run_config.streaming_mode == StreamingMode.BIDI:
        raise ValueError("A live connection cannot continue on another host. Use StreamingMode.SSE without support_cfc")
    app = app if isinstance(app, App) else App.model_construct(name=app.name, root_agent=app)
    assert app.root_agent is not None
    user_id = user_id or run.thread_id

    approvals = await run.approvals(allow_untrusted_edits=allow_untrusted_edits)
    history = History(await run.recall("adk", partial=partial_history), run, app.root_agent.name)
    shared = SharedState(run, session_service, app.name, user_id)
    turn = Turn(run, history, ReaderEvents(run, f"adk {history.invocation}"), NoRepeat(no_repeat), shared)
    app = durable_app(app, turn)
    calls = OpenCalls(history, run.messages, approvals)
    turn.decisions = calls.decisions
    turn.readers.denied_calls = {id for id, decision in calls.decisions.items() if not decision.is_approved}

    await shared.read()
    sessions = SessionService(turn, Session(id=run.thread_id, app_name=app.name, user_id=user_id), state or {})
    for event in calls.closing_events:
        await sessions.store(event)
    history.catch_up()

    runner = Runner(
        app=app,
        session_service=sessions,
        artifact_service=artifact_service,
        memory_service=memory_service,
        credential_service=credential_service,
    )
    first_new = len(history.events)
    for message in _messages_for(run, history, calls):
        options: dict[str, Any] = {"new_message": message, "state_delta": state_delta, "run_config": run_config}
        if message is history.question:
            history.note_question()
        try:
            async with aclosing(runner.run_async(user_id=user_id, session_id=run.thread_id, **options)) as events:
                async for _ in events:
                    pass
        except Exception:
            history.save()  # a question that a plugin has rejected must not come again with the next one
            raise

    _check_end(history.events[first_new:])
    ask_for_approvals(run, history.events[first_new:], approvals_need)
    return sessions.session()


def _messages_for(run: runlog.Run[Any], history: History, calls: OpenCalls) -> list[Content | None]:
    """Returns the message of each of ADK's invocations. It takes decisions and text only apart. None lets it go on."""
    if messages := [message for message in (calls.answers, history.question) if message]:
        return [*messages]
    resume = run.input.get("resume") if isinstance(run.input, dict) else getattr(run.input, "resume", None)
    is_decision_without_effect = bool(resume) and history.ends_with_reply
    return [] if calls.are_waiting or is_decision_without_effect else [None]


def _check_end(events: list[Event]) -> None:
    """ADK ends without an exception if a provider blocks the reply. The chat would have no sign of that."""
    last = next((event for event in reversed(events) if event.content or event.error_code), None)
    if last and last.error_code and not (last.content and last.content.parts):
        raise RuntimeError(f"The agent {last.author} has no reply: {last.error_code} {last.error_message or ''}")
