/**
 * The long version of test/real/history: clusters of three and five meta nodes under all faults in random order, with
 * data on a storage node, and with clock jumps if libfaketime is installed.
 *
 * HISTORY_SEED determines the order and the workload. A failure names its seed and the file with the history.
 */

import { Prng } from '../../../src/base/prng.ts'
import { ownersAreKnown } from '../../../src/drivers/net/connection-owner.ts'
import { runHistory } from '../../support/history/run.ts'
import { clockFaults, faketimeLibrary, type ClusterFault, troubles } from '../../support/history/nemesis.ts'
import { requires } from '../../support/requires.ts'

const seed = Number(process.env['HISTORY_SEED'] ?? 1)

/** All of `list`, `rounds` times, shuffled. */
function shuffled(list: readonly ClusterFault[], rounds: number, random: Prng): ClusterFault[] {
  const all = Array.from({ length: rounds }, () => list).flat()
  for (let i = all.length - 1; i > 0; i--) {
    const j = random.below(i + 1)
    ;[all[i], all[j]] = [all[j] as ClusterFault, all[i] as ClusterFault]
  }
  return all
}

requires({ '/proc': ownersAreKnown }).describe('long: histories are linearizable', () => {
  const sizes = [3, 5]
  for (const meta of sizes) {
    it(`of ${meta} meta nodes and a storage node under every fault, twice each`, async () => {
      const order = shuffled(troubles, 2, new Prng(seed).fork(`order ${meta}`))
      await runHistory({ meta, seed, troubles: order, lastMs: [500, 3000], clients: 8, storage: 1 })
    })
  }

  for (const meta of sizes) {
    requires({ faketime: faketimeLibrary !== undefined }).it(`of ${meta} meta nodes whose clocks jump`, async () => {
      const list = [...clockFaults, ...troubles.slice(0, 3)]
      const order = shuffled(list, 2, new Prng(seed).fork(`clocks ${meta}`))
      await runHistory({ meta, seed, troubles: order, lastMs: [500, 2000], clients: 8, faketime: faketimeLibrary })
    })
  }
})
