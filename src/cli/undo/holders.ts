/** The archives, copies and backups that may hold keys after `holdfast erase`. It asks only this cluster. */

import type { ArchivePoint } from '../../model/archive/state.ts'
import type { ArchiveStatus } from '../../model/archive/status.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { archivePeer, isMigrationPeer } from '../../model/replication/pairing.ts'
import { shortList } from '../../model/short-list.ts'
import { specOf } from '../../replication/rule/rule.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { archivesOf, optionsOf } from '../archive/client.ts'
import type { Run } from '../context.ts'
import { ignoreNotFound } from '../data/transfer/copy.ts'
import { plural, showTime } from '../format.ts'
import { eraseCommand, narrowed, type Selection } from './selection.ts'

export interface Holder {
  readonly kind: 'archive' | 'copy' | 'migration source' | 'metadata backups' | 'not checked'
  readonly where: string
  readonly notes: readonly string[]
  /** To run at the other cluster. */
  readonly command?: string
}

/** The call waits for an archiver that has never listed its store. */
const pointsMs = 15_000

function expiryOf({ readOnly, state, settings }: ArchiveStatus, points: readonly ArchivePoint[]): string[] {
  const latest = (times: readonly number[]): number => times.reduce((a, b) => Math.max(a, b), 0)
  const lockedMs = latest(points.map(({ lockedUntilMs }) => lockedUntilMs))
  const keptMs = latest(points.map(({ timeMs }) => timeMs)) + latest(settings.keep.map(({ forMs }) => forMs))
  const lock = lockedMs === 0 ? [] : [`the last lock ends at ${showTime(lockedMs)} UTC`]
  if (readOnly) return ['it is read-only, so this cluster never prunes it', ...lock]
  if (state === 'paused') return ['it is paused, so no point expires', ...lock]
  return [`they expire by about ${showTime(Math.max(keptMs, lockedMs))} UTC, if new points follow`, ...lock]
}

/** A point before `oldestMs` cannot hold the versions that were found, but it can hold ones that the cluster has forgotten. */
function describePoints(archive: ArchiveStatus, points: readonly ArchivePoint[], oldestMs: number): string[] {
  if (points.length === 0) return ['it lists no point, but an unfinished one may hold it']
  const since = points.filter(({ timeMs }) => timeMs >= oldestMs)
  const older = points.length - since.length
  return [
    ...(since[0] ? [`${plural(since.length, 'point')} since ${showTime(since[0].timeMs)} UTC may hold it`] : []),
    ...(older > 0 ? [`${plural(older, 'older point')} can hold only earlier versions`] : []),
    ...(archive.running.length > 0 ? ['a point in progress may hold it'] : []),
    ...expiryOf(archive, points),
  ]
}

async function archiveHolder(run: Run, archive: ArchiveStatus, bucket: string, oldestMs: number): Promise<Holder> {
  const notes = await archivesOf(run)
    .points({ ...optionsOf(run, archive), timeoutMs: pointsMs })
    .then(
      ({ points, unreadable }) => [
        ...describePoints(archive, points, oldestMs),
        ...(unreadable > 0 ? [`${plural(unreadable, 'unreadable point')} may hold it`] : []),
      ],
      (error: unknown) => [`its points were not checked: ${asStoreError(error, 'list the points').message}`],
    )
  if (archive.settings.excluded.includes(bucket))
    notes.push(`it leaves out ${bucket} now, so only the points from before that setting hold its data`)
  return { kind: 'archive', where: `${archive.name} at ${archive.target}`, notes }
}

function backupHolder({ lastBackup }: ClusterStatus): Holder {
  const machines = lastBackup?.machines.map(({ machine }) => machine).sort() ?? []
  const manual = 'any file of "holdfast backup"'
  return {
    kind: 'metadata backups',
    where: machines.length === 0 ? manual : `on ${shortList(machines)} until newer ones replace them, and ${manual}`,
    notes: ['they hold names, tags and metadata, and no object data'],
  }
}

/** `rulePrefix` may end within a name. `erase -r` cannot name that, and a wider command would hit keys that are no copies. */
function clusterCopy(where: string, there: Selection, rulePrefix: string, notes: readonly string[]): Holder[] {
  const copied = narrowed(there, rulePrefix)
  if (copied === undefined) return []
  if (copied.exact || /(^|\/)$/.test(copied.prefix))
    return [{ kind: 'copy', where, notes, command: eraseCommand(copied) }]
  return [{ kind: 'copy', where, notes: [...notes, `erase the keys that start with ${rulePrefix} there`] }]
}

function jobHolders(job: Job, selection: Selection): Holder[] {
  const where = job.target
  if (job.kind === 'migration')
    return [
      { kind: 'migration source', where, notes: ['delete every version there, or the migration copies it again'] },
    ]
  if (job.kind !== 'replication') return []
  const { prefix, s3, remoteBucket, deletes } = specOf(job)
  if (s3 === undefined) {
    const note = deletes ? 'its undo, versions and archives keep what is deleted here' : 'the rule copies no deletes'
    return clusterCopy(where, { ...selection, bucket: remoteBucket }, prefix, [note])
  }
  const notes = ["the rule never deletes a version: delete them with that store's own tools"]
  return narrowed(selection, prefix) === undefined ? [] : [{ kind: 'copy', where, notes }]
}

/** The pairing is all that this cluster has of a rule in the other one. */
async function peerHolders({ store, limits }: Run, selection: Selection): Promise<Holder[]> {
  const pairing = await store.replica.pairing(selection.bucket, limits).catch(ignoreNotFound)
  if (!pairing || pairing.side === 0 || pairing.peer === archivePeer || isMigrationPeer(pairing.peer)) return []
  const [bucket = ''] = pairing.peer.split(' ')
  return clusterCopy(pairing.peer, { ...selection, bucket }, pairing.prefix, ['that cluster has the rule'])
}

/** `oldestMs` is the date of the oldest version, or 0 if it is unknown. A failed check must not hide what was erased. */
export async function findHolders(run: Run, selection: Selection, oldestMs: number): Promise<Holder[]> {
  const { admin } = run.store
  const { bucket } = selection
  const checks: Readonly<Record<string, () => Promise<Holder[]>>> = {
    'replication rules and migrations': async () => {
      const { jobs } = await admin.jobs.list(run.limits)
      return jobs.filter((job) => job.bucket === bucket).flatMap((job) => jobHolders(job, selection))
    },
    'the rule of another cluster': () => peerHolders(run, selection),
    'archives and metadata backups': async () => {
      const status = await admin.status(run.limits)
      const archives = (status.archives ?? []).map((archive) => archiveHolder(run, archive, bucket, oldestMs))
      return [...(await Promise.all(archives)), backupHolder(status)]
    },
  }
  const found = Object.entries(checks).map(([where, check]) =>
    check().catch((error: unknown): Holder[] => [
      { kind: 'not checked', where, notes: [asStoreError(error, 'check').message] },
    ]),
  )
  return (await Promise.all(found)).flat()
}
