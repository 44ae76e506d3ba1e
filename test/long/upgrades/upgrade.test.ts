/**
 * A rolling upgrade from 0.1.0 to this build, with nodes and clients of both versions under load. Every node is
 * upgraded, rolled back and upgraded again.
 */

import { runUpgrade } from '../../support/metadata/upgrade-run.ts'

describe('long: rolling upgrade', () => {
  it('upgrades from 0.1.0 under load, rolls back, upgrades again and raises the cluster version (scenario 13)', async () => {
    await runUpgrade()
  })
})
