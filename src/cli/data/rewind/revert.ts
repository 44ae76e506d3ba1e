/** `revert --at`. It prints each step as it ends, so the plan of any number of keys needs no memory. */

import { shellWord } from '../../../base/shell-word.ts'
import { type ErrorCode, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { RewindOutcome, RewindPoint, RewindStep, RewindStepOptions } from '../../../sdk/rewind/types.ts'
import { type CommonOptions, parseTarget, type Run, warn } from '../../context.ts'
import { plural, showName } from '../../format.ts'
import { isDenied } from '../objects-at.ts'
import { beginAt } from './past.ts'
import { exactTime, noTotals, showTotals, type Totals, withStep } from './totals.ts'

export interface RewindFlags extends CommonOptions {
  readonly yes?: boolean
  readonly dryRun?: boolean
  readonly deleteNewer?: boolean
  readonly skipAfter?: number
  readonly into?: string
}

/** It names the cluster as the user did, because a pasted command must not reach another one. */
function commandOf(target: string, atMs: number, flags: RewindFlags): string {
  const { into, skipAfter, meta, profile, dir, ca, cert, certKey } = flags
  const named = Object.entries({ into, 'skip-after': skipAfter, meta, profile, dir, ca, cert, 'cert-key': certKey })
  return [
    'holdfast',
    'revert',
    target,
    '--at',
    exactTime(atMs),
    ...(flags.deleteNewer === true ? ['--delete-newer'] : []),
    ...named.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, String(value)])),
  ]
    .map(shellWord)
    .join(' ')
}

/** The object `key` and everything below `key/`, but not `key2`. */
async function* stepsOf(
  run: Run,
  point: RewindPoint,
  key: string,
  options: RewindStepOptions,
): AsyncGenerator<RewindStep> {
  const { rewind } = run.store
  try {
    if (key !== point.prefix) yield await rewind.step({ ...point, prefix: key, exact: true }, options)
  } catch (error) {
    // A grant on `key/` does not allow the listing of `key`.
    if (!isDenied(error)) throw error
  }
  let after: string | undefined
  do {
    const step = await rewind.step(point, { ...options, after })
    yield step
    after = step.next
  } while (after !== undefined)
}

function lineOf({ action, key, note }: RewindOutcome): string {
  return `${action.padEnd(7)}  ${showName(note === undefined ? key : `${key}  (${note})`)}\n`
}

class Report {
  totals: Totals = noTotals
  /** Of the first key that failed. */
  code: ErrorCode | undefined
  /** Set if undo gave up the time during the run. */
  warning: string | undefined
  readonly #run: Run
  #printed = 0

  constructor(run: Run) {
    this.#run = run
  }

  /** The JSON document is closed after a failure too. */
  async print(head: object, steps: AsyncIterable<RewindStep>): Promise<void> {
    const { json, surroundings } = this.#run
    const write = (text: string): Promise<void> => surroundings.writeOut(Buffer.from(text))
    const asJson = (outcome: RewindOutcome): string => `${this.#printed++ === 0 ? '' : ',\n'}${JSON.stringify(outcome)}`
    if (json) await write(`${JSON.stringify(head).slice(0, -1)},"keys":[`)
    let finished = false
    try {
      for await (const step of steps) {
        this.totals = withStep(this.totals, step)
        if (this.warning === undefined && step.warning !== undefined) warn(surroundings, step.warning)
        this.warning ??= step.warning
        this.code ??= step.outcomes.find(({ code }) => code !== undefined)?.code
        if (step.outcomes.length > 0) await write(step.outcomes.map(json ? asJson : lineOf).join(''))
      }
      finished = true
    } finally {
      if (json) await write(`],"totals":${JSON.stringify(this.totals)},"finished":${finished}}\n`)
    }
  }
}

function nothingFound(target: string, { bucket, atMs, keptOf }: RewindPoint): StoreError {
  const problem =
    keptOf === undefined
      ? `has no versions: check with "holdfast ls --versions ${bucket}"`
      : `has no objects at ${exactTime(atMs)}: check the name, and choose a time after they were written and before they were deleted`
  return new StoreError('NOT_FOUND', `${quote(target)} ${problem}`)
}

export async function revertTo(run: Run, target: string, at: string, flags: RewindFlags): Promise<void> {
  const { bucket, key } = parseTarget(target)
  const prefix = key === '' || key.endsWith('/') ? key : `${key}/`
  const start = await beginAt(run, bucket, { at, prefix, readOnly: false, into: flags.into })
  const skipAfter = Math.min(start.skipAfter, flags.skipAfter ?? start.skipAfter)
  const point = { ...start, skipAfter }
  const dryRun = flags.dryRun === true || flags.yes !== true
  const command = `${commandOf(target, start.atMs, { ...flags, skipAfter })} --yes`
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
  const report = new Report(run)
  const steps = stepsOf(run, point, key, { ...run.limits, dryRun, deleteNewer: flags.deleteNewer })
  await report.print({ ...point, dryRun, command, undo }, steps).catch((error: unknown) => {
    if (!dryRun) say(`stopped before the end. To continue: ${command}`, ...undoLines)
    throw error
  })
  const { totals, code = 'CONDITION_FAILED' } = report
  if (Object.values(totals).every((count) => count === 0)) throw nothingFound(target, point)
  say(showTotals(totals, dryRun))
  if (totals.newer > 0) say('--delete-newer deletes the newer objects')
  const hasChanges = totals.restore + totals.delete > 0
  if (hasChanges) say(...(dryRun ? [`to do it: ${command}`] : undoLines))
  if (flags.dryRun === true) return
  if (dryRun && hasChanges) throw new StoreError('CONDITION_FAILED', 'not done: check the plan, and give --yes')
  const left = totals.changed + totals.unknown + totals.failed
  if (left > 0) throw new StoreError(code, `${plural(left, 'key')} could not be returned to that time (see above)`)
  if (report.warning !== undefined) throw new StoreError('CONDITION_FAILED', report.warning)
}
