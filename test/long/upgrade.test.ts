/**
 * From the released 0.1.0 to this build without a pause: real processes of both builds in one cluster, clients of both under load. Every
 * node forward, every node back, every node forward again.
 */

import { runUpgrade } from '../support/metadata/upgrade-run.ts'

describe('long: rolling upgrade', () => {
  it('from 0.1.0 under load, all the way back before the version is raised, and forward for good (scenario 13)', async () => {
    await runUpgrade()
  })
})
