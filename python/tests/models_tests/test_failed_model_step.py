"""An SDK makes an error of its own from the response for a failed model call."""

import openai
import pytest
from libraries import Providers

import runlog
from stage import Stage


@pytest.mark.parametrize("keeps_response", [True, False])
async def test_the_record_names_the_call_or_nothing(stage: Stage, providers: Providers, keeps_response: bool) -> None:
    model = providers.model(faults=[{"status": 400}])

    async def agent(run: runlog.Run) -> None:
        try:
            await model.agent("responses", stream=False)(run)
        except openai.BadRequestError:
            if keeps_response:
                raise
        raise ValueError("400")

    outcome = await stage.turn(agent, status="failed")
    *records, last = stage.cluster.step_records(outcome.run_id)
    failed = [record["step"] for record in records if "error" in record]
    assert len(failed) == 1
    assert last.get("by") == (failed if keeps_response else None)
