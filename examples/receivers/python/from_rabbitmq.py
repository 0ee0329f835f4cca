import asyncio
import json
import os

import aio_pika
from inbox import connect, handle


async def main():
    db = connect(os.environ["DATABASE"])
    connection = await aio_pika.connect_robust(os.environ["RABBITMQ_URL"])
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=100)
    # By default, RabbitMQ 4 drops a message after 20 redeliveries, and every restart causes one.
    arguments = {"x-queue-type": "quorum", "x-delivery-limit": 2**31 - 1}
    queue = await channel.declare_queue(os.environ["QUEUE"], durable=True, arguments=arguments)
    async with queue.iterator() as messages:
        async for message in messages:
            async with message.process(requeue=True):  # ack on success, requeue on error
                handle(db, message.message_id, json.loads(message.body))


asyncio.run(main())
