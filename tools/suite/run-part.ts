/** Runs one part as a process and reads its result. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fstatSync } from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { stripVTControlCharacters } from 'node:util'
import type { Part } from './part.ts'
import { CpuMeter, readProcessTimes } from './record/cpu-time.ts'
import { type Skip, skipsIn } from './skips.ts'
import { withSourcePositions } from './source-positions.ts'

export interface Result {
  readonly part: Part
  readonly seconds: number
  /** Includes the processes that it started. Unknown without /proc, and for a part that ends before the first sample. */
  readonly cpuSeconds?: number | undefined
  /** Tests, seeds or mutants. A check counts as one. */
  readonly passed: number
  /** At least 1 when the process did not exit with 0. */
  readonly failed: number
  readonly skipped: readonly Skip[]
  readonly output: string
}

/** A part that runs longer hangs. A background part gets little CPU time beside others, so its time counts from its last output. */
const limitMsDefault = 45 * 60_000
const cpuSampleMs = 1000

function sumOf(output: string, pattern: RegExp): number {
  return [...output.matchAll(pattern)].reduce((sum, match) => sum + Number(match[1]), 0)
}

/** The output goes to the file `log`, not to a pipe, which a process that a test left behind would keep open. */
export async function runPart(
  part: Part,
  log: string,
  env: Readonly<Record<string, string>>,
  limitMs: number = limitMsDefault,
): Promise<Result> {
  const [program, ...args] = part.group === 'background' ? ['nice', '-n', '10', ...part.command] : part.command
  const startMs = performance.now()
  const file = await open(log, 'w')
  const child = spawn(program, args, { stdio: ['ignore', file.fd, file.fd], env: { ...process.env, ...env } })
  // The timeout option of spawn would keep its timer running when the program does not start.
  const limit = part.hasOwnTimeout === true ? undefined : setTimeout(() => child.kill(), limitMs)
  const meter = new CpuMeter(child.pid ?? -1)
  let printedBytes = 0
  const sampler = setInterval(() => {
    meter.sample(readProcessTimes())
    const { size } = fstatSync(file.fd)
    if (part.group === 'background' && size > printedBytes) limit?.refresh()
    printedBytes = size
  }, cpuSampleMs)
  const failure = await once(child, 'exit').then(
    ([code, signal]) => (code === 0 ? undefined : `ended with ${code ?? signal}`),
    (error: unknown) => `did not start: ${String(error)}`,
  )
  clearTimeout(limit)
  clearInterval(sampler)
  await file.close()
  const timed = { part, seconds: (performance.now() - startMs) / 1000, cpuSeconds: meter.seconds }
  const output = stripVTControlCharacters(await readFile(log, 'utf8'))
  const passed = sumOf(output, /^ *(\d+) (?:passing|runs passed|of \d+ mutants found)/gm)
  const skipped = skipsIn(output)
  if (failure === undefined) {
    if (part.isCheck === true) return { ...timed, passed: 1, failed: 0, skipped, output }
    if (passed === 0 && skipped.length === 0) skipped.push({ title: part.name, reason: 'ran no test' })
    if (part.isRequired !== true || skipped.length === 0) return { ...timed, passed, failed: 0, skipped, output }
    return { ...timed, passed, failed: skipped.length, skipped, output: `${output}${part.name} may skip no test\n` }
  }
  const failed = Math.max(1, sumOf(output, /^ *(\d+) (?:failing|runs failed)/gm))
  return { ...timed, passed, failed, skipped, output: `${withSourcePositions(output)}${part.name} ${failure}\n` }
}
