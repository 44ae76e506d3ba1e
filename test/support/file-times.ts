/** Appends the run time of each test file to the file named by TEST_FILE_TIMES, for `--record` of tools/run-tests.ts. */

import { appendFileSync } from 'node:fs'
import { relative, resolve } from 'node:path'

const path = process.env['TEST_FILE_TIMES']
const tests = resolve(import.meta.dirname, '..')
const seconds = new Map<string, number>()
let lastMs = 0

/** These three are root hooks. */
export function startFileTimes(): void {
  lastMs = performance.now()
}

/** The time since the previous test counts, so that it includes the `before` hooks. */
export function addTestTime(this: Mocha.Context): void {
  const name = relative(tests, this.currentTest?.file ?? tests).replace(/\.test\.js$/, '')
  const nowMs = performance.now()
  seconds.set(name, (seconds.get(name) ?? 0) + (nowMs - lastMs) / 1000)
  lastMs = nowMs
}

export function writeFileTimes(): void {
  if (path !== undefined) appendFileSync(path, [...seconds].map((entry) => `${JSON.stringify(entry)}\n`).join(''))
}
