/** The engine in a process that is killed again and again under load: see test/support/disk/kill-run.ts. */

import { killRun } from '../support/disk/kill-run.ts'

describe('real disk: kill -9 under load', () => {
  it('loses nothing acknowledged, brings nothing deleted back and leaks no extent in 6 kills', async () => {
    await killRun(6, Number(process.env['DISK_SEED'] ?? 1))
  })
})
