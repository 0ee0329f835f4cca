"""Creates the tables of `mod.rs`, makes its writes with hare-orm, and prints the events as JSON.

Usage: write.py POSTGRES_URL
"""

import asyncio
import json
import math
import sys
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import IntEnum, StrEnum
from typing import Any
from uuid import UUID

from hare import Hare, HareConfig, Model, fields
from hare.contrib.outbox import ChangeCapture, ChangePayload, OutboxEvent
from hare.dialects.postgresql import fields as postgres
from hare.exceptions import ValidationError


class Event(OutboxEvent):
    class Meta(OutboxEvent.Meta):
        abstract = False
        table = "python_outbox"


class Status(StrEnum):
    OPEN = "open"


class Grade(IntEnum):
    LOW = -1


class Specimen(Model):
    id = fields.IntField(primary_key=True, generated=False)
    title = fields.TextField()
    nothing = fields.TextField(null=True)
    flag = fields.BooleanField()
    large = fields.BigIntField()
    ratio = fields.FloatField()
    infinite = fields.FloatField()
    price = fields.DecimalField(max_digits=10, decimal_places=2)
    zero = fields.DecimalField(max_digits=10, decimal_places=2)
    zero_as_text = fields.DecimalField(max_digits=10, decimal_places=2)
    tiny = fields.DecimalField(max_digits=10, decimal_places=8)
    big = fields.DecimalField(max_digits=40, decimal_places=2)
    big_whole = fields.DecimalField(max_digits=40, decimal_places=2)
    uuid = fields.UUIDField()
    day = fields.DateField()
    clock = postgres.NaiveTimeField()
    zoned_clock = fields.TimeField()
    naive = postgres.NaiveDatetimeField()
    instant = fields.DatetimeField()
    bytes = fields.BinaryField()
    status = fields.CharEnumField(Status)
    grade = fields.IntEnumField(Grade)
    document = fields.JSONField()
    numbers = fields.ArrayField(fields.IntField())
    duration = postgres.IntervalField()
    micros = fields.TimeDeltaField()
    host = postgres.InetField()
    address = fields.IPAddressField()
    network = postgres.CidrField()
    card = postgres.MacAddressField()
    span = postgres.IntRangeField(null=True)

    class Meta:
        table = "specimen"
        track_dirty_fields = True
        change_capture = ChangeCapture(Event, payload=ChangePayload.BEFORE_AND_AFTER)


class Leaflet(Model):
    id = fields.IntField(primary_key=True, generated=False)
    title = fields.TextField()
    body = fields.TextField()
    slug = fields.TextField()
    saved_at = fields.DatetimeField(auto_now=True)

    class Meta:
        table = "leaflet"
        track_dirty_fields = True
        change_capture = ChangeCapture(Event, payload=ChangePayload.KEYS)

    async def save(self, *args: Any, **kwargs: Any) -> None:
        self.slug = self.title.lower()
        await super().save(*args, **kwargs)


async def write_specimen() -> None:
    await Specimen.objects.create(
        id=1,
        title='é "a"\n',
        flag=True,
        large=2**63 - 1,
        ratio=0.1,
        infinite=-math.inf,
        price=Decimal("12.5"),
        zero=Decimal("0.00"),
        zero_as_text=Decimal("0.00"),
        tiny=Decimal("0.00000001"),
        big=Decimal("12.5"),
        big_whole=Decimal(12),
        uuid=UUID(int=255),
        day=date(2026, 12, 1),
        clock=time(1, 2, 3, 500_000),
        zoned_clock=time(1, 2, 3, tzinfo=UTC),
        naive=datetime.fromisoformat("2026-12-01T12:00:00"),
        instant=datetime(2026, 12, 1, 14, 0, 0, 120_000, timezone(timedelta(hours=2))),
        bytes=b"\x00\xff",
        status=Status.OPEN,
        grade=Grade.LOW,
        document={"a": [1.5, None]},
        numbers=[2, -1],
        duration=timedelta(seconds=90.5),
        micros=timedelta(seconds=90.5),
        host="10.0.0.1",
        address="10.0.0.1",
        network="10.0.0.0/8",
        card="08:00:2B:01:02:03",
    )
    specimen = await Specimen.objects.get(id=1)
    specimen.title = "b"
    await specimen.save()
    await Specimen.objects.filter(id=1).update(flag=False)
    try:
        await Specimen.objects.filter(id=1).update(span=postgres.Range(1, 5))
    except ValidationError:
        pass
    else:
        sys.exit("hare-orm captured a range; compare its form, and update the manual")
    await Specimen.objects.filter(id=1).delete()


async def write_leaflet() -> None:
    await Leaflet.objects.create(id=1, title="A", body="")
    await Leaflet.objects.filter(id=1).update(body="first", title="B")
    leaflet = await Leaflet.objects.get(id=1)
    await leaflet.save()
    leaflet.body = "second"
    await leaflet.save()
    await leaflet.delete()


async def main(url: str) -> None:
    # hare-orm accepts only the long form of the scheme.
    url = url.replace("postgres://", "postgresql://", 1)
    await Hare.init(HareConfig.from_db_url(url, {"shop": [__name__]}))
    try:
        await Hare.generate_schemas()
        await write_specimen()
        await write_leaflet()
        events = Event.objects.all().order_by("sequence")
        print(json.dumps(await events.values("topic", "ordering_key", "headers", "payload")))
    finally:
        await Hare.close_connections()


asyncio.run(main(sys.argv[1]))
