/** Reads and reverts earlier times while the full disks move the horizon and objects expire, and after a key rotation. */

import { Seeded } from '../../../src/sim/world/seed.ts'
import { UndoUser } from '../../../src/sim/undo/user.ts'
import type { Context, Feature } from '../types.ts'

export function undo({ cluster, tally, random, pace }: Context): Feature {
  const dice = new Seeded(random.next())
  const user = new UndoUser('undone', dice, (event) => tally.count(event))
  // Full disks leave kept data one replica (undo rule 10), which may be on the machine that restarts.
  user.past.comparing = (compare) => cluster.repeatingAfterAbsence(compare)
  let horizonMs = 0

  async function look(): Promise<void> {
    const { undo: now } = await cluster.store.admin.status()
    if (now?.limitedBy !== 'space' || now.horizonMs === horizonMs) return
    horizonMs = now.horizonMs ?? 0
    tally.count('horizons moved for space')
  }

  return {
    required: { reverts: [2, 2], 'past times read': [2, 2], 'horizons moved for space': [1, 1] },
    prepare: async () => {
      const { store } = cluster
      await user.create(store)
      if (cluster.shape.stripes) await store.erasure.set(user.bucket, '4+2', { afterMs: 0 })
      await user.putAll(store)
      // The archive is added later, so its exported key is the new one.
      await store.admin.masterKey.rotate(dice.bytes(32))
      await store.admin.masterKey.retire()
      if ((await user.check(store, 2)) === 0) throw new Error('undo keeps nothing on a new server')
    },
    loops: [
      { pauseMs: 200, step: () => pace().then(() => cluster.attempt('use undo', () => user.step(cluster.store))) },
      { pauseMs: 3000, step: () => cluster.attempt('read the horizon', look) },
    ],
    // A revert here would give a restored copy and the original different pasts.
    check: async (store) => {
      const moments = await user.past.reachable(store)
      for (const moment of [...moments.slice(0, 5), ...moments.slice(5).slice(-5)])
        if (await user.past.read(store, moment)) tally.count('past times read after the load')
    },
  }
}
