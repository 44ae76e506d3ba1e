/** Pruning in random histories, in which former lease holders wake up at any call. */

import assert from 'node:assert/strict'
import { markedFiles } from '../../../src/archive/prune/marks.ts'
import type { FileRef } from '../../../src/archive/types.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { dayMs, hourMs, TestArchive } from './kit.ts'

const keep = [
  { periodMs: 0, forMs: 5 * hourMs },
  { periodMs: dayMs, forMs: 3 * dayMs },
]

/** Starts a pass that loses its lease before a random call to the store. The result lets it continue. */
async function suspendedPass(site: TestArchive, random: Seeded): Promise<() => Promise<void>> {
  const kind = random.pick(['nowMs', 'list', 'list', 'get', 'put', 'remove', 'remove'])
  let wake: (() => void) | undefined
  const suspended = new Promise<void>((resolve) => {
    site.files.before = async (call) => {
      if (wake !== undefined || call !== kind || random.chance(0.6)) return
      resolve()
      await new Promise<void>((woken) => (wake = woken))
    }
  })
  const confirmLease = async (): Promise<void> => {
    if (wake !== undefined) throw new StoreError('FENCED', 'the lease has ended')
  }
  // The files that it was reading may be gone when it wakes up.
  const pass = site
    .prune({ keep, confirmLease })
    .catch(({ code }: StoreError) => assert.match(code, /FENCED|NOT_FOUND|CORRUPT/))
  await Promise.race([pass, suspended])
  site.files.before = () => undefined
  return async () => {
    wake?.()
    await pass
  }
}

describe('archive pruning in random histories', () => {
  it('archive rule 5: a former lease holder harms no listed point, and no unused file stays', async () => {
    for (let seed = 1; seed <= Number(process.env['PRUNE_SEEDS'] ?? 6); seed++) {
      const [site, random] = [new TestArchive(seed), new Seeded(seed)]
      const sleepers: (() => Promise<void>)[] = []
      let live: FileRef[] = await Promise.all(Array.from({ length: 20 }, () => site.pack()))
      for (let round = 0; round < 25; round++) {
        const next = [...live.filter(() => random.chance(0.95)), await site.pack()]
        site.pass(random.pick([hourMs, hourMs, 2 * dayMs]))
        if (random.chance(0.1)) site[random.pick(['confirmedMs', 'storeMs'] as const)] += random.pick([-9, 9]) * dayMs
        if (random.chance(0.4)) await sleepers.splice(random.below(3), 1)[0]?.()
        if (round === 0 || random.chance(0.8)) {
          live = next
          await site.point(live, { state: random.pick(['complete', 'complete', 'partial', 'draft'] as const) })
        }
        if (random.chance(0.5)) sleepers.push(await suspendedPass(site, random))
        else await site.prune({ keep })
        const marked = await markedFiles(site.open())
        assert.ok(!live.some(({ name }) => marked.has(name)), `seed ${seed}: a pack in use is marked`)
        assert.equal((await site.wholePoints()).at(-1), site.newest?.id)
      }
      for (const wake of sleepers) await wake()
      site.pass(dayMs)
      await site.pruneFully()
      const used = (await site.wholePoints()).flatMap((id) => site.packsOf.get(id) ?? []).map(({ name }) => name)
      assert.deepEqual(
        [site.names('packs/'), site.names('marks/')],
        [[...new Set(used)].toSorted(), []],
        `seed ${seed}`,
      )
    }
  })
})
