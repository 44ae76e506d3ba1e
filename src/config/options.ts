/**
 * The table of everything a node can be told: name, type, default, bounds and what it means.
 *
 * Flags, environment variables, the keys of a --config file and the help are all made from it, so that they cannot differ:
 * `--gc-grace 15m`, `HOLDFAST_GC_GRACE=15m` and `{"gc-grace": "15m"}` are the same thing. To add a setting, add a row here, a
 * field in types.ts, and the line in node-config.ts that joins them.
 */

export type OptionType = 'text' | 'switch' | 'list' | 'count' | 'duration' | 'bytes'

export interface ConfigOption {
  /** Kebab-case: the flag without its dashes. */
  readonly name: string
  readonly type: OptionType
  /** As a user would write it; undefined: required, or derived as `doc` says. */
  readonly fallback: string | undefined
  readonly required?: boolean
  /** In the base unit: count, milliseconds or bytes. */
  readonly min?: number
  readonly max?: number
  /** Placeholder of the value in the help. */
  readonly value: string
  readonly doc: string
  /** Of use only to a node that may lead: a witness takes it and does without. */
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
  doc: 'address to serve gRPC on (default port: 7400, for storage 7410); HTTP (health, metrics) is on port + 1000',
}
const advertiseOption: ConfigOption = {
  name: 'advertise',
  type: 'list',
  fallback: undefined,
  value: 'H:P[,H:P]',
  doc: 'addresses that others try in order to reach this node; default: the listen address, required when that is a wildcard',
}

function duration(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'duration', fallback, min, max, value: 'TIME', doc }
}

function count(name: string, fallback: string, min: number, max: number, doc: string): ConfigOption {
  return { name, type: 'count', fallback, min, max, value: 'N', doc }
}

const heartbeatOption = duration('heartbeat', '500ms', 50, 60 * secondMs, 'time between heartbeats of a storage node')

/** What the leader decides by. */
const leaderOptions: readonly ConfigOption[] = [
  duration(
    'repair-wait-degraded',
    '5m',
    0,
    dayMs,
    'wait before a chunk with a majority of its copies left is repaired',
  ),
  duration('repair-wait-at-risk', '15s', 0, dayMs, 'wait before a chunk with fewer than a majority left is repaired'),
  duration(
    'stop-grace',
    '5m',
    0,
    dayMs,
    'a storage node that was stopped cleanly has this long to come back before repair, while a majority of the copies is up',
  ),
  count(
    'repair-copies-max',
    '32',
    1,
    10_000,
    'repair copies at once in the cluster; up to 16 times as many of small chunks',
  ),
  count(
    'repair-copies-per-node',
    '8',
    1,
    1000,
    'repair copies at once from and to one node; up to 16 times as many of small chunks',
  ),
  duration(
    'repair-storm-hold',
    '30m',
    0,
    dayMs,
    'when a zone or a quarter of the nodes fails at once, repair that can wait is held back for this long; 0: never',
  ),
  count('min-copies', '1', 1, 8, 'a put is refused unless its chunks can be stored on at least this many nodes'),
  count('min-zones', '1', 1, 8, 'a put is refused unless its chunks can be stored in at least this many zones'),
  count(
    'scatter-width',
    '0',
    0,
    1000,
    'about how many other nodes each node shares chunks with: with fewer, several failures at once lose data less often, and repair is slower; 0: any number',
  ),
  heartbeatOption,
  duration('suspect-after', '3s', 200, dayMs, 'silence after which a storage node is suspected'),
  duration('down-after', '10s', 500, dayMs, 'silence after which a storage node is down, fenced and repaired'),
  count(
    'down-after-refusals',
    '3',
    1,
    1000,
    'connections in a row, 300 ms apart, that its machine refuses until a storage node is down without that silence',
  ),
  duration(
    'gc-grace',
    '15m',
    secondMs,
    30 * dayMs,
    'unreferenced chunks are kept for this long, for reads that are still under way',
  ),
]

/** Options of `holdfast meta` and `holdfast witness`. */
export const metaOptions: readonly ConfigOption[] = [
  {
    name: 'id',
    type: 'text',
    fallback: undefined,
    required: true,
    value: 'M',
    doc: 'name of this meta node, one of the peers',
  },
  listenOption,
  advertiseOption,
  {
    name: 'data',
    type: 'text',
    fallback: undefined,
    required: true,
    value: 'DIR',
    doc: 'directory of the log and the metadata',
  },
  {
    name: 'peers',
    type: 'list',
    fallback: undefined,
    required: true,
    value: 'm1=H:P,...',
    doc: 'every meta node of the cluster, this one too, the same list on each',
  },
  duration('raft-tick', '25ms', 5, 10 * secondMs, 'length of one Raft tick'),
  count('raft-heartbeat-ticks', '2', 1, 1000, 'ticks between heartbeats of the leader'),
  count('raft-election-ticks', '10', 3, 10_000, 'ticks of silence before an election'),
  count(
    'raft-election-spread',
    '6',
    0,
    10_000,
    'up to this many ticks are added to that at random, so that two nodes rarely stand for election at once',
  ),
  {
    name: 'raft-lease-reads',
    type: 'switch',
    fallback: 'off',
    value: 'on|off',
    doc: 'the leader answers reads from its lease: faster, and wrong if the clocks of meta nodes run at very different rates',
  },
  {
    name: 'reserve',
    type: 'bytes',
    fallback: '256MiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'growth of the metadata is refused when less than this is free on its filesystem',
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
    doc: 'what to do with an empty directory while a disk of this node is missing and its copies are needed: refuse it, because the disk may not be mounted, or accept it as a new one; accept holds for one start and is only taken as a flag',
  },
  { name: 'meta', type: 'list', fallback: undefined, required: true, value: 'H:P,...', doc: 'addresses of meta nodes' },
  { name: 'zone', type: 'text', fallback: 'default', value: 'Z', doc: 'failure domain: copies are spread over zones' },
  {
    name: 'extent-size',
    type: 'bytes',
    fallback: '256MiB',
    min: 16 * MiB,
    max: TiB,
    value: 'SIZE',
    doc: 'size of one extent file; on a small disk at most three quarters of its reserve, so that a full disk can compact',
  },
  {
    name: 'reserve',
    type: 'bytes',
    fallback: '1GiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'new chunks are refused when less is free; at most 2 % of the filesystem is kept, at least 64 MiB',
  },
  count(
    'compact-below',
    '50',
    0,
    95,
    'percent: an extent is compacted when less of it than this is live; the threshold rises to up to 95 once a fifth of the disk or less is free',
  ),
  {
    name: 'compact-rate',
    type: 'bytes',
    fallback: '64MiB',
    min: MiB,
    max: TiB,
    value: 'SIZE',
    doc: 'bytes per second that compaction reads and writes at most; a quarter or less of it while clients use the disk',
  },
  duration(
    'compact-idle',
    '5m',
    secondMs,
    365 * dayMs,
    'a disk that no client has used for this long is compacted until it takes at most a tenth more than its live data',
  ),
  {
    name: 'scrub',
    type: 'switch',
    fallback: 'on',
    value: 'on|off',
    doc: 'read and verify everything on the disks, over and over; off: only on "holdfast scrub start"',
  },
  duration(
    'scrub-period',
    '7d',
    60 * secondMs,
    365 * dayMs,
    'the scrub reads and verifies everything once within this time',
  ),
  {
    name: 'scrub-rate-min',
    type: 'bytes',
    fallback: '1MiB',
    min: 0,
    max: TiB,
    value: 'SIZE',
    doc: 'bytes per second that the scrub reads at least while no client uses the disk',
  },
  {
    name: 'scrub-rate-max',
    type: 'bytes',
    fallback: '128MiB',
    min: 64 * 1024,
    max: TiB,
    value: 'SIZE',
    doc: 'bytes per second that the scrub of a disk never exceeds',
  },
  duration('meta-silence', '5s', 500, dayMs, 'writes are refused after this long without contact to a meta node'),
  heartbeatOption,
  {
    name: 'health-command',
    type: 'text',
    fallback: undefined,
    value: 'CMD',
    doc: 'shell command that judges the machine: exit code 0 means fine, 1 suspect (no new chunks are put here), any other that it cannot tell; its last line is shown',
  },
  duration(
    'health-interval',
    '30s',
    secondMs,
    dayMs,
    'time between two runs of the health command, and the longest that one may take',
  ),
  duration(
    'disk-probe',
    '10s',
    100,
    dayMs,
    'time between two probes of a disk: a few bytes written, synced, read back',
  ),
  duration(
    'disk-suspect-after',
    '5s',
    50,
    dayMs,
    'an I/O that takes longer marks its disk as suspect: it gets no new chunks',
  ),
  duration(
    'disk-fail-after',
    '30s',
    100,
    dayMs,
    'an I/O that has not returned after this long marks its disk as failed',
  ),
]
