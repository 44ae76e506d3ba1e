/** Prints what an export has returned, and what it could not. The failures are streamed, because there may be millions. */

import type { Surroundings } from '../../cli/context.ts'
import { plural, showBytes, showName, showTime } from '../../cli/format.ts'
import type { Export, Failure } from '../../export/run/run.ts'
import type { Origin } from './sources.ts'
import { ownNames } from './target/layout.ts'
import { failureLine } from './target/list.ts'

/** With a target, whose list has them all. */
const failuresShown = 20

export interface Result {
  readonly origin: Origin
  readonly run: Pick<Export, 'totals' | 'failures'>
  /** Undefined for --check. */
  readonly into: string | undefined
  readonly renamed: number
  readonly warnings: readonly string[]
}

export function originLine({ timeMs, index, point }: Origin): string {
  return `The metadata is that of ${showTime(timeMs)} UTC (${point === undefined ? `entry ${index}` : `point ${point}`}). It lacks any later change.`
}

function countDisks(counts: Map<string, number>, { absentDisks }: Failure): void {
  for (const disk of absentDisks) counts.set(disk, (counts.get(disk) ?? 0) + 1)
}

export async function printText({ writeOut }: Surroundings, { run, into, renamed }: Result): Promise<void> {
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
  await print(into === undefined ? `Verified ${amount}.` : `Exported ${amount} into ${into}.${earlier}`)
  if (renamed > 0) await print(`${plural(renamed, 'object')} got another name, in ${into}/${ownNames.renamed}.`)
  if (into !== undefined) await print(`${into}/${ownNames.list} lists each key with its file or its failure.`)
  if (disks.size > 0) await print('Add these disks with --disk, and repeat the command:')
  for (const [disk, held] of [...disks].sort((a, b) => b[1] - a[1]))
    await print(`  ${disk}: has chunks of ${plural(held, 'failed object')}`)
}

export async function printJson(
  { writeOut }: Surroundings,
  { origin, run, into, renamed, warnings }: Result,
): Promise<void> {
  const print = (text: string): Promise<void> => writeOut(Buffer.from(text))
  await print(
    `${JSON.stringify({ ...origin, into: into ?? null, ...run.totals, renamed, warnings }).slice(0, -1)},"failures":[`,
  )
  const disks = new Map<string, number>()
  let separator = ''
  for await (const failure of run.failures()) {
    countDisks(disks, failure)
    await print(separator + failureLine(failure))
    separator = ','
  }
  await print(`],"absentDisks":${JSON.stringify(Array.from(disks, ([disk, objects]) => ({ disk, objects })))}}\n`)
}
