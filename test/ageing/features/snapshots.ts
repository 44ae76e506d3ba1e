/** Writes a scheduled volume, removes it and brings it back, while the full disks may take its snapshots. */

import { contentOf } from '../../../src/drills/content.ts'
import type { Store } from '../../../src/main/index.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { Context, Feature } from '../types.ts'

const name = 'rolled'
const size = 256 * 1024

export function snapshots({ cluster, tally, random }: Context): Feature {
  let content: Uint8Array = new Uint8Array()
  /** False from the start of a round until its end, because a restart may interrupt it anywhere. */
  let isWhole = false
  const seen = new Set<string>()

  function unlessGone(error: unknown): undefined {
    if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    return undefined
  }

  async function check({ volumes }: Store): Promise<void> {
    const volume = await volumes.open(name, { mode: 'read-only', takeOver: true })
    const found = await volume.read(0, size)
    await volume.close()
    if (!Buffer.from(found).equals(content)) throw new Error(`volume ${name} has other bytes than before its removal`)
  }

  async function renew(): Promise<void> {
    const { volumes } = cluster.store
    if (!isWhole) {
      await volumes.delete(name, { now: true, force: true }).catch(unlessGone)
      await volumes.create(name, { size })
      await volumes.schedule(name, { everyMs: 60_000, keepMs: 120_000 })
    }
    isWhole = false
    content = contentOf(random.next(), size)
    const volume = await volumes.open(name)
    await volume.write(0, content)
    await volume.close()
    isWhole = true
  }

  async function round(): Promise<void> {
    const { volumes } = cluster.store
    await renew()
    isWhole = false
    const removal = await volumes.remove(name)
    if (removal.keptAs === null) throw new Error(`undo did not keep volume ${name}: ${removal.reason}`)
    if (await volumes.rollback(removal.keptAs).catch(unlessGone)) {
      await check(cluster.store)
      isWhole = true
      tally.count('removed volumes brought back')
      // The disks are sized for the other features.
      await volumes.delete(removal.keptAs).catch(unlessGone)
    }
    for (const one of await volumes.expiring({ volume: name, kind: 'auto' })) {
      if (!seen.has(one.name)) tally.count('scheduled snapshots')
      seen.add(one.name)
    }
  }

  return {
    required: { 'removed volumes brought back': [2, 1], 'scheduled snapshots': [1, 0.3] },
    prepare: renew,
    loops: [{ pauseMs: 10_000, step: () => cluster.attempt('remove a volume and bring it back', round) }],
    finish: renew,
    check,
  }
}
