/** Names the archive point that has what undo cannot return. The console uses it too. */

import { shellWord } from '../../../base/shell-word.ts'
import type { ArchivePoint } from '../../../model/archive/state.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { UndoLoss } from '../../../model/objects/undo.ts'
import { createArchives } from '../../../replication/archive/admin/archives.ts'
import type { CallLimits, Store } from '../../../sdk/api/types.ts'
import { noDrivers } from '../../archive/client.ts'
import { showTime } from '../../format.ts'

export interface ArchiveAdvice {
  /** `all`: the point has every such object. `some`: it may lack some. `none`: no point has them. */
  readonly has: 'all' | 'some' | 'none' | 'unknown'
  readonly archive?: string
  readonly point?: string
  /** Brings them into a new bucket. */
  readonly command?: string
  readonly text: string
}

interface Wanted {
  readonly bucket: string
  readonly prefix: string
  readonly loss: UndoLoss
  /** The options that name the cluster, for the command. */
  readonly connection?: readonly string[]
}

interface Candidate {
  readonly archive: string
  readonly point: ArchivePoint
}

/** The call waits for an archiver that has never listed its store. */
const pointsMs = 15_000
/** Leaves room for the id of a point in a bucket name. */
const nameMax = 40

function hasAll({ state, timeMs }: ArchivePoint, loss: UndoLoss): boolean {
  return state === 'complete' && timeMs >= loss.lastWrittenMs
}

/** The best of the points from before the first object was replaced. */
export function adviceFrom(candidates: readonly Candidate[], wanted: Wanted): ArchiveAdvice | undefined {
  const { bucket, prefix, loss, connection = [] } = wanted
  const [best] = candidates
    .filter(
      ({ point: { state, timeMs } }) =>
        state !== 'draft' && loss.firstWrittenMs <= timeMs && timeMs < loss.firstReplacedMs,
    )
    .sort((a, b) => Number(hasAll(b.point, loss)) - Number(hasAll(a.point, loss)) || b.point.timeMs - a.point.timeMs)
  if (best === undefined) return undefined
  const { archive, point } = best
  const into = `${bucket.slice(0, nameMax).replace(/[.-]+$/, '')}-${point.id}`
  const source = prefix === '' ? bucket : `${bucket}/${prefix}`
  const command = ['holdfast', 'archive', 'get', point.id, source, '--into', into, '--name', archive, ...connection]
    .map(shellWord)
    .join(' ')
  const name = `point ${point.id} of archive ${archive}, from ${showTime(point.timeMs)} UTC,`
  const found = { archive, point: point.id, command }
  if (hasAll(point, loss)) return { has: 'all', ...found, text: `${name} has them: ${command}` }
  const flaw = point.state === 'complete' ? '' : ` is ${point.state}, and`
  return { has: 'some', ...found, text: `${name}${flaw} has only those that were written before it: ${command}` }
}

/** It never fails, because its error would hide the loss. */
export async function findArchiveAdvice(store: Store, wanted: Wanted, limits: CallLimits): Promise<ArchiveAdvice> {
  const candidates: Candidate[] = []
  let problem: string | undefined
  const note = (error: unknown): undefined => void (problem = asStoreError(error, 'list the points').message)
  const status = await store.admin.status(limits).catch(note)
  if (status?.verdict === 'no quorum' || status?.verdict === 'no answer') problem = 'no leader answers'
  const archives = (status?.archives ?? []).filter(({ settings }) => !settings.excluded.includes(wanted.bucket))
  for (const { name } of archives) {
    const list = await createArchives(store, noDrivers)
      .points({ ...limits, name, timeoutMs: pointsMs })
      .catch(note)
    for (const point of list?.points ?? []) {
      if (point.clusterId === status?.clusterId) candidates.push({ archive: name, point })
    }
  }
  const advice = adviceFrom(candidates, wanted)
  if (advice !== undefined) return advice
  if (problem !== undefined)
    return { has: 'unknown', text: `the archives were not checked (${problem}): see "holdfast archive ls"` }
  const text = archives.length === 0 ? 'there is no archive of this bucket' : 'no archive has a point of that time'
  return { has: 'none', text }
}
