"""Hosts in Python and JavaScript continue each other's runs."""

import asyncio
import json
from pathlib import Path

import pytest
import travel

import ledger
from stage import Stage

SCRIPT = Path(__file__).with_name("travel.mjs")


@pytest.mark.parametrize("hosts", [(SCRIPT, travel.agent), (travel.agent, SCRIPT)], ids=["JavaScript", "Python"])
async def test_three_deaths_with_alternating_languages(stage: Stage, hosts: tuple[object, object]) -> None:
    run_id = await stage.ask()
    await stage.kill_at(hosts[0], run_id, "model 1", shown="answer1")
    await stage.kill_at(hosts[1], run_id, "book", shown="celsius")
    await stage.kill_at(hosts[0], run_id, "model 2", shown="answer2")
    if hosts[1] is SCRIPT:
        result = json.loads((await asyncio.to_thread(stage.spawn(SCRIPT, run_id).communicate))[0])["result"]
    else:
        result = (await stage.take(travel.agent, run_id)).result
    assert result[1:3] == [{"celsius": 21}, "booked"]
    assert await stage.contents() == ["Hello", result[0], '{"celsius":21}', "booked", result[3]]
    assert [ledger.entries().count(work) for work in ("model 1", "weather", "book", "model 2")] == [2, 1, 2, 2]
    first, second = ledger.entries("key")
    assert second == first.removesuffix("1") + "2"
