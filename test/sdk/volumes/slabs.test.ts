/** The pooled buffers of large memory tables: when they are reused, and when they must not be. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import type { Volume } from '../../../src/sdk/api/volume-types.ts'
import { defaultTuning } from '../../../src/sdk/volumes/engine/tuning.ts'
import { pieceMemory } from '../../../src/wire/byte-pool.ts'
import { type Client, filled, type Rig, runsOf, simulate, store } from './rig.ts'

const slab = 256 * 1024
/** A flush logs one slab, and spills two. */
const spillBytes = 6 * slab

async function start(rig: Rig, tuning = { spillBytes }): Promise<Client & { volume: Volume }> {
  pieceMemory.clear()
  const client = rig.client({ ...defaultTuning, ...tuning })
  await client.volumes.create('v', { size: 20 * slab })
  return { ...client, volume: await client.volumes.open('v') }
}

function overwritePool(): void {
  for (let count = 0; count < 20; count++) pieceMemory.take(slab).fill(99)
}

describe('the slabs of a memory table', () => {
  it('hold writes that span them', () =>
    simulate(async (rig) => {
      const { volume } = await start(rig, defaultTuning)
      const content = new Uint8Array(Buffer.alloc(volume.size, 'a pattern of odd length'))
      for (let at = 0; at < volume.size; at += 300_001) await volume.write(at, content.subarray(at, at + 300_001))
      expect(equalBytes(await volume.read(0, volume.size), content)).to.equal(true)
      await volume.close()
      expect(equalBytes(await rig.stored(), content)).to.equal(true)
    }))

  it('return to the pool after the spill, and not while it fails', () =>
    simulate(async (rig) => {
      const { volume, port } = await start(rig)
      const pooled = [pieceMemory.take(slab), pieceMemory.take(slab)]
      for (const buffer of pooled) pieceMemory.giveBack(buffer)
      port.isDown = true
      const storing = store(volume, 0, 2 * slab, 1)
      await rig.sleep(100)
      overwritePool()
      port.isDown = false
      await storing
      expect(pooled.map(({ buffer }) => buffer)).to.include(pieceMemory.take(slab).buffer)
      expect(runsOf(await volume.read(0, 2 * slab))).to.deep.equal([`0+${2 * slab}=1`])
    }))

  it('return to the pool after a flush has logged a part of them', () =>
    simulate(async (rig) => {
      const { volume } = await start(rig)
      const pooled = pieceMemory.take(slab)
      pieceMemory.giveBack(pooled)
      await store(volume, 0, slab, 1)
      await store(volume, slab, 2 * slab, 2)
      expect([1, 2, 3].map(() => pieceMemory.take(slab).buffer)).to.include(pooled.buffer)
    }))

  it('stay intact for a read that outlasts the spill', () =>
    simulate(async (rig) => {
      const { volume, port } = await start(rig)
      await store(volume, 0, 2 * slab, 1)
      await volume.write(2 * slab, filled(2 * slab, 2))
      port.delayMs = (request) => (request === 'read' ? 500 : 0)
      const reading = volume.read(2 * slab - 10, 20)
      await volume.flush()
      overwritePool()
      expect(runsOf(await reading)).to.deep.equal(['0+10=1', '10+10=2'])
    }))

  it('stay intact for a log record that is sent again after the spill', () =>
    simulate(async (rig) => {
      const { volume, port } = await start(rig)
      const isRecord = (key = ''): boolean => key.includes('/log/')
      port.delayMs = (request, key) => (request === 'upload' && isRecord(key) ? 500 : 0)
      let attempts = 0
      port.fate = ([first]) => (isRecord(first?.key) && attempts++ === 0 ? 'lost-request' : 'done')
      const logging = store(volume, 0, slab, 1)
      await rig.sleep(10)
      await volume.write(slab, filled(5 * slab, 2))
      await rig.sleep(100)
      expect(rig.sizes(0)).to.have.length(1)
      overwritePool()
      await logging
      expect(rig.store.list('v/data/log/').map(({ key }) => rig.store.get(key).bytes.at(-1))).to.deep.equal([1])
    }))
})
