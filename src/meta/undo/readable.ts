/**
 * Refuses to restore a kept version that cannot be read (docs/RULES.md, undo rule 6). The loss of its chunks raises no
 * finding, and a restored backup may list versions whose chunks were deleted since.
 */

import type { ChunkRecord, ObjectRecord } from '../../core/meta/schema/records.ts'
import { readStripe } from '../../core/meta/stripes/read.ts'
import { findKept } from '../../core/meta/undo/read.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import { undoVersion } from '../../model/objects/undo.ts'
import type { ReplicaState } from '../../model/states.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { requireLeader } from '../rpc/propose.ts'

/** Up to this many chunk records are read synchronously. */
const chunksAtOnce = 4
/** For one page of a plan, so that large objects cannot make it time out. */
const plannedChunksMax = 16_384
const versionsPerTurn = 64

type States = readonly ReplicaState[]
/** A disk that has just returned has not been checked, but its replicas are not lost either. */
const mayExist: States = ['current', 'stale']

function isReadable({ control, machine }: HandlerDeps, chunk: ChunkRecord | undefined, states: States): boolean {
  const hasReplica = (one: ChunkRecord | undefined): boolean =>
    one?.replicas.some(({ disk, state }) => states.includes(control.replicaState(disk, state))) === true
  if (hasReplica(chunk) || chunk?.awaitsRefill === true) return true
  const stripe = readStripe(machine.points.records, chunk?.stripe)
  return stripe !== undefined && stripe.members.filter((member) => hasReplica(member.chunk)).length >= stripe.k
}

async function hasAllChunks(deps: HandlerDeps, object: ObjectRecord, caller: Caller, states: States): Promise<boolean> {
  const { points, queries } = deps.machine
  for (let page = 0; page * limits.pageChunksMax < object.chunks; page++) {
    caller.check()
    const ids = (points.page(object.manifest, page) ?? (await queries.page(object.manifest, page)))?.map(({ id }) => id)
    const chunks = ids && (ids.length <= chunksAtOnce ? ids.map((id) => points.chunk(id)) : await queries.chunks(ids))
    if (chunks?.every((chunk) => isReadable(deps, chunk, states)) !== true) return false
  }
  return true
}

export async function requireReadable(deps: HandlerDeps, copy: holdfast.v1.CopyObject, caller: Caller): Promise<void> {
  requireVersion(undoVersion, deps.machine.cluster()?.version)
  requireLeader(deps)
  await caller.wait(deps.control.loadedLeader())
  const object = findKept(deps.machine.points.records, copy.fromBucket, copy.fromKey, copy.fromVersionId)?.object
  // `apply` refuses a version that is gone.
  if (object === undefined || (await hasAllChunks(deps, object, caller, ['current']))) return
  const name = `the kept version of ${quote(`${copy.fromBucket}/${copy.fromKey}`)}`
  if (await hasAllChunks(deps, object, caller, mayExist)) {
    // A client waits after this code. After UNAVAILABLE it would look for another leader.
    const options = { outcome: 'definite', details: { retryAfterMs: 500 } } as const
    throw new StoreError('OVERLOADED', `${name} is on a disk that is still being checked: repeat this later`, options)
  }
  const advice = 'repeat this when all disks are up and checked, or get it from an archive'
  throw new StoreError('DATA_LOST', `${name} has a chunk without a replica: ${advice}`, { outcome: 'definite' })
}

/** For a plan: the positions of the listed kept versions of that time that a restore would refuse. */
export async function findUnreadable(
  deps: HandlerDeps,
  { bucket, lossQuery }: holdfast.v1.ListVersionsRequest,
  entries: readonly holdfast.v1.ObjectEntry.$Properties[],
  caller: Caller,
): Promise<number[]> {
  if (lossQuery?.checksChunks !== true) return []
  const { context } = await caller.wait(deps.control.loadedLeader())
  const found: number[] = []
  let [budget, checked] = [plannedChunksMax, 0]
  for (const [position, { key, versionId, modifiedMs, removedMs }] of entries.entries()) {
    if ((modifiedMs ?? 0) > (lossQuery.untilMs || lossQuery.atMs) || (removedMs ?? 0) <= lossQuery.atMs) continue
    const object = findKept(deps.machine.points.records, bucket, key ?? '', versionId ?? '')?.object
    if (object === undefined || object.chunks > budget) continue
    budget -= object.chunks
    if (!(await hasAllChunks(deps, object, caller, mayExist))) found.push(position)
    if (++checked % versionsPerTurn === 0) await context.turn()
  }
  return found
}
