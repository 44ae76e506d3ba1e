/**
 * Loaded before every test file (.mocharc.json). Sets one seed for all property tests, so that a commit gives the same
 * result everywhere. HOLDFAST_SEED=N tries other cases; add any that fail as tests. An unhandled rejection or a
 * MaxListenersExceededWarning, which users would see on stderr, fails the current test.
 */

import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { config } from 'chai'
import * as fc from 'fast-check'
import { deepEqual } from './equal-bytes.ts'
import { addTestTime, startFileTimes, writeFileTimes } from './file-times.ts'
import { reportSkipped } from './requires.ts'
import { keepShard } from './shard.ts'

fc.configureGlobal({ seed: Number(process.env['HOLDFAST_SEED'] ?? 1) })
config.deepEqual = deepEqual
// The proxies detect a misspelled assertion, which the type checker already rejects. They make `expect` several times slower.
config.useProxy = false

// The developer's own profiles name real clusters. No test, and no process that a test starts, may see them.
process.env['XDG_CONFIG_HOME'] = join(tmpdir(), `holdfast-no-config-${randomUUID()}`)
delete process.env['HOLDFAST_PROFILE']

process.on('warning', (warning) => {
  if (warning.name === 'MaxListenersExceededWarning') throw warning
})

function failTest(reason: unknown): never {
  throw reason instanceof Error ? reason : new Error(`nobody handled a rejection: ${String(reason)}`)
}

/** Mocha ignores such rejections. With --parallel it drops all listeners after each file, so a hook adds this one. */
export const mochaHooks = {
  beforeAll: [(): void => void process.on('unhandledRejection', failTest), startFileTimes, keepShard],
  afterEach: [addTestTime],
  afterAll: [writeFileTimes, reportSkipped],
}
