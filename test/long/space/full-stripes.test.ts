/** Erasure coding on disks that are nearly full, on the simulated cluster. */

import { expect } from 'chai'
import { type Rig, simulated } from '../../archive/refill/rig.ts'
import { capacityBytes, diskBytes, diskSizes, objectBytes, onSmallDisks } from '../../support/erasure/full.ts'
import { diskSizesOf } from '../../../src/main/node/storage-disks.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { assertContent } from '../../meta/control/erasure/kit.ts'
import { codedBytesOf, MiB, onCoded, streamOf } from '../../sdk/write/stripes/kit.ts'
import { bucket, type StripeCluster } from '../../support/stripes.ts'
import { crash } from '../../meta/control/repair/stripes/steps.ts'

const hourMs = 3_600_000
const [replicatedBytes, codedBytes] = [2 * diskBytes, 4 * diskBytes]

async function backlogOf({ store }: StripeCluster): Promise<string | undefined> {
  return (await store.admin.status()).codes.find(({ code }) => code === 'CONVERSION_BACKLOG')?.summary
}

describe('long: erasure coding on full disks', () => {
  it(
    'starts early and slows the writers, so that they reach what fits coded (erasure rule 16)',
    onSmallDisks(
      async (c, filler) => {
        await c.setPolicy('4+2', { afterMs: hourMs })
        await filler.fill(4 * objectBytes)
        await c.sleep(5000)
        expect(await c.stripes(), 'stripes while there is room').to.be.empty
        await filler.fill()
        expect(filler.bytes).to.be.at.least(0.9 * 2 * codedBytes)
        const startMs = c.world.nowMs
        await filler.fill()
        expect(c.world.nowMs - startMs, 'the time until a full cluster refuses').to.be.below(30_000)
      },
      // Each disk can keep an extent of dead bytes. That would be an eighth of the usual size.
      { capacityBytes: capacityBytes + diskBytes },
    ),
  )

  it(
    'rescues a cluster that replicas have filled, and returns the headroom (erasure rule 16)',
    onSmallDisks(async (c, filler) => {
      await filler.fill()
      expect(filler.bytes).to.be.below(1.5 * replicatedBytes)
      // Other programs take what the writers have left.
      for (const { devices } of c.storages) for (const device of devices) device.fill(7.5 * 2 ** 20)
      await c.sleep(7000)
      const disks = [...c.leadership.topology.disks.values()]
      const stored = filler.bytes
      await c.setPolicy('4+2', { afterMs: hourMs })
      await filler.fill(stored + 8 * objectBytes)
      expect(filler.bytes).to.equal(stored + 8 * objectBytes)
      await c.converted()
      await c.until('the headroom is free', () => disks.every(({ headroomBytes }) => headroomBytes >= 3 * 2 ** 20))
    }),
  )

  it(
    'reports a backlog that holds up the puts, with its cause',
    onSmallDisks(async (c, filler) => {
      await c.setPolicy('4+2', { afterMs: hourMs })
      await c.store.admin.repair.pause()
      await filler.fill()
      await c.until('a backlog', async () => (await backlogOf(c)) !== undefined, 60_000, 1000)
      expect(await backlogOf(c)).to.match(/bucket photos .* puts depend on .*: repair is held/)
      await c.store.admin.repair.resume()
      await c.until('no backlog', async () => (await backlogOf(c)) === undefined, 60_000, 1000)
    }),
  )

  it(
    'offers no space for stripes while a machine is down',
    onSmallDisks(async (c, filler) => {
      await c.setPolicy('4+2')
      await filler.fill(objectBytes)
      const before = (await c.store.admin.status()).space?.usable
      expect(before?.erasure?.bytes).to.be.above(codedBytes)
      await crash(c, 's3')
      const after = (await c.store.admin.status()).space?.usable
      expect(after?.erasure ?? undefined).to.equal(undefined)
      expect(after?.bytes).to.be.within(replicatedBytes, before?.bytes ?? 0)
    }),
  )
})

describe('long: one object that takes 90 % of the space for stripes', () => {
  const partBytes = 8 * MiB
  const ways: Record<string, (store: Store, bytes: Uint8Array) => Promise<unknown>> = {
    'a put': (store, bytes) => store.put(bucket, 'large', bytes),
    'a put of unknown size': (store, bytes) => store.put(bucket, 'large', streamOf(bytes, MiB)),
    'an upload with ten parts at once': async (store, bytes) => {
      const upload = await store.uploads.create(bucket, 'large')
      const parts: Awaited<ReturnType<Store['uploads']['putPart']>>[] = []
      let next = 0
      const send = async (): Promise<void> => {
        for (let i = next++; i * partBytes < bytes.length; i = next++)
          parts[i] = await store.uploads.putPart(upload, i + 1, bytes.subarray(i * partBytes, (i + 1) * partBytes))
      }
      await Promise.all(Array.from({ length: 10 }, send))
      await store.uploads.complete(upload, parts)
    },
  }
  const totalBytes = 160 * MiB
  const defaults = { reserveBytes: 1024 * MiB, extentBytes: 256 * MiB, hasLowPreallocation: false }
  const sizes = diskSizesOf(defaults, totalBytes)
  const layout = {
    capacityBytes: totalBytes,
    diskSizes: { ...sizes, extentBytes: sizes.extentBytes ?? 0, arenaBytes: 32 * MiB },
  }

  for (const [way, write] of Object.entries(ways)) {
    it(
      `fits as ${way}, also in the place of a deleted one (erasure rule 21)`,
      onCoded(layout, async (c, store) => {
        const space = async () => (await store.admin.status()).space?.usable ?? { bytes: 0, erasure: undefined }
        const usable = async () => (await space()).erasure?.bytes ?? 0
        await c.until('the usable space is known', async () => (await usable()) > 0)
        const bytes = c.content(Math.ceil(0.9 * (await usable())))
        expect(bytes.length, 'beside what fits as replicas').to.be.above(1.7 * (await space()).bytes)
        await write(store, bytes)
        // A long body of unknown size may end within a stripe, whose chunks then get replicas.
        const tailBytes = way.includes('unknown') ? 16 * MiB : 4 * MiB
        expect(await codedBytesOf(c)).to.be.at.least(bytes.length - tailBytes)
        await store.delete(bucket, 'large')
        await write(store, bytes)
        c.node('s1').crash()
        await assertContent(store, 'large', bytes)
      }),
    )
  }
})

describe('long: the restore of coded data onto disks that it fills', () => {
  const layout = { nodes: 6, capacityBytes, diskSizes }

  it('says at its start what it needs, and converts while it refills (erasure rule 16)', async () => {
    const from = await simulated({ nodes: 6 }, async (rig) => {
      await rig.store.erasure.set('bucket', '4+2', { afterMs: hourMs })
      await rig.fill([0.6 * codedBytes, ...Array<number>(12).fill(objectBytes)].map(Math.round))
    })
    const outlookOn = async (rig: Rig): Promise<string | undefined> => {
      const { codes } = await rig.status(({ space }) => space?.usable !== undefined)
      return codes.find(({ code }) => code === 'CHUNKS_RESTORING')?.summary
    }
    await simulated({ ...layout, nodes: 4, from }, async (rig) => {
      expect(await outlookOn(rig)).to.match(
        /cannot finish, because the disks hold only about .* of its 50 MiB: add disks/,
      )
    })
    await simulated({ ...layout, from }, async (rig) => {
      expect(await outlookOn(rig)).to.match(/cannot finish, because it fits only with erasure coding.*deletes resume/)
      await rig.store.admin.deletes.resume()
      expect(await outlookOn(rig)).not.to.include('cannot finish')
      expect(await rig.refill()).to.include({ unsupplied: 0 })
      await rig.expectWhole()
    })
    await simulated({ ...layout, from }, async (rig) => {
      await rig.store.erasure.set('bucket', '4+2', { afterMs: 0 })
      expect(await outlookOn(rig), 'without a delay, it needs no deletes').not.to.include('cannot finish')
      expect(await rig.refill()).to.include({ unsupplied: 0 })
      await rig.expectWhole()
    })
  })
})
