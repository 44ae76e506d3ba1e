/** A longer version of test/real/disk-kill.test.ts, with other seeds. */

import { killRun } from '../../support/disk/kill-run.ts'

describe('real disk: kill -9 under load, for long', () => {
  it('loses nothing acknowledged, brings nothing deleted back and leaks no extent in 20 kills', async () => {
    await killRun(20, Number(process.env['DISK_SEED'] ?? 1))
  })

  for (const run of [0, 1]) {
    it(`loses nothing acknowledged, brings nothing deleted back and leaks no extent in 110 kills (${run + 1} of 2)`, async () => {
      await killRun(110, Number(process.env['DISK_SEED'] ?? 100) + run)
    })
  }
})
