/** A new directory for each test of a suite. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Call it in `describe`. Returns a function that gives a path in the directory of the running test. */
export function temporaryDirectory(): (...names: string[]) => string {
  let directory = ''
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-'))
  })
  afterEach(() => rmSync(directory, { recursive: true, force: true }))
  return (...names) => join(directory, ...names)
}
