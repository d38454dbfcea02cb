"""The clock of a run, when the clocks of hosts and nodes are wrong."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from runlog._clock import Clock

NOW, HOUR = 1_800_000_000_000, 3_600_000


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clocks = SimpleNamespace(wall=NOW, monotonic=lambda: 0.0)
    clocks.time = lambda: clocks.wall / 1000
    monkeypatch.setattr("runlog._clock.time", clocks)
    return clocks


def test_setting_the_clock_of_the_host_ends_no_wait(host: SimpleNamespace) -> None:
    clock = Clock({}, 0)
    host.wall += HOUR
    assert (clock.now(), clock.of_wall_time(host.wall + 5), clock.wait_fields(7)) == (NOW, NOW + 5, {"until": 7})


@pytest.mark.parametrize("wrong", [HOUR, -HOUR])
def test_a_wait_keeps_its_length_on_a_host_with_another_clock(host: SimpleNamespace, wrong: int) -> None:
    record = Clock({"now": NOW, "leaps": 0}, 0).wait_fields(NOW + 60_000)
    host.wall += wrong
    (clock := Clock({"now": NOW, "leaps": 0}, 0)).convert(record)
    assert record["until"] - clock.now() == 60_000


@pytest.mark.usefixtures("host")
def test_a_leap_of_the_log_does_not_shorten_a_wait() -> None:
    record = Clock({"now": NOW, "leaps": 0}, 0).wait_fields(NOW + 60_000)
    Clock({"now": NOW + HOUR, "leaps": HOUR}, 0).convert(record)
    assert record["until"] == NOW + 60_000


@pytest.mark.usefixtures("host")
@pytest.mark.parametrize(("ahead", "moved"), [(HOUR, HOUR), (1000, 0), (-HOUR, 0)])
def test_an_interrupt_never_expires_early(ahead: int, moved: int) -> None:
    expiry = datetime(2030, 1, 1, tzinfo=UTC)
    assert Clock({"now": NOW, "clock": NOW + ahead}, 0).for_cluster(expiry) == expiry + timedelta(milliseconds=moved)
