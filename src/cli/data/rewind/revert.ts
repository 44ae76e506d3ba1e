/** `revert --at`: plans or applies a rewind, and says how to continue or take it back. */

import { shellWord } from '../../../base/shell-word.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { showLoss, sumOfLosses, uncountedLoss } from '../../../model/objects/undo.ts'
import type { RewindPoint, RewindStep, RewindStepOptions } from '../../../sdk/rewind/types.ts'
import { type CommonOptions, parseTarget, type Run } from '../../context.ts'
import { plural, showName } from '../../format.ts'
import { isDenied } from '../objects-at.ts'
import { findArchiveAdvice } from './archive.ts'
import { beginAt, connectionOf } from './past.ts'
import { Report } from './report.ts'
import { exactTime, showTotals } from './totals.ts'

export interface RewindFlags extends CommonOptions {
  readonly yes?: boolean
  readonly dryRun?: boolean
  readonly deleteNewer?: boolean
  readonly skipAfter?: number
  readonly into?: string
}

function commandOf(target: string, atMs: number, flags: RewindFlags): string {
  const named = Object.entries({ into: flags.into, 'skip-after': flags.skipAfter })
  return [
    'holdfast',
    'revert',
    target,
    '--at',
    exactTime(atMs),
    ...(flags.deleteNewer === true ? ['--delete-newer'] : []),
    ...named.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, String(value)])),
    ...connectionOf(flags),
  ]
    .map(shellWord)
    .join(' ')
}

/** The object `key` and everything below `key/`, but not `key2`. Each step has the loss of both. */
async function* stepsOf(
  run: Run,
  point: RewindPoint,
  key: string,
  options: RewindStepOptions,
): AsyncGenerator<RewindStep> {
  const { rewind } = run.store
  let single: RewindStep | undefined
  try {
    if (key !== point.prefix) yield (single = await rewind.step({ ...point, prefix: key, exact: true }, options))
  } catch (error) {
    // A grant on `key/` does not allow the listing of `key`.
    if (!isDenied(error)) throw error
  }
  let after: string | undefined
  do {
    const step = await rewind.step(point, { ...options, after })
    yield { ...step, loss: sumOfLosses(single?.loss, step.loss) }
    after = step.next
  } while (after !== undefined)
}

function nothingFound(target: string, { bucket, atMs, keptOf }: RewindPoint, search: string): StoreError {
  const problem =
    keptOf === undefined
      ? `has no versions: check with "holdfast ls --versions ${bucket}"`
      : `has no objects at ${exactTime(atMs)}: check the name, or find the deletes without a time: ${search}`
  return new StoreError('NOT_FOUND', `${quote(target)} ${problem}`)
}

export async function revertTo(run: Run, target: string, at: string, flags: RewindFlags): Promise<void> {
  const { bucket, key } = parseTarget(target)
  const prefix = key === '' || key.endsWith('/') ? key : `${key}/`
  const start = await beginAt(run, bucket, { at, prefix, readOnly: false, into: flags.into }, flags)
  const skipAfter = Math.min(start.skipAfter, flags.skipAfter ?? start.skipAfter)
  const point = { ...start, skipAfter }
  const dryRun = flags.dryRun === true || flags.yes !== true
  const command = `${commandOf(target, start.atMs, { ...flags, skipAfter })} --yes`
  if (!dryRun && start.doubt !== undefined) {
    const advice = `check the plan without --yes, or give --at ${exactTime(start.atMs)}`
    throw new StoreError('CONDITION_FAILED', `not done: ${quote(at)} may mean another time: ${advice}`)
  }
  const { skipAfter: _, ...others } = flags
  // A removed bucket comes back without replacing anything.
  const undo =
    dryRun || start.into !== undefined
      ? undefined
      : commandOf(target, start.startedMs, { ...others, deleteNewer: true })
  const undoLines = undo === undefined ? [] : [`to undo this run: ${undo}`]
  const say = (...lines: string[]): void => {
    if (!run.json && lines.length > 0) run.print(lines.map(showName).join('\n'))
  }
  say(`${dryRun ? 'plan to return' : 'returning'} ${target} to ${exactTime(start.atMs)}`)
  // Printed before the first change, because the process may be killed.
  if (!dryRun) say(`if interrupted: ${command}`, ...undoLines)
  const report = new Report(run, (loss = uncountedLoss(start.atMs)) =>
    findArchiveAdvice(run.store, { bucket, prefix: key, loss, connection: connectionOf(flags) }, run.limits),
  )
  const steps = stepsOf(run, point, key, { ...run.limits, dryRun, deleteNewer: flags.deleteNewer })
  await report.print({ ...point, loss: undefined, dryRun, command, undo }, steps).catch((error: unknown) => {
    if (!dryRun) say(`stopped before the end. To continue: ${command}`, ...undoLines)
    throw error
  })
  const { totals, loss, archive, code = 'CONDITION_FAILED' } = report
  const search = ['holdfast', 'undo', target, ...connectionOf(flags)].map(shellWord).join(' ')
  const isEmpty = loss === undefined && Object.values({ ...totals, leftOut: 0 }).every((count) => count === 0)
  if (isEmpty && totals.leftOut === 0) throw nothingFound(target, point, search)
  say(showTotals(totals, dryRun))
  if (totals.leftOut + totals.unknown > 0) say(`to get back what was written and deleted after that time: ${search}`)
  if (archive !== undefined)
    say(`${loss === undefined ? 'some objects of that time are missing' : showLoss(loss)}; ${archive.text}`)
  // The time is before both the bucket and undo, so the run can only have missed what the user wanted.
  const isTooEarly = start.createdMs !== undefined && start.atMs < (start.horizonMs ?? 0)
  if (isEmpty && !isTooEarly) throw nothingFound(target, point, search)
  if (totals.newer > 0 && !isTooEarly) say('--delete-newer deletes the newer objects')
  const hasChanges = totals.restore + totals.delete > 0
  if (hasChanges) say(...(dryRun ? [`to do it: ${command}`] : undoLines))
  const left = totals.changed + totals.unknown + totals.failed
  const isUnconfirmed = dryRun && hasChanges && flags.dryRun !== true
  const problems = [
    ...(isUnconfirmed ? ['not done: check the plan, and give --yes'] : []),
    ...(left > 0
      ? [`${plural(left, 'key')} ${dryRun ? 'cannot' : 'could not'} be returned to that time (see above)`]
      : []),
    ...(loss === undefined ? [] : [showLoss(loss)]),
    ...(isTooEarly && !hasChanges && totals.newer + totals.leftOut > 0
      ? [`nothing to restore: bucket ${bucket} did not exist at that time`]
      : []),
  ]
  if (problems.length > 0) throw new StoreError(isUnconfirmed ? 'CONDITION_FAILED' : code, problems.join('; '))
}
