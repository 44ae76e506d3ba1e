/** The options of meta nodes and witnesses. */

import { advertiseOption, heartbeatOption, listenOption, machineOption, securityOptions } from './node.ts'
import { type ConfigOption, count, dayMs, duration, file, secondMs, TiB } from './option.ts'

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
