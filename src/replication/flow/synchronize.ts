/** The first copy, and every later resynchronization: compares both buckets and copies what differs. */

import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import { timeOfSequence } from '../../model/replication/sequence.ts'
import { compareSites } from '../copy/compare.ts'
import type { Comparison, Site } from '../copy/types.ts'
import { isPending, opposite } from '../rule/rule.ts'
import { Checkpoints } from './checkpoints.ts'
import type { Delivery } from './delivery.ts'
import type { Step } from './step.ts'
import { noneIfDenied } from '../../sdk/buckets.ts'

/** Versions between two checkpoints. */
const checkpointEvery = 100
/** Large objects get theirs sooner, because progress is only seen at a checkpoint. */
export const checkpointBytes: number = 16 * 1024 * 1024

/** What a synchronization may destroy at the destination. */
interface Permits {
  readonly removes: boolean
  readonly unlocks: boolean
  replace(source: ReplicaVersion): Step['replace']
}

function permitsOf({ rule, direction }: Delivery): Permits {
  const { spec, progress, job } = rule
  const { isMirror } = progress.state
  // In a two-way rule, the rule's own cluster wins a repair.
  const isRepair = isPending(spec, progress.state, 'repair') && (!spec.twoWay || direction === 'out')
  return {
    removes: !spec.twoWay && (isRepair ? spec.repairDeletes : isMirror && spec.deletes),
    unlocks: isMirror,
    replace: ({ sequence }) => {
      if (isRepair) return 'always'
      return isMirror || timeOfSequence(sequence) >= job.createdMs ? 'older' : 'never'
    },
  }
}

function stepOf({ kind, source, destination }: Comparison, permits: Permits, deletes: boolean): Step | undefined {
  if (kind === 'equal' || (source === undefined && !permits.removes)) return undefined
  if (source?.isDeleteMarker === true && !deletes) return undefined
  // A former replica's own marker would hide what the other site was meant to keep, so only a repair copies it.
  if (source?.isLocal === true && permits.replace(source) !== 'always') return undefined
  const { key, versionId, sequence, size, modifiedMs: timeMs } = source ?? destination
  if (source === undefined)
    return { key, versionId, sequence, timeMs, action: 'remove', unlocks: permits.unlocks, bytes: 0 }
  const action = kind === 'attributes' ? 'update' : 'copy'
  return { key, versionId, sequence, timeMs, action, bytes: size, replace: permits.replace(source) }
}

/** In a two-way rule, a version that both sites once had and one now lacks was deleted there. It must not come back. */
function wasDeleted({ kind, source, destination }: Comparison, { rule, direction }: Delivery): boolean {
  const { sequence, modifiedMs } = source ?? destination
  const { sharedToMs = 0, passed } = rule.progress.state
  if (sequence > (passed?.[kind === 'missing' ? direction : opposite(direction)] ?? 0)) return false
  return (kind === 'missing' || kind === 'extra') && Math.max(timeOfSequence(sequence), modifiedMs) < sharedToMs
}

/** The deleting site's direction removes the version, unless the other site has changed it since. */
function stepOfDeleted({ destination }: Comparison, sharedToMs: number): Step | undefined {
  if (destination === undefined) return undefined
  const { key, versionId, sequence, updated } = destination
  const action = timeOfSequence(updated) < sharedToMs ? 'remove' : 'restore'
  return { key, versionId, sequence, action, timeMs: sharedToMs, bytes: 0 }
}

/** Lists a key as a conflict if each site has a version of it that the other lacks. */
function conflictFinder(delivery: Delivery): (comparison: Comparison) => Promise<void> {
  let newest: { key: string; missing?: ReplicaVersion; extra?: ReplicaVersion } = { key: '' }
  return async ({ kind, source, destination }) => {
    if (kind !== 'missing' && kind !== 'extra') return
    const version = source ?? destination
    if (newest.key !== version.key) newest = { key: version.key }
    if (newest[kind] !== undefined) return
    newest[kind] = version
    if (newest.missing && newest.extra) await delivery.noteConflict(version.key, newest.missing, newest.extra)
  }
}

/** The totals of the whole bucket, which overestimate the work of a rule with a prefix. */
export async function estimate(source: Site, signal: AbortSignal): Promise<{ copyObjects: number; copyBytes: number }> {
  const bucket = (await source.store.buckets.list({ signal }).catch(noneIfDenied)).find(
    ({ name }) => name === source.bucket,
  )
  return { copyObjects: bucket?.objects ?? 0, copyBytes: bucket?.bytes ?? 0 }
}

/** Continues after the last finished key, and ends with the flow in the phase `following`. */
export async function synchronize(delivery: Delivery): Promise<void> {
  const { rule, direction, link } = delivery
  const { progress, spec } = rule
  const setCopiedTo = (key: string): void =>
    progress.setState({ copiedTo: { ...progress.state.copiedTo, [direction]: key } })
  const after = progress.state.copiedTo[direction]
  if (after === '') progress.setFlow(direction, await estimate(link.source, link.signal))
  let { copyObjects, copyBytes } = progress.flow(direction)
  const checkpoints = new Checkpoints<{ key: string; copyObjects: number; copyBytes: number }>(({ key, ...left }) => {
    setCopiedTo(key)
    progress.setFlow(direction, left)
  })
  const permits = permitsOf(delivery)
  const { sharedToMs = 0 } = progress.state
  const { config } = await link.source.store.buckets.get(link.source.bucket, { signal: link.signal })
  const isUnversioned = config.versioning === undefined
  const findConflict = progress.state.isMirror ? undefined : conflictFinder(delivery)
  const options = { prefix: spec.prefix, signal: link.signal, ...(after === '' ? {} : { after }) }
  let lastKey = after
  let sinceCheckpoint = 0
  let markedBytes = copyBytes
  let highest = 0
  for await (const comparison of compareSites(link.source, link.destination, options)) {
    await rule.traffic.admitListing(direction, link.signal)
    const { key } = comparison.source ?? comparison.destination
    if (key !== lastKey && (sinceCheckpoint >= checkpointEvery || markedBytes - copyBytes >= checkpointBytes)) {
      markedBytes = copyBytes
      checkpoints.mark({ key: lastKey, copyObjects, copyBytes })
      sinceCheckpoint = 0
    }
    lastKey = key
    sinceCheckpoint++
    if (comparison.source !== undefined) {
      highest = Math.max(highest, comparison.source.sequence)
      copyObjects = Math.max(0, copyObjects - 1)
      copyBytes = Math.max(0, copyBytes - comparison.source.size)
    }
    const isDeleted = wasDeleted(comparison, delivery)
    if (!isDeleted) await findConflict?.(comparison)
    const step = isDeleted ? stepOfDeleted(comparison, sharedToMs) : stepOf(comparison, permits, spec.deletes)
    if (step !== undefined) await delivery.add({ ...step, isUnversioned }, checkpoints.begin())
  }
  await delivery.drain()
  setCopiedTo('')
  // Otherwise the opposite direction may still be looking for deletes.
  if (sharedToMs === 0) progress.pass(direction, highest)
  progress.setFlow(direction, { phase: 'following', copyObjects: 0, copyBytes: 0 })
  if (isPending(spec, progress.state, 'repair') && progress.flows.every(({ phase }) => phase === 'following')) {
    progress.answer(spec, 'repair')
    if (permits.removes) progress.setState({ isMirror: true })
  }
}
