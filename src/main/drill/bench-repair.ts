/**
 * Measures repair: fills a temporary cluster, kills the fullest node, and waits until every new replica is verified.
 * The times come from the cluster's incident record. Repair delays are 0, so that only work is measured.
 */

import { randomBytes } from 'node:crypto'
import { untilHealthy } from '../../drills/run.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { Progress, type Terminal } from '../../cli/progress.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Incident } from '../../sdk/api/incident-types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { Store } from '../../sdk/api/types.ts'
import { onTemporaryCluster } from './runner.ts'

const bucket = 'holdfast-bench'
const pieceBytes = 4 << 20
/** The default replication factor. */
const copies = 3
const pollMs = 100
const metaFlags = ['--repair-wait-degraded', '0s', '--repair-wait-at-risk', '0s']
/** The production default; drills use smaller extents. */
const storageFlags = ['--extent-size', '256MiB']

interface World {
  readonly clock: Clock
  readonly store: Store
}

async function* randomPieces(bytes: number, progress: Progress): AsyncGenerator<Uint8Array> {
  for (let left = bytes; left > 0; left -= pieceBytes) {
    const piece = randomBytes(Math.min(left, pieceBytes))
    yield piece
    progress.add(piece.length)
  }
}

async function fill(store: Store, bytes: number, stderr: Terminal, signal: AbortSignal): Promise<void> {
  const progress = new Progress(stderr, 'storing', bytes)
  try {
    await store.buckets.create(bucket, { signal })
    await store.put(bucket, 'data', randomPieces(bytes, progress), { write: 'all', size: bytes, signal })
  } finally {
    progress.end()
  }
}

/** Nodes report chunk counts in heartbeats, so this waits until the counts cover all replicas. */
async function fullestNode({ clock, store }: World, signal: AbortSignal): Promise<string> {
  for (;;) {
    const { nodes, chunks } = await store.admin.status({ signal })
    const held = nodes.map(({ id, disks }) => ({ id, chunks: disks.reduce((sum, disk) => sum + disk.chunks, 0) }))
    const [fullest] = held.toSorted((a, b) => b.chunks - a.chunks)
    const reported = held.reduce((sum, node) => sum + node.chunks, 0)
    if (fullest !== undefined && reported >= chunks.total * copies) return fullest.id
    await sleep(clock, pollMs, signal)
  }
}

/** Resolves with the incident of the killed node once its replicas are rebuilt and verified. */
async function repaired(
  { clock, store }: World,
  { node, killedMs }: { readonly node: string; readonly killedMs: number },
  stderr: Terminal,
  signal: AbortSignal,
): Promise<Incident> {
  let progress: Progress | undefined
  let copied = 0
  try {
    for (;;) {
      const { incidents } = await store.admin.incidents.list({ signal })
      const incident = incidents.find(({ subject, detectedMs }) => subject === node && detectedMs >= killedMs)
      if (incident !== undefined) {
        const { bytesAtRisk, bytesRepaired, chunksVerified, verifiedMs } = incident
        if (verifiedMs !== null) return incident
        progress ??= new Progress(stderr, `repairing ${node}`, bytesAtRisk)
        progress.add(bytesRepaired - copied, `${chunksVerified} replicas verified`)
        copied = bytesRepaired
      }
      await sleep(clock, pollMs, signal)
    }
  } finally {
    progress?.end()
  }
}

/** Rejects with the abort reason of `signal`. The cluster is always removed. */
export function measureRepair(bytes: number, stderr: Terminal, signal: AbortSignal, secure = false): Promise<Incident> {
  return onTemporaryCluster({ proxies: false, secure, metaFlags, storageFlags }, signal, async (store, cluster) => {
    const world = { clock: createNodeClock(), store }
    await untilHealthy(world, signal)
    await fill(store, bytes, stderr, signal)
    await untilHealthy(world, signal)
    const node = await fullestNode(world, signal)
    const killedMs = world.clock.wallMs()
    await cluster.act('kill', [node])
    return repaired(world, { node, killedMs }, stderr, signal)
  })
}
