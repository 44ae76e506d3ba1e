/** Implements `store.chunks.refill`. One replica is enough for a commit, because repair adds the others. */

import { onAbort } from '../../base/async/on-abort.ts'
import { blockSumsOf, chunkRoot } from '../../core/chunk/sums.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId, leaseSpan } from '../../model/ids.ts'
import type { holdfast } from '../../wire/messages.ts'
import { abortReason, Scope, sleep, within } from '../call/scope.ts'
import type { Call } from '../call/trace.ts'
import type { ObjectDeps } from '../objects.ts'
import { Capabilities } from '../transport/capabilities.ts'
import { targetsOf } from '../write/placements.ts'
import { StripeRefills, type Summed } from './refill-stripe.ts'
import type { Refill, RefillBytes, RefillStripe } from './types.ts'

type Deps = ObjectDeps['upload']

interface Sent {
  readonly chunks: holdfast.v1.ChunkRef.$Properties[]
  readonly failures: ReadonlyMap<number, StoreError>
}

/** Ends the wait for a disk that hangs while its node still answers. */
const sendMs = 120_000

/** Sends each placed chunk to its disks, and waits for all answers. */
async function send(
  { env, streams }: Deps,
  pending: ReadonlyMap<number, Summed>,
  placed: holdfast.v1.RefillReply,
  { signal, trace }: Call,
): Promise<Sent> {
  const targets = targetsOf(placed.disks)
  // The next round brings new capabilities.
  const capabilities = new Capabilities(env.clock, placed.disks, () =>
    Promise.reject(new StoreError('UNAVAILABLE', 'refill chunks: a storage node did not accept the capability')),
  )
  const failures = new Map<number, StoreError>()
  const scope = new Scope(env.clock, { signal, timeoutMs: sendMs }, 'refill chunks')
  const put = ({ id, bytes, root, blockSums }: Summed, disk: number): Promise<boolean> =>
    new Promise((resolve) => {
      const target = targets.get(disk)
      if (target === undefined || scope.signal.aborted) return resolve(false)
      const end = (error?: StoreError): void => {
        stopListening()
        if (error !== undefined) failures.set(disk, error)
        resolve(error === undefined)
      }
      const stopListening = onAbort(scope.signal, () => {
        running.cancel()
        end(abortReason(scope.signal))
      })
      const fields = { id, lease: id - (id % leaseSpan), root, blockSums, trace, capabilities }
      const running = streams.put(target, fields, bytes, { stored: () => end(), failed: end })
    })
  const sent = placed.chunks.flatMap(({ id, replicas }) => {
    const chunk = pending.get(id)
    if (chunk === undefined) return []
    return Promise.all(replicas.map(({ disk }) => put(chunk, disk))).then((areStored) => ({
      id,
      length: chunk.length,
      root: chunk.root,
      replicas: replicas.filter((_, i) => areStored[i]),
      copying: replicas.flatMap(({ disk }, i) => (areStored[i] ? [] : disk)),
    }))
  })
  return { chunks: await Promise.all(sent).finally(() => scope.close()), failures }
}

function summed({ env: { hasher } }: Deps, given: readonly RefillBytes[]): Summed[] {
  const sum = hasher.sumInto.bind(hasher)
  return given.map(({ id, bytes }) => {
    const blockSums = blockSumsOf(sum, bytes)
    return { id, bytes, length: bytes.length, blockSums, root: chunkRoot(sum, bytes.length, blockSums) }
  })
}

async function putStripe(
  deps: Deps,
  stripes: StripeRefills,
  stripe: RefillStripe,
  given: readonly Summed[],
  call: Call,
): Promise<number[]> {
  const { isSealed, unused } = await stripes.store(stripe, given, call)
  const stored = isSealed ? given.map(({ id }) => id) : await putAll(deps, given, call)
  // The leader then removes the copies that it does not list.
  const chunks = given.flatMap(({ id, length, root }) => {
    const copying = [...(unused.get(id) ?? [])]
    return copying.length > 0 ? { id, length, root, copying } : []
  })
  if (chunks.length > 0) await deps.meta.call('refill', { step: 'commit', chunks }, call)
  return stored
}

async function putAll(deps: Deps, given: readonly Summed[], call: Call): Promise<number[]> {
  const { env, meta, retryMs, placements } = deps
  const startMs = env.clock.monotonicMs()
  const pending = new Map(given.map((chunk) => [chunk.id, chunk]))
  const all: number[] = []
  let exclude: number[] = []
  let failure: StoreError | undefined
  let stuckMs: number | undefined
  for (let round = 0; ; round++) {
    try {
      const placed = await meta.call('refill', { step: 'place', chunks: [...pending.values()], exclude }, call)
      const { chunks, failures } = await send(deps, pending, placed, call)
      const { stored } = await meta.call('refill', { step: 'commit', chunks }, call)
      const left = new Set(placed.chunks.map(({ id }) => id))
      for (const id of stored) left.delete(id)
      for (const id of pending.keys()) if (!left.has(id)) pending.delete(id)
      all.push(...stored)
      if (stored.length > 0) placements.space.stored()
      if (pending.size === 0) return all
      if (stored.length > 0) stuckMs = undefined
      exclude = [...failures].flatMap(([disk, { code }]) => (code === 'OVERLOADED' ? [] : disk))
      failure = failures.values().next().value ?? failure
    } catch (error) {
      // The nodes may be starting, or reporting to a new leader.
      if (!isStoreError(error) || (error.code !== 'NO_PLACEMENT' && error.code !== 'NO_SPACE')) throw error
      failure = error
      if (error.details.retryAfterMs !== undefined && placements.space.mayWait(startMs, true)) stuckMs = undefined
    }
    stuckMs ??= env.clock.monotonicMs()
    if (env.clock.monotonicMs() - stuckMs >= retryMs) {
      const id = formatChunkId(pending.keys().next().value ?? 0)
      throw failure ?? new StoreError('NO_PLACEMENT', `refill chunk ${id}: no disk can take it: add a disk`)
    }
    await sleep(env.clock, Math.min(2000, 50 * 2 ** round), call.signal)
  }
}

export function createRefill({ upload, traces }: ObjectDeps): Refill {
  const { env, meta } = upload
  const stripes = new StripeRefills(upload)
  return {
    list: ({ from, scans, ...limits }) =>
      within(env.clock, limits, 'list chunks to refill', (signal) =>
        meta.call('listRefills', { from, scans }, { signal }),
      ),
    put: (chunks, options = {}) =>
      traces.within(env.clock, options, 'chunk put', {}, (call) => putAll(upload, summed(upload, chunks), call)),
    listStripes: ({ from, ...limits }) =>
      within(env.clock, limits, 'list stripes to refill', async (signal) => {
        const page = await meta.call('listRefills', { from, stripes: true }, { signal })
        // An older leader lists chunks instead.
        return { stripes: page.stripes, next: page.chunks.length > 0 ? 0 : page.next }
      }),
    putStripe: (stripe, chunks, options = {}) =>
      traces.within(env.clock, options, 'chunk put', {}, (call) =>
        putStripe(upload, stripes, stripe, summed(upload, chunks), call),
      ),
    abandon: (ids, options = {}) =>
      within(env.clock, options, 'abandon a refill', async (signal) => {
        await meta.call('refill', { step: 'abandon', chunks: ids.map((id) => ({ id })) }, { signal })
      }),
  }
}
