"""The state with the prefixes `user:` and `app:`. It belongs to no thread, so the user's own service keeps it."""

from typing import Any

from google.adk.sessions import BaseSessionService, State

import runlog


def is_shared(key: str) -> bool:
    """Returns whether other sessions see a key of the state."""
    return key.startswith((State.USER_PREFIX, State.APP_PREFIX))


class SharedState:
    """Reads and writes in steps, so that a new host gets the same values, and writes no old one again."""

    def __init__(self, run: runlog.Run[Any], service: BaseSessionService | None, app_name: str, user_id: str) -> None:
        self._run, self._service = run, service
        self._owner: dict[str, Any] = {"app_name": app_name, "user_id": user_id}
        self.values: dict[str, Any] = {}

    async def read(self) -> None:
        """Gets the values with which the turn begins."""

        async def work(_: runlog.Step) -> dict[str, Any]:
            return await self._exchange({})

        if self._service:
            self.values = await self._run.step("read shared state", work)

    def check(self, state_delta: dict[str, Any]) -> None:
        """Raises ValueError if no service can keep a shared key."""
        if (keys := [*filter(is_shared, state_delta)]) and not self._service:
            remedy = "Give invoke a user_id and a session_service, such as a DatabaseSessionService"
            raise ValueError(f"Other threads would lack the state {', '.join(keys)}. {remedy}")

    async def write(self, state_delta: dict[str, Any], author: str) -> None:
        """Takes the shared keys from the changes of an event."""
        if not (changes := {key: value for key, value in state_delta.items() if is_shared(key)}):
            return
        self.check(changes)

        async def work(_: runlog.Step) -> None:
            await self._exchange(changes)

        await self._run.step(f"write shared state of {author}", work)
        self.values |= changes

    async def _exchange(self, changes: dict[str, Any]) -> dict[str, Any]:
        """A service offers this state only through a session. A new one cannot be stale, and collects no events."""
        assert self._service is not None
        session = await self._service.create_session(state=changes, **self._owner)
        await self._service.delete_session(session_id=session.id, **self._owner)
        return {key: value for key, value in session.state.items() if is_shared(key)}
