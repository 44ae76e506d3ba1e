/** Volumes in a cluster that is short of space. The sizes are the defaults divided by 1,024. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { Volume } from '../../../src/sdk/api/volume-types.ts'
import { codeOf } from '../../support/outcomes.ts'
import { type Client, filled, type Rig, runsOf, simulate, store } from './rig.ts'

const KiB = 1024
const capacityBytes = 900 * KiB
const liveBytes = 630 * KiB
const blockBytes = 2 * KiB
const scaled = {
  regionBytes: 1024 * KiB,
  spillBytes: 32 * KiB,
  memoryBytes: 192 * KiB,
  indexCacheBytes: 4096 * KiB,
  logBytes: 128 * KiB,
  logRecords: 64,
  idleMs: 1000,
}

/** Creates a volume full of ones. */
async function written({ volumes }: Client, name: string, size: number): Promise<Volume> {
  await volumes.create(name, { size })
  const volume = await volumes.open(name)
  for (let at = 0; at < size; at += blockBytes) await volume.write(at, filled(blockBytes, 1))
  await volume.flush()
  return volume
}

interface Load {
  readonly isRandom: boolean
  readonly flushEvery: number
  /** Only every nth block is written. */
  readonly stride?: number
}

/** Writes three times the size of the volume, and checks what is stored afterwards. */
async function overwrite(rig: Rig, volume: Volume, { isRandom, flushEvery, stride = 1 }: Load): Promise<void> {
  const content = filled(volume.size, 1)
  const blocks = volume.size / blockBytes
  for (let count = 1; count <= 3 * blocks; count++) {
    const block = isRandom ? rig.random.below(blocks) : count % blocks
    const [at, bytes] = [(block - (block % stride)) * blockBytes, filled(blockBytes, count % 251)]
    content.set(bytes, at)
    await volume.write(at, bytes)
    if (count % flushEvery === 0) await volume.flush()
  }
  await volume.close()
  expect(Buffer.compare(await rig.stored(volume.name), content)).to.equal(0)
}

function limitDisks(rig: Rig, bytes = capacityBytes): void {
  Object.assign(rig.store, { capacityBytes: bytes, reserveBytes: 24 * KiB })
}

describe('volumes with 70 % of the space live', () => {
  const random = { isRandom: true, flushEvery: 1000 }

  for (const isRandom of [false, true]) {
    for (const flushEvery of [2, 1000]) {
      it(`take ${isRandom ? 'random' : 'sequential'} overwrites, flushed every ${flushEvery}, and leave room`, () =>
        simulate(async (rig) => {
          limitDisks(rig)
          const client = rig.client(scaled)
          let peakBytes = 0
          client.port.fate = () => {
            peakBytes = Math.max(peakBytes, rig.store.usedBytes + rig.store.uploadingBytes)
            return 'done'
          }
          await overwrite(rig, await written(client, 'v', liveBytes), { isRandom, flushEvery })
          expect(peakBytes).to.be.below(capacityBytes - scaled.spillBytes)
          const amplification = (rig.store.uploadedBytes - liveBytes) / (3 * liveBytes)
          expect(amplification).to.be.below((isRandom ? 4 : 1.2) + (flushEvery === 2 ? 2 : 0))
        }))
    }
  }

  it('take overwrites under a quota, and in a cluster that does not report its room', async () => {
    const limits = [{ quotaBytes: capacityBytes }, { capacityBytes, reserveBytes: 36 * KiB, reportsSpace: false }]
    for (const limit of limits) {
      await simulate(async (rig) => {
        Object.assign(rig.store, limit)
        await overwrite(rig, await written(rig.client(scaled), 'v', liveBytes), random)
      })
    }
  })

  for (const clients of [1, 5]) {
    it(`share the room among five volumes in ${clients} of the clients`, () =>
      simulate(async (rig) => {
        limitDisks(rig)
        const all = Array.from({ length: clients }, () => rig.client(scaled))
        const use = async (at: number): Promise<void> =>
          overwrite(rig, await written(all[at % clients] as Client, `v${at}`, liveBytes / 5), random)
        await Promise.all([0, 1, 2, 3, 4].map(use))
      }))
  }

  it('do not copy what a snapshot keeps', () =>
    simulate(async (rig) => {
      limitDisks(rig)
      const client = rig.client(scaled)
      const volume = await written(client, 'v', 504 * KiB)
      await client.volumes.snapshot('v', 's')
      const shared = rig.store.list('v/data/0/')
      await overwrite(rig, volume, { ...random, stride: 4 })
      expect(rig.store.list('v/data/0/')).to.include.deep.members(shared)
      expect(runsOf(await rig.stored('v@s'))).to.deep.equal([`0+${volume.size}=1`])
    }))
})

const shortages: Record<string, (rig: Rig) => void> = {
  'on full disks': (rig) => limitDisks(rig, rig.store.usedBytes),
  'at its quota': (rig) => void (rig.store.quotaBytes = rig.store.bytes),
}

for (const [where, runOut] of Object.entries(shortages)) {
  describe(`a volume ${where} (volume rule 9)`, () => {
    /** Fills the write buffer with twos. Returns the end of the accepted writes. */
    const jam = async (volume: Volume): Promise<number> => {
      let end = 0
      while ((await codeOf(volume.write(end, filled(blockBytes, 2)))) === 'none') end += blockBytes
      expect(await codeOf(volume.flush())).to.be.oneOf(['NO_SPACE', 'QUOTA_EXCEEDED'])
      return end
    }
    const test = (title: string, check: (rig: Rig, volume: Volume) => Promise<void>): void =>
      void it(title, () =>
        simulate(async (rig) => {
          limitDisks(rig)
          const volume = await written(rig.client(scaled), 'v', liveBytes)
          await rig.sleep(3 * scaled.idleMs)
          runOut(rig)
          await check(rig, volume)
        }),
      )

    test('stores its pending writes after scattered trims, even without a flush', async (rig, volume) => {
      const content = filled(liveBytes, 1).fill(2, 0, await jam(volume))
      for (let at = 300 * KiB; at < liveBytes; at += 2 * KiB) {
        await volume.trim(at, KiB)
        content.fill(0, at, at + KiB)
      }
      await rig.sleep(3 * scaled.idleMs)
      expect(rig.store.bytes).to.be.below(1.25 * content.filter((byte) => byte !== 0).length)
      expect(Buffer.compare(await rig.stored(), content)).to.equal(0)
    })

    test('needs no space for pending writes that were trimmed', async (rig, volume) => {
      const end = await jam(volume)
      await volume.trim(0, end)
      await volume.flush()
      expect(runsOf(await rig.stored())).to.deep.equal([`${end}+${liveBytes - end}=1`])
    })

    test('frees the space of a small trim', async (rig, volume) => {
      await volume.trim(0, 2 * KiB)
      await store(volume, 100 * KiB, KiB, 2)
      expect(runsOf(await rig.stored()).slice(0, 2)).to.deep.equal(['2048+100352=1', '102400+1024=2'])
    })

    test('takes a write into the range that it has just trimmed', async (rig, volume) => {
      await volume.trim(0, 11 * KiB)
      await store(volume, 0, 10 * KiB, 2)
      expect(runsOf(await rig.stored())[0]).to.equal('0+10240=2')
    })
  })
}

describe('a volume with one large layer, as release 0.3 wrote it', () => {
  const size = 300 * KiB
  const writeOneLayer = async (rig: Rig): Promise<void> => {
    const client = rig.client({ ...scaled, spillBytes: 1024 * KiB, memoryBytes: 4096 * KiB })
    await client.volumes.create('v', { size })
    const volume = await client.volumes.open('v')
    for (let at = 0; at < size; at += 10 * KiB) await store(volume, at, 10 * KiB, 1)
    await volume.write(0, filled(size, 1))
    await rig.sleep(3 * scaled.idleMs)
    await volume.close()
    expect(rig.store.list('v/data/0/')).to.have.length(1)
    limitDisks(rig)
  }

  it('frees a small trim after the disks have filled', () =>
    simulate(async (rig) => {
      await writeOneLayer(rig)
      const volume = await rig.client(scaled).volumes.open('v')
      await rig.sleep(3 * scaled.idleMs)
      limitDisks(rig, rig.store.usedBytes)
      await volume.trim(0, 20 * KiB)
      await store(volume, 0, 10 * KiB, 2)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+10240=2', `20480+${size - 20 * KiB}=1`])
    }))

  it('keeps sharing the layer with a snapshot', () =>
    simulate(async (rig) => {
      await writeOneLayer(rig)
      const { volumes } = rig.client(scaled)
      await volumes.snapshot('v', 's')
      await volumes.open('v')
      await rig.sleep(3 * scaled.idleMs)
      expect(rig.store.list('v/data/0/')).to.have.length(1)
    }))
})

describe('a volume with a backlog of refused spills', () => {
  /** A real cluster takes seconds for each refusal, and reports a little room that it cannot use. */
  async function overfill(rig: Rig): Promise<{ volume: Volume; refusals: () => number }> {
    limitDisks(rig)
    const { volumes, port } = rig.client(scaled)
    await volumes.create('v', { size: 2 * capacityBytes })
    const volume = await volumes.open('v')
    const admit = rig.store.admit.bind(rig.store)
    let refusals = 0
    rig.store.admit = (bytes, freesSpace) => {
      if (freesSpace || rig.store.usedBytes + bytes < capacityBytes - 24 * KiB) return admit(bytes, freesSpace)
      refusals++
      throw new StoreError('NO_SPACE', 'the disks are full')
    }
    port.delayMs = (request) => (request === 'upload' ? 300 : 0)
    for (let at = 0; (await codeOf(volume.write(at, filled(blockBytes, 1)))) === 'none';) at += blockBytes
    return { volume, refusals: () => refusals }
  }

  it('reports the full cluster without one attempt for each of them', () =>
    simulate(async (rig) => {
      const { refusals } = await overfill(rig)
      expect(refusals()).to.be.below(16)
    }))

  it('frees trimmed space ahead of them', () =>
    simulate(async (rig) => {
      const { volume, refusals } = await overfill(rig)
      const before = refusals()
      for (let at = 0; at < liveBytes; at += 2 * KiB) await volume.trim(at, KiB)
      await volume.flush()
      expect(refusals() - before).to.be.below(4)
    }))
})

describe('a volume in a cluster with a full lease table', () => {
  it('frees the space of scattered trims, and closes', () =>
    simulate(async (rig) => {
      const client = rig.client(scaled)
      await (await written(client, 'v', 600 * KiB)).close()
      rig.store.lacksLeases = true
      const volume = await client.volumes.open('v')
      for (let at = 0; at < volume.size; at += 4 * KiB) await volume.trim(at, 3 * KiB)
      await volume.close()
      expect(rig.store.bytes).to.be.within(150 * KiB, 300 * KiB)
    }))
})

describe('a layer that full disks have refused', () => {
  it('is uploaded again only when it fits', () =>
    simulate(async (rig) => {
      const { volume, port } = await rig.start()
      let uploads = 0
      port.delayMs = (request) => (request === 'upload' ? ++uploads : 0)
      rig.store.capacityBytes = 1000
      expect(await codeOf(store(volume, 0, 2000, 1))).to.equal('NO_SPACE')
      rig.store.capacityBytes = 3000
      await volume.flush()
      expect(uploads).to.equal(2)
    }))
})

describe('a volume far above its quota', () => {
  it('closes promptly after a trim', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, 4096, 1)
      rig.store.quotaBytes = 1
      await volume.trim(0, 100)
      await volume.close()
      expect(rig.world.nowMs).to.be.below(1000)
    }))

  it('flushes trims of layers, log records and holes, and loses no other write', () =>
    simulate(async (rig) => {
      const { volume } = await rig.start()
      await store(volume, 0, 4096, 1)
      await store(volume, 3900, 400, 2)
      rig.store.quotaBytes = 1
      for (const at of [100, 4050, 6000]) {
        await volume.trim(at, 100)
        await volume.flush()
      }
      await volume.detach()
      expect(runsOf(await rig.stored())).to.deep.equal(['0+100=1', '200+3700=1', '3900+150=2', '4150+150=2'])
    }))
})

describe('a region with a hundred layers', () => {
  it('joins some, although none is small or has dead data', () =>
    simulate(async (rig) => {
      const client = rig.client({ ...scaled, spillBytes: blockBytes })
      const volume = await written(client, 'v', 120 * blockBytes)
      await volume.close()
      expect(rig.sizes(0).length).to.be.below(100)
      expect(runsOf(await rig.stored())).to.deep.equal([`0+${volume.size}=1`])
    }))
})

describe('an open snapshot', () => {
  it('keeps no data of its log in memory', () =>
    simulate(async (rig) => {
      const { volume, volumes } = await rig.start({}, { dataCacheBytes: 1 })
      await store(volume, 4000, 200, 1)
      await store(volume, 4100, 10, 2)
      await volumes.snapshot('v', 's')
      const snapshot = await volumes.open('v@s')
      expect(runsOf(await snapshot.read(0, 8192))).to.deep.equal(['4000+100=1', '4100+10=2', '4110+90=1'])
      await volumes.delete('v@s')
      expect(await codeOf(snapshot.read(4100, 1))).to.equal('DATA_LOST')
    }))
})
