"""A writer with redis-py's Sentinel client: see server/tests/server/failover.rs."""

import os
import threading
import time

import redis

password = os.environ["PASSWORD"]
addresses = (address.split(":") for address in os.environ["SENTINELS"].split())
sentinel = redis.Sentinel(
    [(host, int(port)) for host, port in addresses],
    sentinel_kwargs={"password": password, "socket_timeout": 1, "retry": None},
    password=password,
)
client = sentinel.master_for("shop")


def write(loop: int) -> None:
    while True:
        try:
            value = str(client.incr(f"redis-py:{loop}"))
        except redis.RedisError:
            value = "error"
        os.write(1, f"{loop} {value}\n".encode())
        time.sleep(0.02)


for number in range(4):
    threading.Thread(target=write, args=[number]).start()
