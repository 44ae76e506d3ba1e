/** Prints what an export has returned, and what it could not. The failures are streamed, because there may be millions. */

import { resolve } from 'node:path'
import { shellWord } from '../../base/shell-word.ts'
import type { Surroundings } from '../../cli/context.ts'
import { plural, showBytes, showName, showTime } from '../../cli/format.ts'
import { type Coverage, lacksNothing } from '../../export/coverage.ts'
import type { Export, Failure } from '../../export/run/run.ts'
import { ownNames } from '../../model/rescue/export-names.ts'
import { typedCommand } from '../process/typed-command.ts'
import type { Origin } from './sources.ts'
import { failureLine } from './target/list.ts'

/** With a target, whose list has them all. */
const failuresShown = 20
const disksShown = 50

export interface Result {
  readonly origin: Origin
  readonly run: Pick<Export, 'totals' | 'failures'>
  readonly coverage: Coverage
  readonly isComplete: boolean
  /** Undefined for --check. */
  readonly into: string | undefined
  readonly renamed: number
  readonly outdated: number
  readonly warnings: readonly string[]
}

export function originLine({ timeMs, index, point }: Origin): string {
  return `The metadata is that of ${showTime(timeMs)} UTC (${point === undefined ? `entry ${index}` : `point ${point}`}). It lacks any later change.`
}

function countDisks(counts: Map<string, number>, { absentDisks }: Failure): void {
  for (const disk of absentDisks) counts.set(disk, (counts.get(disk) ?? 0) + 1)
}

function showUnnamed({ unnamed: { chunks, bytes } }: Coverage): string {
  return `${plural(chunks, 'chunk')} (${showBytes(bytes)})`
}

/** The error of an export that is not complete. */
export function lossOf({ run, coverage }: Result): string {
  const { failed } = run.totals
  const losses = [
    ...(failed > 0 ? [`${plural(failed, 'object')} could not be returned`] : []),
    ...(coverage.gaps.length > 0 ? ['the metadata lacks changes or objects'] : []),
    ...(coverage.unnamed.chunks > 0 ? [`${showUnnamed(coverage)} on the disks got no name`] : []),
  ].join(', and ')
  return lacksNothing(coverage) ? losses : `the export is incomplete: ${losses}. Keep its source`
}

function coverageLines({ origin, coverage }: Result): string[] {
  const { gaps, unnamed, otherDisks } = coverage
  const lines = gaps.map(({ problem }) => `incomplete: ${problem}`)
  if (unnamed.chunks > 0) lines.push(`incomplete: the metadata has no name for ${showUnnamed(coverage)} on the disks`)
  for (const advice of new Set(gaps.map((gap) => gap.advice))) lines.push(`next: ${advice}`)
  if (unnamed.chunks > 0 && gaps.length === 0) {
    lines.push(
      'next: if a server runs on these disks, stop it and repeat the command. Otherwise add any other disks of the cluster.',
      'Data that still has no name is from the last puts, which may have failed. Check the files that were written last.',
    )
  }
  if (otherDisks.length === 0) return lines
  // A machine that stopped before the others has no trace of what they did afterwards.
  const after = `If the cluster ran on after ${showTime(origin.timeMs)} UTC, they have later changes`
  const shown = otherDisks.slice(0, disksShown).map((disk) => `  ${disk}`)
  if (otherDisks.length > disksShown) shown.push(`  and ${otherDisks.length - disksShown} more`)
  return [...lines, `These disks of the cluster were not given. ${after}, so add them before you wipe them:`, ...shown]
}

function wayBack(into: string): string {
  // The files are readable only for the user who exported them.
  const sudo = process.geteuid?.() === 0 && process.env['SUDO_UID'] !== undefined ? 'sudo ' : ''
  return `To store these objects in a cluster again, run: ${sudo}${typedCommand()} sync ${shellWord(resolve(into))}`
}

export async function printText({ writeOut }: Surroundings, result: Result): Promise<void> {
  const { run, coverage, into, renamed, outdated } = result
  const print = (line: string): Promise<void> => writeOut(Buffer.from(`${showName(line)}\n`))
  const { objects, bytes, skipped, failed, failedBytes } = run.totals
  const disks = new Map<string, number>()
  let count = 0
  for await (const failure of run.failures()) {
    countDisks(disks, failure)
    if (into === undefined || count++ < failuresShown)
      await print(`failed: ${failure.bucket}/${failure.key}: ${failure.reason}`)
  }
  if (count > failuresShown) await print(`failed: ${count - failuresShown} more`)
  const amount = `${objects - failed} of ${plural(objects, 'object')} (${showBytes(bytes - failedBytes)})`
  const earlier = skipped === 0 ? '' : ` An earlier run had finished ${skipped} of them.`
  const done = into === undefined ? `Verified ${amount}` : `Exported ${amount} into ${into}`
  await print(`${done}${lacksNothing(coverage) ? '' : ', but the metadata is INCOMPLETE'}.${earlier}`)
  if (outdated > 0)
    await print(`Set aside ${plural(outdated, 'file')} of deleted or replaced objects, in ${into}/${ownNames.renamed}.`)
  if (renamed > 0) await print(`${plural(renamed, 'object')} got another name, in ${into}/${ownNames.renamed}.`)
  if (into !== undefined) await print(`${into}/${ownNames.list} lists each key with its file or its failure.`)
  if (into !== undefined) await print(wayBack(into))
  for (const line of coverageLines(result)) await print(line)
  if (disks.size > 0) await print('Add these disks with --disk, and repeat the command:')
  for (const [disk, held] of [...disks].sort((a, b) => b[1] - a[1]))
    await print(`  ${disk}: has chunks of ${plural(held, 'failed object')}`)
}

export async function printJson(
  { writeOut }: Surroundings,
  { origin, run, coverage, isComplete, into, renamed, outdated, warnings }: Result,
): Promise<void> {
  const print = (text: string): Promise<void> => writeOut(Buffer.from(text))
  const totals = { ...run.totals, renamed, outdated, complete: isComplete, ...coverage, warnings }
  await print(`${JSON.stringify({ ...origin, into: into ?? null, ...totals }).slice(0, -1)},"failures":[`)
  const disks = new Map<string, number>()
  let separator = ''
  for await (const failure of run.failures()) {
    countDisks(disks, failure)
    await print(separator + failureLine(failure))
    separator = ','
  }
  await print(`],"absentDisks":${JSON.stringify(Array.from(disks, ([disk, objects]) => ({ disk, objects })))}}\n`)
}
