/** A new directory for each test of a suite. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Call it in `describe`. Returns a function that gives a path in the directory of the running test. */
export function temporaryDirectory(): (...names: string[]) => string {
  let directory = ''
  const remove = (): void => {
    if (directory !== '') rmSync(directory, { recursive: true, force: true })
  }
  beforeEach(() => {
    remove()
    directory = mkdtempSync(join(tmpdir(), 'holdfast-'))
  })
  // Not in `afterEach`: that would run before the suite's own hook has closed the stores that still write there.
  after(remove)
  return (...names) => join(directory, ...names)
}
