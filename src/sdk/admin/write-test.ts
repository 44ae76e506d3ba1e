/**
 * `admin.testWrites`: proves that this client can write to each disk and read from it.
 *
 * The test chunks take their ids from a writer lease and are never committed, so they use no bucket, key or quota. The lease is
 * released afterwards, and the leader then deletes them like the chunks of any abandoned upload. It does so too if the client dies.
 */

import { equalBytes } from '../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../core/chunk/sums.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import type { DiskWriteTest } from '../api/admin-types.ts'
import type { PutFields } from '../transport/chunk-streams.ts'
import type { ObjectDeps } from '../objects.ts'
import { throwIfAborted, withSignal } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import type { CallLimits } from '../api/types.ts'

const timeoutDefaultMs = 10_000
const identifyMs = 1000
const chunkBytes = 4096
const disksAtOnce = 64

type Deps = ObjectDeps['upload']

function writableDisks({ nodes }: holdfast.v1.StatusReply): Target[] {
  return nodes
    .filter(({ health, mode }) => health === 'up' && mode !== 'decommissioned')
    .flatMap(({ id, addresses, zone, health, disks }) =>
      disks
        .filter(({ state }) => state === 'ok' || state === 'suspect')
        .filter(({ freeForNewBytes }) => freeForNewBytes >= limits.chunkBytesMax)
        .map(({ number }) => ({ disk: number, node: id, addresses, zone, health })),
    )
}

/** A node of another cluster may have a disk of the same number and accept the chunk, so the node is asked for its name first. */
async function checkIdentity(deps: Deps, target: Target, clusterId: string, signal: AbortSignal): Promise<void> {
  const reply = await deps.env.net
    .call(deps.streams.addressOf(target), storageMethods.identify, {}, { timeoutMs: identifyMs, signal })
    .catch(() => undefined) // Older nodes do not know the call. The write reports every other failure.
  if (reply === undefined) return
  if (reply.clusterId !== clusterId) throw new StoreError('WRONG_CLUSTER', 'a node of another cluster answers there')
  if (reply.node !== target.node) throw new StoreError('UNAVAILABLE', `node ${reply.node} answers there`)
}

async function writeAndRead(
  { streams }: Deps,
  target: Target,
  fields: PutFields,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<void> {
  let running: { cancel(): void } | undefined
  const read = new Uint8Array(bytes.length)
  let at = 0
  const done = new Promise<void>((resolve, reject) => {
    const piece = (part: Uint8Array): boolean => {
      read.set(part, at)
      at += part.length
      if (at === read.length) resolve()
      return at === read.length
    }
    const stored = (): void => {
      const capability = fields.capabilities?.of(target.node)
      const wanted = { id: fields.id, offset: 0, length: bytes.length, trace: fields.trace, capability }
      running = streams.get(target, wanted, { begin: () => undefined, piece, failed: reject })
    }
    running = streams.put(target, fields, bytes, { stored, failed: reject })
  })
  try {
    await withSignal(done, signal)
  } finally {
    if (signal.aborted) running?.cancel()
  }
  if (!equalBytes(read, bytes)) throw new StoreError('CORRUPT', 'the bytes that were read differ from those written')
}

export function testWrites({ traces, upload: deps }: ObjectDeps, options: CallLimits): Promise<DiskWriteTest[]> {
  const { env, meta, leases, streams } = deps
  const bounded = { ...options, timeoutMs: options.timeoutMs ?? timeoutDefaultMs }
  return traces.within(env.clock, bounded, 'chunk put', {}, async ({ signal, trace }) => {
    const status = await meta.call('status', {}, { signal, trace })
    if (status.codes.some(({ code }) => code === 'DELETES_HELD')) {
      throw new StoreError('CONDITION_FAILED', 'deletes are held, so the test chunks could not be removed')
    }
    const targets = writableDisks(status)
    if (targets.length === 0) return []
    const bytes = env.entropy.bytes(chunkBytes)
    const sumInto = env.hasher.sumInto.bind(env.hasher)
    const blockSums = blockSumsOf(sumInto, bytes)
    const root = chunkRoot(sumInto, bytes.length, blockSums)
    const lease = await leases.open(signal, 1)
    try {
      const fields = { id: lease.take(), lease: lease.lease, blockSums, root, trace, capabilities: lease.capabilities }
      const results: DiskWriteTest[] = []
      const queue = targets.entries()
      const work = async (): Promise<void> => {
        for (const [at, target] of queue) {
          let error: string | null = null
          try {
            await checkIdentity(deps, target, status.clusterId, signal)
            throwIfAborted(signal)
            await writeAndRead(deps, target, fields, bytes, signal)
          } catch (failure) {
            error = asStoreError(failure, 'write a test chunk').message
          }
          results[at] = { node: target.node, disk: target.disk, address: streams.addressOf(target), error }
        }
      }
      await Promise.all(Array.from({ length: disksAtOnce }, work))
      throwIfAborted(options.signal)
      return results
    } finally {
      lease.close(true)
    }
  })
}
