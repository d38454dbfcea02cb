"""Chats whose transcript has more than the session, or less."""

import base64
from typing import Any

from desk import Desk
from google.adk.plugins import BasePlugin
from google.adk.sessions import InMemorySessionService

import ledger
import runlog
from readers import SECRET, TOOL_FAILED
from stage import CANCELLED, Stage, user_input


async def test_the_model_reads_a_stopped_reply_as_far_as_the_user_has(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "use @clerk")
    await stage.stop_at(desk, await stage.ask("say 2"), "reply", shown="Reply 3")
    await stage.turn(desk, "use stamp")
    assert desk.provider.parts("text")[-5:] == ["Reply 2.", "say 2", "Reply 3", "use stamp", "Reply 4"]
    assert await stage.contents("assistant") == ["Reply 1", "Reply 2.", "Reply 3", "Reply 4", "Reply 5."]
    assert ledger.entries("stamp") == ["stamp"]


async def test_a_stop_keeps_the_finished_tools_of_a_reply(stage: Stage) -> None:
    await stage.stop_at(desk := Desk(), await stage.ask("use add slow"), "slow", shown="added")
    await stage.turn(desk, "use cart")
    added, slow, cart = desk.provider.results()
    assert (added, "may have taken effect" in slow["error"], cart) == ({"result": "added"}, True, {"result": ["soil"]})
    assert await stage.contents("tool") == ["added", CANCELLED, '["soil"]']


async def test_the_model_learns_of_a_tool_that_has_failed_the_run(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "then book crash", "failed")
    await stage.turn(desk, "say")
    assert desk.provider.results() == [{"result": ["booked", 1]}, {"result": TOOL_FAILED}]


async def test_a_message_whose_run_had_no_host_is_kept(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "say 1")
    await stage.log.cancel(run_id := await stage.ask("say 2"))
    await stage.status(run_id)
    await stage.turn(desk, "say 3")
    assert desk.provider.parts("text") == ["say 1", "Reply 1.", "say 2", "say 3"]


async def test_the_turn_of_another_agent_is_kept(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "say 1")
    await stage.turn(lambda run: run.step("model", lambda step: step.text("A person here.")), "say 2")
    await stage.turn(desk, "say 3")
    await stage.turn(desk, "say 4")
    assert desk.provider.parts("text") == ["say 1", "Reply 1.", "say 2", "A person here.", "say 3", "Reply 2.", "say 4"]


async def test_an_attachment_reaches_the_model_in_each_turn(stage: Stage) -> None:
    source = {"type": "data", "value": base64.b64encode(b"PNG").decode(), "mimeType": "image/png"}
    await stage.turn(desk := Desk(), user_input([{"type": "text", "text": "say"}, {"type": "image", "source": source}]))
    await stage.turn(desk, "say")
    assert [[*one.values()] for one in desk.provider.parts("inlineData")] == [[source["value"], "image/png"]]


async def test_a_deleted_turn_never_reaches_the_model(stage: Stage) -> None:
    desk = Desk()
    runs = [(await stage.turn(desk, text)).run_id for text in ("say 1", f"say {SECRET}", "say 3")]
    stage.cluster.http.delete(f"/v1/runs/{runs[1]}").raise_for_status()
    assert (await stage.turn(desk, "say 4", "failed")).error.code == "run_deleted"
    await stage.turn(lambda run: desk(run, partial_history=True), "say 5")
    await stage.turn(desk, "say 6")
    texts = ["say 1", "Reply 1.", "say 3", "Reply 3.", "say 4", "say 5", "Reply 4.", "say 6"]
    assert desk.provider.parts("text") == texts


async def test_a_summary_shortens_the_history_and_keeps_the_state(stage: Stage) -> None:
    desk, summarize = Desk(), runlog.Summarize(above_chars=1000, write=lambda *_: "They have talked.")

    async def agent(run: runlog.Run) -> None:
        await desk(run)

    async with stage.serving(agent, summarize=summarize):
        for text in ("use add " + "long " * 300, "say", "use cart"):
            assert await stage.status(await stage.ask(text)) == "completed"
    texts = str(desk.provider.parts("text"))
    assert ("They have talked." in texts, "long" in texts) == (True, False)
    assert desk.provider.results() == [{"result": ["soil"]}]


async def test_the_first_state_counts_only_once(stage: Stage) -> None:
    desk, first = Desk(), {"cart": ["pot"]}
    await stage.turn(lambda run: desk(run, state=first), "use add")
    outcome = await stage.turn(lambda run: desk(run, state=first, state_delta={"shop": "north"}), "say")
    assert (outcome.result.state, first) == ({"cart": ["pot", "soil"], "shop": "north"}, {"cart": ["pot"]})


async def test_the_state_of_a_user_is_in_the_own_service(stage: Stage) -> None:
    desk, service = Desk(), InMemorySessionService()

    def agent_of(user_id: str) -> Any:
        return lambda run: desk(run, user_id=user_id, session_service=service)

    with ledger.holding(["reply"]):
        await stage.release_at(agent_of("ann"), run_id := await stage.ask("use remember"), "reply")
    await stage.take(agent_of("ann"), run_id)
    for user_id, visits in (("ann", 1), ("bob", 0)):
        await stage.take(agent_of(user_id), await stage.ask("use recall", thread_id=stage.thread_id + user_id))
        assert desk.provider.results() == [{"result": visits}]
    assert (await service.list_sessions(app_name="shop")).sessions == []


async def test_a_message_that_a_plugin_rejects_does_not_come_again(stage: Stage) -> None:
    class Guard(BasePlugin):
        async def on_user_message_callback(self, *, user_message: Any, **_: Any) -> None:
            if SECRET in str(user_message):
                raise PermissionError

    await stage.turn(desk := Desk(plugins=[Guard("guard")]), f"say {SECRET}", "failed")
    await stage.turn(desk, "say 2")
    assert desk.provider.parts("text") == ["say 2"]


async def test_a_turn_stores_only_its_own_events(stage: Stage) -> None:
    desk = Desk()
    runs = [(await stage.turn(desk, "use seat picture quote")).run_id for _ in range(5)]
    second, *_, last = (len(str(stage.cluster.step_records(run_id))) for run_id in runs[1:])
    assert last < second * 1.05


async def test_half_of_an_emoji_does_not_break_the_chat(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "say \ud83d")
    await stage.turn(desk, "say")
    assert desk.provider.parts("text") == ["say \ufffd", "Reply 1.", "say"]
