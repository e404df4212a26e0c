# Tests of server/deploy/alerts.yml, for `promtool test rules`. Each lists all alerts that fire.
rule_files: [../../deploy/alerts.yml]
tests:
  - name: a restart, a removal and closings that need no operator raise nothing
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1+0x30}
      - {series: 'quorate_members{job="quorate", instance="a"}', values: 3+0x9 2+0x20}
      - {series: 'quorate_members{job="quorate", instance="b"}', values: 3 3 stale _ 3+0x5 2+0x20}
      - {series: 'quorate_members{job="quorate", instance="c"}', values: 3+0x9 0+0x5 stale}
      - {series: 'quorate_unreachable_members{job="quorate", instance="a"}', values: 0 0 1 1 0+0x26}
      - {series: 'quorate_closed_clients_total{job="quorate", instance="a", reason="protocol"}', values: 0+1x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  - name: an evicted pod is no target any more
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1+0x30}
      - {series: 'quorate_members{job="quorate", instance="a"}', values: 3+0x30}
      - {series: 'quorate_members{job="quorate", instance="b"}', values: 3+0x30}
      - {series: 'quorate_members{job="quorate", instance="c"}', values: 3 3 stale}
      - {series: 'quorate_members{job="quorate", instance="not-added"}', values: 0+0x30}
    promql_expr_test:
      - expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateMemberMissing", job="quorate"}', value: 1}]

  - name: Prometheus reaches a member that a peer does not reach
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1+0x30}
      - {series: 'quorate_unreachable_members{job="quorate", instance="a"}', values: 0 0 1+0x28}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateMemberMissing", job="quorate"}', value: 1}]

  - name: one of two clusters loses all its targets
    interval: 1m
    input_series:
      - {series: 'up{job="quorate-shop", instance="a"}', values: 1 1 stale}
      - {series: 'up{job="quorate-mail", instance="b"}', values: 1+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: [{labels: '{alertname="QuorateClusterMissing", job="quorate-shop"}', value: 1}]

  - name: no cluster was ever scraped
    interval: 1m
    input_series:
      - {series: 'up{job="other", instance="a"}', values: 1+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{labels: '{alertname="QuorateClusterMissing"}', value: 1}]

  - name: a node closes a client for lack of memory
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1+0x30}
      - {series: 'quorate_closed_clients_total{job="quorate", instance="a", reason="memory"}', values: 0 0 1+0x28}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{labels: '{alertname="QuorateClientsClosed", job="quorate"}', value: 1}]
      - {expr: *firing, eval_time: 30m, exp_samples: []}
