/** The effect of EIO, ENOSPC, EROFS and hung I/O on the disk and on waiting callers. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import type { ExtentFile } from '../../../../src/ports/extents.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { IoMonitor, monitorExtents } from '../../../../src/storage/engine/health/monitored-io.ts'
import { DiskGate, type DiskOptions } from '../../../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { Device } from '../../../support/disk/device.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { turn, turns } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { silentMetrics } from '../../../support/fakes/sinks.ts'

function system(code: string): () => Error {
  return () => Object.assign(new Error(`${code}: it says so`), { code })
}
const full = (): Error => new StoreError('NO_SPACE', 'ENOSPC: no space left on device')

interface Started {
  readonly world: DiskWorld
  readonly device: Device
  readonly disk: DiskEngine
}

async function start(options: Partial<DiskOptions> = {}, world = new DiskWorld(1, options)): Promise<Started> {
  const device = new Device()
  const { deps } = world
  const kv = {
    ...deps.kv,
    open: async (name: string) => device.kv(await deps.kv.open(name)),
    destroy: (name: string) => deps.kv.destroy(name),
  }
  const disk = await openDisk({ ...deps, extents: device.extents(deps.extents), kv }, { ...world.options, ...options })
  return { world, device, disk }
}

/** Tracks the outcome of `work`, which is empty while it is pending. */
function ending(work: Promise<unknown>): { code: string } {
  const end = { code: '' }
  codeOf(work)
    .then((code) => {
      end.code = code
    })
    .catch(() => undefined)
  return end
}

/** Advances time as a continuously running process would see it. */
async function pass(clock: ManualClock, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 500) {
    clock.advance(500)
    await turn()
  }
}

const small = content(1, 2000)
const large = content(2, 200_000)

describe('disk health', () => {
  describe('EIO', () => {
    for (const operation of ['write', 'sync', 'index'] as const) {
      it(`of a ${operation}: the disk fails at once and permanently, and waiters get the error`, async () => {
        const { device, disk } = await start()
        await put(disk, 1, large)
        const told: string[] = []
        disk.onFailed((reason) => told.push(reason.message))
        device.fail(operation, system('EIO'))
        const codes = await Promise.all([
          codeOf(put(disk, 2, large)),
          codeOf(put(disk, 3, small)),
          codeOf(disk.delete([1])),
        ])
        expect(new Set(codes)).deep.equal(new Set(['DISK_FAILED']))
        device.fail(operation, undefined)
        const status = disk.status()
        expect(status.state).equal('failed')
        expect(status.reason).match(/(writing|syncing).*EIO/)
        expect(told).length(1)
        expect(told[0]).match(/disk \/disk failed: (writing|syncing).*: EIO.*keep the disk/)
        const before = new Map(device.done)
        expect(await codeOf(put(disk, 4, small))).equal('DISK_FAILED')
        expect(await codeOf(get(disk, 1))).equal('DISK_FAILED')
        expect(device.done, 'a failed disk is not touched any more').deep.equal(before)
        await disk.close()
      })
    }

    it('of reads: each chunk is quarantined and reported, and the third location makes the disk suspect, but it keeps serving', async () => {
      const { device, disk, world } = await start({ probeMs: 60_000 })
      for (let id = 1; id <= 4; id++) await put(disk, id, large)
      // The next extent is being prepared, and its header would count as a location.
      await turns(10)
      const told: number[] = []
      const states: string[] = []
      disk.onCorrupt((id) => told.push(id))
      disk.onHealth(() => states.push(disk.status().state))
      device.fail('read', system('EIO'))
      for (let id = 1; id <= 3; id++) {
        expect(disk.status().state).equal('ok')
        const reading = codeOf(get(disk, id))
        await pass(world.clock, 3000)
        expect(await reading).equal('CORRUPT')
      }
      device.fail('read', undefined)
      expect(told).deep.equal([1, 2, 3])
      expect(disk.status().state).equal('suspect')
      expect(disk.status().reason).match(/3 locations could not be read/)
      expect(await get(disk, 4)).deep.equal(large)
      await put(disk, 5, small)
      await pass(world.clock, 10 * 60_000 + 1000)
      expect(disk.status()).include({ state: 'ok', reason: '' })
      expect(states).deep.equal(['suspect', 'ok'])
      await disk.close()
    })
  })

  it('ENOMEM of reads: no chunk is marked corrupt, and all are served when memory is available again', async () => {
    const { device, disk } = await start()
    await put(disk, 1, large)
    const told: number[] = []
    disk.onCorrupt((id) => told.push(id))
    device.fail('read', system('ENOMEM'))
    expect(await codeOf(get(disk, 1))).equal('OVERLOADED')
    await disk.verify(1).then(
      () => expect.fail('it could not be read'),
      () => undefined,
    )
    device.fail('read', undefined)
    expect(await get(disk, 1)).deep.equal(large)
    expect(await disk.verify(1)).equal('intact')
    expect(told).deep.equal([])
    await disk.close()
  })

  describe('ENOSPC', () => {
    it('in the middle of a batch: the whole batch is rolled back, other work continues, and puts resume when there is space', async () => {
      const { device, disk, world } = await start()
      await put(disk, 1, large)
      device.fail('write', full)
      const codes = await Promise.all([2, 3, 4, 5, 6].map((id) => codeOf(put(disk, id, id % 2 === 0 ? large : small))))
      expect(new Set(codes)).deep.equal(new Set(['NO_SPACE']))
      expect(disk.status()).include({ state: 'ok', chunks: 1 })
      expect(await get(disk, 1)).deep.equal(large)
      expect(await disk.missing([1, 2, 3, 4, 5, 6])).deep.equal([2, 3, 4, 5, 6])
      device.fail('write', undefined)
      for (let id = 2; id <= 6; id++) await put(disk, id, id % 2 === 0 ? large : small)
      await disk.delete([1])
      world.crash(() => 1)
      const again = await openDisk(world.deps, world.options)
      for (let id = 2; id <= 6; id++) expect(await get(again, id)).deep.equal(id % 2 === 0 ? large : small)
      expect(await again.missing([1])).deep.equal([1])
      await again.close()
    })

    it('after some groups of a batch were written: they are ignored after a crash, and a retry loses nothing', async () => {
      for (const keep of [0, 0.99]) {
        const world = new DiskWorld(7)
        const { device, disk } = await start({}, world)
        await put(disk, 1, small)
        let count = 0
        device.fail('write', () => (++count > 1 ? full() : undefined))
        const codes = await Promise.all([2, 3, 4].map((id) => codeOf(put(disk, id, large))))
        expect(codes).deep.equal(['NO_SPACE', 'NO_SPACE', 'NO_SPACE'])
        device.fail('write', undefined)
        await put(disk, 3, small)
        world.crash(() => keep)
        const again = await openDisk(world.deps, world.options)
        expect(await get(again, 1)).deep.equal(small)
        expect(await get(again, 3)).deep.equal(small)
        expect(await again.missing([2, 4])).deep.equal([2, 4])
        await again.close()
      }
    })

    it('of a synced write: the put is rolled back, even if its bytes were written', async () => {
      const { device, disk, world } = await start()
      await put(disk, 1, small)
      device.fail('sync', full)
      expect(await codeOf(put(disk, 2, large))).equal('NO_SPACE')
      device.fail('sync', undefined)
      await put(disk, 3, small)
      world.crash()
      const again = await world.open()
      expect(await again.missing([1, 2, 3])).deep.equal([2])
      await again.close()
    })

    it('of buffered index records: their chunks are still read and listed, also after a restart', async () => {
      const { device, disk, world } = await start({ indexBufferBytes: 10_000 })
      await put(disk, 1, small)
      device.fail('index', full)
      await world.until(() => disk.status().state === 'read-only')
      expect(await get(disk, 1)).deep.equal(small)
      expect((await disk.list(0, 10, 10)).ids).deep.equal([1])
      await disk.close()
      const again = await world.open()
      expect(await get(again, 1)).deep.equal(small)
      await again.close()
    })

    for (const operation of ['sync', 'index'] as const) {
      it(`of a ${operation}: the disk is read-only until it is reopened, and still serves reads`, async () => {
        const { device, disk, world } = await start({ syncedWriteBytes: 0 })
        await put(disk, 1, large)
        device.fail(operation, full)
        expect(await codeOf(put(disk, 2, small))).equal('DISK_FAILED')
        device.fail(operation, undefined)
        expect(disk.status().state).equal('read-only')
        expect(await codeOf(put(disk, 3, small))).equal('DISK_FAILED')
        expect(await codeOf(disk.delete([1]))).equal('DISK_FAILED')
        expect(await get(disk, 1)).deep.equal(large)
        await disk.close()
        const again = await openDisk(world.deps, world.options)
        expect(again.status().state).equal('ok')
        expect(await get(again, 1)).deep.equal(large)
        await put(again, 3, small)
        await again.close()
      })
    }
  })

  it('EROFS: read-only; puts and deletes are rejected, reads and verifications continue, corruption is still reported', async () => {
    const { device, disk, world } = await start()
    await put(disk, 1, large)
    await put(disk, 2, large)
    const failed: Error[] = []
    disk.onFailed((reason) => failed.push(reason))
    device.fail('write', system('EROFS'))
    expect(await codeOf(put(disk, 3, small))).equal('DISK_FAILED')
    device.fail('write', undefined)
    expect(disk.status()).include({ state: 'read-only' })
    expect(disk.status().reason).match(/writing: EROFS/)
    expect(await codeOf(put(disk, 4, small))).equal('DISK_FAILED')
    expect(await codeOf(disk.delete([1]))).equal('DISK_FAILED')
    expect(await get(disk, 1)).deep.equal(large)
    expect(await disk.verify(2)).equal('intact')
    const told: number[] = []
    disk.onCorrupt((id) => told.push(id))
    world.extents.flip(1, 3 * 4096)
    const answers = [await disk.verify(1), await disk.verify(2)]
    expect(answers).include('corrupt')
    expect(told).length(1)
    expect(failed).deep.equal([])
    await disk.close()
  })

  describe('an I/O that never returns', () => {
    for (const operation of ['sync', 'write', 'index'] as const) {
      it(`a ${operation}: suspect after 5 s, failed after 30 s, all waiters are answered, a late completion is ignored`, async () => {
        // A probe would find the hang sooner.
        const { device, disk, world } = await start({ probeMs: 60_000 })
        await put(disk, 1, large)
        device.hang(operation)
        const ends = [2, 3, 4].map((id) => ending(put(disk, id, id === 3 ? small : large)))
        const codes = (): string[] => ends.map(({ code }) => code)
        await turns(30)
        await pass(world.clock, 4000)
        expect(disk.status().state).equal('ok')
        await pass(world.clock, 3000)
        expect(disk.status().state).equal('suspect')
        expect(codes()).deep.equal(['', '', ''])
        await pass(world.clock, 25_000)
        await turns(30)
        expect(disk.status().state).equal('failed')
        expect(disk.status().reason).match(/no answer within 3\d s/)
        expect(disk.hungIn).equal(operation)
        expect(codes()).deep.equal(['DISK_FAILED', 'DISK_FAILED', 'DISK_FAILED'])
        device.release()
        await turns(30)
        expect(disk.status().state).equal('failed')
        expect(await codeOf(get(disk, 2))).equal('DISK_FAILED')
        await disk.close()
      })
    }

    it('a read: its caller is answered, and the chunk is not marked corrupt', async () => {
      const { device, disk, world } = await start()
      await put(disk, 1, large)
      const told: number[] = []
      disk.onCorrupt((id) => told.push(id))
      device.hang('read')
      const end = ending(get(disk, 1))
      await turns(30)
      await pass(world.clock, 33_000)
      await turns(30)
      expect(end.code).equal('DISK_FAILED')
      expect(told).deep.equal([])
      await disk.close()
    })

    it('is not assumed when the process was paused for an hour', async () => {
      const { device, disk, world } = await start()
      device.hang('sync')
      const end = ending(put(disk, 1, small))
      await turns(30)
      for (let i = 0; i < 4; i++) {
        world.clock.advance(3_600_000)
        await turns(30)
      }
      expect(disk.status().state).not.equal('failed')
      device.release()
      await turns(30)
      expect(end.code).equal('none')
      expect(disk.status().state).not.equal('failed')
      await disk.close()
    })

    it('does not starve other disks of threads: I/Os in flight are limited per disk, and reads leave slots for writes', async () => {
      const clock = new ManualClock()
      const gate = new DiskGate('/disk', { clock, metrics: silentMetrics })
      const watch = new IoMonitor(gate, clock, 30_000, 4)
      const device = new Device()
      const world = new DiskWorld()
      const files = monitorExtents(device.extents(world.deps.extents), watch)
      const file = await files.create(1, 1 << 20)
      device.hang('read')
      device.hang('sync')
      const codes = [...Array(20)].map(() => codeOf(file.read(new Uint8Array(4096), 0)))
      await turns(30)
      expect(device.hung).equal(2)
      await file.write(new Uint8Array(4096), 0)
      codes.push(...[...Array(20)].map(() => codeOf(file.sync())))
      await turns(30)
      expect(device.hung).equal(4)
      await pass(clock, 33_000)
      expect(new Set(await Promise.all(codes))).deep.equal(new Set(['DISK_FAILED']))
      expect(device.hung).equal(4)
    })

    it('is neither started nor left queued on a failed disk', async () => {
      const clock = new ManualClock()
      const gate = new DiskGate('/disk', { clock, metrics: silentMetrics })
      const watch = new IoMonitor(gate, clock, 30_000, 3)
      const device = new Device()
      const file = await monitorExtents(device.extents(new DiskWorld().deps.extents), watch).create(1, 1 << 20)
      device.hang('write')
      const ends = Array.from({ length: 8 }, () => ending(file.write(new Uint8Array(4096), 0)))
      await turns(30)
      gate.fail('trying', 'for the test')
      await turns(30)
      expect(ends.map(({ code }) => code)).deep.equal(['', '', '', ...Array.from({ length: 5 }, () => 'DISK_FAILED')])
      const before = new Map(device.done)
      expect(await codeOf(file.sync())).equal('DISK_FAILED')
      expect(device.done).deep.equal(before)
    })

    it('keeps its file descriptor open until the I/O returns', async () => {
      const clock = new ManualClock()
      const gate = new DiskGate('/disk', { clock, metrics: silentMetrics })
      const watch = new IoMonitor(gate, clock, 30_000)
      const world = new DiskWorld()
      const device = new Device()
      let closed = 0
      const inner = device.extents(world.deps.extents)
      const file = await monitorExtents(
        {
          ...inner,
          create: async (number, size) => ({ ...(await inner.create(number, size)), close: async () => void closed++ }),
        },
        watch,
      ).create(1, 1 << 20)
      device.hang('write')
      const write = codeOf(file.write(new Uint8Array(4096), 0))
      await pass(clock, 33_000)
      expect(await write).equal('DISK_FAILED')
      await file.close()
      expect(closed).equal(0)
      device.release()
      await turns(30)
      expect(closed).equal(1)
    })
  })

  describe('the probe', () => {
    it('detects a broken idle disk', async () => {
      const { device, disk, world } = await start()
      device.fail('sync', system('EIO'))
      expect(disk.status().state).equal('ok')
      await pass(world.clock, 11_000)
      await turns(30)
      expect(disk.status()).include({ state: 'failed', reason: 'syncing: EIO: it says so' })
      await disk.close()
    })

    it('detects a disk that reads back different data than was written', async () => {
      const world = new DiskWorld()
      const { deps } = world
      const lying = (file: ExtentFile): ExtentFile => ({
        number: file.number,
        size: file.size,
        write: (bytes, offset) => file.write(bytes, offset),
        sync: () => file.sync(),
        close: () => file.close(),
        read: async (into, offset) => {
          const count = await file.read(into, offset)
          into[17] = (into[17] ?? 0) ^ 1
          return count
        },
      })
      const extents = {
        ...deps.extents,
        openProbe: async () => lying((await deps.extents.openProbe?.()) as ExtentFile),
      }
      const disk = await openDisk({ ...deps, extents }, world.options)
      await pass(world.clock, 11_000)
      await turns(30)
      expect(disk.status().state).equal('failed')
      expect(disk.status().reason).match(/reads back differently/)
      await disk.close()
    })

    it('detects that the directory no longer holds the disk', async () => {
      const { disk, world } = await start()
      await put(disk, 1, large)
      world.files.contents.delete('identity')
      await pass(world.clock, 11_000)
      await turns(30)
      expect(disk.status()).include({ state: 'failed', reason: 'looking for its identity file: it is gone' })
      await disk.close()
    })

    it('detects that the active extent file was removed, and acknowledges no more writes to it', async () => {
      const { disk, world } = await start()
      await put(disk, 1, large)
      const [extent = 0] = await world.extents.list()
      world.extents.files.delete(extent)
      await pass(world.clock, 11_000)
      await turns(30)
      expect(disk.status()).include({ state: 'read-only', holdsRemovedFiles: true })
      expect(disk.status().reason).match(new RegExp(`extent ${extent} was removed`))
      expect(await codeOf(put(disk, 2, large))).equal('DISK_FAILED')
      await disk.close()
    })

    it('detects that the active extent file was replaced by an older copy', async () => {
      const { disk, world } = await start()
      await put(disk, 1, large)
      const [extent = 0] = await world.extents.list()
      const file = world.extents.files.get(extent)
      world.extents.files.delete(extent)
      await world.extents.create(extent, file?.current.length ?? 0)
      await pass(world.clock, 11_000)
      await turns(30)
      expect(disk.status())
        .property('reason')
        .match(new RegExp(`extent ${extent} was removed or replaced`))
      expect(await codeOf(put(disk, 2, large))).equal('DISK_FAILED')
      await disk.close()
    })

    it('keeps running and measuring the disk when the filesystem is full', async () => {
      const { device, disk, world } = await start()
      device.fail('write', full)
      await pass(world.clock, 25_000)
      await turns(30)
      expect(disk.status().state).equal('ok')
      device.fail('write', undefined)
      const syncs = device.done.get('sync') ?? 0
      await pass(world.clock, 25_000)
      await turns(30)
      expect(disk.status().state).equal('ok')
      expect(device.done.get('sync') ?? 0).above(syncs)
      await disk.close()
    })
  })
})
