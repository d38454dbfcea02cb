"""The session service of one turn. It has one session, that of the run's branch."""

import asyncio
import copy
from typing import Any, NoReturn

from google.adk import Event
from google.adk.flows.llm_flows.functions import REQUEST_CONFIRMATION_FUNCTION_CALL_NAME
from google.adk.sessions import BaseSessionService, Session
from google.adk.sessions.base_session_service import GetSessionConfig

from ._history import json_of_state
from ._shared_state import is_shared
from ._turn import Turn


class SessionService(BaseSessionService):
    """Saves each event, and shows it to readers. ADK appends an event after all callbacks and plugins."""

    def __init__(self, turn: Turn, empty: Session, first_state: dict[str, Any]) -> None:
        self._turn, self._empty, self._shared, self._defaults = turn, empty, turn.shared, first_state
        own = {key: value for key, value in json_of_state(first_state).items() if not is_shared(key)}
        turn.history.first_state = own | turn.history.first_state
        self._task = asyncio.current_task()
        self._earlier_cancels = self._task.cancelling() if self._task else 0

    def session(self) -> Session:
        """Returns a copy of the session."""
        history = self._turn.history
        own = {key: value for key, value in history.state().items() if not is_shared(key)}
        state = self._defaults | copy.deepcopy(own | self._shared.values)
        return self._empty.model_copy(update={"state": state, "events": copy.deepcopy(history.events)})

    async def store(self, event: Event) -> None:
        """Adds an event to the history, but does not save that."""
        await self._shared.write(json_of_state(event.actions.state_delta), event.author)
        self._turn.history.append(event)

    async def get_session(
        self, *, app_name: str, user_id: str, session_id: str, config: GetSessionConfig | None = None
    ) -> Session | None:
        """Returns the session of the thread."""
        if session_id != self._empty.id:
            return None
        session = self.session()
        if config and config.num_recent_events is not None:
            session.events = session.events[max(len(session.events) - config.num_recent_events, 0) :]
        if config and config.after_timestamp:
            session.events = [event for event in session.events if event.timestamp >= config.after_timestamp]
        return session

    async def append_event(self, session: Session, event: Event) -> Event:
        """After a Stop, ADK calls each open call aborted, also a finished one. The next turn knows better."""
        event = await super().append_event(session, event)
        if event.partial or (self._task and self._task.cancelling() > self._earlier_cancels):
            return event
        _check_requests(event)
        await self.store(event)
        self._turn.history.save()
        await self._turn.readers.publish(event, {*self._turn.decisions})
        return event

    async def create_session(self, **_: Any) -> NoReturn:
        """There are no other sessions."""
        raise NotImplementedError("Each thread is a session. Use a runlog.Client to create a thread")

    async def list_sessions(self, **_: Any) -> NoReturn:
        """There are no other sessions."""
        raise NotImplementedError("Each thread is a session. Use a runlog.Client to list threads")

    async def delete_session(self, **_: Any) -> NoReturn:
        """There are no other sessions."""
        raise NotImplementedError("Each thread is a session. Use a runlog.Client to delete a thread")


def _check_requests(event: Event) -> None:
    """Otherwise the run would complete, although the agent waits for its client."""
    for call in event.get_function_calls():
        name = str(call.name)
        is_request = name.startswith("adk_") and call.id in (event.long_running_tool_ids or ())
        if is_request and name != REQUEST_CONFIRMATION_FUNCTION_CALL_NAME:
            remedy = "Ask with tool_context.request_confirmation, or get the credential before the run"
            raise NotImplementedError(f"No reader can answer {name} of {event.author}. {remedy}")
