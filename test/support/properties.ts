/**
 * Loaded before every test file (.mocharc.json): one seed for all property tests, so that the same commit passes or fails the
 * same way everywhere. HOLDFAST_SEED=N looks elsewhere; what it finds becomes a case of its own. And a listener too many on one
 * signal, which Node tells every user of on stderr, fails the test that is under way; so does a rejection that nobody handles.
 */

import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { config } from 'chai'
import fc from 'fast-check'
import { deepEqual } from './equal-bytes.ts'
import { endFileTime, startFileTime } from './file-times.ts'

fc.configureGlobal({ seed: Number(process.env['HOLDFAST_SEED'] ?? 1) })
config.deepEqual = deepEqual

// The developer's own profiles name real clusters. No test, and no process that a test starts, may see them.
process.env['XDG_CONFIG_HOME'] = join(tmpdir(), `holdfast-no-config-${randomUUID()}`)
delete process.env['HOLDFAST_PROFILE']

process.on('warning', (warning) => {
  if (warning.name === 'MaxListenersExceededWarning') throw warning
})

function failTest(reason: unknown): never {
  throw reason instanceof Error ? reason : new Error(`nobody handled a rejection: ${String(reason)}`)
}

/** By itself mocha passes over such rejections. Its workers drop all listeners after each file, so each begins with a new one. */
export const mochaHooks = {
  beforeAll: [(): void => void process.on('unhandledRejection', failTest), startFileTime],
  afterAll: endFileTime,
}
