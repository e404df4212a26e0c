"""Celery keeps its results at one node, and a caller at another node hears of them. NODES has three URLs."""

import os
import threading
import unittest

from celery import Celery
from celery.contrib.testing.worker import start_worker
from redis import Redis

NODES = os.environ["NODES"].split()


class Results(unittest.TestCase):
    def test_a_caller_hears_of_a_result_and_of_a_failure(self) -> None:
        worker, caller = (
            Celery(broker="memory://", backend=url) for url in NODES[:2]
        )
        worker.conf.broker_transport_options = {"polling_interval": 0.05}
        node, may_run = Redis.from_url(NODES[1]), threading.Event()

        @worker.task(name="divide")
        def divide(one: int, other: int) -> float:
            may_run.wait(120)
            return one / other

        with start_worker(worker, perform_ping_check=False):
            good, bad = (caller.send_task("divide", (6, it)) for it in (3, 0))

            def release() -> None:
                if node.pubsub_channels(f"*{good.id}"):
                    may_run.set()

            # The task ends only after the caller has found no result, and waits for a message.
            self.assertEqual(good.get(timeout=120, on_interval=release), 2)
            self.assertRaises(ZeroDivisionError, bad.get, timeout=120)
        self.assertGreater(node.ttl(f"celery-task-meta-{good.id}"), 0)


unittest.main()
