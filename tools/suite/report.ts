/** What a run of the suite prints. */

import { type Costs, secondsOf } from './costs.ts'
import type { Part } from './part.ts'
import type { Passes } from './record/passes.ts'
import type { Result } from './run-part.ts'

const repeatedLinesMax = 100

function countIfAny(count: number, what: string): string {
  return count === 0 ? '' : `, ${count} ${what}`
}

export function resultLine({ part, seconds, passed, failed, skipped }: Result): string {
  const counts = `${passed} passed${countIfAny(failed, 'failed')}${countIfAny(skipped.length, 'skipped')}`
  const verdict = failed > 0 ? 'FAILED' : passed > 0 ? 'ok' : 'skip'
  return `${verdict.padEnd(6)} ${part.name.padEnd(40)} ${seconds.toFixed(1).padStart(7)} s  ${counts}`
}

/** A line of `--list`. */
export function listLine(part: Part, costs: Costs, passes: Passes): string {
  const pass = passes.get(part.name)
  const cpu = pass?.cpuSeconds === undefined ? '' : `${pass.cpuSeconds} s of CPU, `
  const source = pass === undefined ? 'estimate' : `${cpu}passed at ${pass.commit} on ${pass.date.slice(0, 10)}`
  return `${part.name.padEnd(40)} ${part.group.padEnd(10)} ${String(secondsOf(costs, part)).padStart(6)} s  ${source}`
}

/** Names the parts for which the budget had no room. */
export function leftLines(left: readonly Part[], costs: Costs): string[] {
  if (left.length === 0) return []
  const minutes = Math.ceil(left.reduce((sum, part) => sum + secondsOf(costs, part), 0) / 60)
  return [
    ...left.map(
      (part) => `${'left'.padEnd(6)} ${part.name.padEnd(40)} ${secondsOf(costs, part).toFixed(1).padStart(7)} s`,
    ),
    `not run for lack of time: ${left.length} of the parts, whose times add up to ${minutes} min`,
  ]
}

/** Mocha's list of failures, or else the end of the output. */
function failureText({ output }: Result): string {
  const lines = output.trimEnd().split('\n')
  const list = lines.findIndex((line) => /^ *\d+ failing/.test(line))
  return (list < 0 ? lines.slice(-repeatedLinesMax) : lines.slice(list, list + repeatedLinesMax)).join('\n')
}

/** Repeats the failures, and lists every part and skipped test. .ci/run reads the last line, which has the totals. */
export function summary(results: readonly Result[], seconds: number, notes: readonly string[] = []): string {
  const failures = results.filter(({ failed }) => failed > 0)
  const passes = results.filter(({ failed }) => failed === 0).sort((a, b) => b.seconds - a.seconds)
  const total = (field: 'passed' | 'failed'): number => results.reduce((sum, result) => sum + result[field], 0)
  const skipped = results.flatMap((result) => result.skipped)
  return [
    ...failures.map((result) => `== ${result.part.name} failed\n${failureText(result)}\n`),
    `== summary: ${results.length} parts in ${seconds.toFixed(0)} s`,
    ...[...passes, ...failures].map(resultLine),
    ...skipped.map(({ title, reason }) => `skipped (${reason}): ${title}`),
    ...failures.flatMap(({ part }) => (part.advice === undefined ? [] : [`${part.name}: ${part.advice}`])),
    ...notes,
    `${total('passed')} passed, ${total('failed')} failed${countIfAny(skipped.length, 'skipped')}`,
  ].join('\n')
}
