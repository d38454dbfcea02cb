"""Rows of databases, URLs and secrets in a context object."""

import dataclasses
import json
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

import pydantic
import pytest

import runlog
from runlog import _warnings
from runlog._context._diff_application import apply_changes, carry_changes
from runlog._context._snapshot import snapshot
from runlog._context._snapshot_diff import changes_between
from runlog._context._values import Unstorable

sqlalchemy, orm = pytest.importorskip("sqlalchemy"), pytest.importorskip("sqlalchemy.orm")
sqlmodel, django = pytest.importorskip("sqlmodel"), pytest.importorskip("django")
Base = orm.declarative_base()


class Customer(Base):
    __tablename__ = "customers"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
    email = sqlalchemy.Column(sqlalchemy.String)
    orders = orm.relationship("Order")


class Order(Base):
    __tablename__ = "orders"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
    customer_id = sqlalchemy.Column(sqlalchemy.ForeignKey("customers.id"))


class Address(sqlmodel.SQLModel):
    email: str


class Member(Address, table=True):
    id: int = sqlmodel.Field(primary_key=True)


@runlog.stored_elsewhere
@dataclasses.dataclass
class Document:
    email: str


class Letter(Document):
    pass


@pytest.fixture(scope="module")
def django_model() -> Any:
    from django.conf import settings
    from django.db import models

    settings.configure()
    django.setup()

    class Account(models.Model):
        email = models.TextField()

        class Meta:
            app_label = "shop"

    return Account


@pytest.fixture
def session() -> Iterator[Any]:
    engine = sqlalchemy.create_engine("sqlite://")
    Base.metadata.create_all(engine)
    Member.metadata.create_all(engine)
    with orm.Session(engine) as opened:
        opened.add_all([Customer(id=1, email="old", orders=[Order()]), Member(id=1, email="old")])
        opened.commit()
        yield opened
    engine.dispose()


@pytest.fixture(params=["sqlalchemy", "sqlmodel", "django", "declared"])
def row(request: pytest.FixtureRequest, session: Any, django_model: Any) -> Any:
    rows = [session.get(Customer, 1), session.get(Member, 1), django_model(email="old"), Letter("old")]
    return rows[request.param_index]


@pytest.fixture(autouse=True)
def _fresh_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_warnings, "_warned", set())


def stored(context: Any, tool: Callable[[], object]) -> list[Any]:
    before = snapshot(context)
    tool()
    return json.loads(json.dumps(changes_between([before], snapshot(context))))


def test_what_sqlalchemy_does_to_a_row_is_no_change(session: Any, caplog: pytest.LogCaptureFixture) -> None:
    context = SimpleNamespace(customer=session.get(Customer, 1), member=session.get(Member, 1))

    def saves() -> None:
        context.member.email = "new"
        session.commit()

    for tool in (session.commit, lambda: context.customer.email, lambda: context.customer.orders, saves):
        assert stored(context, tool) == []
    assert not caplog.records


def test_a_change_of_a_row_causes_only_a_warning(row: Any, caplog: pytest.LogCaptureFixture) -> None:
    assert stored({"user": row}, lambda: setattr(row, "email", "new")) == []
    assert f"has changed a row of {type(row).__name__}" in caplog.text


@pytest.mark.parametrize("apply", [apply_changes, carry_changes])
def test_the_records_of_older_hosts_leave_a_row_alone(row: Any, apply: Any) -> None:
    context = {"user": row}
    user = ["key", "user"]
    apply(
        context,
        [
            ["remove", [user, ["attribute", "email"]]],
            ["set", [user, ["attribute", "email"]], "stale"],
            ["set", [user, ["attribute", "unloaded"], ["key", "tags"]], {"new": "builtins:list", "parts": []}],
            ["set", [["key", "tags"]], {"same": 0}],
        ],
    )
    assert (vars(row)["email"], context["tags"]) == ("old", [])


def test_a_new_row_cannot_be_stored(row: Any) -> None:
    context: dict[str, Any] = {}
    with pytest.raises(Unstorable, match="Use its id"):
        stored(context, lambda: context.update(user=row))


class Bucket(pydantic.AnyUrl):
    pass


@pytest.mark.parametrize("value", [Address(email="a"), pydantic.HttpUrl("https://example.com/?a=b"), Bucket("s3://b")])
def test_plain_data(value: Any) -> None:
    first, second = dict[str, Any](), dict[str, Any]()
    apply_changes(second, stored(first, lambda: first.update(value=value)))
    assert (second, type(second["value"])) == (first, type(value))


class Token(pydantic.SecretStr):
    pass


@pytest.mark.parametrize("secret", [pydantic.SecretStr("hunter2"), Token("hunter2"), pydantic.Secret[int](7)])
def test_a_secret_is_not_stored(secret: Any) -> None:
    context = {"old": secret}
    assert stored(context, lambda: context.update(count=1)) == [["set", [["key", "count"]], 1]]
    with pytest.raises(Unstorable, match="Let no tool set it"):
        stored(context, lambda: context.update(new=type(secret)(secret.get_secret_value())))


def test_a_password_in_a_url_is_not_stored() -> None:
    context: dict[str, Any] = {}
    with pytest.raises(Unstorable, match="with a password"):
        stored(context, lambda: context.update(cache=pydantic.RedisDsn("redis://:hunter2@localhost")))
