# What a person has to know of a cluster, by symptom: one alert for a cluster however many nodes or disks it is about, so that a
# rack that fails is a few messages and not hundreds. `critical`: data or service is at stake now; `warning`: look today.
# Tests of each: alerts.test.yml. Names and labels: docs/operating/metrics.md.

groups:
  - name: holdfast-data
    rules:
      - alert: HoldfastChunksLost
        expr: max by (job) (holdfast_chunks{state="lost"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} chunks have no copy that can be read'
          description: 'Reads of their objects fail until a disk that holds them is back. "holdfast fsck" names the objects.'
          runbook: docs/operating/lose-a-node.md

      - alert: HoldfastLastCopies
        expr: max by (job) (holdfast_chunks{state="last-copy"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} chunks have had one copy left for 5 minutes'
          description: 'One more disk may lose them. They are copied first, at once: when they stay, something is in the way of it.'
          runbook: docs/operating/lose-a-node.md

      - alert: HoldfastChunksInOneZone
        expr: max by (job) (holdfast_chunks_single_zone) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} chunks have been in one zone only for 15 minutes'
          description: 'A failure of that zone would lose data. Repair starts when another zone is up and has free space.'
          runbook: docs/operating/placement.md

      - alert: HoldfastRepairStuck
        expr: |
          sum by (job) (max by (job, state) (holdfast_chunks{state=~"last-copy|at-risk|degraded"})) > 0
            unless on (job) sum by (job) (increase(holdfast_repair_chunks_total[15m])) > 0
            unless on (job) holdfast_node_up{mode="maintenance"} == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} chunks are short of copies and nothing is copied'
          description: >-
            No chunk was copied for 15 minutes or more.
            {{ range printf "holdfast_repair_held{job=%q} > 0" .Labels.job | query | sortByLabel "hold" }}It is held: {{ .Labels.hold }}. {{ end -}}
            {{ range printf "holdfast_repair_parked_chunks{job=%q} > 0" .Labels.job | query | sortByLabel "reason" }}{{ .Value }} chunks wait: {{ .Labels.reason }}. {{ end }}
          runbook: docs/operating/repair.md

      - alert: HoldfastCorruptionFound
        expr: sum by (job) (increase(holdfast_corrupt_replicas_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Disks gave back other bytes than they were given'
          description: >-
            No reader got them, and the copies are replaced from verified ones. Disks:
            {{ range printf "increase(holdfast_corrupt_replicas_total{job=%q}[1h]) > 0" .Labels.job | query | sortByLabel "instance" }}{{ .Labels.path }} of {{ .Labels.instance }}. {{ end }}
          runbook: docs/operating/corruption.md

      - alert: HoldfastScrubBehind
        expr: max by (job) (holdfast_scrub_debt_seconds) > 86400
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: 'Disks are read and verified {{ $value | humanizeDuration }} later than planned'
          description: 'Damage is found later than it should be. The disks are too busy, or --scrub-rate-max is too low.'
          runbook: docs/operating/corruption.md

  - name: holdfast-nodes
    rules:
      - alert: HoldfastNoLeader
        expr: sum by (job) (holdfast_raft_is_leader) < 1 or absent(holdfast_raft_is_leader)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: 'No meta node leads: writes and new reads fail'
          description: 'A majority of the meta nodes must run and reach each other. What was acknowledged is safe.'
          runbook: docs/operating/lose-meta.md

      - alert: HoldfastMetaNodeDown
        expr: count by (job) (max by (job, peer) (holdfast_raft_peer_reachable) == 0) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} meta nodes do not answer the leader'
          description: 'Silent: {{ range printf "holdfast_raft_peer_reachable{job=%q} == 0" .Labels.job | query | sortByLabel "peer" }}{{ .Labels.peer }} {{ end }}'
          runbook: docs/operating/lose-meta.md

      - alert: HoldfastMetaDiverged
        expr: max by (job) (holdfast_raft_diverged_peers) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} meta nodes hold another state than the leader'
          description: 'One of them is wrong: a bad disk or bad memory. "holdfast status" names it.'
          runbook: docs/operating/replace-a-meta-node.md

      - alert: HoldfastMetaSpaceLow
        expr: max by (job) (holdfast_meta_space_low) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of a meta node is almost full'
          description: 'New objects are refused when that node leads; deletes are taken. Make room on its filesystem.'
          runbook: docs/operating/full-disk.md

      - alert: HoldfastStorageNodeDown
        expr: count by (job) (max by (job, node) (holdfast_node_up{mode=~"active|draining"}) == 0) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} storage nodes are down'
          description: 'Down: {{ range printf "holdfast_node_up{job=%q} == 0" .Labels.job | query | sortByLabel "node" }}{{ .Labels.node }} ({{ .Labels.zone }}) {{ end }}'
          runbook: docs/operating/lose-a-node.md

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
          description: 'Data is safe. Leases and sessions may end early or late, and timelines of incidents are wrong.'
          runbook: docs/operating/clocks.md

  - name: holdfast-disks
    rules:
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
          runbook: docs/operating/replace-a-disk.md

      - alert: HoldfastDisksFull
        expr: count by (job) (holdfast_disk_available_bytes / holdfast_disk_capacity_bytes < 0.1) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} disks have less than a tenth of their space left'
          description: 'Full disks take no new chunks; when too few are left, puts are refused with NO_SPACE and repair has no target.'
          runbook: docs/operating/full-disk.md

  - name: holdfast-clients
    rules:
      - alert: HoldfastNodeAddressWrong
        expr: max by (job) (holdfast_node_address_problems) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} storage nodes advertise an address that does not lead to them'
          description: 'Clients cannot write to these nodes or read from them. "holdfast status" names the addresses.'
          runbook: docs/operating/addresses.md

      - alert: HoldfastPutsRefused
        expr: max by (job) (holdfast_puts_refused) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'New objects are refused: too few nodes or zones can take them'
          description: 'What is stored can be read. "holdfast status" says what is missing.'
          runbook: docs/operating/placement.md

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
          summary: 'Clients wait {{ $value | humanizeDuration }} for a {{ $labels.operation }} (one in a hundred)'
          description: 'put and get: storage nodes and their disks; commit: the meta nodes and theirs.'
          runbook: docs/operating/slow-clients.md

      - alert: HoldfastClientsFailing
        expr: |
          sum by (job) (rate(holdfast_chunk_failures_total{code=~"CORRUPT|DISK_FAILED|INTERNAL|IO|NO_SPACE|OVERLOADED|TIMEOUT"}[5m]))
            / sum by (job) (rate(holdfast_chunk_seconds_count[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of what clients ask of storage nodes fails there'
          description: >-
            Clients go on with other copies, so they may not have noticed. Codes:
            {{ range printf "sum by (code) (rate(holdfast_chunk_failures_total{job=%q}[5m])) > 0" .Labels.job | query | sortByLabel "code" }}{{ .Labels.code }} {{ end }}
          runbook: docs/operating/slow-clients.md
