"""The check of a framework at import. The package `h11` stands for the framework."""

import pytest

from runlog._framework_versions import Framework

FRAMEWORK = Framework("h11", oldest="0.9", newest="0.22")


@pytest.mark.parametrize(
    ("version", "warns"), [("0.9.0", False), ("0.10.5", False), ("0.22.7", False), ("0.23.0rc1", True), ("0.8", True)]
)
def test_an_untested_version_warns(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, version: str, warns: bool
) -> None:
    monkeypatch.setattr("importlib.metadata.version", lambda _: version)
    FRAMEWORK.warn_if_untested()
    assert (f"runlog is not tested with h11 {version}" in caplog.text) == warns


@pytest.mark.parametrize(
    ("module", "name", "missing"),
    [
        ("h11", "Connection._gone", "h11.Connection._gone"),
        ("h11", "Gone.a", "h11.Gone.a"),
        ("h11._a.b", "c", "h11._a.b"),
    ],
)
def test_a_missing_name_fails_the_import(module: str, name: str, missing: str) -> None:
    assert FRAMEWORK.require("h11", "Connection.send", "Data.chunk_start").__name__ == "h11"
    with pytest.raises(ImportError, match=rf"does not work with h11 \d.*lacks {missing}\. Install a version from 0.9"):
        FRAMEWORK.require(module, name)
