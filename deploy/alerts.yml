# Alerts by symptom. Each fires once per cluster, however many nodes or disks are affected, so that a rack failure causes
# a few notifications and not hundreds. `critical`: data or service is at risk now. `warning`: investigate today.
# Tests: alerts.test.yml. Metric names and labels: docs/reference/metrics.md.

groups:
  - name: holdfast-data
    rules:
      - alert: HoldfastChunksLost
        expr: max by (job) (holdfast_chunks{state="lost"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} chunks have no readable replica'
          description: 'Reads of their objects fail until a disk with a replica returns. "holdfast fsck" lists the objects.'
          runbook: docs/operating/nodes.md#node-down

      - alert: HoldfastLastCopies
        expr: max by (job) (holdfast_chunks{state="last-copy"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} chunks have had only one replica, or no spare member in their stripe, for 5 minutes'
          description: 'One more disk failure can lose them. Repair copies them first, so it is probably blocked.'
          runbook: docs/operating/nodes.md#node-down

      - alert: HoldfastChunksInOneZone
        expr: max by (job) (holdfast_chunks_single_zone) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} chunks have been in one zone only for 15 minutes'
          description: 'A failure of that zone would lose data. Repair starts when another zone is up and has free space.'
          runbook: docs/operating/nodes.md#placement

      # With fewer than three machines, a quorum always depends on one of them.
      - alert: HoldfastCannotLoseMachine
        expr: |
          max by (job) (holdfast_can_lose{domain="machine", part="all"}) == 0
          and count by (job) (max by (job, machine) (holdfast_machine_up)) >= 3
          unless on (job) holdfast_machine_down == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'For 30 minutes, the loss of one machine would have lost data or stopped the cluster'
          description: '"holdfast status --details" shows under "can lose" whether the data or the metadata is the cause.'
          runbook: docs/operating/nodes.md#what-the-cluster-can-lose

      - alert: HoldfastChunksOnOneMachine
        expr: max by (job) (holdfast_chunks_single_machine) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} chunks have depended on one machine for 15 minutes'
          description: 'A failure of that machine would lose data. Repair needs another machine that is up and has free space.'
          runbook: docs/operating/repair.md#spreading-data

      - alert: HoldfastRepairStuck
        expr: |
          sum by (job) (max by (job, state) (holdfast_chunks{state=~"last-copy|at-risk|degraded"})) > 0
            unless on (job) sum by (job) (increase(holdfast_repair_chunks_total[15m])) > 0
            unless on (job) holdfast_node_up{mode="maintenance"} == 0
            unless on (job) (
              holdfast_repair_parked_chunks{reason="no-target"} > 0 and on (job) holdfast_machine_down{role="storage"} == 1
            )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} chunks are under-replicated and repair makes no progress'
          description: >-
            No chunk was copied for 15 minutes or more.
            {{ range printf "holdfast_repair_held{job=%q} > 0" .Labels.job | query | sortByLabel "hold" }}Hold: {{ .Labels.hold }}. {{ end -}}
            {{ range printf "holdfast_repair_parked_chunks{job=%q} > 0" .Labels.job | query | sortByLabel "reason" }}{{ .Value }} chunks are blocked: {{ .Labels.reason }}. {{ end }}
          runbook: docs/operating/repair.md

      - alert: HoldfastCorruptionFound
        expr: sum by (job) (increase(holdfast_corrupt_replicas_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Corrupt replicas were found'
          description: >-
            No client received corrupt data. Repair replaces the replicas from verified ones. Disks:
            {{ range printf "increase(holdfast_corrupt_replicas_total{job=%q}[1h]) > 0" .Labels.job | query | sortByLabel "instance" }}{{ .Labels.path }} of {{ .Labels.instance }}. {{ end }}
          runbook: docs/operating/disks.md#corruption

      - alert: HoldfastScrubBehind
        expr: max by (job) (holdfast_scrub_debt_seconds) > 86400
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: 'The scrub is {{ $value | humanizeDuration }} behind schedule'
          description: 'Corruption is detected late. The disks are too busy, or --scrub-rate-max is too low.'
          runbook: docs/operating/disks.md#scrub

  - name: holdfast-nodes
    rules:
      - alert: HoldfastNoLeader
        expr: sum by (job) (holdfast_raft_is_leader) < 1 or absent(holdfast_raft_is_leader)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: 'There is no meta leader: writes and new reads fail'
          description: 'A majority of the meta nodes must run and reach each other. Acknowledged data is safe.'
          runbook: docs/operating/metadata.md#meta-nodes-down

      # It replaces the alerts for the machine's processes, so it waits no longer than any of them.
      - alert: HoldfastMachineDown
        expr: count by (job) (max by (job, machine) (holdfast_machine_down) == 1) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} machines are down'
          description: 'Down: {{ range printf "max by (machine) (holdfast_machine_down{job=%q}) == 1" .Labels.job | query | sortByLabel "machine" }}{{ .Labels.machine }} {{ end }}'
          runbook: docs/operating/nodes.md#machine-down

      - alert: HoldfastMetaNodeDown
        expr: |
          count by (job) (
            max by (job, peer) (holdfast_raft_peer_reachable) == 0
              unless on (job, peer) label_replace(holdfast_machine_down{role="meta"} == 1, "peer", "$1", "id", "(.*)")
          ) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} meta nodes do not answer the leader'
          description: 'Unreachable: {{ range printf "holdfast_raft_peer_reachable{job=%q} == 0" .Labels.job | query | sortByLabel "peer" }}{{ .Labels.peer }} {{ end }}'
          runbook: docs/operating/metadata.md#meta-nodes-down

      - alert: HoldfastMetaDiverged
        expr: max by (job) (holdfast_raft_diverged_peers) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} meta nodes have diverged from the leader'
          description: 'A bad disk or bad memory has corrupted the state of a node. "holdfast status" names the nodes.'
          runbook: docs/operating/metadata.md#replacement

      - alert: HoldfastMetaSpaceLow
        expr: max by (job) (holdfast_meta_space_low) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of a meta node is almost full'
          description: 'New objects are refused while that node is the leader; deletes still work. Free space on its filesystem.'
          runbook: docs/operating/disks.md#full-disks

      - alert: HoldfastStorageNodeDown
        expr: |
          count by (job) (
            max by (job, node) (holdfast_node_up{mode=~"active|draining"}) == 0
              unless on (job, node) label_replace(holdfast_machine_down{role="storage"} == 1, "node", "$1", "id", "(.*)")
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} storage nodes are down'
          description: 'Down: {{ range printf "holdfast_node_up{job=%q} == 0" .Labels.job | query | sortByLabel "node" }}{{ .Labels.node }} ({{ .Labels.zone }}) {{ end }}'
          runbook: docs/operating/nodes.md#node-down

      - alert: HoldfastClockOff
        expr: |
          max by (job) (abs(
            holdfast_clock_timestamp_seconds - timestamp(holdfast_clock_timestamp_seconds)
              - on (job) group_left ()
            quantile by (job) (0.5, holdfast_clock_timestamp_seconds - timestamp(holdfast_clock_timestamp_seconds))
          )) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The clock of a node is {{ $value | humanizeDuration }} off'
          description: 'Data is safe. The node may refuse valid certificates and S3 signatures.'
          runbook: docs/operating/clocks.md#a-wrong-clock
      - alert: HoldfastClockUnconfirmed
        expr: max by (job) (holdfast_clock_unconfirmed) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'A clock has jumped, and the new time is not confirmed'
          description: 'Data is safe. Lifecycle expiry and the end of locks may be late.'
          runbook: docs/operating/clocks.md#an-unconfirmed-time

      - alert: HoldfastVolumeStalled
        expr: max by (job) (holdfast_volumes_stalled) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} attached volumes have made no progress for a minute'
          description: 'Their guests hang or get errors. "holdfast status" names the volumes and their machines.'
          runbook: docs/operating/recover.md#a-stalled-volume

      - alert: HoldfastTaskFailing
        expr: sum by (job) (max by (job, state) (holdfast_tasks_needing_attention)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} background tasks keep failing, are stalled or have stopped'
          description: '"holdfast tasks --problems" names their machines and their last errors.'
          runbook: docs/operating/tasks.md#a-task-needs-attention

  - name: holdfast-disks
    rules:
      - alert: HoldfastSpaceLow
        expr: max by (job, part) (holdfast_space_warning) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The space for {{ $labels.part }} is low, or lasts less than 30 days'
          description: '"holdfast status" names the machines and the days left.'
          runbook: docs/operating/space.md#warnings

      - alert: HoldfastDisksFailing
        expr: count by (job) (holdfast_disk_state{state!="ok"} > 0) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} disks are failing'
          description: >-
            {{ range printf "holdfast_disk_state{state!=\"ok\",job=%q} > 0" .Labels.job | query | sortByLabel "instance" -}}
            {{ .Labels.path }} of {{ .Labels.instance }} is {{ .Labels.state }}. {{ end }}
          runbook: docs/operating/disks.md#disk-failures

      - alert: HoldfastDisksFull
        expr: count by (job) (holdfast_disk_available_bytes / holdfast_disk_capacity_bytes < 0.1) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} disks have less than 10 % free space'
          description: 'Full disks accept no new chunks. When too few disks have space, puts fail with NO_SPACE and repair has no target. "holdfast status --details" shows how much is reclaimable.'
          runbook: docs/operating/disks.md#full-disks

      - alert: HoldfastSpaceHeld
        expr: sum by (job) (holdfast_reclaimable_bytes{claim="held"}) > sum by (job) (holdfast_available_bytes)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Deleted data that cannot be reclaimed takes more space than is free'
          description: 'Held deletes and a --gc-grace that was set never yield. Resume the deletes, or lower or remove the option.'
          runbook: docs/operating/disks.md#full-disks

      - alert: HoldfastBackupStale
        expr: max by (job) (holdfast_backup_stale) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The metadata backup is stale, or too few machines have a recent one'
          description: 'The loss of all meta nodes would lose every change since the last backup. "holdfast status --details" gives its age.'
          runbook: docs/operating/backup.md#stale-backups

      - alert: HoldfastRescueUnproven
        expr: max by (job) (holdfast_rescue_problem) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'The weekly rehearsal of an export has failed, is skipped or is overdue'
          description: 'The disks alone may not give the files back. "holdfast status" gives the cause.'
          runbook: docs/operating/rescue.md#after-a-failure

      - alert: HoldfastBackupGivenUp
        expr: max by (job) (holdfast_backup_given_up_timestamp_seconds) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Data that the newest metadata backup needs was reclaimed for lack of space'
          description: 'A restore would lose objects and volumes that have changed since. Take a new backup.'
          runbook: docs/operating/backup.md#what-a-backup-keeps

  - name: holdfast-clients
    rules:
      - alert: HoldfastNodeAddressWrong
        expr: max by (job) (holdfast_node_address_problems) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} storage nodes advertise a wrong address'
          description: 'Clients cannot write to these nodes or read from them. "holdfast status" names the addresses.'
          runbook: docs/operating/nodes.md#addresses

      - alert: HoldfastPutsRefused
        expr: max by (job) (holdfast_puts_refused) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'New objects are refused: too few nodes or zones are writable'
          description: 'Reads still work. "holdfast status" gives the reason.'
          runbook: docs/operating/nodes.md#placement

      - alert: HoldfastClientsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, operation, le) (rate(holdfast_chunk_seconds_bucket[5m]))) > 1
            or label_replace(
              histogram_quantile(0.99, sum by (job, le) (rate(holdfast_meta_call_seconds_bucket{call="commit"}[5m]))) > 1,
              "operation", "commit", "", ""
            )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The p99 latency of {{ $labels.operation }} is {{ $value | humanizeDuration }}'
          description: 'For put and get, check the storage nodes and their disks. For commit, check the meta nodes and their disks.'
          runbook: docs/operating/monitoring.md#slow-clients

      - alert: HoldfastClientsFailing
        expr: |
          sum by (job) (rate(holdfast_chunk_failures_total{code=~"CORRUPT|DISK_FAILED|INTERNAL|IO|NO_SPACE|OVERLOADED|TIMEOUT"}[5m]))
            / sum by (job) (rate(holdfast_chunk_seconds_count[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of client requests to storage nodes fail'
          description: >-
            Clients retry on other replicas, so applications may not have noticed. Codes:
            {{ range printf "sum by (code) (rate(holdfast_chunk_failures_total{job=%q}[5m])) > 0" .Labels.job | query | sortByLabel "code" }}{{ .Labels.code }} {{ end }}
          runbook: docs/operating/monitoring.md#slow-clients

  - name: holdfast-security
    rules:
      - alert: HoldfastCertificateExpiring
        # The second part is for nodes of an older release, which export no warning time.
        expr: |
          count by (job) (count by (job, instance) (
            holdfast_certificate_warning_timestamp_seconds < time()
            or (holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
              unless on (job, instance) holdfast_certificate_warning_timestamp_seconds)
          )) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A certificate or CA of {{ $value }} nodes or services expires soon'
          description: >-
            Connections are refused from its expiry. Affected:
            {{ range printf "count by (instance, certificate) (holdfast_certificate_warning_timestamp_seconds{job=%q} < time())" .Labels.job | query | sortByLabel "instance" }}{{ .Labels.instance }} ({{ .Labels.certificate }}) {{ end }}
          runbook: docs/operating/securing.md#expiring-certificates

      - alert: HoldfastCertificateExpired
        expr: count by (job) (count by (job, instance) (holdfast_certificate_expiry_timestamp_seconds < time())) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'A certificate or CA of {{ $value }} nodes or services has expired'
          description: 'Connections that depend on it are refused. Replace the files, which are reloaded without a restart.'
          runbook: docs/operating/securing.md#expiring-certificates

      - alert: HoldfastSecurityPermissive
        expr: count by (job) (holdfast_security_mode{mode="permissive"} > 0) > 0
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} nodes have been in security mode permissive for a day'
          description: 'Callers without credentials may still do everything. "holdfast security status" lists them.'
          runbook: docs/operating/processes.md#require-credentials

      - alert: HoldfastAccessDenied
        expr: sum by (job) (rate(holdfast_access_denied_total[5m])) > 0.1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Calls have been denied for 15 minutes'
          description: 'A node or a client has a bad credential or lacks a right, or someone is guessing. The audit log names the caller.'
          runbook: docs/operating/securing.md#refused-nodes-and-clients

  - name: holdfast-s3
    rules:
      # A target with the label `machine` is left to HoldfastMachineDown, unless no gateway is up.
      - alert: HoldfastGatewayDown
        expr: |
          count by (job) (
            (up{service="s3"} == 0 or holdfast_s3_ready == 0)
              unless on (job, machine) (holdfast_machine_down == 1 and on (job) holdfast_gateway_up == 1)
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} S3 gateways have been down or not ready for 5 minutes'
          description: 'Their clients fail unless a load balancer avoids them. /readyz of a running gateway gives the reason.'
          runbook: docs/operating/monitoring.md#failing-gateways

      - alert: HoldfastGatewayLost
        expr: |
          max by (job, gateway) (holdfast_gateway_up) == 0
            unless on (job, gateway) label_replace(holdfast_machine_down{role="gateway"} == 1, "gateway", "$1", "id", "(.*)")
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The meta leader has had no heartbeat from S3 gateway {{ $labels.gateway }} for a minute'
          description: 'Restart it. If it was replaced under another id, run "holdfast gateway forget ID".'
          runbook: docs/operating/monitoring.md#failing-gateways

      - alert: HoldfastGatewayErrors
        expr: |
          sum by (job) (
            rate(holdfast_s3_requests_total{status=~"5..",status!="501"}[5m])
              or -rate(holdfast_s3_throttled_requests_total[5m])
          )
            / sum by (job) (rate(holdfast_s3_requests_total[5m])) > 0.05
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'More than 5% of S3 requests have failed on the server for 10 minutes'
          description: 'The S3 dashboard shows the error codes. "holdfast status" shows whether the cluster is the cause.'
          runbook: docs/operating/monitoring.md#failing-gateways

  - name: holdfast-replication
    rules:
      - alert: HoldfastReplicationStalled
        expr: count by (job) (max by (job, kind, name) (holdfast_replication_state{state=~"broken|held|waiting"})) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} replication rules or webhooks have delivered nothing for 5 minutes'
          description: >-
            "holdfast status" gives the cause.
            {{ range printf "holdfast_replication_state{state=~\"broken|held|waiting\",job=%q}" .Labels.job | query | sortByLabel "name" }}{{ .Labels.name }} is {{ .Labels.state }}. {{ end }}
          runbook: docs/operating/monitoring.md#replication-and-webhooks

      # The lag of a first copy is the age of the bucket. Stalled rules and parked changes have their own alerts.
      - alert: HoldfastReplicationBehind
        expr: |
          max by (job) (
            holdfast_replication_lag_seconds > 300
              and on (job, kind, name) holdfast_replication_state{state=~"following|switching"}
              unless on (job, kind, name) holdfast_replication_parked_changes > 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A replication rule or webhook is {{ $value | humanizeDuration }} behind'
          description: 'The loss of this site would lose these changes. The link or the rate limit is too slow for the writes.'
          runbook: docs/operating/monitoring.md#replication-and-webhooks

      - alert: HoldfastReplicationParked
        expr: |
          sum by (job) (max by (job, kind, name) (
            holdfast_replication_parked_changes unless on (job, kind, name) holdfast_replication_state{state="paused"}
          )) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} changes have been parked for 15 minutes'
          description: 'They cannot be delivered. "holdfast replication status" lists them with their reasons.'
          runbook: docs/operating/monitoring.md#replication-and-webhooks

      - alert: HoldfastArchiveProblem
        expr: max by (job, name, code) (holdfast_archive_problem) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Archive {{ $labels.name }} reports {{ $labels.code }}'
          description: 'A restore may fail, or lack recent changes. "holdfast archive status" gives the cause.'
          runbook: docs/operating/archive.md#when-an-alert-arrives

      - alert: HoldfastArchiveRemoved
        expr: max by (job) (holdfast_archives) < max by (job) (max_over_time(holdfast_archives[1h]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'An archive was removed'
          description: 'It gets no more points. The audit log names the user.'
          runbook: docs/operating/archive.md#when-an-alert-arrives
