/** A restore writes stripes itself. Deletes stay suspended, so none of them is the converter's. */

import { expect } from 'chai'
import { failureOf, type Rig, simulated } from './rig.ts'

const chunkBytes = 65_536
const codedBytes = async ({ store }: Rig): Promise<number> => (await store.erasure.status()).codedBytes
const replicas = ({ disks }: Rig): number => disks.flatMap((disk) => disk.intactIds()).length

describe('archive: the restore of a bucket whose policy has no delay', () => {
  let from: Rig
  before(async () => {
    from = await simulated({ nodes: 6 }, async (rig) => {
      await rig.store.erasure.set('bucket', '4+2', { afterMs: 0 })
      const bytes = rig.random.bytes(4 * chunkBytes)
      const upload = await rig.store.uploads.create('bucket', 'parts')
      const parts = [0, 1].map((i) =>
        rig.store.uploads.putPart(upload, i + 1, bytes.subarray(2 * i * chunkBytes, 2 * (i + 1) * chunkBytes)),
      )
      await rig.store.uploads.complete(upload, await Promise.all(parts))
      rig.objects.set('parts', bytes)
      await rig.fill([8 * chunkBytes, 100, 3 * chunkBytes])
    })
  })

  it('stores each chunk once with parity, and the stripes survive two disks (archive rule 4)', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      expect(await rig.refill()).to.include({ chunks: 16, unsupplied: 0 })
      expect([await codedBytes(rig), replicas(rig), rig.reads]).to.eql([15 * chunkBytes, 15 + 4 * 2 + 3, 16])
      await rig.expectWhole()
      for (const node of rig.nodes.slice(0, 2)) node.crash()
      for (const [key, bytes] of rig.objects) expect(Buffer.compare(await rig.read(key), bytes), key).to.equal(0)
    }))

  it('stores replicas on too few disks', () =>
    simulated({ nodes: 3, from }, async (rig) => {
      await rig.refill()
      expect([await codedBytes(rig), replicas(rig), rig.reads]).to.eql([0, 3 * 16, 16])
      await rig.expectWhole()
    }))

  const faults: Record<string, (rig: Rig) => Promise<void>> = {
    'a slow disk': async (rig) => {
      for (let round = 0; round < 20; round++) {
        rig.disks[0]!.device.stall(4000)
        await rig.sleep(4001)
      }
    },
    'a node that restarts': async (rig) => {
      rig.nodes[0]!.crash()
      await rig.sleep(20_000)
      rig.nodes[0]!.start()
    },
  }
  for (const [name, fault] of Object.entries(faults)) {
    it(`waits for ${name}, and stores every stripe`, () =>
      simulated({ nodes: 6, from }, async (rig) => {
        await Promise.all([fault(rig), rig.refill()])
        expect(await codedBytes(rig)).to.equal(15 * chunkBytes)
        await rig.expectWhole()
      }))
  }

  it('stores replicas while a node stays away, and waits for it only once', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      const { refill } = rig.store.chunks
      const [stripe] = (await refill.listStripes({ from: 0 })).stripes
      rig.nodes[0]!.crash()
      await refill.putStripe(
        stripe!,
        stripe!.data.map(({ id }) => ({ id, bytes: rig.archived.get(id)! })),
      )
      const startMs = rig.world.nowMs
      expect(await rig.refill()).to.include({ chunks: 12 })
      expect(rig.world.nowMs - startMs).to.be.below(10_000)
      rig.nodes[0]!.start()
      await rig.expectWhole()
    }))

  it('continues after all nodes crash before a seal (archive rule 8)', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      rig.beforeCommit = async () => {
        await rig.sleep(0)
        for (const host of [...rig.metas, ...rig.nodes]) {
          host.crash()
          host.start()
        }
      }
      await rig.refill()
      await rig.expectWhole()
    }))

  it('continues with stripes after the restore itself has stopped (archive rule 8)', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      const [stripe] = (await rig.store.chunks.refill.listStripes({ from: 0 })).stripes
      const chunks = stripe!.data.map(({ id }) => ({ id, bytes: rig.archived.get(id)! }))
      expect(await rig.store.chunks.refill.putStripe(stripe!, chunks)).to.have.length(4)
      expect(await rig.store.chunks.refill.putStripe(stripe!, chunks)).to.eql([])
      expect(await rig.refill()).to.include({ chunks: 12 })
      expect([await codedBytes(rig), replicas(rig)]).to.eql([15 * chunkBytes, 26])
      await rig.expectWhole()
    }))

  it('counts a chunk without its pack once, and keeps its neighbours', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      const [id, bytes] = [...rig.archived][0]!
      rig.archived.delete(id)
      expect(await rig.refill()).to.deep.include({ chunks: 15, unsuppliedIds: [id] })
      rig.archived.set(id, bytes)
      await rig.refill({ scans: true })
      await rig.expectWhole()
    }))

  it('makes no stripe of two objects, of a copy, or of other bytes (erasure rules 8 and 22)', () =>
    simulated({ nodes: 6, from }, async (rig) => {
      const { refill } = rig.store.chunks
      const { stripes } = await refill.listStripes({ from: 0 })
      const [one, other] = [stripes[0]!, stripes.at(-1)!]
      const mixed = { ...one, data: [...one.data.slice(0, 2), ...other.data.slice(0, 2)] }
      const chunks = mixed.data.map(({ id }) => ({ id, bytes: rig.archived.get(id)! }))
      const wrong = chunks.map(({ id }) => ({ id, bytes: new Uint8Array(chunkBytes) }))
      expect(await failureOf(refill.putStripe(mixed, wrong))).to.match(/^CONFLICT/)
      expect(await refill.putStripe(mixed, chunks)).to.have.length(4)
      expect(await codedBytes(rig)).to.equal(0)
      await rig.store.buckets.create('plain')
      await rig.store.copy({ bucket: 'bucket', key: 'key-2' }, { bucket: 'plain', key: 'copy' })
      const left = (await refill.listStripes({ from: 0 })).stripes.map(({ data }) => data.length)
      expect(left.reduce((sum, count) => sum + count, 0)).to.equal(8)
      await rig.refill()
      await rig.expectWhole()
    }))
})
