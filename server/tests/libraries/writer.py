"""A writer with redis-py's Sentinel client: see server/tests/server/failover.rs."""

import itertools
import os
import threading
import time

import redis

password = os.environ["PASSWORD"]
addresses = [address.split(":") for address in os.environ["SENTINELS"].split()]
reads = itertools.count(1)


def read(replica: redis.Redis, key: str) -> int:
    replica.get(key)
    return next(reads)


LOOPS = [
    redis.Redis.incr,
    lambda client, key: client.pipeline(transaction=False).incr(key).eval("return 1", 0).execute()[0],
    lambda client, key: client.pipeline().incr(key).get(key).execute()[0],
    lambda client, key: client.eval("return redis.call('incr', KEYS[1])", 1, key),
    read,
]


def repeat(loop: int) -> None:
    # A `Sentinel` reorders its addresses without a lock, and loses some if threads share it.
    sentinel = redis.Sentinel(
        [(host, int(port)) for host, port in addresses],
        sentinel_kwargs={"password": password, "socket_timeout": 1, "retry": None},
        password=password,
    )
    client = sentinel.slave_for("shop") if LOOPS[loop] is read else sentinel.master_for("shop")
    while True:
        try:
            value = str(LOOPS[loop](client, f"redis-py:{loop}"))
        except redis.RedisError:
            value = "error"
        os.write(1, f"{loop} {value}\n".encode())
        time.sleep(0.005)


for number in range(len(LOOPS)):
    threading.Thread(target=repeat, args=[number]).start()
