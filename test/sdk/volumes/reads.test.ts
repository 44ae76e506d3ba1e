/** Page checksums, the block cache and read-ahead: what they return, and what they fetch. */

import { expect } from 'chai'
import { getU32 } from '../../../src/base/bytes.ts'
import type { Volume } from '../../../src/sdk/api/volume-types.ts'
import { ReadCache } from '../../../src/sdk/volumes/cache/read-cache.ts'
import type { VolumeTuning } from '../../../src/sdk/volumes/engine/tuning.ts'
import { pieceMemory } from '../../../src/wire/byte-pool.ts'
import { type Client, filled, type Rig, simulate, tiny, volumeBytes } from './rig.ts'

const pageBytes = 32
const blockBytes = 16 * pageBytes
/** The cache then keeps only its newest entry. */
const uncached = { dataCacheBytes: 1 }

interface Filled extends Client {
  readonly volume: Volume
  readonly content: Uint8Array
  check(offset: number, length: number): Promise<void>
}

/** Stores random content, by writes that are not aligned to pages. */
async function start(rig: Rig, tuning?: Partial<VolumeTuning>): Promise<Filled> {
  const client = await rig.start({}, { pageBytes, spillBytes: 8192, memoryBytes: 65_536, ...tuning })
  const { volume } = client
  const content = rig.random.bytes(volumeBytes)
  for (let at = 0; at < volumeBytes; at += 1000) await volume.write(at, content.subarray(at, at + 1000))
  await volume.flush()
  const check = async (offset: number, length: number): Promise<void> =>
    void expect([...(await volume.read(offset, length))]).to.deep.equal([...content.subarray(offset, offset + length)])
  await check(0, volumeBytes)
  client.port.reads.length = 0
  return { ...client, content, check }
}

/** Reads every page from the last, which starts no read-ahead. Returns the reads that were checked by page. */
async function readPages(client: Filled): Promise<Client['port']['reads']> {
  for (let at = volumeBytes - pageBytes; at >= 0; at -= pageBytes) await client.check(at, pageBytes)
  return client.port.reads.splice(0).filter(({ isIntact }) => isIntact !== undefined)
}

async function expectPageReads(client: Filled, isIntact: boolean): Promise<void> {
  const reads = await readPages(client)
  expect(reads.length).to.be.above((0.7 * volumeBytes) / pageBytes)
  for (const read of reads) expect(read).to.deep.equal({ length: pageBytes, isIntact })
}

async function scan(client: Filled, from: number, to: number, length: number): Promise<void> {
  for (let at = from; at < to; at += length) await client.check(at, length)
}

describe('the page checksums of a volume', () => {
  it('let a small read fetch only its pages, and reject a changed bit (volume rule 15)', () =>
    simulate(async (rig) => {
      const client = await start(rig, uncached)
      await readPages(client)
      await expectPageReads(client, true)
      await client.check(2024, 50)
      expect(client.port.reads.splice(0)).to.deep.equal([{ length: 2 * pageBytes, isIntact: true }])
      client.port.damage = (bytes) => bytes.set([(bytes.at(-1) as number) ^ 1], bytes.length - 1)
      await expectPageReads(client, false)
      await client.check(1000, 50)
    }))

  it('are not written below cluster version 4, and come with later merges', () =>
    simulate(async (rig) => {
      rig.store.clusterVersion = 3
      const old = await start(rig, uncached)
      await readPages(old)
      expect(await readPages(old)).to.deep.equal([])
      await old.volume.close()
      rig.store.clusterVersion = 4
      // The checksums of smaller pages would count as so much waste that the next merge removes them.
      const { volumes, port } = rig.client({ pageBytes: 64, ...uncached })
      const volume = await volumes.open('v')
      await volume.trim(2001, volumeBytes - 2001)
      await rig.sleep(3 * tiny.idleMs)
      for (let read = 0; read < 20; read++) await volume.read((read % 2) * 1024, 1)
      for (let at = 1991; at >= 0; at -= 100) {
        expect([...(await volume.read(at, 10))]).to.deep.equal([...old.content.subarray(at, at + 10)])
      }
      expect(port.reads).to.deep.include({ length: 2001 % 64, isIntact: true })
      expect(port.reads.filter(({ isIntact }) => isIntact === false)).to.deep.equal([])
    }))

  it('leave the data where a client of release 0.3 looks for it', () =>
    simulate(async (rig) => {
      const { content } = await start(rig)
      const { bytes } = rig.store.get(rig.store.list('v/data/0/')[0]?.key ?? '')
      expect([0, 4, 20, 24].map((at) => getU32(bytes, at))).to.deep.equal([0x4846_5631, 1, tiny.regionBytes, pageBytes])
      expect([...bytes.subarray(getU32(bytes, 8))]).to.deep.equal([...content.subarray(0, tiny.regionBytes)])
    }))
})

describe('the read cache of volumes', () => {
  it('fetches a block once, until other blocks have displaced it', () =>
    simulate(async (rig) => {
      rig.store.clusterVersion = 3
      const client = await start(rig)
      const { reads } = client.port
      await Promise.all([client.check(100, 10), client.check(50, 10)])
      await client.check(10, 10)
      expect(reads.map(({ length }) => length)).to.deep.equal([blockBytes])
      for (let at = blockBytes; at <= tiny.dataCacheBytes; at += blockBytes) await client.check(at, 10)
      reads.length = 0
      await client.check(10, 10)
      expect(reads).to.have.length(1)
    }))

  it('reuses the buffer of an evicted entry only after its last user, and never one that was taken', async () => {
    const length = 64 * 1024
    const cache = new ReadCache(length)
    const [first, second] = [pieceMemory.take(length), pieceMemory.take(length)]
    await cache
      .add(length, Promise.resolve(first), () => undefined)
      .use(async () => {
        await cache.add(length, Promise.resolve(second), () => undefined).take()
        await new Promise(setImmediate)
        expect(pieceMemory.take(length).buffer).not.to.be.oneOf([first.buffer, second.buffer])
      })
    expect(pieceMemory.take(length).buffer).to.equal(first.buffer)
  })
})

describe('the read-ahead of a volume', () => {
  for (const length of [64, 512]) {
    it(`answers sequential reads of ${length} bytes at once, within its bound`, () =>
      simulate(async (rig) => {
        const client = await start(rig, { dataCacheBytes: 65_536 })
        await scan(client, 0, 8192, length)
        await rig.sleep(50)
        const fetched = client.port.reads.reduce((sum, read) => sum + read.length, 0)
        expect(fetched).to.be.at.most(8192 + tiny.readAheadBytes + 4 * blockBytes)
        const { nowMs } = rig.world
        await scan(client, 8192, 8192 + 1536, length)
        expect(rig.world.nowMs).to.equal(nowMs)
      }))
  }

  it('returns writes and trims that fall into a window, also while it loads (volume rule 14)', () =>
    simulate(async (rig) => {
      const client = await start(rig)
      await scan(client, 0, 4096, 512)
      await client.volume.write(5900, filled(10, 7))
      client.content.fill(7, 5900, 5910)
      await scan(client, 4096, 12_288, 512)
      await rig.sleep(50)
      await client.volume.trim(12_300, 10)
      client.content.fill(0, 12_300, 12_310)
      await scan(client, 12_288, volumeBytes, 512)
    }))

  it('reads again what failed ahead of the reader', () =>
    simulate(async (rig) => {
      const client = await start(rig)
      await scan(client, 0, 4096, 512)
      client.port.isDown = true
      await rig.sleep(50)
      client.port.isDown = false
      await scan(client, 4096, volumeBytes, 512)
      expect(rig.warnings).to.deep.equal([])
    }))
})
