"""A record keeps as much of an error as in the other languages."""

import pytest

import runlog
from runlog._records._exception_codec import cause_of
from stage import Stage


@pytest.mark.parametrize("character", ["€", "\x00"])  # the second has six bytes in JSON
async def test_the_error_of_a_tool_keeps_100_000_characters(stage: Stage, character: str) -> None:
    def fail(_: runlog.Step) -> None:
        raise ValueError(character * 200_000)

    async def agent(run: runlog.Run) -> int:
        await run.step("model", lambda step: step.tool_call("call", "work", {}))
        with pytest.raises(runlog.StepFailed) as failed:
            await run.tool("call", fail)
        return len(str(failed.value))

    assert (await stage.log.record(agent, run_id=await stage.ask({}))).result == 100_000


def test_an_error_keeps_32_attributes() -> None:
    error = ValueError()
    vars(error).update({f"a{n}": n for n in range(40)})
    assert len(cause_of(error)["attributes"]) == 32


def test_an_attribute_can_have_2000_characters() -> None:
    error = ValueError()
    vars(error).update(fits="€" * 2000, long="x" * 2001)
    assert cause_of(error)["attributes"] == {"fits": "€" * 2000}
