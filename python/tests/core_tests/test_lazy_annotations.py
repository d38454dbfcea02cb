"""Since Python 3.14, an annotation needs no quotes around a name that only type checkers import."""

import enum
import sys
from typing import TYPE_CHECKING

import pytest

from runlog.models import bind_to_run, durable_tool
from stage import Stage

if TYPE_CHECKING:
    from decimal import Decimal

    from runlog import Run, Step

pytestmark = pytest.mark.skipif(sys.version_info < (3, 14), reason="annotations are lazy since 3.14")


class Status(str, enum.Enum):  # noqa: UP042 (unlike a StrEnum, its str is not its value)
    PAID = "paid"


async def test_the_result_of_a_step_has_its_annotated_class(stage: Stage) -> None:
    async def pay(_: Step) -> Status:
        return Status.PAID

    async def agent(run: Run) -> None:
        assert await run.step("pay", pay) is Status.PAID

    await stage.twice(agent)


async def test_the_result_of_a_durable_tool_has_its_class(stage: Stage) -> None:
    @durable_tool
    async def pay(euros: Decimal | int) -> Status:
        return Status.PAID

    async def agent(run: Run) -> None:
        assert await bind_to_run(pay, run)(5) is Status.PAID

    await stage.twice(agent)
