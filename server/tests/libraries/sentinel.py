"""Uses redis-py's Sentinel client. NODES has the URLs of three nodes.

After each line of its input, it writes, and then publishes until its subscriber hears that line.
"""

import contextlib
import os
import sys
import time
from collections.abc import Callable
from functools import partial
from urllib.parse import urlparse

import redis

nodes = [("127.0.0.1", urlparse(url).port) for url in os.environ["NODES"].split()]
sentinel = redis.Sentinel(
    nodes, sentinel_kwargs={"password": "word", "retry": None}, password="word"
)
client = sentinel.master_for("libraries")
subscriber = client.pubsub(ignore_subscribe_messages=True)


def insist(attempt: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with contextlib.suppress(redis.RedisError):
            if attempt():
                return
        time.sleep(0.05)
    sys.exit("no attempt succeeds")


def is_heard(text: bytes) -> bool:
    if not subscriber.subscribed:
        subscriber.subscribe("python")
    client.publish("python", text)
    messages = iter(partial(subscriber.get_message, timeout=0.05), None)
    return any(message["data"] == text for message in messages)


for line in sys.stdin:
    insist(partial(client.set, "written", 1))
    print("written", flush=True)
    insist(partial(is_heard, line.encode()))
    print("heard", flush=True)
