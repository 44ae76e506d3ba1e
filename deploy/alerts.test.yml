# Tests of alerts.yml: "promtool test rules deploy/alerts.test.yml". Each test lists every alert that fires, so that one
# failure causes one notification.

rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: 'healthy: nothing fires'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="full"}'
        values: '100+0x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="last-copy"}'
        values: '0+0x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="lost"}'
        values: '0+0x60'
      - series: 'holdfast_node_up{job="holdfast",instance="m1",node="s1",zone="a",mode="active"}'
        values: '1+0x60'
      - series: 'holdfast_puts_refused{job="holdfast",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_raft_peer_reachable{job="holdfast",instance="m1",peer="m2"}'
        values: '1+0x60'
      - series: 'holdfast_raft_diverged_peers{job="holdfast",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_meta_space_low{job="holdfast",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_disk_state{job="holdfast",instance="s1",path="/a",state="ok"}'
        values: '1+0x60'
      - series: 'holdfast_disk_state{job="holdfast",instance="s1",path="/a",state="failed"}'
        values: '0+0x60'
      - series: 'holdfast_disk_available_bytes{job="holdfast",instance="s1",path="/a"}'
        values: '50+0x60'
      - series: 'holdfast_disk_capacity_bytes{job="holdfast",instance="s1",path="/a"}'
        values: '100+0x60'
      - series: 'holdfast_corrupt_replicas_total{job="holdfast",instance="s1",path="/a"}'
        values: '0+0x60'
      - series: 'holdfast_scrub_debt_seconds{job="holdfast",instance="s1",path="/a"}'
        values: '0+0x60'
      - series: 'holdfast_chunk_seconds_bucket{job="holdfast",instance="s1",operation="put",le="0.1"}'
        values: '0+600x60'
      - series: 'holdfast_chunk_seconds_bucket{job="holdfast",instance="s1",operation="put",le="+Inf"}'
        values: '0+600x60'
      - series: 'holdfast_chunk_seconds_count{job="holdfast",instance="s1",operation="put"}'
        values: '0+600x60'
      - series: 'holdfast_chunk_failures_total{job="holdfast",instance="s1",code="TIMEOUT"}'
        values: '0+1x60'
      - series: 'holdfast_clock_timestamp_seconds{job="holdfast",instance="m1"}'
        values: '0+60x60'
      - series: 'holdfast_clock_timestamp_seconds{job="holdfast",instance="s1"}'
        values: '1+60x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 60m

  - name: 'a node is lost, and its replicas are rebuilt within minutes: one alert, after 5 minutes'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_node_up{job="holdfast",instance="m1",node="s1",zone="a",mode="active"}'
        values: '1 0+0x60'
      - series: 'holdfast_node_up{job="holdfast",instance="m1",node="s2",zone="b",mode="active"}'
        values: '1+0x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="degraded"}'
        values: '0 90 60 30 0+0x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="last-copy"}'
        values: '0 5 0+0x60'
      - series: 'holdfast_repair_chunks_total{job="holdfast",instance="m1"}'
        values: '0 0 35 65 95+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastStorageNodeDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 60m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastStorageNodeDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a machine of three dies: one alert, after a minute'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="meta",id="m2"}'
        values: '0 1+0x60'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="storage",id="s2"}'
        values: '0 1+0x60'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="gateway",id="g2"}'
        values: '0 1+0x60'
      - series: 'holdfast_gateway_up{job="holdfast",gateway="g2"}'
        values: '1 0+0x60'
      - series: 'up{job="holdfast",instance="g2",service="s3",machine="b"}'
        values: '1 0+0x60'
      - series: 'holdfast_gateway_up{job="holdfast",gateway="g1"}'
        values: '1+0x60'
      - series: 'holdfast_raft_peer_reachable{job="holdfast",peer="m2"}'
        values: '1 0+0x60'
      - series: 'holdfast_node_up{job="holdfast",node="s2",mode="active"}'
        values: '1 0+0x60'
      - series: 'holdfast_machine_up{job="holdfast",machine="a"}'
        values: '1+0x60'
      - series: 'holdfast_machine_up{job="holdfast",machine="b"}'
        values: '1 0+0x60'
      - series: 'holdfast_machine_up{job="holdfast",machine="c"}'
        values: '1+0x60'
      - series: 'holdfast_can_lose{job="holdfast",domain="machine",part="all"}'
        values: '1 0+0x60'
      - series: 'holdfast_chunks{job="holdfast",state="degraded"}'
        values: '0 90+0x60'
      - series: 'holdfast_repair_parked_chunks{job="holdfast",reason="no-target"}'
        values: '0 90+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastMachineDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 60m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastMachineDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a dead machine hides neither a failure elsewhere nor the loss of the last gateway'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="meta",id="m2"}'
        values: '0 1+0x60'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="storage",id="s2"}'
        values: '0 1+0x60'
      - series: 'holdfast_machine_down{job="holdfast",machine="b",role="gateway",id="g2"}'
        values: '0 1+0x60'
      - series: 'holdfast_gateway_up{job="holdfast",gateway="g2"}'
        values: '1 0+0x60'
      - series: 'up{job="holdfast",instance="g2",service="s3",machine="b"}'
        values: '1 0+0x60'
      - series: 'holdfast_raft_peer_reachable{job="holdfast",peer="m3"}'
        values: '1 0+0x60'
      - series: 'holdfast_node_up{job="holdfast",node="s3",mode="active"}'
        values: '1 0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastMachineDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastMetaNodeDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastStorageNodeDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastGatewayDown", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'a node is down for maintenance: nothing fires'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_node_up{job="holdfast",instance="m1",node="s1",zone="a",mode="maintenance"}'
        values: '0+0x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="degraded"}'
        values: '90+0x60'
      - series: 'holdfast_repair_chunks_total{job="holdfast",instance="m1"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 60m

  - name: 'chunks without a replica, across a leader change'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="lost"}'
        values: '0 3 _x60'
      - series: 'holdfast_chunks{job="holdfast",instance="m2",state="lost"}'
        values: '_ _ 3+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastChunksLost", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'chunks stay at one replica'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="last-copy"}'
        values: '2+0x60'
      - series: 'holdfast_repair_chunks_total{job="holdfast",instance="m1"}'
        values: '0+10x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastLastCopies", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 60m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastLastCopies", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'chunks stay in one zone'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks_single_zone{job="holdfast",instance="m1"}'
        values: '311+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastChunksInOneZone", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'chunks stay on one machine'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks_single_machine{job="holdfast",instance="m1"}'
        values: '311+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastChunksOnOneMachine", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'repair makes no progress'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunks{job="holdfast",instance="m1",state="degraded"}'
        values: '7+0x60'
      - series: 'holdfast_repair_chunks_total{job="holdfast",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_repair_held{job="holdfast",instance="m1",hold="storm"}'
        values: '1+0x60'
      - series: 'holdfast_repair_parked_chunks{job="holdfast",instance="m1",reason="no-target"}'
        values: '4+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastRepairStuck", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastRepairStuck
        eval_time: 16m
        exp_alerts:
          - exp_labels:
              job: holdfast
              severity: warning
            exp_annotations:
              summary: 7 chunks are under-replicated and repair makes no progress
              description: 'No chunk was copied for 15 minutes or more. Hold: storm. 4 chunks are blocked: no-target. '
              runbook: docs/operating/repair.md

  - name: 'a disk returns corrupt data; the alert ends an hour later'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_corrupt_replicas_total{job="holdfast",instance="s1",path="/a"}'
        values: '0 0 1+0x120'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 3m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastCorruptionFound", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 70m

  - name: 'the scrub is two days late'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_scrub_debt_seconds{job="holdfast",instance="s1",path="/a"}'
        values: '172800+0x400'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5h
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6h
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastScrubBehind", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'no leader'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1 0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastNoLeader", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'no meta node can be scraped'
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastNoLeader", alertstate="firing", severity="critical"}'
            value: 1

  - name: 'a meta node is unreachable'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_raft_peer_reachable{job="holdfast",instance="m1",peer="m2"}'
        values: '0+0x60'
      - series: 'holdfast_raft_peer_reachable{job="holdfast",instance="m1",peer="m3"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastMetaNodeDown", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a meta node has diverged, and another is low on space'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_raft_diverged_peers{job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_meta_space_low{job="holdfast",instance="m2"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 0m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastMetaDiverged", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastMetaSpaceLow", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'a clock is 20 seconds ahead of the others; that of Prometheus is 100 behind all'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_clock_timestamp_seconds{job="holdfast",instance="m1"}'
        values: '100+60x60'
      - series: 'holdfast_clock_timestamp_seconds{job="holdfast",instance="m2"}'
        values: '100+60x60'
      - series: 'holdfast_clock_timestamp_seconds{job="holdfast",instance="s1"}'
        values: '120+60x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastClockOff", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a jump of the clock stays unconfirmed'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x30'
      - series: 'holdfast_clock_unconfirmed{job="holdfast",instance="m1"}'
        values: '1+0x30'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastClockUnconfirmed", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'two disks fail, a third is full'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_disk_state{job="holdfast",instance="s1",path="/a",state="failed"}'
        values: '1+0x60'
      - series: 'holdfast_disk_state{job="holdfast",instance="s2",path="/a",state="read-only"}'
        values: '1+0x60'
      - series: 'holdfast_disk_available_bytes{job="holdfast",instance="s3",path="/a"}'
        values: '9+0x60'
      - series: 'holdfast_disk_capacity_bytes{job="holdfast",instance="s3",path="/a"}'
        values: '100+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastDisksFailing", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastDisksFailing", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastDisksFull", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
    alert_rule_test:
      - alertname: HoldfastDisksFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              job: holdfast
              severity: warning
            exp_annotations:
              summary: 2 disks are failing
              description: '/a of s1 is failed. /a of s2 is read-only. '
              runbook: docs/operating/disks.md#disk-failures

  - name: 'clients wait 2 seconds for puts and commits'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunk_seconds_bucket{job="holdfast",instance="s1",operation="put",le="1"}'
        values: '0+0x60'
      - series: 'holdfast_chunk_seconds_bucket{job="holdfast",instance="s1",operation="put",le="2.5"}'
        values: '0+600x60'
      - series: 'holdfast_chunk_seconds_bucket{job="holdfast",instance="s1",operation="put",le="+Inf"}'
        values: '0+600x60'
      - series: 'holdfast_meta_call_seconds_bucket{job="holdfast",instance="m1",call="commit",le="1"}'
        values: '0+0x60'
      - series: 'holdfast_meta_call_seconds_bucket{job="holdfast",instance="m1",call="commit",le="2.5"}'
        values: '0+600x60'
      - series: 'holdfast_meta_call_seconds_bucket{job="holdfast",instance="m1",call="commit",le="+Inf"}'
        values: '0+600x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastClientsSlow", alertstate="firing", job="holdfast", operation="commit", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastClientsSlow", alertstate="firing", job="holdfast", operation="put", severity="warning"}'
            value: 1

  - name: 'one put in twenty fails; gets of missing chunks are not failures'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_chunk_seconds_count{job="holdfast",instance="s1",operation="put"}'
        values: '0+600x60'
      - series: 'holdfast_chunk_failures_total{job="holdfast",instance="s1",code="NO_SPACE"}'
        values: '0+30x60'
      - series: 'holdfast_chunk_failures_total{job="holdfast",instance="s1",code="NOT_FOUND"}'
        values: '0+900x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastClientsFailing", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'the minimum number of replicas cannot be met'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_puts_refused{job="holdfast",instance="m1"}'
        values: '0+0x4 1+0x20'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastPutsRefused", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'nodes advertise a wrong address'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_node_address_problems{job="holdfast",instance="m1"}'
        values: '0+0x4 3+0x20'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastNodeAddressWrong", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'two certificates have less than 14 days left from minute 11'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="m1"}'
        values: '1210200+0x60'
      - series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="s1"}'
        values: '1210200+0x60'
      - series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="s2"}'
        values: '31536000+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastCertificateExpiring", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a certificate of one hour is reported in its last quarter, and as critical once it has expired'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="g1"}'
        values: '3600+0x90'
      - series: 'holdfast_certificate_warning_timestamp_seconds{job="holdfast",instance="g1",certificate="https"}'
        values: '2700+0x90'
      - series: 'holdfast_certificate_warning_timestamp_seconds{job="holdfast",instance="g1",certificate="ca"}'
        values: '31536000+0x90'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 50m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 51m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastCertificateExpiring", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing", severity="critical"}
        eval_time: 62m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastCertificateExpired", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'the move to required was left unfinished'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x1600'
      - series: 'holdfast_security_mode{job="holdfast",instance="m1",mode="permissive"}'
        values: '1+0x1600'
      - series: 'holdfast_security_mode{job="holdfast",instance="s1",mode="permissive"}'
        values: '1+0x1600'
      - series: 'holdfast_security_mode{job="holdfast",instance="s1",mode="required"}'
        values: '0+0x1600'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 23h59m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 24h
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastSecurityPermissive", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a client keeps calling with a revoked key'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_access_denied_total{job="holdfast",instance="m1",code="UNAUTHENTICATED"}'
        values: '0+0x9 60+60x40'
      - series: 'holdfast_access_denied_total{job="holdfast",instance="m1",code="PERMISSION_DENIED"}'
        values: '0+1x50'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 24m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastAccessDenied", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a gateway dies'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'up{job="holdfast",instance="g1",service="s3"}'
        values: '1+0x9 0+0x20'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastGatewayDown", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'the leader loses one of two gateways, which is then forgotten'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_gateway_up{job="holdfast",instance="m1",gateway="g1",address="http://a:7480",version="1.0.0"}'
        values: '1+0x30'
      - series: 'holdfast_gateway_up{job="holdfast",instance="m1",gateway="g2",address="http://b:7480",version="1.0.0"}'
        values: '1+0x9 0+0x4 stale'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastGatewayLost", alertstate="firing", job="holdfast", gateway="g2", severity="warning"}'
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m

  - name: 'a gateway loses its cluster'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_s3_ready{job="holdfast",instance="g1"}'
        values: '1+0x9 0+0x20'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastGatewayDown", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'S3 requests fail on the server; 404 and 501 do not count'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="200"}'
        values: '0+60x60'
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="404"}'
        values: '0+60x60'
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="501"}'
        values: '0+60x60'
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="503"}'
        values: '0+0x19 60+60x40'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 29m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 32m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastGatewayErrors", alertstate="firing", job="holdfast", severity="critical"}'
            value: 1

  - name: 'a user exceeds its request limit'
    interval: 1m
    input_series:
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="200"}'
        values: '0+60x60'
      - series: 'holdfast_s3_requests_total{job="holdfast",instance="g1",operation="GetObject",status="503"}'
        values: '0+600x60'
      - series: 'holdfast_s3_throttled_requests_total{job="holdfast",instance="g1"}'
        values: '0+600x60'
    promql_expr_test:
      - expr: ALERTS{alertname="HoldfastGatewayErrors"}
        eval_time: 32m

  - name: 'the link to the second site breaks, and then the replicator dies'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="following"}'
        values: '1+0x9 stale'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="broken"}'
        values: '_x10 1 1 1 stale'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="waiting"}'
        values: '_x13 1+0x30'
      - series: 'holdfast_replication_lag_seconds{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '0+0x9 600+60x40'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastReplicationStalled", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a replication rule falls behind'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="following"}'
        values: '1+0x60'
      - series: 'holdfast_replication_lag_seconds{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '0+40x60'
      - series: 'holdfast_replication_parked_changes{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 13m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastReplicationBehind", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a change stays parked'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="following"}'
        values: '1+0x60'
      - series: 'holdfast_replication_lag_seconds{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '0+60x60'
      - series: 'holdfast_replication_parked_changes{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastReplicationParked", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'an archive is late'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_archive_problem{job="holdfast",instance="m1",name="main",code="ARCHIVE_LATE"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastArchiveProblem", name="main", code="ARCHIVE_LATE", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'an archive is removed'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_archives{job="holdfast",instance="m1"}'
        values: '1+0x9 0+0x50'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastArchiveRemoved", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: 'a paused rule and a first copy raise nothing'
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x400'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="photos",state="paused"}'
        values: '1+0x60'
      - series: 'holdfast_replication_lag_seconds{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '900+60x60'
      - series: 'holdfast_replication_parked_changes{job="holdfast",instance="m1",kind="replication",name="photos"}'
        values: '1+0x60'
      - series: 'holdfast_replication_state{job="holdfast",instance="m1",kind="replication",name="logs",state="copying"}'
        values: '1+0x60'
      - series: 'holdfast_replication_lag_seconds{job="holdfast",instance="m1",kind="replication",name="logs"}'
        values: '900+60x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m

  - name: a cluster of three machines that cannot lose one, and a cluster of one machine
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_can_lose{domain="machine",part="all",job="holdfast",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_machine_up{machine="a",job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_machine_up{machine="b",job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_machine_up{machine="c",job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_raft_is_leader{job="small",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_can_lose{domain="machine",part="all",job="small",instance="m1"}'
        values: '0+0x60'
      - series: 'holdfast_machine_up{machine="a",job="small",instance="m1"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 29m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastCannotLoseMachine", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: a backup that is stale for a moment, and then for long
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_backup_stale{job="holdfast",instance="m1"}'
        values: '1+0x9 0+0x9 1+0x40'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastBackupStale", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: an export that stays unproven
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x90'
      - series: 'holdfast_rescue_problem{job="holdfast",instance="m1"}'
        values: '1+0x90'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 50m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 70m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastRescueUnproven", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: held space and a backup that was given up
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_available_bytes{job="holdfast",instance="m1"}'
        values: '20+0x60'
      - series: 'holdfast_reclaimable_bytes{job="holdfast",instance="m1",claim="grace"}'
        values: '50+0x60'
      - series: 'holdfast_reclaimable_bytes{job="holdfast",instance="m1",claim="held"}'
        values: '0+0x19 30+0x40'
      - series: 'holdfast_backup_given_up_timestamp_seconds{job="holdfast",instance="m1"}'
        values: '0+0x19 1200+0x40'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastSpaceHeld", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastBackupGivenUp", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1

  - name: a failing task, and little space for the metadata
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x60'
      - series: 'holdfast_tasks_needing_attention{job="holdfast",instance="m1",state="failing"}'
        values: '0+0x19 1+0x40'
      - series: 'holdfast_space_warning{job="holdfast",instance="m1",part="data"}'
        values: '0+0x60'
      - series: 'holdfast_space_warning{job="holdfast",instance="m1",part="metadata"}'
        values: '0+0x19 1+0x40'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 23m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastTaskFailing", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="HoldfastSpaceLow", alertstate="firing", job="holdfast", part="metadata", severity="warning"}'
            value: 1

  - name: a stalled volume
    interval: 1m
    input_series:
      - series: 'holdfast_raft_is_leader{job="holdfast",instance="m1"}'
        values: '1+0x30'
      - series: 'holdfast_volumes_stalled{job="holdfast",instance="m1"}'
        values: '0+0x19 2+0x10'
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 18m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 22m
        exp_samples:
          - labels: 'ALERTS{alertname="HoldfastVolumeStalled", alertstate="firing", job="holdfast", severity="warning"}'
            value: 1
