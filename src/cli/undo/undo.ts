/** `holdfast undo`: lists the bursts, takes the user's choice, and plans or applies it. */

import { shellWord } from '../../base/shell-word.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { showLoss, uncountedLoss } from '../../model/objects/undo.ts'
import type { RewindStep } from '../../sdk/rewind/types.ts'
import type { Burst, UndoScope } from '../../sdk/undo/restore-types.ts'
import { type CommonOptions, type Run, warn } from '../context.ts'
import { checkedUtf8 } from '../data/local/names.ts'
import { findArchiveAdvice } from '../data/rewind/archive.ts'
import { connectionOf } from '../data/rewind/past.ts'
import { Report } from '../data/rewind/report.ts'
import { exactTime, showTotals } from '../data/rewind/totals.ts'
import { plural, showName, showTime } from '../format.ts'
import { showRemovedVolumes } from '../volumes/history-commands.ts'
import { findBursts, findScopes, type Found, isOpen, type Offer, showBursts, showChanges, showPlace } from './bursts.ts'
import { showUndoList } from './text.ts'

/** One mistake may have become several bursts within this time. */
const nearMs = 600_000

export interface UndoFlags extends CommonOptions {
  readonly last?: boolean
  readonly all?: boolean
  readonly yes?: boolean
  readonly dryRun?: boolean
  readonly into?: string
}

interface Invocation {
  readonly run: Run
  readonly target: string
  readonly flags: UndoFlags
}

/** Without a burst: every deleted key. */
interface Choice {
  readonly scope: UndoScope
  readonly burst?: Burst
}

function commandOf({ flags }: Invocation, ...words: readonly string[]): string {
  return ['holdfast', ...words, ...connectionOf(flags)].map(shellWord).join(' ')
}

/** It names the same keys later, also when a new bucket has taken the name of a removed one. */
function commandFor(call: Invocation, { scope, burst }: Choice): string {
  const into = scope.into === undefined ? [] : ['--into', scope.into]
  return commandOf(
    call,
    'undo',
    `${scope.bucket}/${scope.prefix}`.replace(/^([^/]*)\/$/, '$1'),
    burst?.id ?? '--all',
    ...into,
  )
}

function say({ run }: Invocation, ...lines: readonly string[]): void {
  if (!run.json && lines.length > 0) run.print(lines.map(showName).join('\n'))
}

async function* stepsOf(run: Run, { scope, burst }: Choice, dryRun: boolean): AsyncGenerator<RewindStep> {
  let after: string | undefined
  do {
    const step = await run.store.undo.step(scope, { ...run.limits, burst, dryRun, after })
    yield step
    after = step.next
  } while (after !== undefined)
}

function nothingKept({ target }: Invocation, horizonMs: number): string {
  const since = horizonMs === 0 ? '' : ` since ${showTime(horizonMs)} UTC, as far as undo reaches`
  return `nothing was deleted or overwritten in ${quote(target)}${since}`
}

/** Prints each key and the totals. */
async function runSteps(call: Invocation, choice: Choice, dryRun: boolean): Promise<Report> {
  const { run, flags } = call
  const { scope, burst } = choice
  const { bucket, prefix, into } = scope
  const command = `${commandFor(call, choice)} --yes`
  const what =
    burst === undefined
      ? `every delete in ${bucket}/${prefix}`
      : `${burst.id}: ${showChanges(burst)} in ${showPlace({ scope, burst })} at ${showTime(burst.firstMs)} UTC`
  say(call, `${dryRun ? 'plan to undo' : 'undoing'} ${what}`)
  // Printed before the first change, because the process may be killed.
  if (!dryRun) say(call, `if interrupted: ${command}`)
  const report = new Report(run, (loss = uncountedLoss((burst?.firstMs ?? 1) - 1)) =>
    findArchiveAdvice(run.store, { bucket, prefix, loss, connection: connectionOf(flags) }, run.limits),
  )
  await report.print({ bucket, prefix, into, burst, dryRun, command }, stepsOf(run, choice, dryRun))
  const { totals, loss, archive } = report
  if (loss === undefined && Object.values(totals).every((count) => count === 0))
    throw new StoreError('NOT_FOUND', `${quote(call.target)} has no deleted objects that undo or versioning keeps`)
  say(call, showTotals(totals, dryRun))
  if (archive !== undefined)
    say(call, `${loss === undefined ? 'some objects are missing' : showLoss(loss)}; ${archive.text}`)
  if (totals.changed > 0 && into === undefined)
    say(call, `to replace the newer content of a key too: holdfast undo ${bucket}/KEY`)
  return report
}

async function apply(call: Invocation, choice: Choice, isConfirmed: () => Promise<boolean>): Promise<void> {
  const { run, flags } = call
  for (const warning of choice.scope.removedMs === 0 ? [] : choice.scope.warnings) warn(run.surroundings, warning)
  let dryRun = flags.dryRun === true || flags.yes !== true
  let report = await runSteps(call, choice, dryRun)
  if (dryRun && report.totals.restore > 0 && flags.dryRun !== true && (await isConfirmed()))
    report = await runSteps(call, choice, (dryRun = false))
  const { totals, loss, code = 'CONDITION_FAILED' } = report
  if (dryRun && totals.restore > 0) say(call, `to do it: ${commandFor(call, choice)} --yes`)
  const isUnconfirmed = dryRun && totals.restore > 0 && flags.dryRun !== true
  const left = totals.changed + totals.failed
  const problems = [
    ...(isUnconfirmed ? ['not done: check the plan, and give --yes'] : []),
    ...(left > 0 ? [`${plural(left, 'key')} ${dryRun ? 'cannot' : 'could not'} be restored (see above)`] : []),
    ...(loss === undefined ? [] : [showLoss(loss)]),
  ]
  if (problems.length > 0) throw new StoreError(isUnconfirmed ? 'CONDITION_FAILED' : code, problems.join('; '))
}

function doubtOf({ flags }: Invocation, { found, timeMs }: Offer, latest: Found): string | undefined {
  const { kind, firstMs, undone } = latest.burst
  const others = found.filter((one) => one !== latest && one.burst.kind !== 'restore')
  if (kind === 'steady') return 'the latest changes are steady, and no burst'
  if (found[0] !== latest && undone === 0) return 'the latest burst copied older versions back'
  if (others.length === 0) return undefined
  if (firstMs > timeMs) return 'a burst is dated in the future, so the latest one is unknown'
  const isOneKey = [latest, ...others].every(({ scope }) => scope.exact)
  return flags.last === true || isOneKey ? undefined : 'there are several bursts'
}

/** It skips what undo itself has done, so that a script which repeats it continues, and does not redo the mistake. */
function latestOf(call: Invocation, offer: Offer): Found {
  const latest = offer.found.find(({ burst }) => burst.kind !== 'restore') ?? offer.found[0]
  if (latest === undefined) throw new StoreError('NOT_FOUND', nothingKept(call, offer.horizonMs))
  const doubt =
    latest.burst.kind === 'restore' ? 'the only bursts copied older versions back' : doubtOf(call, offer, latest)
  if (doubt === undefined) return latest
  throw new StoreError(
    'CONDITION_FAILED',
    `not done: ${doubt}: choose an id from ${commandOf(call, 'undo', call.target)}`,
  )
}

function withId(call: Invocation, { found }: Offer, id: string): Found {
  const one = found.find(({ burst }) => burst.id === id && burst.kind !== 'steady')
  if (one !== undefined) return one
  const advice = `list them again with ${commandOf(call, 'undo', call.target)}`
  throw new StoreError('NOT_FOUND', `${quote(call.target)} has no burst ${quote(id)}: ${advice}`)
}

function printOffer(call: Invocation, offer: Offer, asks: boolean): void {
  const { found, omitted, timeMs, horizonMs } = offer
  const bursts = found.map(({ scope, burst }) => ({ ...burst, except: undefined, removedMs: scope.removedMs }))
  const text = found.length === 0 ? nothingKept(call, horizonMs) : showBursts(offer)
  call.run.result({ bursts, omitted, timeMs, horizonMs }, text)
  if (found.length > 0 && horizonMs !== 0)
    say(call, `Undo reaches back to ${showTime(Math.ceil(horizonMs / 1000) * 1000)} UTC.`)
  const steady = found.find(({ burst }) => burst.kind === 'steady')
  if (steady !== undefined) {
    const command = commandOf(call, 'revert', showPlace(steady), '--at', exactTime(steady.burst.firstMs - 1))
    say(call, '', `Steady changes are a program replacing what it wrote. To go back before them: ${command}`)
  }
  const open = found.find(isOpen)
  if (open !== undefined && !asks) say(call, '', `To see the plan for one, add its id: ${commandFor(call, open)}`)
}

function noteOthers(call: Invocation, { found }: Offer, { burst }: Found): void {
  // A user's copy of an older version over a key looks the same as an undo.
  const [newest] = found
  if (newest?.burst.kind === 'restore' && newest.burst !== burst)
    say(call, `not chosen: the latest burst copied older versions back; to undo that: ${commandFor(call, newest)}`)
  if (burst.except.length > 0)
    say(
      call,
      `not chosen: short-lived files of a steady program, which ${commandOf(call, 'ls', '-r', '--deleted', call.target)} lists`,
    )
  const near = found.filter(
    (one) =>
      isOpen(one) &&
      one.burst !== burst &&
      !one.scope.exact &&
      one.burst.firstMs < burst.lastMs + nearMs &&
      burst.firstMs < one.burst.lastMs + nearMs,
  )
  if (near.length === 0) return
  const list = commandOf(call, 'undo', call.target)
  say(call, `not chosen: ${plural(near.length, 'other burst')} within 10 minutes of it, which ${list} lists`)
}

async function listBuckets(run: Run): Promise<void> {
  const list = await run.store.admin.undo.get(undefined, run.limits)
  run.result(
    list,
    `${showUndoList(list)}\n\nTo list the deletes and overwrites of one: holdfast undo BUCKET${await showRemovedVolumes(run)}`,
  )
}

export async function undo(
  run: Run,
  given: string | undefined,
  id: string | undefined,
  flags: UndoFlags,
): Promise<void> {
  if (given === undefined) return listBuckets(run)
  const call = { run, target: checkedUtf8(given), flags }
  const scopes = await findScopes(run, call.target, flags.into)
  const [first] = scopes
  for (const warning of first.removedMs === 0 ? first.warnings : []) warn(run.surroundings, warning)
  const ask = run.json ? undefined : run.surroundings.prompt
  const isConfirmed = async (): Promise<boolean> =>
    /^y(es)?$/i.test((await ask?.('Restore them? [y/N] '))?.trim() ?? '')
  if (flags.all === true) {
    if (first.exact)
      throw new StoreError('USAGE', `${quote(given)} is a key: leave out --all, or end a folder's name with a slash`)
    const removed = scopes.find(({ removedMs }) => removedMs !== 0)
    if (removed !== undefined && removed !== first) {
      const advice =
        first.removedMs === 0
          ? `--into ${first.bucket}, or a free name, chooses the latest`
          : `${commandOf(call, 'undo', given)} lists it`
      warn(run.surroundings, `this leaves out a removed bucket of that name: ${advice}`)
    }
    return apply(call, { scope: first }, isConfirmed)
  }
  const offer = await findBursts(run, scopes)
  let chosen: Found
  if (id !== undefined) chosen = withId(call, offer, id)
  else if ((flags.last ?? flags.yes ?? flags.dryRun) === true) chosen = latestOf(call, offer)
  else {
    const open = offer.found.find(isOpen)
    printOffer(call, offer, ask !== undefined)
    if (ask === undefined || open === undefined) return
    const typed = (await ask(`\nId of the burst to plan (Enter for ${open.burst.id}, q to leave): `))?.trim()
    if (typed === undefined || typed === 'q') return
    chosen = typed === '' ? open : withId(call, offer, typed)
  }
  await apply(call, chosen, isConfirmed).finally(() => noteOthers(call, offer, chosen))
}
