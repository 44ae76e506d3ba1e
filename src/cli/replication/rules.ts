/** Finds the rule of a bucket, and describes rules and pairings for people and for --json. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import type { Job, JobLag, JobNote, NoteKind } from '../../model/replication/jobs.ts'
import type { Pairing } from '../../model/replication/pairing.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Operator } from '../../replication/admin/requests.ts'
import { noTraffic, ruleName, specOf, stateOf, type TrafficTotals } from '../../replication/rule/rule.ts'
import { type Run, suggestBucket } from '../context.ts'
import { plural, showBytes, showName, showTime, table } from '../format.ts'
import { showLag } from './lag-tables.ts'

const clock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (delayMs, handler) => {
    const timer = setTimeout(handler, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
}

export function operatorOf({ store, limits }: Run): Operator {
  return { store, clock, signal: limits.signal }
}

/** A bucket is the near end of a rule that this cluster stores, or the far end of another cluster's rule. */
export type Found =
  { readonly job: Job; readonly pairing: Pairing | undefined } | { readonly job?: undefined; readonly pairing: Pairing }

export async function findRule(run: Run, bucket: string): Promise<Found> {
  checkBucketName(bucket)
  const pairing = await suggestBucket(run, bucket, () =>
    run.store.replica.pairing(bucket, run.limits).catch(async (error: unknown) => {
      // A rule can outlive its bucket, if the pairing was removed first.
      if (isMissing(error) && (await jobOf(run, bucket)) !== undefined) return undefined
      throw error
    }),
  )
  const job = await jobOf(run, bucket)
  if (job !== undefined) return { job, pairing }
  if (pairing !== undefined) return { pairing }
  throw new StoreError('NOT_FOUND', `bucket ${bucket} has no replication rule: see "holdfast replication ls"`)
}

function isMissing(error: unknown): boolean {
  return isStoreError(error) && error.code === 'NOT_FOUND'
}

function jobOf(run: Run, bucket: string): Promise<Job | undefined> {
  return run.store.admin.jobs.get(ruleName(bucket), run.limits).catch((error: unknown) => {
    if (isMissing(error)) return undefined
    throw error
  })
}

/** For a command that needs the rule itself. */
export async function ownRule(run: Run, bucket: string, more = ''): Promise<Job> {
  const { job, pairing } = await findRule(run, bucket)
  if (job !== undefined) return job
  throw new StoreError(
    'CONDITION_FAILED',
    `the rule of ${bucket} is stored with ${pairing.peer}: run the command there${more}`,
  )
}

export interface RuleView extends Omit<JobLag, 'kind' | 'name' | 'directions'> {
  readonly direction: 'out' | 'in' | 'two-way'
  readonly prefix: string
  readonly deletes: boolean
  readonly bytesPerSecond: number | null
  readonly failovers: number
  readonly traffic: TrafficTotals
  readonly replicator: string | null
}

export function viewOf(job: Job, { kind: _kind, name: _name, directions: _directions, ...lag }: JobLag): RuleView {
  const { twoWay, prefix, deletes, bytesPerSecond } = specOf(job)
  const { direction, failovers, traffic = noTraffic } = stateOf(job)
  const settings = { prefix, deletes, bytesPerSecond: bytesPerSecond === 0 ? null : bytesPerSecond }
  return {
    ...lag,
    direction: twoWay ? 'two-way' : direction,
    ...settings,
    failovers,
    traffic,
    replicator: job.holder ?? null,
  }
}

const arrows = { out: '->', in: '<-', 'two-way': '<->' } as const

export function showRoute({ bucket, direction, target }: Pick<RuleView, 'bucket' | 'direction' | 'target'>): string {
  return `${bucket} ${arrows[direction]} ${showName(target)}`
}

export function showRules(rules: readonly RuleView[]): string {
  const rows = rules.map((rule) => [
    showRoute(rule),
    rule.prefix,
    rule.state,
    showLag(rule.lagSeconds),
    String(rule.lagObjects),
    showBytes(rule.lagBytes),
    String(rule.parked),
  ])
  return table(['RULE', 'PREFIX', 'STATE', 'LAG', 'OBJECTS', 'BYTES', 'PARKED'], rows, [
    'LAG',
    'OBJECTS',
    'BYTES',
    'PARKED',
  ])
}

function showTraffic({ sentBytes, receivedBytes, contentBytes }: TrafficTotals): string {
  if (sentBytes === 0) return ''
  return `${showBytes(sentBytes)} sent and ${showBytes(receivedBytes)} received for ${showBytes(contentBytes)} of objects`
}

export function showRule(rule: RuleView): string {
  const rate = rule.bytesPerSecond === null ? '' : `${showBytes(rule.bytesPerSecond)}/s`
  const listed = rule.conflicts + rule.stranded > 0 ? `: see "holdfast replication conflicts ${rule.bucket}"` : ''
  const rows = [
    ['state', rule.state],
    ['problem', rule.error],
    ['lag', `${showLag(rule.lagSeconds)}, ${plural(rule.lagObjects, 'object')}, ${showBytes(rule.lagBytes)}`],
    ['prefix', rule.prefix],
    ['deletes', rule.deletes ? '' : 'not copied'],
    ['rate', rate],
    ['traffic', showTraffic(rule.traffic)],
    ['replicator', rule.replicator ?? (rule.state === 'paused' ? '' : 'none: start "holdfast replicator"')],
    ['parked', rule.parked === 0 ? '' : plural(rule.parked, 'change')],
    [
      'expiry',
      rule.expiryWaiting === undefined ? '' : `waits for the copy of ${plural(rule.expiryWaiting, 'version')}`,
    ],
    ['kept', listed && `${plural(rule.conflicts, 'conflict')}, ${plural(rule.stranded, 'stranded write')}${listed}`],
  ]
  return `${showRoute(rule)}\n${table(
    [],
    rows.filter(([, value]) => value !== ''),
  )}`
}

export function showCompleteTo(completeToMs: number): string {
  if (completeToMs === 0) return 'its first copy has not finished, so it may lack objects of any age'
  return `it has every change before ${new Date(completeToMs).toISOString()}`
}

export function showPairing(bucket: string, { role, peer, twoWay, completeToMs }: Pairing): string {
  const what = twoWay
    ? 'replicates both ways with'
    : role === 'replica'
      ? 'is a read-only replica of'
      : 'is the primary of'
  const complete = twoWay || role === 'replica' ? `; ${showCompleteTo(completeToMs)}` : ''
  return `${bucket} ${what} ${showName(peer)}, which has the rule${complete}`
}

export type NoteView = Omit<JobNote, 'data'>

export async function notesOf(run: Run, job: Job, kind: NoteKind): Promise<NoteView[]> {
  const notes: NoteView[] = []
  for await (const { data: _data, versionId, ...note } of run.store.admin.jobs.notes(job, kind, run.limits)) {
    notes.push({ ...note, versionId: versionId.replace(/^(in|out):/, '') })
  }
  return notes
}

export function showNotes(notes: readonly NoteView[]): string {
  const rows = notes.map(({ kind, key, versionId, timeMs, reason }) => [kind, key, versionId, showTime(timeMs), reason])
  return table(['KIND', 'KEY', 'VERSION', 'TIME', 'REASON'], rows)
}
