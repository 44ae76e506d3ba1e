/** The volume rules about flushes, the log, spills and merges (test/COVERAGE.md). */

import { expect } from 'chai'
import { defaultTuning } from '../../../src/sdk/volumes/engine/tuning.ts'
import { codeOf } from '../../support/outcomes.ts'
import { filled, runsOf, simulate, store, tiny, volumeBytes } from './rig.ts'

const { regionBytes, idleMs } = tiny
const isLayer = (key: string): boolean => /\/data\/\d/.test(key)
const isRecord = (key: string): boolean => key.includes('/data/log/')

describe('a flush of a volume', () => {
  it('leaves few regions to store after scattered writes', () =>
    simulate(async (rig) => {
      const [regions, dirtyRegions] = [64, 8]
      const { volumes } = rig.client({ dirtyRegions, memoryBytes: 1e6, logBytes: 1e6 })
      await volumes.create('v', { size: regions * regionBytes })
      const volume = await volumes.open('v')
      const layers = (): number => [...rig.store.objects.keys()].filter(isLayer).length
      for (let region = 0; region < regions; region++) {
        await volume.write(region * regionBytes, filled(10, region + 1))
        expect(region - layers()).to.be.at.most(dirtyRegions)
      }
      await volume.flush()
      const stored = await rig.stored()
      for (let region = 0; region < regions; region++) expect(stored[region * regionBytes]).to.equal(region + 1)
    }))

  it('covers every earlier write, at whichever commit the client crashes (volume rule 1)', async () => {
    const lengths = [100, 2000, 4096, 100, 100, 3000, 100, 4096]
    for (let crashAt = 1, isComplete = false; !isComplete; crashAt++) {
      await simulate(async (rig) => {
        const client = await rig.start({}, { logRecords: 2 })
        let commits = 0
        let flushed = 0
        client.port.fate = () => {
          if (++commits === crashAt) client.crash()
          return 'done'
        }
        const work = async (): Promise<void> => {
          for (const length of lengths) {
            await store(client.volume, regionBytes - 50, length, flushed + 1)
            flushed++
          }
          isComplete = true
        }
        await Promise.race([work(), client.crashed])
        const found = (await rig.stored()).subarray(regionBytes - 50)
        const wrongAt = found.findIndex((value, at) => {
          const durable = lengths.findLastIndex((length, index) => index < flushed && at < length) + 1
          return value !== durable && !(value === flushed + 1 && at < (lengths[flushed] ?? 0))
        })
        expect(wrongAt, `crash at commit ${crashAt}`).to.equal(-1)
      })
    }
  })

  it('waits for a running spill (volume rule 1)', () =>
    simulate(async (rig) => {
      const client = await rig.start()
      client.port.delayMs = (request) => (request === 'upload' ? 500 : 0)
      await store(client.volume, 0, regionBytes, 1)
      client.crash()
      expect(runsOf(await rig.stored())).to.deep.equal(['0+4096=1'])
    }))

  it('does not count a write as durable that came while it ran (volume rule 1)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      const first = store(volume, 0, 10, 1)
      await rig.sleep(0.05)
      await volume.write(20, filled(10, 2))
      await first
      await volume.flush()
      expect(runsOf(await rig.stored())).to.deep.equal(['0+10=1', '20+10=2'])
    }))
})

describe('the log of a volume', () => {
  it('is not replayed over a newer layer (volume rule 2)', () =>
    simulate(async (rig) => {
      const client = await rig.start()
      await store(client.volume, regionBytes - 10, 20, 1)
      await store(client.volume, 0, regionBytes, 2)
      client.crash()
      expect(rig.sizes('log')).to.have.length(1)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+4096=2', '4096+10=1'])
      const writer = await rig.client().volumes.open('v')
      expect(runsOf(await writer.read(0, volumeBytes))).to.deep.equal(['0+4096=2', '4096+10=1'])
    }))

  it('keeps a record until layers cover it in every region (volume rule 4)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, regionBytes - 10, 20, 1)
      await store(volume, 0, 1000, 2)
      await rig.sleep(100)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+1000=2', '4086+20=1'])
    }))

  it('keeps a record that is newer than the layer that commits after it (volume rule 4)', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      port.delayMs = (request, key) => (request === 'upload' && isLayer(key) ? 100 : 0)
      await volume.write(0, filled(regionBytes, 1))
      await store(volume, 0, 10, 2)
      await rig.sleep(100)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+10=2', '10+4086=1'])
    }))

  it('stays within its limit', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start({}, { logRecords: 4, spillBytes: 1e6, memoryBytes: 1e6 })
      for (let write = 0; write < 40; write++) {
        await store(volume, (write % 4) * regionBytes + write, 1, 1)
        expect(rig.sizes('log').length).to.be.within(1, 9)
      }
    }))
})

describe('the layers of a volume', () => {
  it('commit in the order of their writes (volume rule 3)', () =>
    simulate(async (rig) => {
      const client = await rig.start()
      await store(client.volume, 0, 10, 1)
      let uploads = 0
      client.port.delayMs = (request) => (request === 'upload' && ++uploads === 1 ? 1000 : 0)
      await client.volume.write(100, filled(3900, 2))
      await client.volume.write(100, filled(3900, 3))
      await rig.sleep(100)
      client.crash()
      expect(runsOf(await rig.stored())).to.include('0+10=1')
    }))

  it('keep their place when they are merged (volume rule 3)', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      port.delayMs = (request) => (request === 'read' ? 100 : 0)
      for (const layer of [1, 2, 3]) await store(volume, layer, 1000, layer)
      await store(volume, 0, 10, 4)
      await rig.sleep(2000)
      expect(rig.sizes(0)).to.have.length(1)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+10=4', '10+993=3'])
    }))

  it('are not hidden by writes that are only in memory (volume rule 4)', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      port.delayMs = (request) => (request === 'read' ? 100 : 0)
      for (const layer of [1, 2, 3]) await store(volume, layer, 1000, layer)
      await volume.trim(0, regionBytes)
      await rig.sleep(2000)
      expect(rig.sizes(0)).to.have.length(1)
      expect(runsOf(await rig.stored())).to.deep.equal(['1+1=1', '2+1=2', '3+1000=3'])
    }))

  it('keep a trim in a merge that leaves out the oldest layer (volume rule 5)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, regionBytes, 1)
      for (let layer = 0; layer < 8; layer++) {
        for (let trim = 0; trim < 4; trim++) await volume.trim(4 * layer + trim, 1)
        await volume.flush()
      }
      await rig.sleep(1000)
      expect(rig.sizes(0)).to.have.length(2)
      expect(runsOf(await rig.stored())).to.deep.equal(['32+4064=1'])
    }))

  it('keep an empty layer while an older log record exists (volume rule 5)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, regionBytes - 10, 20, 1)
      for (let trim = 0; trim < 4; trim++) await volume.trim(0, regionBytes)
      await volume.flush()
      await rig.sleep(1000)
      expect(runsOf(await rig.stored())).to.deep.equal(['4096+10=1'])
      expect(rig.sizes(0)).to.deep.equal([0])
    }))

  it('leave in memory what was written during their spill (volume rule 6)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await volume.write(0, filled(regionBytes, 1))
      await volume.write(0, filled(4000, 2))
      await volume.write(0, filled(10, 3))
      await rig.sleep(1000)
      expect(runsOf(await volume.read(0, volumeBytes))).to.deep.equal(['0+10=3', '10+3990=2', '4000+96=1'])
    }))

  it('are read again if a merge replaces them during the read (volume rule 6)', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      await store(volume, 0, 1000, 1)
      await volume.extents(0, 1)
      let reads = 0
      port.delayMs = (request) => (request === 'read' && ++reads === 1 ? 1000 : 0)
      const read = volume.read(0, 1)
      await rig.sleep(100)
      for (const layer of [2, 3]) await store(volume, layer, 1000, layer)
      expect(runsOf(await read)).to.deep.equal(['0+1=1'])
      expect(rig.sizes(0)).to.have.length(1)
    }))

  it('give an error and never zeros if one is missing (volume rule 6)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, 1000, 1)
      for (const { key } of rig.store.list('v/data/')) rig.store.objects.delete(key)
      expect(await codeOf(volume.read(0, 10))).to.equal('DATA_LOST')
      expect(await codeOf(rig.stored())).to.equal('CORRUPT')
    }))

  it('may have an index of several blocks, and more data than a merge gathers at once', () =>
    simulate(async (rig) => {
      const { volumes } = rig.client(defaultTuning)
      const content = Buffer.alloc(10 * 2 ** 20, rig.random.bytes(1021))
      await volumes.create('v', { size: content.length })
      const volume = await volumes.open('v')
      await volume.write(0, content)
      await volume.flush()
      for (let at = 0; at < content.length; at += 1024) {
        content.fill(0, at, at + 100)
        await volume.trim(at, 100)
      }
      await volume.flush()
      await rig.sleep(2 * defaultTuning.idleMs)
      for (const at of [0, 1, 2]) {
        content.fill(at + 1, at, 2 ** 20)
        await volume.write(at, content.subarray(at, 2 ** 20))
        await rig.sleep(2 * defaultTuning.idleMs)
      }
      expect(Math.max(...rig.sizes(0))).to.be.within(9 * 2 ** 20, content.length - 1)
      expect(await rig.stored()).to.deep.equal(content)
    }))

  it('are all deleted once the whole volume is trimmed and idle', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, volumeBytes, 1)
      await store(volume, 10, 10, 2)
      await volume.trim(0, volumeBytes)
      await rig.sleep(2 * idleMs)
      expect(rig.store.list('v/data/')).to.deep.equal([])
    }))
})

describe('a volume in a full or unavailable cluster', () => {
  it('keeps the data of a failed flush, and no flush succeeds without it (volume rule 9)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      rig.store.isFull = true
      await volume.write(0, filled(10, 1))
      expect([await codeOf(volume.flush()), await codeOf(volume.flush())]).to.deep.equal(['NO_SPACE', 'NO_SPACE'])
      await volume.write(regionBytes, filled(2000, 2))
      expect([await codeOf(volume.flush()), await codeOf(volume.detach())]).to.deep.equal(['NO_SPACE', 'NO_SPACE'])
      expect(volume.isDirty).to.equal(true)
      rig.store.isFull = false
      await volume.flush()
      expect(volume.isDirty).to.equal(false)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+10=1', '4096+2000=2'])
    }))

  it('waits out an outage (volume rule 9)', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      await store(volume, 0, 1000, 1)
      port.isDown = true
      const calls = Promise.all([codeOf(store(volume, 2000, 10, 2)), codeOf(volume.read(0, 10))])
      expect(await codeOf(volume.flush({ timeoutMs: 60_000 }))).to.equal('TIMEOUT')
      port.isDown = false
      expect(await calls).to.deep.equal(['none', 'none'])
      expect(runsOf(await rig.stored())).to.deep.equal(['0+1000=1', '2000+10=2'])
    }))

  it('frees space with a trim at the quota (volume rule 9)', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, regionBytes, 1)
      rig.store.quotaBytes = rig.store.bytes
      expect(await codeOf(store(volume, regionBytes, 100, 2))).to.equal('QUOTA_EXCEEDED')
      await volume.trim(0, 1000)
      await volume.flush()
      expect(runsOf(await rig.stored())).to.deep.equal(['1000+3096=1', '4096+100=2'])
    }))

  it('refuses writes when its buffer is full too, and still takes the trim that frees space', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start({}, { memoryBytes: 8192 })
      await store(volume, 0, 2 * regionBytes, 1)
      rig.store.quotaBytes = rig.store.bytes
      // With its overhead, each write takes half of the buffer.
      for (const value of [4, 5]) await volume.write(2 * regionBytes, filled(3840, value))
      expect(await codeOf(volume.write(3 * regionBytes, filled(1, 6)))).to.equal('QUOTA_EXCEEDED')
      expect(runsOf(await volume.read(0, volumeBytes))).to.deep.equal(['0+8192=1', '8192+3840=5'])
      await volume.trim(0, 2 * regionBytes)
      await volume.flush()
      await store(volume, 3 * regionBytes, 1, 7)
      expect(runsOf(await rig.stored())).to.deep.equal(['8192+3840=5', '12288+1=7'])
    }))
})

describe('the write buffer of volumes', () => {
  it('makes a writer wait until a spill has made room', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      port.delayMs = (request) => (request === 'upload' ? 1000 : 0)
      await volume.write(0, filled(15_000, 1))
      expect(await codeOf(volume.write(0, filled(2000, 2), { timeoutMs: 500 }))).to.equal('TIMEOUT')
      await store(volume, 0, 1000, 3)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+1000=3', '1000+14000=1'])
    }))

  it('makes a writer wait while the log of another volume is replayed into it', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      for (const region of [0, 1, 2, 3]) await store(volume, region * regionBytes, 500, 1)
      const { volumes, port } = rig.client({ memoryBytes: 2048 })
      await volumes.create('other', { size: volumeBytes })
      const other = await volumes.open('other')
      port.delayMs = (request, key) => (request === 'read' && isRecord(key) && key.includes('/4-') ? 1000 : 0)
      const opening = volumes.open('v', { takeOver: true })
      await rig.sleep(100)
      await store(other, 0, 10, 2)
      expect(runsOf(await (await opening).read(0, volumeBytes))).to.have.length(4)
    }))
})
