# Alert rules for Prometheus. Scrape each cluster's nodes at --monitor, in a job whose name begins with "quorate".
# Scrape at least once a minute. docs/operate/recover.md has the remedies.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: sum by (job) (quorate_role{role="leader"}) == 0
        # After a transfer, a whole scrape interval can pass until Prometheus sees the new leader.
        for: 75s
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.job }} has no leader, so it serves no client" }
      - alert: QuorateNodeDown
        expr: up{job=~"quorate.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} does not answer" }
      - alert: QuorateMemberMissing
        # An evicted pod is no target, so `up` does not show it.
        expr: >
          count by (job) (quorate_members > 0) < max by (job) (quorate_members)
          or max by (job) (quorate_unreachable_members) > 0
        for: 3m
        labels: { severity: critical }
        annotations: { summary: "A member of {{ $labels.job }} is gone or cut off: see quorate status" }
      - alert: QuorateClusterMissing
        # Beside other clusters, a missing one is remembered for a day.
        expr: >
          (max by (job) (max_over_time(up{job=~"quorate.*"}[1d])) unless on (job) up{job=~"quorate.*"})
          or on () absent(up{job=~"quorate.*"})
        for: 2m
        labels: { severity: critical }
        annotations: { summary: 'Prometheus finds no node of {{ or $labels.job "any Quorate cluster" }}' }
      - alert: QuorateClientsClosed
        expr: increase(quorate_closed_clients_total{reason=~"memory|too_many_clients|missed_message"}[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} closes connections of clients: {{ $labels.reason }}" }
      - alert: QuorateCommandsUnanswered
        # The range needs two scrapes. `for` is longer than the range, so one election raises nothing.
        expr: increase(quorate_unanswered_commands_total[3m]) > 0
        for: 4m
        labels: { severity: critical }
        annotations: { summary: "Clients of {{ $labels.instance }} get TRYAGAIN or UNKNOWN" }
      - alert: QuorateDiskTooSmall
        expr: quorate_disk_lacking_bytes > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The disk of {{ $labels.instance }} is too small for its data" }
      - alert: QuorateLeaderCannotCommit
        expr: quorate_commit_obstacle > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} leads and cannot commit: `quorate status` says why" }
      - alert: QuorateDamageNotRepaired
        expr: quorate_damaged_files > 0 or quorate_snapshot_lost > 0
        for: 10m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has damaged files that it has not repaired" }
      - alert: QuorateDamageFound
        # The second half is for damage that a start has found.
        expr: increase(quorate_damages_total[1h]) > 0 or (quorate_damages_total > 0 unless quorate_damages_total offset 1h)
        labels: { severity: warning }
        annotations: { summary: "Files of {{ $labels.instance }} were damaged or removed: check its disk" }
      - alert: QuorateMemoryNearlyFull
        expr: quorate_data_bytes / (quorate_max_memory_bytes > 0) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The data of {{ $labels.instance }} nears --max-memory" }
      - alert: QuorateFrequentElections
        # An upgrade of three nodes can move the leader three times, which `increase` extrapolates to more.
        expr: sum by (job) (increase(quorate_changes_of_role_total{to="leader"}[1h])) >= 4
        labels: { severity: warning }
        annotations: { summary: "The leader of {{ $labels.job }} changes often" }
      - alert: QuorateNodeBehind
        expr: >
          quorate_index{kind="applied"}
          < on (job) group_left max by (job) (quorate_index{kind="applied"} offset 2m)
        for: 3m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} is more than two minutes behind" }
      - alert: QuorateSlowDisk
        # The threshold is the end of a bucket. Within a bucket, syncs of 60 ms would count as 102 ms.
        expr: histogram_quantile(0.99, rate(quorate_sync_seconds_bucket[5m])) > 0.1024
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The disk of {{ $labels.instance }} needs more than 100 ms for a sync" }
      - alert: QuorateSnapshotsFail
        expr: increase(quorate_snapshots_failed_total[15m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} cannot write snapshots, so its log grows" }
      - alert: QuorateOldCopy
        expr: quorate_old_copies > 0
        labels: { severity: critical }
        annotations: { summary: "A member runs on an old copy of its directory: see quorate status" }
      - alert: QuorateStateDiffers
        expr: quorate_state_differs > 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has other keys than its peers, and refuses clients: see quorate status" }
      - alert: QuoratePauses
        expr: increase(quorate_pauses_total[10m]) > 3
        labels: { severity: warning }
        annotations: { summary: "The process of {{ $labels.instance }} often does not get to run" }
      - alert: QuorateClocksDiffer
        expr: abs(quorate_clock_difference_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The clock of {{ $labels.instance }} differs from the leader's" }
      - alert: QuorateWrongPasswords
        expr: rate(quorate_wrong_passwords_total[5m]) > 1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} gets many wrong passwords" }
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations: { summary: "The certificate of {{ $labels.instance }} expires within two weeks" }
      - alert: QuorateAuthorityExpires
        expr: quorate_authority_certificate_expiry_timestamp_seconds - time() < 60 * 86400
        labels: { severity: warning }
        annotations: { summary: "A certificate of the authority at {{ $labels.instance }} expires within 60 days" }
      - alert: QuorateClientsCertificateExpires
        expr: quorate_clients_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations: { summary: "The certificate for clients at {{ $labels.instance }} expires within two weeks" }
