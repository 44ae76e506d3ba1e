/**
 * Gets back the bytes of a data member that has left the writer's memory: from its disk, or else from the other members.
 * A stream cannot be read again, so without this the loss of one disk before the commit would fail the put.
 *
 * Invariant: the result matches the member's root.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../../core/chunk/sums.ts'
import { factorsFor } from '../../../core/erasure/matrix.ts'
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

/** `sources` has the k + m members. `suspects` has the disks that failed, and gets those that fail now. */
export async function recoverMember(
  deps: RecopyDeps,
  { k, sources }: { readonly k: number; readonly sources: readonly Source[] },
  position: number,
  suspects: Set<number>,
  signal: AbortSignal,
): Promise<Uint8Array> {
  const read = (member: StoredMember, own: AbortSignal): Promise<Uint8Array> => {
    const candidates = member.targets.map((target) => ({ target, state: 'current' }))
    return readBack(deps, { ...member, candidates }, own)
  }
  const isLikely = (source: Source): boolean =>
    source instanceof Uint8Array || source.targets.some(({ disk }) => !suspects.has(disk))
  const tryRead = async (source: Source): Promise<Uint8Array | undefined> => {
    if (source instanceof Uint8Array) return source
    const scope = new Scope(deps.env.clock, { signal, timeoutMs: readMs }, 'read a member of a stripe')
    try {
      return await read(source, scope.signal)
    } catch {
      throwIfAborted(signal)
      for (const { disk } of source.targets) suspects.add(disk)
      return undefined
    } finally {
      scope.close()
    }
  }
  const wanted = sources[position] as StoredMember
  const decode = async (positions: readonly number[]): Promise<Uint8Array | undefined> => {
    const result = new Uint8Array(wanted.length)
    for (const [i, factor] of factorsFor(k, positions, position).entries()) {
      const bytes = await tryRead(sources[positions[i] as number] as Source)
      if (bytes === undefined) return undefined
      await addToEach(deps.env, [result], bytes.subarray(0, result.length), [factor])
    }
    return result
  }
  const sum = deps.env.hasher.sumInto.bind(deps.env.hasher)
  const direct = isLikely(wanted) ? await tryRead(wanted) : undefined
  if (direct !== undefined) return direct
  // Each failed read adds a suspect, so the loop ends.
  for (;;) {
    const likely = [...sources.keys()].filter((other) => other !== position && isLikely(sources[other] as Source))
    if (likely.length < k) break
    const isInMemory = (other: number): number => Number(sources[other] instanceof Uint8Array)
    const decoded = await decode(likely.sort((a, b) => isInMemory(b) - isInMemory(a)).slice(0, k))
    if (decoded === undefined) continue
    if (equalBytes(chunkRoot(sum, decoded.length, blockSumsOf(sum, decoded)), wanted.root)) return decoded
    break
  }
  return read(wanted, signal)
}
