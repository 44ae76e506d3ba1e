/** Appends the run time of each unit test file to the file named by TEST_FILE_TIMES, for `--record` of tools/run-tests.ts. */

import { appendFileSync } from 'node:fs'
import { relative, resolve } from 'node:path'

const path = process.env['TEST_FILE_TIMES']
const tests = resolve(import.meta.dirname, '..')
let startMs = 0

/** A root hook. In parallel mode, mocha runs root hooks once for each file. */
export function startFileTime(): void {
  startMs = performance.now()
}

export function endFileTime(this: Mocha.Context): void {
  const file = this.test?.parent?.suites[0]?.file
  if (path === undefined || file === undefined) return
  const name = relative(tests, file).replace(/\.test\.js$/, '')
  appendFileSync(path, `${JSON.stringify([name, (performance.now() - startMs) / 1000])}\n`)
}
