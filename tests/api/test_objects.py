"""``produce`` takes the objects of an application, and messages show records as the application sees them."""

import dataclasses
import enum
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import pydantic
import pydantic.v1
import pytest

import chronik
from chronik._schemas.registry import Registry

pytestmark = pytest.mark.chronik(nodes=1, schema_registry=True)

ID = UUID(int=7)
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)


class State(enum.Enum):
    PAID = "paid"


@dataclasses.dataclass(slots=True)
class Item:
    price: Decimal
    state: State


@dataclasses.dataclass
class Order:
    id: UUID
    at: datetime
    items: list[Item]


class Customer(pydantic.BaseModel):
    id: UUID = pydantic.Field(alias="customerId")
    since: datetime
    site: pydantic.HttpUrl


class OldCustomer(pydantic.v1.BaseModel):
    id: UUID


def avro_record(name: str, /, **fields: object) -> dict:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


ORDER = Order(ID, NOON, [Item(Decimal("1.10"), State.PAID)])
CUSTOMER = Customer(customerId=ID, since=NOON, site="https://example.com/")
AVRO_UUID = {"type": "string", "logicalType": "uuid"}
AVRO_TIMESTAMP = {"type": "long", "logicalType": "timestamp-millis"}


def test_objects_are_written_as_json(chronik_cluster):
    order, customer, old, nested = chronik_cluster.produce_many(
        "t", [ORDER, CUSTOMER, OldCustomer(id=ID), {ID: [CUSTOMER]}]
    )
    items = [{"price": "1.10", "state": "paid"}]
    assert order.json() == {"id": str(ID), "at": "2026-03-01T12:00:00+00:00", "items": items}
    assert Customer.model_validate_json(customer.value) == CUSTOMER
    assert old.json() == {"id": str(ID)}
    assert nested.json() == {str(ID): [customer.json()]}


def test_scalars_are_written_as_text_without_quotes(chronik_cluster):
    record = chronik_cluster.produce("t", NOON, key=ID, headers={"day": date(2026, 3, 1), "state": State.PAID})
    assert (record.key, record.text) == (str(ID).encode(), "2026-03-01T12:00:00+00:00")
    assert record.headers == (("day", b"2026-03-01"), ("state", b"paid"))


def test_objects_are_encoded_with_a_schema(chronik_cluster):
    price = {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}
    item = avro_record("Item", price=price, state={"type": "enum", "name": "State", "symbols": ["PAID"]})
    schema = avro_record("Order", id=AVRO_UUID, at=AVRO_TIMESTAMP, items={"type": "array", "items": item})
    items = [{"price": Decimal("1.10"), "state": "PAID"}]
    assert chronik_cluster.produce("orders", ORDER, schema=schema).decode() == {"id": ID, "at": NOON, "items": items}
    schema = avro_record("Customer", customerId=AVRO_UUID, since=AVRO_TIMESTAMP, site="string")
    assert Customer(**chronik_cluster.produce("customers", CUSTOMER, schema=schema).decode()) == CUSTOMER


@pytest.mark.parametrize("schema", [None, avro_record("Order", id="string")])
def test_unsupported_objects_are_rejected(chronik_cluster, schema):
    endless = Order(ID, NOON, [])
    endless.items.append(endless)
    for value in (endless, Order, dataclasses.replace(ORDER, id=object())):
        with pytest.raises(chronik.ChronikError, match=r"cannot serialize value=|value does not match its schema"):
            chronik_cluster.produce("t", value, schema=schema)
    assert chronik_cluster.topics() == []


def test_a_timeout_shows_decoded_records(chronik_cluster):
    chronik_cluster.produce("t", {"id": 42}, key=7, schema=avro_record("Order", id="long"), key_schema='"int"')
    chronik_cluster.produce("t", b"\0\0\0\0\x63\xff")
    with pytest.raises(chronik.ClusterTimeoutError) as raised:
        chronik_cluster.wait_for_records("t", 3, timeout=0)
    assert str(raised.value).splitlines()[1:3] == [
        "  partition 0 offset 0: key=7 value={'id': 42}",
        r"  partition 0 offset 1: value=b'\x00\x00\x00\x00c\xff'",
    ]


def test_a_timeout_sends_one_request_to_an_unavailable_registry(chronik_cluster, monkeypatch):
    chronik_cluster.produce_many("t", [1, 2], schema='"int"')
    requests = []

    def unavailable(*request):
        requests.append(request)
        return 503, b'{"error_code": 50002, "message": "timed out"}'

    monkeypatch.setattr(chronik.Cluster, "_registry", lambda _: Registry(unavailable, 30))
    with pytest.raises(chronik.ClusterTimeoutError, match=r"2 arrived\n.*value=b'\\x00"):
        chronik_cluster.wait_for_records("t", 3, timeout=0)
    assert len(requests) == 1


def test_json_of_a_record_with_a_schema_points_to_decode(chronik_cluster):
    with pytest.raises(chronik.InvalidValueError, match=r"use Record\.decode\(\)"):
        chronik_cluster.produce("t", 1, schema='"int"').json()
    with pytest.raises(chronik.InvalidValueError, match=r"\); use Record\.value"):
        chronik_cluster.produce("t", "text").json()


def test_an_error_of_the_registry_names_the_subject(chronik_cluster):
    chronik_cluster.produce("orders", 1, schema='"int"')
    with pytest.raises(chronik.InvalidValueError, match=r"orders-value.*409"):
        chronik_cluster.produce("orders", "a", schema='"string"')
    with pytest.raises(chronik.NotFoundError, match=r"orders-key.*40403"):
        chronik_cluster.produce("orders", key=1, key_schema=99)
