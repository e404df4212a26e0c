"""Upgrades the last release's pods, and updates them beside sick, replaced and crashed pods, and stale DNS.

See `.ci/kubernetes`.
"""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from platform_under_test import (
    PASSWORD,
    PODS,
    Kubelet,
    api,
    passes,
    run,
    start_control_plane,
    until,
)

SET = "/apis/apps/v1/namespaces/default/statefulsets/quorate"
BUDGET = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/quorate"


class CheckedKubelet(Kubelet):
    """Writes once while each pod is away."""

    is_down = False
    writes = 0
    client_flags = ""

    def redis(self, address: str, command: str) -> str:
        return run(f"REDISCLI_AUTH={PASSWORD} redis-cli {self.client_flags} -h {address} {command}").strip()

    def terminate(self, name: str) -> None:
        super().terminate(name)
        if self.is_down:
            return
        address = next(pod.address for pod in self.pods.values() if pod.is_ready)
        reply = self.redis(address, "incr deletions")
        self.writes += 1
        assert reply == str(self.writes), f"no write without {name}: {reply}"


kubelet = CheckedKubelet()


def wait_for_healthy(count: int) -> None:
    kubelet.until(
        f"{count} of 3 pods are ready",
        lambda: len(kubelet.pods) == 3 and api("GET", BUDGET)["status"]["currentHealthy"] == count,
    )


def set_image(tag: str) -> None:
    run(f"kubectl set image statefulset/quorate quorate=quorate:{tag}")
    generation = api("GET", SET)["metadata"]["generation"]
    kubelet.until(
        "the controller has acted",
        lambda: api("GET", SET)["status"]["observedGeneration"] == generation,
    )
    kubelet.step()


def roll_out(timeout: int, meanwhile: Callable[[], None] = lambda: None) -> tuple[int, list[str]]:
    """The exit code of the script, and the pods that were deleted while it ran."""
    before = len(kubelet.deleted)
    script = subprocess.Popen("quorate-rollout", env={**os.environ, "ROLLOUT_TIMEOUT": str(timeout)})
    meanwhile()
    kubelet.until("the script ends", lambda: script.poll() is not None)
    return script.returncode, kubelet.deleted[before:]


def may_drain(name: str) -> bool:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    return api("POST", f"{PODS}/{name}/eviction?dryRun=All", eviction) is not None


def in_pod(name: str, command: str) -> bool:
    words = ["kubectl", "--namespace", "default", "exec", name, "--", *command.split()]
    return subprocess.call(words) == 0


def the_last_release_upgrades_pod_by_pod(released: str, manifests: str) -> None:
    """The cluster has no TLS yet."""
    edits = "s/quorate:local/quorate:released/; /QUORATE_TRUST_NODE_NETWORK/s/# //"
    run(f"sed '{edits}' {released} | kubectl apply --filename -")
    wait_for_healthy(3)
    run(f"kubectl apply --filename {manifests}")
    run("kubectl set env statefulset/quorate QUORATE_TRUST_NODE_NETWORK=true QUORATE_ALLOW_UNENCRYPTED_CLIENTS=true")
    assert roll_out(timeout=120) == (0, ["quorate-0", "quorate-1", "quorate-2"])


def a_full_stop_turns_tls_on() -> None:
    run(
        "quorate-certify shop-4f1c09 && kubectl create secret generic quorate-authority"
        " --from-file shop-4f1c09/authority.pem --from-file shop-4f1c09/authority.key"
    )
    run("kubectl set env statefulset/quorate QUORATE_TRUST_NODE_NETWORK- QUORATE_ALLOW_UNENCRYPTED_CLIENTS-")
    run("cp shop-4f1c09/authority.pem trusted.pem")
    kubelet.client_flags = "--tls --cacert trusted.pem"
    set_image("secure")
    kubelet.is_down = True
    before = len(kubelet.deleted)
    run("kubectl delete pod --selector app=quorate --wait=false")
    kubelet.until("all pods are gone", lambda: len(kubelet.deleted) == before + 3)
    kubelet.until("all pods are ready", lambda: sum(pod.is_ready for pod in kubelet.pods.values()) == 3)
    kubelet.is_down = False
    assert all("listening with TLS" in Path(f"{name}.log").read_text() for name in kubelet.pods)


def the_authority_changes_in_three_steps() -> None:
    run("quorate-certify next && cat next/authority.pem >>trusted.pem")
    old, new = "shop-4f1c09/authority", "next/authority"
    for step, trusted in enumerate([[old, new], [new, old], [new]]):
        Path("authority.pem").write_text("".join(Path(f"{it}.pem").read_text() for it in trusted))
        run(
            "kubectl create secret generic quorate-authority --dry-run=client --output yaml"
            f" --from-file authority.pem --from-file {trusted[0]}.key | kubectl replace --filename -"
        )
        wait_for_healthy(3)
        set_image(f"authority-{step}")
        assert roll_out(timeout=120) == (0, ["quorate-0", "quorate-1", "quorate-2"])


def a_wrong_setting_of_may_stop_evicts_nothing() -> None:
    wait_for_healthy(3)
    set_image("unasked")
    variables = Path("quorate-0.variables")
    right = variables.read_text()
    variables.write_text(f"{right}export QUORATE_TIMEOUT=soon\n")
    # The test would give up long before this timeout.
    assert roll_out(timeout=3600) == (1, [])
    variables.write_text(right)


def a_sick_pod_keeps_the_ready_ones() -> None:
    wait_for_healthy(3)
    assert may_drain("quorate-2")
    before = len(kubelet.deleted)
    kubelet.broken.add("quorate-1")
    run("kubectl delete pod quorate-1 --wait=false")
    kubelet.until("the pod is gone", lambda: kubelet.deleted[before:])
    wait_for_healthy(2)
    set_image("bad")
    assert kubelet.deleted[before:] == ["quorate-1"]
    assert not may_drain("quorate-2")
    assert roll_out(timeout=5) == (1, ["quorate-1"])
    kubelet.broken.clear()
    set_image("good")
    assert roll_out(timeout=120) == (0, ["quorate-1", "quorate-0", "quorate-2"])


def an_up_to_date_successor_stays() -> None:
    """Somebody else deletes quorate-0 after the script has decided to evict it."""
    wait_for_healthy(3)
    set_image("raced")
    hold = Path("hold")
    held = Path("held")
    hold.touch()

    def replace_the_pod() -> None:
        kubelet.until("the script wants to evict", held.exists)
        run("kubectl delete pod quorate-0 --wait=false")
        kubelet.until("the pod is gone", lambda: "quorate-0" not in kubelet.pods)
        kubelet.until("it has a successor", lambda: "quorate-0" in kubelet.pods)
        hold.unlink()
        # The kubelet pauses. If the successor were ready, even a refused eviction could use up the budget.
        until("the eviction has its answer", lambda: not held.exists())

    outcome = roll_out(timeout=120, meanwhile=replace_the_pod)
    assert outcome == (0, ["quorate-0", "quorate-1", "quorate-2"]), outcome


def stale_dns_keeps_the_leader() -> None:
    """The new quorate-0 reaches the leader, but quorate-2 does not find it."""
    wait_for_healthy(3)
    kubelet.until("quorate-1 leads", lambda: in_pod("quorate-1", "quorate transfer 2"))
    kubelet.stale.add("quorate-2")
    set_image("next")
    assert roll_out(timeout=15) == (1, ["quorate-0"])
    kubelet.until("quorate-0 serves", lambda: passes(kubelet.pods["quorate-0"].address, "/ready"))
    wait_for_healthy(2)
    assert not may_drain("quorate-1")
    assert not in_pod("quorate-1", "quorate may-stop")
    kubelet.stale.clear()
    assert roll_out(timeout=120) == (0, ["quorate-1", "quorate-2"])
    assert roll_out(timeout=120) == (0, [])


def a_voter_that_is_needed_stays_although_it_is_not_ready() -> None:
    """The probe of quorate-1 fails, although its node serves. Then quorate-2 crashes."""
    wait_for_healthy(3)
    kubelet.unready.add("quorate-1")
    kubelet.crash("quorate-2")
    wait_for_healthy(1)
    kubelet.broken.add("quorate-2")
    set_image("hopeless")
    kubelet.until("two nodes serve", lambda: passes(kubelet.pods["quorate-1"].address, "/ready"))
    assert roll_out(timeout=10) == (1, ["quorate-2"])
    # A pod that kubectl cannot enter may serve all the same.
    unreachable = Path("quorate-1.unreachable")
    unreachable.touch()
    assert roll_out(timeout=5) == (1, [])
    unreachable.unlink()
    kubelet.broken.clear()
    kubelet.unready.clear()
    set_image("mended")
    assert roll_out(timeout=120) == (0, ["quorate-2", "quorate-0", "quorate-1"])


def a_cluster_without_a_majority_returns(crashing: list[str]) -> None:
    wait_for_healthy(3)
    kubelet.is_down = True
    for name in crashing:
        kubelet.crash(name)
    wait_for_healthy(0)
    set_image(f"repaired-{len(crashing)}")
    code, evicted = roll_out(timeout=120)
    assert (code, sorted(evicted)) == (0, sorted(kubelet.pods))
    kubelet.is_down = False
    address = kubelet.pods["quorate-0"].address
    assert kubelet.redis(address, "get deletions") == str(kubelet.writes)


def pods_without_their_volumes_wait_for_init() -> None:
    wait_for_healthy(3)
    kubelet.is_down = True
    run("kubectl scale statefulset quorate --replicas=0")
    kubelet.until("all pods are gone", lambda: not kubelet.pods)
    run("mkdir lost && mv data-quorate-* lost && kubectl scale statefulset quorate --replicas=3")

    kubelet.until("all nodes run", lambda: sum(passes(pod.address, "/metrics") for pod in kubelet.pods.values()) == 3)
    for pod in kubelet.pods.values():
        assert passes(pod.address, "/health") and not passes(pod.address, "/ready")
        assert "check its mount" in kubelet.redis(pod.address, "get deletions")

    kubelet.until("the cluster is founded", lambda: in_pod("quorate-1", "quorate init"))
    wait_for_healthy(3)
    assert kubelet.redis(kubelet.pods["quorate-0"].address, "dbsize") == "0"


start_control_plane()
the_last_release_upgrades_pod_by_pod(*sys.argv[1:])
a_full_stop_turns_tls_on()
the_authority_changes_in_three_steps()
a_wrong_setting_of_may_stop_evicts_nothing()
a_sick_pod_keeps_the_ready_ones()
an_up_to_date_successor_stays()
stale_dns_keeps_the_leader()
a_voter_that_is_needed_stays_although_it_is_not_ready()
a_cluster_without_a_majority_returns(["quorate-0", "quorate-1", "quorate-2"])
a_cluster_without_a_majority_returns(["quorate-0", "quorate-2"])
pods_without_their_volumes_wait_for_init()
print(f"The cluster took a write during each of {kubelet.writes} deletions, and returned after two outages.")
