"""The changes of a context object, as a second host applies them to an object of its own."""

import collections
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import pathlib
import random
import threading
import types
import uuid
import zoneinfo
from collections.abc import Callable
from typing import Any, NamedTuple

import httpx
import pydantic
import pytest

from runlog._context._diff_application import apply_changes
from runlog._context._snapshot import snapshot
from runlog._context._snapshot_diff import changes_between
from runlog._context._values import Unstorable
from seeds import seeds


class Size(enum.Enum):
    SMALL = object()


class Point(NamedTuple):
    x: int
    tags: list[str]


@dataclasses.dataclass(frozen=True, slots=True)
class Item:
    name: str


class Customer(pydantic.BaseModel, extra="allow", validate_assignment=True):
    name: str = "Ana"
    orders: list[int] = []
    _visits: int = 0


class Shop:
    def __init__(self) -> None:
        self.secret = "hunter2"
        self.cart = [Item("hunter2")]
        self.customers = [Customer(), Customer(name="Ben")]
        self.current = self.customers[0]
        self.stock: dict[Any, Any] = {"hunter2": 1, "lamp": 2}
        self.tags = {"old"}
        self.lock, self.notify = threading.Lock(), lambda: None
        self.http = httpx.Client(
            transport=httpx.MockTransport(lambda _: httpx.Response(200, headers={"Set-Cookie": "a=b"}))
        )

    @functools.cached_property
    def pool(self) -> object:
        return threading.Lock()

    def data(self) -> str:
        return repr({name: value for name, value in vars(self).items() if name not in ("lock", "notify", "http")})


def stored(context: Any, tool: Callable[[Any], object]) -> list[Any]:
    before = snapshot(context)
    tool(context)
    return json.loads(json.dumps(changes_between([before], snapshot(context)), allow_nan=False))


def local_object() -> object:
    @dataclasses.dataclass
    class Local:
        number: int

    return Local(1)


VALUES = [
    [None, True, 12345678901234567890, 1.0, float("inf"), "half \ud83d", b"\xff", bytearray(b"ab"), 1j],
    [datetime.datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")), datetime.date.min],
    [datetime.time(1), datetime.timedelta(-1, 2, 3), decimal.Decimal("1.10"), uuid.uuid4(), pathlib.Path("a/b")],
    {1: (2,), (3, "4"): frozenset({5}), Size.SMALL: {Item("a")}, "type": {"at": []}},
    [collections.defaultdict(list, a=[1]), collections.OrderedDict(b=1), collections.Counter("aa")],
    [collections.deque([1], maxlen=2), Point(1, ["a"]), types.SimpleNamespace(a=1), Customer(note=1), local_object()],
]


@pytest.mark.parametrize(
    "tool",
    [
        lambda shop: shop.cart.append(Item("lamp")),
        lambda shop: shop.cart.clear(),
        lambda shop: shop.stock.update(lamp=True, desk=3),
        lambda shop: shop.stock.pop("lamp"),
        lambda shop: shop.tags.symmetric_difference_update({"old", "new"}),
        lambda shop: delattr(shop, "secret"),
        lambda shop: shop.current.orders.append(7),
        lambda shop: setattr(shop.current, "note", "extra"),
        *(lambda shop, value=value: setattr(shop, "new", value) for value in VALUES),
    ],
)
def test_only_the_change_is_stored_and_it_is_applied_in_place(tool: Callable[[Shop], object]) -> None:
    first, second = Shop(), Shop()
    cart, changes = second.cart, stored(first, tool)
    apply_changes(second, changes)
    assert (second.data(), second.cart is cart, "hunter2" in str(changes)) == (first.data(), True, False)


def test_shared_objects_stay_shared() -> None:
    def tool(shop: Any) -> None:
        shop.current = shop.customers[1]
        shop.current._visits += 1
        shop.ring = [shop.http]
        shop.ring.append(shop.ring)

    second: Any = Shop()
    apply_changes(second, stored(Shop(), tool))
    assert second.current is second.customers[1]
    assert [(one.name, one._visits) for one in second.customers] == [("Ana", 0), ("Ben", 1)]
    assert second.ring[0] is second.http
    assert second.ring[1] is second.ring


def test_the_use_of_clients_and_locks_is_no_change() -> None:
    assert stored(Shop(), lambda shop: (shop.http.get("http://127.0.0.1"), shop.lock.acquire(), shop.pool)) == []


@pytest.mark.parametrize(
    "value",
    [
        threading.Lock(),
        lambda: None,
        KeyError(),
        {Shop(): 1},
        functools.reduce(lambda inner, _: [inner], range(5000), []),
    ],
)
def test_what_is_not_data_cannot_be_stored(value: object) -> None:
    with pytest.raises(Unstorable):
        stored({}, lambda context: context.update(new=value))


@pytest.mark.parametrize("seed", seeds(20))
def test_random_changes(seed: int) -> None:
    chance = random.Random(seed)

    def tool(root: dict[int, Any]) -> None:
        for _ in range(chance.randrange(6)):
            containers: list[Any] = [root]
            for container in containers:
                parts = container.values() if isinstance(container, dict) else container
                containers += [
                    part for part in parts if not isinstance(part, int) and all(part is not p for p in containers)
                ]
            container, value = (
                chance.choice(containers),
                chance.choice([chance.randrange(3), [], {}, chance.choice(containers)]),
            )
            key = chance.randrange(4) if isinstance(container, dict) else chance.randrange(len(container) + 1)
            if isinstance(container, list):
                container[key : key + chance.randrange(3)] = [value] * chance.randrange(3)
            elif chance.random() < 0.3:
                container.pop(key, None)
            else:
                container.pop(key, None)
                container[key] = value

    def shape(value: Any, seen: list[int]) -> Any:
        if isinstance(value, int):
            return value
        if id(value) in seen:
            return f"object {seen.index(id(value))}"
        seen.append(id(value))
        parts = value.items() if isinstance(value, dict) else enumerate(value)
        return type(value), [(key, shape(part, seen)) for key, part in parts]

    first: dict[int, Any] = {}
    second: dict[int, Any] = {}
    for _ in range(60):
        apply_changes(second, stored(first, tool))
        assert shape(second, []) == shape(first, [])
