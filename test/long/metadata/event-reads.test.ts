/** Routine events read as many metadata records with ten times the objects. */

import { expect } from 'chai'
import type { Kv } from '../../../src/ports/kv.ts'
import { healthy } from '../../meta/control/repair/spread/steps.ts'
import { crash } from '../../meta/control/repair/stripes/steps.ts'
import { counted, expectRight, putSmall, restartMeta } from '../../meta/control/summaries/kit.ts'
import { onStripes, type StripeCluster } from '../../support/stripes.ts'

/** Chunks, their indexes, objects, manifests, pages and stripes. The summaries are bounded by the disks. */
const prefixes = 'cdsompZQ'
const missed = 5

/** Counts the records that the meta nodes read from their stores after their next start. */
function countReads(c: StripeCluster): () => number {
  let reads = 0
  const note = (key: Uint8Array): Uint8Array => {
    if (prefixes.includes(String.fromCharCode(key[0] ?? 0))) reads++
    return key
  }
  const watched = (kv: Kv): Kv => ({
    ...kv,
    get: (key) => kv.get(note(key)),
    getSync: (key) => kv.getSync(note(key)),
    async *iterate(range) {
      for await (const entry of kv.iterate(range)) yield { ...entry, key: note(entry.key) }
    },
  })
  for (const { kv } of c.metas) {
    const factory = kv.factory.bind(kv)
    kv.factory = (host) => ({ ...factory(host), open: async (name) => watched(await factory(host).open(name)) })
  }
  return () => reads
}

function eventsOf(c: StripeCluster): Record<string, () => Promise<unknown>> {
  const machine = [...c.machines].flatMap(([id, name]) => (name === 'a' ? id : []))
  const without = async (ids: string[], meanwhile: () => Promise<unknown>): Promise<void> => {
    await crash(c, ...ids)
    await meanwhile()
    expect((await c.store.admin.status()).chunks.degraded).to.be.above(0)
    for (const id of ids) c.node(id).start()
  }
  return {
    election: () => restartMeta(c),
    status: () => c.store.admin.status(),
    'node show': () => c.store.admin.nodes.impact('s1'),
    'machine maintain': async () => {
      const { nodeAdmin, topology } = c.leadership
      const nodes = machine.flatMap((id) => topology.nodes.get(id) ?? [])
      expect(await nodeAdmin.impact(nodes, 'maintenance')).to.include({ belowFloor: 0 })
      for (const action of ['maintenance', 'activate'] as const)
        for (const id of machine) await nodeAdmin.setMode(id, action)
    },
    'node restart': () => without(['s1'], () => c.sleep(3000)),
    'whole restart': () => {
      for (const node of c.storages) node.crash()
      for (const node of c.storages) node.start()
      return restartMeta(c)
    },
    'reboot under writes': () =>
      without(machine, async () => {
        await restartMeta(c)
        // A new lease starts a new span of ids.
        const writer = c.client('c2')
        for (let i = 0; i < missed; i++) await writer.put('plain', `missed${i}`, c.content(100))
      }),
  }
}

async function readsOf(layout: string, objects: number, scannedChunksMax = 0): Promise<Record<string, number>> {
  const result: Record<string, number> = {}
  await onStripes(counted(layout, 60_000, scannedChunksMax), async (c) => {
    await c.store.buckets.create('plain')
    await c.put('coded', objects / 5)
    await c.convert('4+2')
    await putSmall(c, 'a', objects)
    await c.sleep(5000)
    const reads = countReads(c)
    for (const [name, event] of Object.entries(eventsOf(c))) {
      const before = reads()
      await event()
      await c.ready()
      await healthy(c)
      await c.sleep(2000)
      result[name] = reads() - before
      // With a spare node, a new chunk first gets its third replica there.
      const copies = name === 'reboot under writes' ? (missed * layout.length) / 3 : 0
      expect(c.leadership.repair.meter.repaired, name).to.equal(copies)
    }
    await expectRight(c)
  })()
  return result
}

describe('the records that routine events read', () => {
  for (const layout of ['abc', 'aabbcc']) {
    it(`do not grow with the objects, on ${layout.length} nodes of three machines`, async () => {
      const [few, many] = [await readsOf(layout, 100), await readsOf(layout, 1000)]
      // The samples for examples have a limit that the smaller cluster does not reach.
      for (const [name, reads] of Object.entries(few)) expect(many[name], name).to.be.at.most(1.25 * reads + 100)
    })
  }

  it('include every chunk if the leader scans', async () => {
    expect((await readsOf('abc', 100, 10_000))['election']).to.be.above(300)
  })
})
