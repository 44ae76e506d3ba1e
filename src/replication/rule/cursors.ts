/**
 * Checks a rule's cursors before it copies anything, and starts a resynchronization where one is needed.
 *
 * Invariant: after a restore of either cluster, or with an empty source, nothing is removed without an operator's word.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { FlowDirection } from '../../model/replication/jobs.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { Site } from '../copy/types.ts'
import type { RuleContext, RuleRun } from './context.ts'
import { isPending, newFlow, opposite } from './rule.ts'

/** A held rule looks this often for a promotion of the copy. */
const heldCheckMs = 3_000

/** What the checks need to know of a rule's buckets. */
export interface RuleEnds {
  source(direction: FlowDirection): Site
  isCopyEmpty(direction: FlowDirection): Promise<boolean>
  checkCopy?(): Promise<void>
}

export async function feedEnd({ store, bucket }: Site, signal: AbortSignal): Promise<string> {
  return (await store.changes(bucket, { signal })).cursor
}

export async function isEmpty({ store, bucket }: Site, prefix: string, signal: AbortSignal): Promise<boolean> {
  const versions = store.replica.versions(bucket, { prefix, signal })
  const first = await versions.next()
  await versions.return()
  return first.done === true
}

async function check({ store, bucket }: Site, after: string, signal: AbortSignal): Promise<string> {
  try {
    await store.changes(bucket, { after, limit: 1, signal })
    return 'valid'
  } catch (error) {
    if (isStoreError(error) && error.code === 'CHANGED') return error.details.reason ?? 'cursor-foreign'
    throw error
  }
}

export function resynchronize(
  { progress }: RuleRun,
  direction: FlowDirection,
  cursor: string,
  sharedToMs?: number,
): void {
  progress.setFlow(direction, newFlow(direction, cursor, progress.flow(direction).completeToMs))
  progress.setState({ sharedToMs, copiedTo: { ...progress.state.copiedTo, [direction]: '' } })
}

/** Returns why the rule must wait for an operator, or an empty text. */
async function checkSource(rule: RuleRun, ends: RuleEnds, direction: FlowDirection): Promise<string> {
  const { env, job, spec, progress, signal } = rule
  const source = ends.source(direction)
  const name = direction === 'out' ? job.bucket : job.target
  const found = await check(source, progress.flow(direction).cursor, signal)
  if (found === 'valid') return ''
  if (found !== 'cursor-trimmed') return `${name} was restored or recovered, so it may be older than its copy`
  if (progress.state.isMirror && spec.deletes && (await isEmpty(source, spec.prefix, signal))) {
    if (!(await ends.isCopyEmpty(direction))) return `${name} is empty, but its copy is not`
  }
  env.log.warn('replication resynchronizes', { bucket: job.bucket, reason: 'the feed was trimmed' })
  const wasInStep = spec.twoWay && progress.flows.every(({ phase }) => phase === 'following')
  const sharedToMs = wasInStep
    ? Math.min(...progress.flows.map((flow) => flow.completeToMs))
    : progress.state.sharedToMs
  resynchronize(rule, direction, await feedEnd(source, signal), sharedToMs)
  return ''
}

/** A restored destination lacks changes that the cursor has passed. In a two-way rule, `checkSource` finds that too. */
async function checkDestination(rule: RuleContext): Promise<void> {
  const { env, job, sources, progress, signal } = rule
  const { direction, destinationCursor } = progress.state
  const destination = sources[opposite(direction)]
  if ((await check(destination, destinationCursor, signal)) !== 'cursor-foreign') return
  env.log.warn('replication resynchronizes', { bucket: job.bucket, reason: 'the destination was restored' })
  progress.setState({ isMirror: false, destinationCursor: await feedEnd(destination, signal) })
  resynchronize(rule, direction, progress.flow(direction).cursor)
  progress.setFlow(direction, { completeToMs: 0 })
}

export function clusterEnds(rule: RuleContext): RuleEnds {
  const { spec, sources, signal } = rule
  return {
    source: (direction) => sources[direction],
    isCopyEmpty: (direction) => isEmpty(sources[opposite(direction)], spec.prefix, signal),
    checkCopy: () => checkDestination(rule),
  }
}

/** Leaves the reason in the state's `held` if the rule must wait. */
export async function checkCursors(rule: RuleRun, ends: RuleEnds): Promise<void> {
  const { spec, progress, signal } = rule
  const directions = progress.flows.map(({ direction }) => direction)
  if (isPending(spec, progress.state, 'force')) {
    if (progress.state.held !== '') {
      for (const direction of directions) resynchronize(rule, direction, await feedEnd(ends.source(direction), signal))
      progress.setState({ held: '', isMirror: false })
    }
    progress.answer(spec, 'force')
  }
  for (const direction of directions) {
    if (progress.state.held === '') progress.setState({ held: await checkSource(rule, ends, direction) })
  }
  if (progress.state.held !== '') return
  await ends.checkCopy?.()
  if (!isPending(spec, progress.state, 'repair')) return
  for (const direction of directions) resynchronize(rule, direction, progress.flow(direction).cursor)
}

/** Reports why the rule waits, and waits for a while. */
export async function hold(rule: RuleRun): Promise<void> {
  const { env, job, spec, progress, signal } = rule
  const advice = `"holdfast replication resume ${job.bucket} --force" continues without deleting anything`
  const error = `${progress.state.held}: ${advice}`
  if (isPending(spec, progress.state, 'failover')) throw new StoreError('CONDITION_FAILED', error)
  for (const { direction } of progress.flows) progress.setFlow(direction, { phase: 'held', error })
  // The operator who asked for a repair did not know why the rule is held.
  progress.answer(spec, 'repair')
  await progress.save()
  await sleep(env.clock, heldCheckMs, signal)
}
