"""Benchmarks the outbox of hare-orm, and prints the measured time in seconds.

Usage:
    hare_orm.py URL create
    hare_orm.py URL drain EVENTS BATCH_SIZE
    hare_orm.py URL end-to-end EVENTS BATCH_SIZE WRITERS WARM_UP_EVENTS
"""

import asyncio
import sys
import time
from datetime import timedelta

from hare import Hare, HareConfig
from hare.contrib.outbox import InProcessWakeup, OutboxDelivery, OutboxEvent, OutboxRelay
from hare.transactions import Transactions

TOPIC = "library.loan.updated"
PAYLOAD = {"before": None, "after": "x" * 170}
# How long the relay may take to deliver and delete the events after the last commit.
TIME_LIMIT_SECONDS = 120


class Event(OutboxEvent):
    class Meta(OutboxEvent.Meta):
        abstract = False
        table = "hare_orm"


class Receiver(OutboxDelivery):
    """Accepts every event immediately, and sets `has_all` when it has the expected number."""

    def __init__(self):
        self.missing = 0
        self.has_all = asyncio.Event()

    def expect(self, events):
        self.missing = events
        self.has_all.clear()

    async def deliver(self, event):
        raise NotImplementedError("the relay delivers batches")

    async def deliver_batch(self, events, *, concurrency, timeout_seconds):
        self.missing -= len(events)
        if self.missing <= 0:
            self.has_all.set()
        return [None] * len(events)


async def create():
    """Creates the outbox table. Measures nothing."""
    await Hare.generate_schemas()
    return 0


async def drain(events, batch_size):
    """Returns the time that a relay takes to deliver the events in the table."""
    receiver = Receiver()
    receiver.expect(events)
    start = time.perf_counter()
    async with OutboxRelay(Event, receiver, batch_size=batch_size):
        await receiver.has_all.wait()
    return time.perf_counter() - start


async def end_to_end(events, batch_size, writers, warm_up_events):
    """Returns the time from the first `enqueue` until all events are delivered and deleted."""
    receiver = Receiver()
    wakeup = InProcessWakeup()
    relay = OutboxRelay(Event, receiver, batch_size=batch_size, wakeup=wakeup)

    async def write(numbers):
        for _ in numbers:
            async with Transactions.atomic():
                await Event.enqueue(TOPIC, PAYLOAD, wakeup=wakeup)

    async def process(count):
        receiver.expect(count)
        await asyncio.gather(*(write(range(first, count, writers)) for first in range(writers)))
        async with asyncio.timeout(TIME_LIMIT_SECONDS):
            await receiver.has_all.wait()
            # The relay never deletes events by itself.
            left = count - await relay.cleanup_published(timedelta(0))
            while left > 0:
                await asyncio.sleep(0.002)
                left -= await relay.cleanup_published(timedelta(0))

    async with relay:
        await process(warm_up_events)
        start = time.perf_counter()
        await process(events)
        return time.perf_counter() - start


COMMANDS = {"create": create, "drain": drain, "end-to-end": end_to_end}


async def main(url, command, *arguments):
    await Hare.init(HareConfig.from_db_url(url, {"models": [__name__]}))
    print(await COMMANDS[command](*map(int, arguments)))
    await Hare.close_connections()


asyncio.run(main(*sys.argv[1:]))
