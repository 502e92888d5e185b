import math
from datetime import UTC, datetime
from typing import Annotated, Any, Literal

import pytest
from pydantic import AliasPath, BaseModel, Field, Json, PlainSerializer, SecretStr, computed_field, model_validator

from conclave import errors, room_name
from conclave._values import decode, encode


class Order(BaseModel):
    kind: Literal["order"] = "order"
    discount_cents: int = Field(0, serialization_alias="discountCents")


class Refund(BaseModel):
    kind: Literal["refund"] = "refund"
    cents: int = Field(0, serialization_alias="discountCents", validation_alias=AliasPath("amounts", 1))


class Basket(BaseModel, extra="forbid"):
    lines: dict[str, list[Order | Refund]] = Field({}, validation_alias="Lines")
    earlier: Basket | None = None

    @computed_field
    def size(self) -> int:
        return len(self.lines)


class Visit(BaseModel):
    time: datetime

    @model_validator(mode="before")
    @classmethod
    def unchanged(cls, data):
        return data


class Raw(BaseModel):
    content: Json[Any]


class Login(BaseModel):
    id: Annotated[int, PlainSerializer(str)] = 7
    password: SecretStr | None = None
    score: float = 0


@pytest.mark.parametrize(
    "value",
    [
        Order(discount_cents=500),
        Basket(earlier=Basket(Lines={"a": [Order(discount_cents=1), Refund(amounts=[0, 2])]})),
        Visit(time=datetime(2026, 1, 1, tzinfo=UTC)),
        *(Raw(content=text) for text in ['{"a": 1}', '"42"', "null"]),
        Login(),
    ],
)
def test_model_comes_back_equal(value):
    assert decode(*encode(value), type(value)) == value


def test_stored_form_keeps_the_alias():
    assert encode(Order(discount_cents=500))[0] == b'{"kind":"order","discountCents":500}'


@pytest.mark.parametrize("value", [[Login(password="a")], Login(score=math.nan), {"a": [math.inf]}, "\ud83d"])
def test_sender_refuses_what_would_arrive_changed(value):
    with pytest.raises(errors.WrongType):
        encode(value)


def test_plain_text_stays_text_unless_it_is_an_object_or_another_type_is_asked_for():
    for text in ["42", "null", "1.10", '"Hi," she said', '"quoted"', "[sic]"]:
        assert {decode(text.encode(), "text/plain; charset=utf-8", kind) for kind in (None, str)} == {text}
    assert (decode(b"42", "text/plain", int), decode(b"[1]", "text/plain")) == (42, [1])
    assert decode(b'"Hi," she said', "", str) == '"Hi," she said'


def test_each_id_has_a_name_of_its_own_that_never_changes():
    assert room_name("Org:42/Chat_7") == "0z091192496079b4eaac4035752b9b85b15525027fd5a5a02aa"
    assert room_name("chat-V1StGXR8_Z5") == "chat-0z06fe4d02eecfc8dd542374a3499c03a21"
    ids = ["a", "A", "a\n", "a-", "-a", "a/", "/a", "a" * 64, "a" * 64 + "/b", "部屋"]
    assert len({room_name(room_name(id)) for id in ids} & set(map(room_name, ids))) == len(ids)


def test_nested_subclass_keeps_its_fields_or_is_refused():
    class Gift(Order):
        card: str = "Dear Ada"

    class Plain(BaseModel):
        orders: list[Order]

    class Open(BaseModel):
        orders: list[Gift | Order]

    with pytest.raises(errors.WrongType, match="nested Gift"):
        encode([Plain(orders=[Gift()])])
    assert b"Dear Ada" in encode(Open(orders=[Gift()]))[0]
    assert b"Dear Ada" in encode({"order": Gift()})[0]
