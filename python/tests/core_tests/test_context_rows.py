"""Rows of databases, URLs and secrets in a context object."""

import dataclasses
import functools
import json
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

import pydantic
import pytest

import runlog
from runlog._context._diff_application import apply_changes, carry_changes
from runlog._context._row_checks import check_rows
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
    from django.db import connection, models

    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()

    class Account(models.Model):
        email = models.TextField()
        settings = models.JSONField(default=dict)

        class Meta:
            app_label = "shop"

    with connection.schema_editor() as editor:
        editor.create_model(Account)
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


def stored(context: Any, tool: Callable[[], object]) -> list[Any]:
    before = snapshot(context)
    tool()
    return json.loads(json.dumps(changes_between([before], snapshot(context))))


def test_what_sqlalchemy_does_to_a_row_is_no_change(session: Any) -> None:
    context = SimpleNamespace(customer=session.get(Customer, 1), member=session.get(Member, 1))

    def saves() -> None:
        context.member.email = "new"
        session.commit()

    for tool in (session.commit, lambda: context.customer.email, lambda: context.customer.orders, saves):
        assert stored(context, tool) == []


def test_a_host_that_lacks_an_unsaved_change_notices_it(row: Any) -> None:
    context = {"user": row}
    changes = stored(context, lambda: setattr(row, "email", "new"))
    assert "new" not in json.dumps(changes)
    check_rows(context, changes)
    row.email = "old"
    apply_changes(context, changes)
    with pytest.raises(Unstorable, match=f"email of a row of {type(row).__name__} differs"):
        check_rows(context, changes)


def test_only_the_newest_change_of_a_field_counts(row: Any) -> None:
    context = {"user": row}
    first, second = (stored(context, functools.partial(setattr, row, "email", email)) for email in "ab")
    check_rows(context, first, second)
    with pytest.raises(Unstorable):
        check_rows(context, first)


@pytest.mark.parametrize("change", [lambda row: setattr(row, "email", "new"), lambda row: row.orders.append(Order())])
def test_a_flush_and_a_savepoint_save_nothing(session: Any, change: Callable[[Any], None]) -> None:
    context = {"user": session.get(Customer, 1)}

    def tool() -> None:
        change(context["user"])
        session.flush()
        session.begin_nested().commit()

    changes = stored(context, tool)
    session.rollback()
    with pytest.raises(Unstorable):
        check_rows(context, changes)


def test_a_commit_ends_the_check(session: Any) -> None:
    session.expire_on_commit = False
    context = {"user": session.get(Customer, 1)}
    changes = stored(context, lambda: setattr(context["user"], "email", "new")) + stored(context, session.commit)
    context["user"].email = "changed by somebody else"
    check_rows(context, changes)


def test_only_what_django_has_committed_needs_no_check(django_model: Any) -> None:
    from django.db import transaction

    row = django_model.objects.create(email="old")

    def checked_fields(email: str, save: Callable[[], object]) -> list[str]:
        def tool() -> None:
            row.email = row.settings["copy"] = email
            save()

        return [path[-1][1] for _, path, expected in stored({"user": row}, tool) if expected]

    assert checked_fields("a", row.save) == []
    assert checked_fields("b", lambda: row.save(update_fields=["email"])) == ["settings"]
    with transaction.atomic():
        assert checked_fields("c", row.save) == ["email", "settings"]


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
