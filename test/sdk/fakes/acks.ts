/** Acknowledgement checks and disk status of the fake meta leader. */

import { StoreError } from '../../../src/model/errors.ts'
import type { holdfast } from '../../../src/wire/messages.ts'

interface FakeDisk {
  readonly disk: number
  readonly node: string
  readonly generation: number
  readonly listening: boolean
}

/** Refuses chunks with too few acknowledgements from live nodes in their current generation. */
export function checkAcks(
  storage: readonly FakeDisk[],
  chunks: readonly holdfast.v1.ChunkRef[],
  { copies, write }: { copies: number; write: string },
): void {
  const needed = write === 'all' ? copies : write === 'quorum' ? Math.floor(copies / 2) + 1 : 1
  const inForce = new Map(storage.filter((one) => one.listening).map((one) => [one.disk, one.generation]))
  for (const { id, replicas } of chunks) {
    const counted = replicas.filter(({ disk, generation }) => inForce.get(disk) === generation).length
    if (counted < needed) throw new StoreError('FENCED', `chunk ${id} has ${counted} valid acknowledgements`)
  }
}

/** A page after it was staged or staged again. Unchanged entries keep their replicas. */
export function stagedPage(
  storage: readonly FakeDisk[],
  before: readonly holdfast.v1.ChunkRef[] | undefined,
  request: holdfast.v1.StagePageRequest,
): holdfast.v1.ChunkRef[] {
  const known = new Set(before?.map(({ id }) => id))
  const fresh = request.chunks.filter(({ id }) => !known.has(id))
  checkAcks(storage, fresh, request)
  return request.chunks.map((chunk) => before?.find(({ id }) => id === chunk.id) ?? chunk)
}

/** The chunks of a staged page with their remaining replicas. */
export function locatedNow(
  storage: readonly FakeDisk[],
  chunks: readonly holdfast.v1.ChunkRef[],
): holdfast.v1.ChunkRef.$Properties[] {
  const inForce = new Set(storage.filter((one) => one.listening).map((one) => one.disk))
  return chunks.map(({ id, length, root, replicas }) => ({
    id,
    length,
    root,
    replicas: replicas.map(({ disk }) => ({ disk, state: inForce.has(disk) ? 'current' : 'stale' })),
  }))
}

/** The nodes and disks of a status. */
export function fakeStatus(storage: readonly FakeDisk[]): holdfast.v1.StatusReply.$Properties {
  const nodes = storage.map(({ node, disk, generation, listening }) => ({
    id: node,
    health: listening ? 'up' : 'down',
    mode: 'active',
    disks: [{ number: disk, state: 'ok', generation }],
  }))
  return { nodes }
}

/** The bytes left under the limit after a commit. Throws if the commit does not fit or a bucket is missing. */
export function checkRoom(
  { operations }: holdfast.v1.CheckCommitRequest,
  { buckets, bytesMax }: { readonly buckets: ReadonlySet<string>; readonly bytesMax: number },
): holdfast.v1.CheckCommitReply.$Properties {
  const puts = operations.flatMap(({ put }) => (put ? [put] : []))
  if (puts.some(({ bucket }) => !buckets.has(bucket))) throw new StoreError('NOT_FOUND', 'no such bucket')
  const bytesLeft = bytesMax - puts.reduce((sum, { size }) => sum + size, 0)
  if (bytesLeft < 0) throw new StoreError('QUOTA_EXCEEDED', `the quota is ${bytesMax}`, { outcome: 'definite' })
  return { bytesLeft }
}
