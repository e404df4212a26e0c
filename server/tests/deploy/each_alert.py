"""Prints tests for `promtool test rules`: each alert fires for its fault, and none on a healthy cluster."""

import json
import re
from pathlib import Path

RULES = Path(__file__).resolve().parents[2] / "deploy/alerts.yml"
GIB = 1 << 30
DAY = 86_400
SCRAPE_INTERVALS = [15, 60]
# In seconds. Each change begins at START, and the alerts count until END.
START = 300
END = 1_380

LEADS = 'quorate_role{role="leader"}'
ELECTED = 'quorate_changes_of_role_total{to="leader"}'
APPLIED = 'quorate_index{kind="applied"}'
CLOSED = 'quorate_closed_clients_total{reason="memory"}'
SYNCS_IN_51_MS = 'quorate_sync_seconds_bucket{le="0.0512"}'
SYNCS_IN_102_MS = 'quorate_sync_seconds_bucket{le="0.1024"}'


def step(before, after, at=START):
    return lambda now: before if now < at else after


def rises(per_second=1, seconds=END):
    return lambda now: per_second * min(max(now - START, 0), seconds)


def steady(now):
    return now


def stalls(now):
    return min(now, START)


# A value is a number, or a function of the time. The sizes are those of the manual's smallest disk for 10 GiB.
FOLLOWER = {
    "up": 1,
    LEADS: 0,
    ELECTED: 0,
    APPLIED: steady,
    CLOSED: 0,
    SYNCS_IN_51_MS: steady,
    SYNCS_IN_102_MS: steady,
    'quorate_sync_seconds_bucket{le="0.2048"}': steady,
    'quorate_sync_seconds_bucket{le="+Inf"}': steady,
    "quorate_members": 3,
    "quorate_unreachable_members": 0,
    "quorate_unanswered_commands_total": 0,
    "quorate_data_bytes": 10 * GIB,
    "quorate_max_memory_bytes": 12 * GIB,
    "quorate_directory_free_bytes": 10.3 * GIB,
    "quorate_disk_lacking_bytes": 0,
    "quorate_commit_obstacle": 0,
    "quorate_damaged_files": 0,
    "quorate_snapshot_lost": 0,
    "quorate_damages_total": 0,
    "quorate_snapshots_failed_total": 0,
    "quorate_old_copies": 0,
    "quorate_state_differs": 0,
    "quorate_pauses_total": 0,
    "quorate_clock_difference_seconds": 0.01,
    "quorate_wrong_passwords_total": 0,
    "quorate_certificate_expiry_timestamp_seconds": 365 * DAY,
    "quorate_clients_certificate_expiry_timestamp_seconds": 365 * DAY,
    "quorate_authority_certificate_expiry_timestamp_seconds": 3_650 * DAY,
}
CLUSTER = {"a": FOLLOWER | {LEADS: 1}, "b": FOLLOWER, "c": FOLLOWER}

# What changes at which node.
HEALTHY = {
    "nothing happens": {},
    "there is no limit of memory": {"a": {"quorate_max_memory_bytes": 0}},
    "one election fails some commands": {"a": {"quorate_unanswered_commands_total": rises(seconds=5)}},
    "syncs take 60 ms": {"a": {SYNCS_IN_51_MS: stalls}},
    "the next leader is scraped a minute later": {"a": {LEADS: step(1, 0)}, "b": {LEADS: step(0, 1, at=START + 60)}},
    "an upgrade moves the leader three times": {node: {ELECTED: step(0, 1)} for node in CLUSTER},
}
FAULTS = [
    ("NoLeader", {"a": {LEADS: step(1, 0)}}),
    ("NodeDown", {"b": {"up": step(1, 0)}}),
    ("MemberMissing", {"a": {"quorate_unreachable_members": step(0, 1)}}),
    ("MemberMissing", {"b": {"quorate_members": step(3, "stale")}}),
    ("ClusterMissing", {node: {"up": step(1, "stale")} for node in CLUSTER}),
    ("ClientsClosed", {"a": {CLOSED: step(0, 1)}}),
    ("CommandsUnanswered", {"a": {"quorate_unanswered_commands_total": rises(seconds=330)}}),
    ("DiskTooSmall", {"a": {"quorate_disk_lacking_bytes": step(0, GIB)}}),
    ("LeaderCannotCommit", {"a": {"quorate_commit_obstacle": step(0, 1)}}),
    ("DamageNotRepaired", {"a": {"quorate_damaged_files": step(0, 1)}}),
    ("DamageNotRepaired", {"b": {"quorate_snapshot_lost": step(0, 1)}}),
    ("DamageFound", {"a": {"quorate_damages_total": step(0, 1)}}),
    ("DamageFound", {"a": {"quorate_damages_total": 1}}),
    ("MemoryNearlyFull", {"a": {"quorate_data_bytes": step(10 * GIB, 11 * GIB)}}),
    ("FrequentElections", {node: {ELECTED: step(0, 2)} for node in "ab"}),
    ("NodeBehind", {"b": {APPLIED: stalls}}),
    ("SlowDisk", {"a": {SYNCS_IN_51_MS: stalls, SYNCS_IN_102_MS: stalls}}),
    ("SnapshotsFail", {"a": {"quorate_snapshots_failed_total": step(0, 1)}}),
    ("OldCopy", {"a": {"quorate_old_copies": step(0, 1)}}),
    ("StateDiffers", {"b": {"quorate_state_differs": step(0, 1)}}),
    ("Pauses", {"a": {"quorate_pauses_total": step(0, 4)}}),
    ("ClocksDiffer", {"b": {"quorate_clock_difference_seconds": step(0, -2)}}),
    ("WrongPasswords", {"a": {"quorate_wrong_passwords_total": rises(per_second=2)}}),
    ("CertificateExpires", {"a": {"quorate_certificate_expiry_timestamp_seconds": 13 * DAY}}),
    ("AuthorityExpires", {"a": {"quorate_authority_certificate_expiry_timestamp_seconds": 59 * DAY}}),
    ("ClientsCertificateExpires", {"a": {"quorate_clients_certificate_expiry_timestamp_seconds": 13 * DAY}}),
]


def series(job, node, metric, value, interval):
    name, _, labels = metric.rstrip("}").partition("{")
    samples = [value(now) if callable(value) else value for now in range(0, END + 1, interval)]
    return {"series": f'{name}{{job="{job}",instance="{node}",{labels}}}', "values": " ".join(map(str, samples))}


def cluster(job, changes, interval):
    for node, metrics in CLUSTER.items():
        for metric, value in (metrics | changes.get(node, {})).items():
            yield series(job, node, metric, value, interval)


def all_cases(interval):
    """Each case is a cluster with a job of its own. One test for all is much faster than one for each."""
    inputs = []
    for name, changes in HEALTHY.items():
        inputs += cluster(f"quorate: {name}", changes, interval)

    expected = []
    for number, (alert, changes) in enumerate(FAULTS):
        job = f"quorate: fault {number}"
        inputs += cluster(job, changes, interval)
        expected.append({"labels": f'{{alertname="Quorate{alert}",job="{job}"}}', "value": 1})

    ever_fired = 'group by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[1h]))'
    return {
        "name": f"a scrape every {interval} s",
        "interval": f"{interval}s",
        "input_series": inputs,
        "promql_expr_test": [{"expr": ever_fired, "eval_time": f"{END}s", "exp_samples": expected}],
    }


def main():
    untested = set(re.findall(r"alert: Quorate(\w+)", RULES.read_text())) - {alert for alert, _ in FAULTS}
    assert not untested, f"add a fault for {untested}"

    tests = [all_cases(interval) for interval in SCRAPE_INTERVALS]

    # As in production, rules are also evaluated between two scrapes.
    print(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": "25s", "tests": tests}))


if __name__ == "__main__":
    main()
