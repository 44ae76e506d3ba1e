/**
 * The table of everything that /metrics tells, which code, the reference page (docs/operating/metrics.md), alerts and
 * dashboards go by.
 *
 * By Prometheus convention: base units in the name, `_total` on counters and on nothing else. Label values come from small
 * sets; a disk is named by its directory, which is what an operator finds it by.
 */

import { latencyBounds, timelineBounds } from '../base/histogram.ts'

/** Who tells it: every node, meta nodes, only the one that leads, storage nodes. */
type Source = 'all' | 'meta' | 'leader' | 'storage'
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
  holdfast_build_info: gauge('all', 'Always 1; the labels say what runs.', 'version', 'runtime'),
  holdfast_clock_timestamp_seconds: gauge('all', 'Wall clock of the node, since 1970.'),
  holdfast_event_loop_delay_seconds: latency('all', 'How late timers of the event loop were, ten looks a second.'),
  holdfast_log_dropped_lines_total: counter('all', 'Log lines dropped because stderr failed or was not read.'),
  holdfast_metrics_dropped_total: counter('all', 'Observations dropped because there were too many series.'),
  holdfast_rpc_broken_connections_total: counter('all', 'Connections that broke or did not speak HTTP/2.'),
  holdfast_rpc_failures_total: counter('all', 'gRPC calls answered with an error.', 'method', 'code'),
  process_cpu_seconds_total: counter('all', 'User and system CPU time of the process.'),
  process_max_fds: gauge('all', 'File descriptors that the process may have open (Linux).'),
  process_open_fds: gauge('all', 'File descriptors that the process has open (Linux).'),
  process_resident_memory_bytes: gauge('all', 'Resident memory of the process.'),
  process_start_time_seconds: gauge('all', 'When the process started, since 1970.'),

  // Raft and metadata.
  holdfast_meta_call_failures_total: counter('meta', 'Metadata calls answered with an error.', 'call', 'code'),
  holdfast_meta_call_seconds: latency('meta', 'Time from a metadata call to its answer.', 'call'),
  holdfast_meta_space_low: gauge('meta', '1 while the filesystem of the metadata has less free than its reserve.'),
  holdfast_meta_state_digest: gauge('meta', 'Digest of the state at holdfast_meta_state_index.'),
  holdfast_meta_state_index: gauge(
    'meta',
    'Raft index of the state; at the same index all nodes have the same digest.',
  ),
  holdfast_raft_append_seconds: latency('meta', 'Time to write one batch of the Raft log, fsynced.'),
  holdfast_raft_applied_index: gauge('meta', 'Raft index of the last applied entry.'),
  holdfast_raft_commit_index: gauge('meta', 'Highest Raft index known to be committed.'),
  holdfast_raft_frames_refused_total: counter('meta', 'Raft frames of strangers or with damaged messages.'),
  holdfast_raft_is_leader: gauge('meta', '1 while the node leads.'),
  holdfast_raft_leader_changes_total: counter('meta', 'Leaders that the node has seen take over.'),
  holdfast_raft_queue_overflows_total: counter('meta', 'Queues to a Raft peer that were full and emptied.'),
  holdfast_raft_term: gauge('meta', 'Raft term.'),
  holdfast_raft_diverged_peers: gauge('leader', 'Meta nodes whose state differs from that of the leader.'),
  holdfast_raft_one_copy: gauge('leader', '1 while the newest metadata has one full copy, beside a witness.'),
  holdfast_raft_peer_lag_entries: gauge('leader', 'Committed entries that the other meta node lacks.', 'peer'),
  holdfast_raft_peer_reachable: gauge('leader', '1 while the other meta node answers.', 'peer'),

  // The cluster.
  holdfast_chunks: gauge('leader', 'Committed chunks by redundancy; each is counted once.', 'state'),
  holdfast_chunks_single_zone: gauge('leader', 'Chunks whose available replicas are all in one of several zones.'),
  holdfast_node_up: gauge(
    'leader',
    '1 while the storage node is up, 0 while suspected or down.',
    'node',
    'zone',
    'mode',
  ),
  holdfast_available_bytes: gauge('leader', 'What new chunks may still take. A shared filesystem counts once.'),
  holdfast_capacity_bytes: gauge('leader', 'Size of the filesystems in service. A shared one counts once.'),
  holdfast_node_address_problems: gauge('leader', 'Running storage nodes whose advertised address is wrong.'),
  holdfast_object_bytes: gauge('leader', 'Bytes of all objects, counted once whatever their copies.'),
  holdfast_objects: gauge('leader', 'Objects.'),
  holdfast_puts_refused: gauge('leader', '1 while new objects find too few nodes or zones with room.'),

  // Repair.
  holdfast_repair_budget_bytes_per_second: gauge('leader', 'What repair may copy beside clients; 0: no bound.'),
  holdfast_repair_bytes_total: counter('leader', 'Bytes copied by repair.'),
  holdfast_repair_chunks_total: counter('leader', 'Chunks copied by repair.'),
  holdfast_repair_failures_total: counter('leader', 'Copies of repair that failed and are tried again.'),
  holdfast_repair_held: gauge('leader', '1 while this holds less urgent repair back.', 'hold'),
  holdfast_repair_parked_chunks: gauge('leader', 'Chunks of the queue that cannot be copied now, by reason.', 'reason'),
  holdfast_repair_queue_chunks: gauge('leader', 'Chunks that repair has to deal with, by class.', 'class'),
  holdfast_repair_remaining_bytes: gauge('leader', 'Bytes to copy until nothing is short of copies, estimated.'),
  holdfast_repair_running_copies: gauge('leader', 'Copies under way.'),
  holdfast_deleted_replicas_total: counter('leader', 'Replicas deleted by order of the leader.'),

  // Incidents.
  holdfast_incident_detect_seconds: timeline('leader', 'From the last good sign to the detection (T0 to T1).', 'kind'),
  holdfast_incident_recover_seconds: timeline(
    'leader',
    'From the last good sign to full redundancy, verified (T0 to T3).',
    'kind',
  ),
  holdfast_incidents_open: gauge('leader', 'Incidents that are open, by what failed.', 'kind'),
  holdfast_incidents_opened_total: counter('leader', 'Incidents opened, by what failed.', 'kind'),

  // Chunks on their way in and out of a storage node.
  holdfast_chunk_failures_total: counter('storage', 'Puts and gets of chunks answered with an error.', 'code'),
  holdfast_chunk_inflight_bytes: gauge('storage', 'Bytes of puts that are not acknowledged yet.'),
  holdfast_chunk_seconds: latency(
    'storage',
    'What clients wait for: the acknowledgement of a put whose bytes are there, the first bytes of a get.',
    'operation',
  ),

  // Disks.
  holdfast_corrupt_replicas_total: counter('storage', 'Replicas found corrupt, by anyone.', 'path'),
  holdfast_disk_available_bytes: gauge('storage', 'What new chunks may still take, net of the reserve.', 'path'),
  holdfast_disk_capacity_bytes: gauge('storage', 'Size of the filesystem.', 'path'),
  holdfast_disk_chunks: gauge('storage', 'Replicas on the disk.', 'path'),
  holdfast_disk_compaction_backlog_bytes: gauge(
    'storage',
    'Bytes of deleted chunks in extents that are in use.',
    'path',
  ),
  holdfast_disk_compaction_bytes_total: counter(
    'storage',
    'Bytes moved to give the space of deleted chunks back.',
    'path',
  ),
  holdfast_disk_compaction_chunks_total: counter('storage', 'Chunks moved by compaction.', 'path'),
  holdfast_disk_compaction_extents_total: counter('storage', 'Extents emptied by compaction.', 'path'),
  holdfast_disk_errors_total: counter(
    'storage',
    'I/O errors by kind of I/O and what they mean.',
    'path',
    'kind',
    'error',
  ),
  holdfast_disk_info: gauge('storage', 'Always 1; the disk number that status and logs use.', 'path', 'disk'),
  holdfast_disk_io_seconds: latency(
    'storage',
    'Time of one I/O of the log (read, write, sync) or its index (lookup, index).',
    'path',
    'kind',
  ),
  holdfast_disk_pinned_bytes: gauge(
    'storage',
    'Bytes of extents that are kept because a part of them is quarantined.',
    'path',
  ),
  holdfast_disk_punched_bytes_total: counter(
    'storage',
    'Bytes of deleted chunks given back without moving anything.',
    'path',
  ),
  holdfast_disk_read_bytes_total: counter('storage', 'Payload bytes read for clients and copies.', 'path'),
  holdfast_disk_state: gauge('storage', '1 for the state that the disk is in, 0 for the others.', 'path', 'state'),
  holdfast_disk_used_bytes: gauge('storage', 'Bytes in use on the filesystem.', 'path'),
  holdfast_disk_written_bytes_total: counter('storage', 'Payload bytes stored.', 'path'),

  // Scrub.
  holdfast_scrub_debt_seconds: gauge(
    'storage',
    'By how much the pass will be older than the target period when it is done; 0 on target.',
    'path',
  ),
  holdfast_scrub_healed_total: counter(
    'storage',
    'Damaged chunks written again from another copy on the same disk.',
    'path',
  ),
  holdfast_scrub_last_pass_timestamp_seconds: gauge(
    'storage',
    'When the last full pass was done, since 1970; 0: none was.',
    'path',
  ),
  holdfast_scrub_pass_ratio: gauge('storage', 'Part of the pass that is done.', 'path'),
  holdfast_scrub_passes_total: counter('storage', 'Full passes.', 'path'),
  holdfast_scrub_read_bytes_total: counter('storage', 'Bytes read from disk by the scrub.', 'path'),
} as const

export type MetricName = keyof typeof metricTable
/** Names of the metrics of a kind. */
export type MetricOf<K extends Kind> = {
  [Name in MetricName]: (typeof metricTable)[Name]['kind'] extends K ? Name : never
}[MetricName]
