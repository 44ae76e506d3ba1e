/**
 * Clients write and read the same few keys while meta nodes die, are paused, or are cut off from each other: what they saw
 * must be what one copy of the metadata could have answered (linearizable), nothing acknowledged is lost, and all nodes
 * end with the same state. Real processes, real disks, TCP through proxies; the long version is in test/long.
 */

import { ownersAreKnown } from '../../src/drivers/net/connection-owner.ts'
import { runHistory } from '../support/history/run.ts'
import { shortTroubles } from '../support/history/nemesis.ts'

if (!ownersAreKnown) {
  process.stdout.write(
    'connections cannot be told apart here (no /proc): partitions of real processes are not tested\n',
  )
}

describe('real processes: histories are linearizable', () => {
  if (ownersAreKnown) {
    it('of 3 meta nodes under kill -9, SIGSTOP and partitions', async () => {
      await runHistory({ meta: 3, seed: 3, troubles: shortTroubles, lastMs: [600, 1200], clients: 6 })
    })
  }
})
