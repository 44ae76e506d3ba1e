/** Names the archive point that has what undo cannot return. The console uses it too. */

import { shellWord } from '../../../base/shell-word.ts'
import { archiveSpecOf } from '../../../model/archive/spec.ts'
import { type ArchivePoint, archiveStateOf } from '../../../model/archive/state.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { UndoLoss } from '../../../model/objects/undo.ts'
import { knownPoints } from '../../../replication/archive/admin/known-points.ts'
import type { CallLimits, Store } from '../../../sdk/api/types.ts'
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

/** Leaves room for the id of a point in a bucket name. */
const nameMax = 40

function hasAll({ state, timeMs }: ArchivePoint, loss: UndoLoss): boolean {
  return state === 'complete' && timeMs >= loss.lastWrittenMs
}

/** The best of the points from before the first object was replaced. */
function adviceFrom(candidates: readonly Candidate[], wanted: Wanted): ArchiveAdvice | undefined {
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

async function search(store: Store, wanted: Wanted, limits: CallLimits): Promise<ArchiveAdvice> {
  const { admin } = store
  const [{ jobs }, clusterId] = await Promise.all([admin.jobs.list(limits), admin.clusterId(limits)])
  const archives = jobs.filter((job) => job.kind === 'archive' && !archiveSpecOf(job).excluded.includes(wanted.bucket))
  const candidates: Candidate[] = []
  for (const job of archives) {
    for (const point of await knownPoints(store, job, archiveStateOf(job), limits)) {
      if (point.clusterId === clusterId) candidates.push({ archive: job.name, point })
    }
  }
  const advice = adviceFrom(candidates, wanted)
  if (advice !== undefined) return advice
  if (archives.some((job) => archiveStateOf(job).unreadablePoints === undefined))
    return unchecked('one has not been listed yet')
  const text = archives.length === 0 ? 'there is no archive of this bucket' : 'no archive has a point of that time'
  return { has: 'none', text }
}

function unchecked(why: string): ArchiveAdvice {
  return { has: 'unknown', text: `the archives were not checked (${why}): see "holdfast archive ls"` }
}

/** It never fails, because its error would hide the loss. */
export function findArchiveAdvice(store: Store, wanted: Wanted, limits: CallLimits): Promise<ArchiveAdvice> {
  return search(store, wanted, limits).catch((error: unknown) =>
    unchecked(asStoreError(error, 'list the points').message),
  )
}
