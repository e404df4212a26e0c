"""Writes through redis-py's Sentinel client after each line of its input. NODES has the URLs of three nodes."""

import os
import sys
import time
from urllib.parse import urlparse

import redis

nodes = [("127.0.0.1", urlparse(url).port) for url in os.environ["NODES"].split()]
sentinel = redis.Sentinel(
    nodes, sentinel_kwargs={"password": "word", "retry": None}, password="word"
)
client = sentinel.master_for("libraries")
for _ in sys.stdin:
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        try:
            client.set("written", 1)
        except redis.RedisError:
            time.sleep(0.05)
        else:
            print("written", flush=True)
            break
    else:
        sys.exit("no write succeeds")
