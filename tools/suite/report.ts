/** What a run of the suite prints. */

import type { Result } from './run-part.ts'

const repeatedLinesMax = 100

export function resultLine({ part, seconds, passed, failed }: Result): string {
  const counts = failed === 0 ? `${passed} passed` : `${passed} passed, ${failed} failed`
  return `${failed === 0 ? 'ok    ' : 'FAILED'} ${part.name.padEnd(28)} ${seconds.toFixed(1).padStart(7)} s  ${counts}`
}

/** Mocha's list of failures, or else the end of the output. */
function failureText({ output }: Result): string {
  const lines = output.trimEnd().split('\n')
  const list = lines.findIndex((line) => /^ *\d+ failing/.test(line))
  return (list < 0 ? lines.slice(-repeatedLinesMax) : lines.slice(list, list + repeatedLinesMax)).join('\n')
}

/** Repeats the failures, lists every part, and ends with `N passed, N failed`, which .ci/run reads. */
export function summary(results: readonly Result[], seconds: number): string {
  const failures = results.filter(({ failed }) => failed > 0)
  const passes = results.filter(({ failed }) => failed === 0).sort((a, b) => b.seconds - a.seconds)
  const total = (field: 'passed' | 'failed'): number => results.reduce((sum, result) => sum + result[field], 0)
  return [
    ...failures.map((result) => `== ${result.part.name} failed\n${failureText(result)}\n`),
    `== summary: ${results.length} parts in ${seconds.toFixed(0)} s`,
    ...[...passes, ...failures].map(resultLine),
    `${total('passed')} passed, ${total('failed')} failed`,
  ].join('\n')
}
