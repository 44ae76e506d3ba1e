/**
 * The table of all node options. Flags, environment variables, --config keys and the help are generated from it:
 * `--gc-grace 15m`, `HOLDFAST_GC_GRACE=15m` and `{"gc-grace": "15m"}` are equivalent.
 *
 * To add an option, add a row here, a field in types.ts, and the line in node-config.ts that joins them.
 */

export type OptionType = 'text' | 'switch' | 'list' | 'count' | 'duration' | 'bytes'

export interface ConfigOption {
  /** Kebab-case: the flag without its dashes. */
  readonly name: string
  readonly type: OptionType
  /** The default, as a user would write it. Undefined if the option is required, or derived as `doc` says. */
  readonly fallback: string | undefined
  readonly required?: boolean
  /** In the base unit: count, milliseconds or bytes. */
  readonly min?: number
  readonly max?: number
  /** Placeholder of the value in the help. */
  readonly value: string
  readonly doc: string
  /** Used only by the leader. A witness accepts the option and ignores it. */
  readonly leader?: boolean
}

const secondMs = 1000
const dayMs = 24 * 60 * 60 * secondMs
const MiB = 1024 * 1024
const TiB = MiB * MiB

const listenOption: ConfigOption = {
  name: 'listen',
  type: 'text',
  fallback: undefined,
  required: true,
  value: 'H:P',
  doc: 'gRPC listen address (default port: 7400, for storage 7410); HTTP (health, metrics) is on port + 1000',
}
const advertiseOption: ConfigOption = {
  name: 'advertise',
  type: 'list',
  fallback: undefined,
  value: 'H:P[,H:P]',
  doc: 'addresses at which others reach this node, tried in order; default: the listen address; required if that is a wildcard',
}

function duration(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'duration', fallback, min, max, value: 'TIME', doc }
}

function count(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'count', fallback, min, max, value: 'N', doc }
}

const machineOption: ConfigOption = {
  name: 'machine',
  type: 'text',
  fallback: undefined,
  value: 'NAME',
  doc: 'the physical machine, a failure domain within a zone; default: the host name, and containers of one host count as one machine',
}

const heartbeatOption = duration(
  'heartbeat',
  '500ms',
  50,
  60 * secondMs,
  'heartbeat interval of storage nodes; up to three times as long when idle',
)

function file(name: string, doc: string): ConfigOption {
  return { name, type: 'text', fallback: undefined, value: 'FILE', doc }
}

const securityOptions: readonly ConfigOption[] = [
  {
    name: 'security',
    type: 'text',
    fallback: undefined,
    value: 'MODE',
    doc: 'off (plain text, no checks), permissive (TLS and plain text, for a migration) or required (TLS and credentials); default: required with a certificate, else off',
  },
  file('tls-ca', 'CA certificates to trust, in PEM format'),
  file(
    'tls-cert',
    'certificate of this node, followed by any intermediate CAs; the three files are reloaded when they change',
  ),
  file('tls-key', 'private key of the certificate'),
  file('metrics-token-file', 'file with a bearer token that /metrics then requires, over HTTPS'),
  file(
    'audit-log',
    'file for the audit log, or - for the log of the node; default: audit.log in the data directory of a meta node, - for a storage node, none in security mode off',
  ),
  {
    name: 'audit-data',
    type: 'switch',
    fallback: 'off',
    value: 'on|off',
    doc: 'record successful data calls in the audit log too, besides admin calls and denials',
  },
]

const leaderOptions: readonly ConfigOption[] = [
  duration(
    'repair-wait-degraded',
    '5m',
    0,
    dayMs,
    'delay before repairing a chunk that still has a majority of its replicas',
  ),
  duration('repair-wait-at-risk', '15s', 0, dayMs, 'delay before repairing a chunk that lacks a majority of replicas'),
  duration(
    'stop-grace',
    '5m',
    0,
    dayMs,
    'repair delay after a clean shutdown of a storage node, if a majority of replicas is up',
  ),
  count('repair-copies-max', '32', 1, 10_000, 'maximum concurrent repair copies in the cluster (16x for small chunks)'),
  count('repair-copies-per-node', '8', 1, 1000, 'maximum concurrent repair copies per node (16x for small chunks)'),
  duration(
    'repair-storm-hold',
    '30m',
    0,
    dayMs,
    'how long non-urgent repair is held when a zone or a quarter of the nodes fails at once; 0 disables the hold',
  ),
  count('min-copies', '1', 1, 8, 'reject a put unless its chunks can be stored on at least this many nodes'),
  count('min-zones', '1', 1, 8, 'reject a put unless its chunks can be stored in at least this many zones'),
  count(
    'scatter-width',
    '0',
    0,
    1000,
    'approximate number of nodes that each node shares chunks with; a lower value makes data loss from simultaneous failures less likely, but slows repair; 0: no limit',
  ),
  heartbeatOption,
  duration('suspect-after', '3s', 200, dayMs, 'time without a heartbeat before a storage node is suspected'),
  duration('down-after', '10s', 500, dayMs, 'time without a heartbeat before a storage node is marked down and fenced'),
  count(
    'down-after-refusals',
    '3',
    1,
    1000,
    'consecutive refused connections, 300 ms apart, that mark a storage node down early',
  ),
  duration(
    'gc-grace',
    '15m',
    secondMs,
    30 * dayMs,
    'how long deleted data is kept; the default is shortened when space is short, but a value that you set never is',
  ),
  duration('lifecycle-day', '24h', secondMs, dayMs, 'length of a day in lifecycle rules; shorten it only for tests'),
]

/** Options of `holdfast meta` and `holdfast witness`. */
export const metaOptions: readonly ConfigOption[] = [
  {
    name: 'id',
    type: 'text',
    fallback: undefined,
    required: true,
    value: 'M',
    doc: 'name of this meta node; must be listed in --peers',
  },
  listenOption,
  advertiseOption,
  machineOption,
  {
    name: 'zone',
    type: 'text',
    fallback: undefined,
    value: 'Z',
    doc: 'zone of this node, for "can lose" in the status; default: that of the storage nodes on its machine',
  },
  {
    name: 'data',
    type: 'text',
    fallback: undefined,
    required: true,
    value: 'DIR',
    doc: 'data directory for the Raft log and the metadata',
  },
  {
    name: 'peers',
    type: 'list',
    fallback: undefined,
    required: true,
    value: 'm1=H:P,...',
    doc: 'all meta nodes, including this one; use the same list on each',
  },
  duration('raft-tick', '25ms', 5, 10 * secondMs, 'length of one Raft tick'),
  count('raft-heartbeat-ticks', '2', 1, 1000, 'ticks between leader heartbeats; up to four times as many when idle'),
  count('raft-election-ticks', '10', 3, 10_000, 'election timeout in ticks'),
  count(
    'raft-election-spread',
    '6',
    0,
    10_000,
    'maximum random ticks added to the election timeout, to avoid split votes',
  ),
  {
    name: 'raft-lease-reads',
    type: 'switch',
    fallback: 'off',
    value: 'on|off',
    doc: 'serve reads under the leader lease: faster, but reads can be stale if the clocks of meta nodes run at very different rates',
  },
  {
    name: 'reserve',
    type: 'bytes',
    fallback: '256MiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'reject operations that add metadata when free space falls below this',
  },
  ...securityOptions,
  {
    ...file(
      'master-key-file',
      'file with the key that encrypts stored secrets, the same on all meta nodes (or set HOLDFAST_MASTER_KEY to the key); needed unless the security mode is off',
    ),
    leader: true,
  },
  {
    name: 'replace-master-key',
    type: 'text',
    fallback: undefined,
    value: 'CHECK',
    doc: 'let the given master key replace the lost or leaked one that has this check value; objects encrypted under that one become unreadable',
    leader: true,
  },
  ...leaderOptions.map((option) => ({ ...option, leader: true })),
]

/** Options of `holdfast storage`. */
export const storageOptions: readonly ConfigOption[] = [
  { name: 'id', type: 'text', fallback: undefined, required: true, value: 'S', doc: 'name of this storage node' },
  listenOption,
  advertiseOption,
  {
    name: 'disk',
    type: 'list',
    fallback: undefined,
    required: true,
    value: 'DIR[,DIR]',
    doc: 'data directories, one for each disk',
  },
  {
    name: 'empty-disk',
    type: 'text',
    fallback: 'refuse',
    value: 'refuse|accept',
    doc: 'how to treat an empty directory while a disk with needed replicas is missing: refuse it (the disk may be unmounted) or accept it as a new disk; accept is only allowed as a flag and applies to one start',
  },
  { name: 'meta', type: 'list', fallback: undefined, required: true, value: 'H:P,...', doc: 'addresses of meta nodes' },
  machineOption,
  { name: 'zone', type: 'text', fallback: 'default', value: 'Z', doc: 'failure domain: replicas spread over zones' },
  {
    name: 'extent-size',
    type: 'bytes',
    fallback: '256MiB',
    min: 16 * MiB,
    max: TiB,
    value: 'SIZE',
    doc: 'size of an extent file; on a small disk capped at 3/4 of the reserve, so that a full disk can still compact',
  },
  {
    name: 'reserve',
    type: 'bytes',
    fallback: '1GiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'reject new chunks when free space falls below this; limited to 2 % of the filesystem, but never less than 64 MiB',
  },
  count(
    'compact-below',
    '50',
    0,
    95,
    'compact an extent when its live data is below this percentage; rises towards 95 when 20 % of the disk or less is free',
  ),
  {
    name: 'compact-rate',
    type: 'bytes',
    fallback: '64MiB',
    min: MiB,
    max: TiB,
    value: 'SIZE',
    doc: 'compaction rate limit in bytes per second; reduced to a quarter or less while clients use the disk',
  },
  duration(
    'compact-idle',
    '5m',
    secondMs,
    365 * dayMs,
    'idle time after which a disk is compacted until it uses at most 10 % more than its live data',
  ),
  {
    name: 'scrub',
    type: 'switch',
    fallback: 'on',
    value: 'on|off',
    doc: 'verify all stored data periodically; off: only on "holdfast scrub start"',
  },
  duration('scrub-period', '7d', 60 * secondMs, 365 * dayMs, 'target time for one full scrub pass'),
  {
    name: 'scrub-rate-min',
    type: 'bytes',
    fallback: '1MiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'minimum scrub rate of an idle disk, in bytes per second',
  },
  {
    name: 'scrub-rate-max',
    type: 'bytes',
    fallback: '128MiB',
    min: 64 * 1024,
    max: TiB,
    value: 'SIZE',
    doc: 'maximum scrub rate per disk, in bytes per second',
  },
  duration('meta-silence', '5s', 500, dayMs, 'reject writes after this long without contact with a meta node'),
  heartbeatOption,
  {
    name: 'health-command',
    type: 'text',
    fallback: undefined,
    value: 'CMD',
    doc: 'shell command that checks the machine: exit code 0 means healthy, 1 suspect (the node gets no new chunks), any other unknown; status shows its last line of output',
  },
  duration('health-interval', '30s', secondMs, dayMs, 'interval and timeout of the health command'),
  duration('disk-probe', '10s', 100, dayMs, 'interval between disk probes (a small write, sync and read)'),
  duration('disk-suspect-after', '5s', 50, dayMs, 'I/O latency that marks a disk suspect, so it gets no new chunks'),
  duration('disk-fail-after', '30s', 100, dayMs, 'I/O timeout that marks a disk failed'),
  ...securityOptions,
]
