/**
 * Gets back the bytes of a data member that has left the writer's memory: from its disk, or else from the other members.
 * A stream cannot be read again, so without this the loss of one disk before the commit would fail the put.
 *
 * Invariant: the result matches the member's root.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../../core/chunk/sums.ts'
import { factorsFor } from '../../../core/erasure/matrix.ts'
import { StoreError } from '../../../model/errors.ts'
import { Scope, throwIfAborted } from '../../call/scope.ts'
import type { Capabilities } from '../../transport/capabilities.ts'
import type { Target } from '../../transport/target.ts'
import { readBack, type RecopyDeps } from '../recopy.ts'
import { addToEach } from './parity.ts'

/** A disk that takes longer is tried again only if there is no other way. */
const readMs = 5_000

export interface StoredMember {
  readonly id: number
  readonly length: number
  readonly root: Uint8Array
  readonly capabilities?: Capabilities | undefined
  /** The disks that have acknowledged it. */
  readonly targets: readonly Target[]
}

/** Bytes in memory need no disk. */
export type Source = StoredMember | Uint8Array

interface Stripe {
  readonly k: number
  /** The k + m members. */
  readonly sources: readonly Source[]
}

/** `suspects` has the disks whose last use failed. They are tried last, and this call updates them. */
export async function recoverMember(
  deps: RecopyDeps,
  { k, sources }: Stripe,
  position: number,
  suspects: Set<number>,
  signal: AbortSignal,
): Promise<Uint8Array> {
  const wanted = sources[position] as StoredMember
  const sum = deps.env.hasher.sumInto.bind(deps.env.hasher)
  const unread = new Set<number>()
  let cause: unknown
  const costOf = (at: number): number => {
    const source = sources[at] as Source
    return source instanceof Uint8Array ? 0 : source.targets.some(({ disk }) => !suspects.has(disk)) ? 1 : 2
  }
  const tryRead = async (at: number, timeoutMs: number | undefined): Promise<Uint8Array | undefined> => {
    const source = sources[at] as Source
    if (source instanceof Uint8Array) return source
    const scope = new Scope(deps.env.clock, { signal, timeoutMs }, 'read a member of a stripe')
    try {
      const candidates = source.targets.map((target) => ({ target, state: 'current' }))
      const bytes = await readBack(deps, { ...source, candidates }, scope.signal)
      for (const { disk } of source.targets) suspects.delete(disk)
      return bytes
    } catch (error) {
      throwIfAborted(signal)
      cause = error
      for (const { disk } of source.targets) suspects.add(disk)
      unread.add(at)
      return undefined
    } finally {
      scope.close()
    }
  }
  const decode = async (positions: number[], timeoutMs: number | undefined): Promise<Uint8Array | undefined> => {
    const result = new Uint8Array(wanted.length)
    for (const [i, factor] of factorsFor(k, positions, position).entries()) {
      const bytes = await tryRead(positions[i] as number, timeoutMs)
      if (bytes === undefined) return undefined
      await addToEach(deps.env, [result], bytes.subarray(0, result.length), [factor])
    }
    if (equalBytes(chunkRoot(sum, result.length, blockSumsOf(sum, result)), wanted.root)) return result
    // The parity is wrong, so only the member's own disk can help.
    for (const at of positions) unread.add(at)
    return undefined
  }
  const isStored = (source: Source): boolean => source instanceof Uint8Array || source.targets.length > 0
  for (const timeoutMs of [readMs, undefined]) {
    unread.clear()
    // Each attempt that fails adds to `unread`, so this ends.
    for (;;) {
      const left = [...sources.keys()].filter((at) => !unread.has(at) && isStored(sources[at] as Source))
      const others = left.filter((at) => at !== position).sort((a, b) => costOf(a) - costOf(b))
      const canDecode = others.length >= k
      const readsOwn = left.includes(position) && (!canDecode || costOf(position) < 2)
      if (!readsOwn && !canDecode) break
      const bytes = await (readsOwn ? tryRead(position, timeoutMs) : decode(others.slice(0, k), timeoutMs))
      if (bytes !== undefined) return bytes
    }
  }
  const message = 'put: too many disks were lost before the commit: write the object again'
  throw new StoreError('FENCED', message, { cause, outcome: 'definite' })
}
