/**
 * The table of all metrics. The code, the reference page (docs/reference/metrics.md), alerts and dashboards use it.
 *
 * Names follow Prometheus conventions: base units, and `_total` on counters only. Labels have low cardinality. A disk
 * is labelled with its directory, because operators identify it by that. The comments in the table become the headings of
 * the reference page.
 */

import { latencyBounds, timelineBounds } from '../base/histogram.ts'

/** The nodes that export a metric. */
type Source = 'all' | 'meta' | 'leader' | 'storage' | 'gateway' | 'replicator' | 'nbd' | 'console'
type Kind = 'counter' | 'gauge' | 'histogram'

export interface MetricRow<K extends Kind = Kind> {
  readonly kind: K
  readonly of: Source
  readonly help: string
  readonly labels: readonly string[]
  /** Upper bounds of a histogram, in seconds. */
  readonly bounds: readonly number[]
}

const row =
  <K extends Kind>(kind: K, bounds: readonly number[] = []) =>
  (of: Source, help: string, ...labels: string[]): MetricRow<K> => ({ kind, of, help, labels, bounds })
const counter = row('counter')
const gauge = row('gauge')
const latency = row('histogram', latencyBounds)
const timeline = row('histogram', timelineBounds)

export const metricTable = {
  // The process.
  holdfast_build_info: gauge('all', 'Always 1; the labels give the versions.', 'version', 'runtime'),
  holdfast_clock_unconfirmed: gauge('leader', '1 while a clock shows a time that is not confirmed.'),
  holdfast_clock_timestamp_seconds: gauge('all', 'Wall clock of the node, as Unix time.'),
  holdfast_event_loop_delay_seconds: latency(
    'all',
    'Event loop delay, sampled up to ten times a second in a busy process, and every 1 to 3 s in an idle one.',
  ),
  holdfast_log_dropped_lines_total: counter('all', 'Log lines dropped because stderr failed or was not read.'),
  holdfast_metrics_dropped_total: counter('all', 'Observations dropped because there were too many series.'),
  holdfast_rpc_broken_connections_total: counter('all', 'Connections that broke or did not speak HTTP/2.'),
  holdfast_rpc_failures_total: counter('all', 'gRPC calls answered with an error.', 'method', 'code'),
  process_cpu_seconds_total: counter('all', 'User and system CPU time of the process.'),
  process_max_fds: gauge('all', 'Maximum number of open file descriptors (Linux).'),
  process_open_fds: gauge('all', 'Open file descriptors (Linux).'),
  process_resident_memory_bytes: gauge('all', 'Resident memory of the process.'),
  process_start_time_seconds: gauge('all', 'Start time of the process, as Unix time.'),

  // Background tasks.
  holdfast_task_error_age_seconds: gauge('all', 'Time since the last error of a task. Absent without one.', 'task'),
  holdfast_task_failures_total: counter('all', 'Errors of a task.', 'task'),
  holdfast_task_success_age_seconds: gauge('all', 'Time since the last success of a task. Absent without one.', 'task'),
  holdfast_task_unhealthy: gauge('all', 'Instances of a task that fail, stall or have stopped, for any cause.', 'task'),
  holdfast_tasks_needing_attention: gauge(
    'leader',
    'Tasks of all processes that are `failing`, `stalled` or `stopped`, and that no other finding explains.',
    'state',
  ),
  holdfast_volumes_stalled: gauge('leader', 'Attached volumes that have made no progress for a minute.'),

  // Security.
  holdfast_access_denied_total: counter(
    'all',
    'Calls denied for a missing or bad credential, or a missing right.',
    'code',
  ),
  holdfast_certificate_expiry_timestamp_seconds: gauge(
    'all',
    'The first expiry among the certificates and CAs that the process uses, as Unix time. Absent without any.',
  ),
  holdfast_certificate_warning_timestamp_seconds: gauge(
    'all',
    'When 30 days or a quarter of the lifetime are left, whichever is less, as Unix time: cluster, ca, https, installed or client-ca.',
    'certificate',
  ),
  holdfast_security_mode: gauge('all', '1 for the active security mode of the node, 0 for the others.', 'mode'),

  // Raft and metadata.
  holdfast_meta_call_failures_total: counter('meta', 'Metadata calls answered with an error.', 'call', 'code'),
  holdfast_meta_call_seconds: latency('meta', 'Latency of metadata calls.', 'call'),
  holdfast_meta_space_low: gauge('meta', '1 while free space on the metadata filesystem is below the reserve.'),
  holdfast_meta_state_digest: gauge('meta', 'Digest of the state at holdfast_meta_state_index.'),
  holdfast_meta_state_index: gauge('meta', 'Raft index of the state digest; all nodes must agree at an index.'),
  holdfast_raft_append_seconds: latency('meta', 'Time to write and fsync one batch of the Raft log.'),
  holdfast_raft_log_writable: gauge('meta', '0 while the drive of the Raft log hangs, fails or is full.'),
  holdfast_raft_applied_index: gauge('meta', 'Raft index of the last applied entry.'),
  holdfast_raft_commit_index: gauge('meta', 'Highest Raft index known to be committed.'),
  holdfast_raft_frames_refused_total: counter('meta', 'Raft frames rejected as foreign or malformed.'),
  holdfast_raft_is_leader: gauge('meta', '1 while the node is the leader.'),
  holdfast_raft_handovers_total: counter(
    'meta',
    'Times that the node handed leadership to a member that was better off.',
    'cause',
  ),
  holdfast_raft_leader_changes_total: counter('meta', 'Leader changes seen by the node.'),
  holdfast_raft_queue_overflows_total: counter('meta', 'Times that the send queue to a Raft peer overflowed.'),
  holdfast_raft_term: gauge('meta', 'Raft term.'),
  holdfast_raft_diverged_peers: gauge('leader', 'Meta nodes whose state differs from that of the leader.'),
  holdfast_raft_one_copy: gauge('leader', '1 while only one full meta node has the latest metadata.'),
  holdfast_raft_peer_lag_entries: gauge('leader', 'Committed entries that the peer lacks.', 'peer'),
  holdfast_raft_peer_reachable: gauge('leader', '1 while the peer is reachable.', 'peer'),

  // The cluster.
  holdfast_chunks: gauge('leader', 'Committed chunks by redundancy; each is counted once.', 'state'),
  holdfast_chunks_single_zone: gauge('leader', 'Chunks whose available replicas are all in one of several zones.'),
  holdfast_chunks_single_machine: gauge('leader', 'Chunks that the failure of one of several machines would lose.'),
  holdfast_chunks_poorly_spread: gauge('leader', 'Other chunks that repair has yet to spread better.'),
  holdfast_can_lose: gauge(
    'leader',
    'Disks, machines or zones that can fail now. The part is data, metadata or all.',
    'domain',
    'part',
  ),
  holdfast_machine_up: gauge('leader', '1 while a storage node of the machine is up.', 'machine'),
  holdfast_machine_down: gauge(
    'leader',
    'For each meta node, storage node and gateway: 1 while its whole machine is down.',
    'machine',
    'role',
    'id',
  ),
  holdfast_node_up: gauge(
    'leader',
    '1 while the storage node is up, 0 while suspected or down.',
    'node',
    'zone',
    'mode',
  ),
  holdfast_available_bytes: gauge('leader', 'Space available for new chunks. A shared filesystem counts once.'),
  holdfast_backup_last_timestamp_seconds: gauge('leader', 'When the last verified metadata backup finished, or 0.'),
  holdfast_backup_stale: gauge('leader', '1 while the status has the notice BACKUP_STALE.'),
  holdfast_rescue_age_seconds: gauge('leader', 'Time since a machine last proved that its own disks give files back.'),
  holdfast_rescue_problem: gauge('leader', '1 while the rehearsal of an export has failed, is skipped or is overdue.'),
  holdfast_backup_kept_until_timestamp_seconds: gauge('leader', 'Until when the data of the newest backup is kept.'),
  holdfast_journal_lag_seconds: gauge('leader', 'How far the metadata journal of the slowest member is behind.'),
  holdfast_backup_given_up_timestamp_seconds: gauge('leader', 'When data of the newest backup was given up, or 0.'),
  holdfast_download_claims: gauge('leader', 'Claims of running downloads, one for each client and version.'),
  holdfast_live_bytes: gauge('leader', 'Replicas of objects, old versions, volumes and unfinished uploads.'),
  holdfast_space_left_seconds: gauge(
    'leader',
    'How long the space for `data` or `metadata` lasts. Absent without steady growth.',
    'part',
  ),
  holdfast_space_warning: gauge(
    'leader',
    '1 while the space for `data` or `metadata` is low, or lasts less than 30 days.',
    'part',
  ),
  holdfast_reclaimable_bytes: gauge(
    'leader',
    'Replicas of deleted data: pending, grace, undo, backup, download or held.',
    'claim',
  ),
  holdfast_capacity_bytes: gauge('leader', 'Size of the filesystems in service. A shared one counts once.'),
  holdfast_erasure_converted_bytes_total: counter('leader', 'Data bytes converted to stripes or replicas.', 'to'),
  holdfast_erasure_failures_total: counter('leader', 'Conversions to a stripe that failed.'),
  holdfast_node_address_problems: gauge('leader', 'Running storage nodes whose advertised address is wrong.'),
  holdfast_erasure_coded_bytes: gauge('leader', 'Logical size of the data in stripes. Absent until a policy is set.'),
  holdfast_erasure_saved_bytes: gauge('leader', 'Disk space that stripes save. Absent until a policy is set.'),
  holdfast_lifecycle_expired_total: counter('leader', 'Versions, markers and uploads that rules expired.', 'kind'),
  holdfast_lifecycle_waiting_versions: gauge('leader', 'Versions whose expiry waits for replication.'),
  holdfast_object_bytes: gauge('leader', 'Logical size of all objects, before replication.'),
  holdfast_objects: gauge('leader', 'Number of objects.'),
  holdfast_puts_refused: gauge('leader', '1 while too few nodes or zones can accept new objects.'),

  // Repair.
  holdfast_repair_budget_bytes_per_second: gauge('leader', 'Current repair rate limit; 0 means no limit.'),
  holdfast_repair_bytes_total: counter('leader', 'Bytes copied by repair.'),
  holdfast_repair_chunks_total: counter('leader', 'Chunks copied by repair.'),
  holdfast_repair_failures_total: counter('leader', 'Repair copies that failed and will be retried.'),
  holdfast_repair_held: gauge('leader', '1 while this hold suspends non-urgent repair.', 'hold'),
  holdfast_repair_parked_chunks: gauge('leader', 'Queued chunks that cannot be copied now, by reason.', 'reason'),
  holdfast_repair_queue_chunks: gauge('leader', 'Chunks in the repair queue, by class.', 'class'),
  holdfast_repair_remaining_bytes: gauge('leader', 'Estimated bytes to copy until all chunks are healthy.'),
  holdfast_repair_running_copies: gauge('leader', 'Repair copies in progress.'),
  holdfast_deleted_replicas_total: counter('leader', 'Replicas deleted at the request of the leader.'),

  // S3 gateways, as the leader sees them.
  holdfast_gateway_state_timestamp_seconds: gauge('leader', 'When the gateway last went up or down.', 'gateway'),
  holdfast_gateway_up: gauge('leader', '1 while the gateway sends heartbeats.', 'gateway', 'address', 'version'),

  // Usage. A secure cluster exports these only with a metrics token.
  holdfast_bucket_objects: gauge('leader', 'Stored versions in the bucket.', 'bucket'),
  holdfast_bucket_received_bytes_total: counter('leader', 'Bytes from clients.', 'bucket'),
  holdfast_bucket_requests_total: counter('leader', 'S3 and native requests.', 'bucket'),
  holdfast_bucket_sent_bytes_total: counter('leader', 'Bytes to clients.', 'bucket'),
  holdfast_bucket_stored_bytes: gauge('leader', 'Bytes of the versions in the bucket.', 'bucket'),
  holdfast_bucket_throttled_requests_total: counter('leader', 'Requests that a request limit refused.', 'bucket'),
  holdfast_user_objects: gauge('leader', 'Stored versions that the user wrote.', 'user'),
  holdfast_user_received_bytes_total: counter('leader', 'Bytes from clients.', 'user'),
  holdfast_user_requests_total: counter('leader', 'S3 and native requests.', 'user'),
  holdfast_user_sent_bytes_total: counter('leader', 'Bytes to clients.', 'user'),
  holdfast_user_stored_bytes: gauge('leader', 'Bytes of the versions that the user wrote.', 'user'),
  holdfast_user_throttled_requests_total: counter('leader', 'Requests that a request limit refused.', 'user'),

  // Replication rules and webhooks.
  holdfast_replication_lag_bytes: gauge('leader', 'Bytes of the changes that are not delivered.', 'kind', 'name'),
  holdfast_replication_lag_objects: gauge('leader', 'Changes that are not delivered.', 'kind', 'name'),
  holdfast_replication_lag_seconds: gauge('leader', 'Age of the oldest undelivered change (RPO).', 'kind', 'name'),
  holdfast_replication_parked_changes: gauge('leader', 'Changes that cannot be delivered.', 'kind', 'name'),
  holdfast_replication_state: gauge('leader', '1 for the state of the rule or webhook.', 'kind', 'name', 'state'),

  // The archive.
  holdfast_archives: gauge('leader', 'Archives that this cluster writes.'),
  holdfast_archive_point_age_seconds: gauge('leader', 'Age of the newest complete point.', 'name'),
  holdfast_archive_problem: gauge('leader', '1 for each health code of the archive.', 'name', 'code'),
  holdfast_archive_rehearsal_age_seconds: gauge('leader', 'Time since the last rehearsal that passed.', 'name'),
  holdfast_archive_restore_seconds: gauge('leader', 'Estimated time of a full restore.', 'name'),

  // Incidents.
  holdfast_incident_detect_seconds: timeline('leader', 'Time from last seen healthy to detection (T0 to T1).', 'kind'),
  holdfast_incident_recover_seconds: timeline(
    'leader',
    'Time from last seen healthy to verified full redundancy (T0 to T3).',
    'kind',
  ),
  holdfast_incidents_open: gauge('leader', 'Open incidents, by kind.', 'kind'),
  holdfast_incidents_opened_total: counter('leader', 'Incidents opened, by kind.', 'kind'),

  // Chunk traffic of a storage node.
  holdfast_chunk_failures_total: counter('storage', 'Puts and gets of chunks answered with an error.', 'code'),
  holdfast_chunk_inflight_bytes: gauge('storage', 'Bytes of puts that are not acknowledged yet.'),
  holdfast_chunk_seconds: latency(
    'storage',
    'Chunk latency: from the last byte to the acknowledgement for a put, to the first byte for a get.',
    'operation',
  ),

  // Disks.
  holdfast_corrupt_replicas_total: counter('storage', 'Replicas found corrupt, by any read or scrub.', 'path'),
  holdfast_disk_available_bytes: gauge('storage', 'Space available for new chunks, net of the reserve.', 'path'),
  holdfast_disk_capacity_bytes: gauge('storage', 'Size of the filesystem.', 'path'),
  holdfast_disk_chunks: gauge('storage', 'Replicas on the disk.', 'path'),
  holdfast_disk_compaction_backlog_bytes: gauge(
    'storage',
    'Bytes of deleted chunks in extents that are in use.',
    'path',
  ),
  holdfast_disk_compaction_bytes_total: counter('storage', 'Bytes moved by compaction.', 'path'),
  holdfast_disk_compaction_chunks_total: counter('storage', 'Chunks moved by compaction.', 'path'),
  holdfast_disk_compaction_extents_total: counter('storage', 'Extents emptied by compaction.', 'path'),
  holdfast_disk_errors_total: counter('storage', 'I/O errors by operation and error class.', 'path', 'kind', 'error'),
  holdfast_disk_info: gauge('storage', 'Always 1; the disk number that status and logs use.', 'path', 'disk'),
  holdfast_disk_io_seconds: latency(
    'storage',
    'I/O latency of the extent log (read, write, sync) or its index (lookup, index).',
    'path',
    'kind',
  ),
  holdfast_disk_pinned_bytes: gauge(
    'storage',
    'Bytes of extents that are kept because a part of them is quarantined.',
    'path',
  ),
  holdfast_disk_punched_bytes_total: counter('storage', 'Bytes of deleted chunks reclaimed by hole punching.', 'path'),
  holdfast_disk_read_bytes_total: counter('storage', 'Payload bytes read for clients and copies.', 'path'),
  holdfast_disk_state: gauge('storage', '1 for the current disk state, 0 for the others.', 'path', 'state'),
  holdfast_disk_used_bytes: gauge('storage', 'Bytes in use on the filesystem.', 'path'),
  holdfast_disk_written_bytes_total: counter('storage', 'Payload bytes stored.', 'path'),

  // Scrub.
  holdfast_scrub_debt_seconds: gauge('storage', 'Projected overrun of the scrub period; 0 when on schedule.', 'path'),
  holdfast_scrub_healed_total: counter(
    'storage',
    'Damaged chunks rewritten from a second copy on the same disk.',
    'path',
  ),
  holdfast_scrub_last_pass_timestamp_seconds: gauge(
    'storage',
    'End of the last full scrub pass, as Unix time; 0 means never.',
    'path',
  ),
  holdfast_scrub_pass_ratio: gauge('storage', 'Progress of the current scrub pass, 0 to 1.', 'path'),
  holdfast_scrub_passes_total: counter('storage', 'Completed scrub passes.', 'path'),
  holdfast_scrub_read_bytes_total: counter('storage', 'Bytes read from disk by the scrub.', 'path'),

  // The S3 gateway.
  holdfast_local_read_bytes_total: counter(
    'gateway',
    'Bytes read directly from local disks. An NBD gateway counts them too.',
  ),
  holdfast_local_read_fallbacks_total: counter(
    'gateway',
    'Local reads that failed and were repeated through the node.',
  ),
  holdfast_put_stripes_total: counter(
    'gateway',
    'Stripes that puts have `written`, or have `given-up` for replicas. One that the commit refuses counts as both.',
    'result',
  ),
  holdfast_s3_broken_responses_total: counter('gateway', 'Answers that did not reach the client completely.'),
  holdfast_s3_connections: gauge('gateway', 'Open connections of S3 clients.'),
  holdfast_s3_errors_total: counter('gateway', 'Requests answered with an error, by its S3 code.', 'code'),
  holdfast_s3_inflight_requests: gauge('gateway', 'Requests that are not answered completely yet.'),
  holdfast_s3_ready: gauge('gateway', '1 while the gateway reaches the cluster and is not draining.'),
  holdfast_s3_received_bytes_total: counter('gateway', 'Bytes of request bodies, without aws-chunked framing.'),
  holdfast_s3_request_seconds: latency('gateway', 'Time from the headers to the end of the answer.', 'operation'),
  holdfast_s3_requests_total: counter('gateway', 'Requests by operation and HTTP status.', 'operation', 'status'),
  holdfast_s3_sent_bytes_total: counter('gateway', 'Bytes of response bodies.'),
  holdfast_s3_throttled_requests_total: counter('gateway', 'Requests that the request limit of a user refused.'),

  // The NBD gateway and the console.
  holdfast_nbd_connections: gauge('nbd', 'Open connections of NBD clients.'),
  holdfast_nbd_errors_total: counter('nbd', 'Requests that the cluster or the volume failed.', 'code'),
  holdfast_nbd_read_bytes_total: counter('nbd', 'Bytes that clients have read.'),
  holdfast_nbd_ready: gauge('nbd', '1 from the first answer of the cluster until the gateway stops.'),
  holdfast_nbd_request_seconds: latency('nbd', 'Time from a complete request to its reply.', 'command'),
  holdfast_nbd_unflushed_bytes: gauge('nbd', 'Bytes of writes that are only in the memory of the gateway.'),
  holdfast_nbd_volumes: gauge('nbd', 'Attached volumes and snapshots.'),
  holdfast_nbd_volumes_with_lost_writes: gauge(
    'nbd',
    'Volumes that are refused because they failed with unflushed writes.',
  ),
  holdfast_nbd_written_bytes_total: counter('nbd', 'Bytes that clients have written.'),
  holdfast_console_ready: gauge('console', '1 while the console serves its page.'),

  // The replicator.
  holdfast_replicator_content_bytes_total: counter('replicator', 'Bytes of objects that rules have read for copying.'),
  holdfast_replicator_failed_runs_total: counter('replicator', 'Runs of a job that ended with an error.', 'kind'),
  holdfast_replicator_jobs: gauge('replicator', 'Replication rules and webhooks whose lease this replicator holds.'),
  holdfast_replicator_ready: gauge('replicator', '1 while the replicator reaches the cluster, also as a standby.'),
  holdfast_replicator_wire_bytes_total: counter(
    'replicator',
    'Bytes that rules have `sent` to or `received` from the `local` or `remote` cluster, with retries and metadata.',
    'cluster',
    'direction',
  ),
  holdfast_webhook_gaps_total: counter(
    'replicator',
    'Times that changes left a feed before a webhook got their events.',
  ),
  holdfast_webhook_requests_total: counter('replicator', 'Requests to webhooks: accepted or failed.', 'result'),
} as const

export type MetricName = keyof typeof metricTable
export type MetricOf<K extends Kind> = {
  [Name in MetricName]: (typeof metricTable)[Name]['kind'] extends K ? Name : never
}[MetricName]
