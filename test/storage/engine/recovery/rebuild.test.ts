/** Rebuilding the index from the log: automatically, on request, when interrupted, and when damage shows late. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import type { ExtentFile } from '../../../../src/ports/extents.ts'
import type { Files } from '../../../../src/ports/files.ts'
import type { Kv, KvFactory, KvOperation } from '../../../../src/ports/kv.ts'
import { keepIndex, nextIndexName } from '../../../../src/storage/engine/index/state.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { rebuildIndex } from '../../../../src/storage/engine/recovery/rebuild.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const cluster = 'a'.repeat(32)

async function filled(seed = 1): Promise<DiskWorld> {
  const world = new DiskWorld(seed)
  const disk = await world.open()
  await disk.adopt(cluster, 's1')
  await put(disk, 1, content(1, 500))
  await put(disk, 2, content(2, 40_000))
  await put(disk, 3, content(3, 700))
  await disk.delete([3])
  await disk.close()
  return world
}

async function expectWhole(disk: DiskEngine): Promise<void> {
  expect((await disk.list(0, 100, 100)).ids).to.deep.equal([1, 2])
  expect(await get(disk, 1)).to.deep.equal(content(1, 500))
  expect(await get(disk, 2)).to.deep.equal(content(2, 40_000))
}

describe('rebuilding the index', () => {
  it('is finished by the next start wherever it was interrupted, and is reported until meta registers the disk', async () => {
    for (let stopAt = 1, cut = true; cut; stopAt++) {
      const world = await filled(stopAt)
      world.kv.corrupt = true
      world.faults.stopAt = world.faults.total + stopAt
      const stopped = world.faults.whenStopped()
      const opening = world.open()
      cut = await Promise.race([stopped.then(() => true), opening.then(() => false)])
      world.faults.stopAt = Number.POSITIVE_INFINITY
      if (cut) world.crash()
      else await (await opening).close()
      let disk = await world.open()
      await expectWhole(disk)
      expect(disk.rebuilt, `cut off at step ${stopAt}`).to.equal(true)
      world.crash()
      disk = await world.open()
      expect(disk.rebuilt, 'a second crash forgets nothing').to.equal(true)
      await disk.adopt(cluster, 's1')
      await disk.close()
      disk = await world.open()
      expect(disk.rebuilt).to.equal(false)
      await expectWhole(disk)
      await disk.close()
      expect(stopAt).to.be.lessThan(100)
    }
  })

  it('is not missed in a crash loop: the whole index is checked after the third crash', async () => {
    const world = await filled()
    const checked: boolean[] = []
    const kv: KvFactory = {
      open: (name) => world.kv.open(name),
      destroy: (name) => world.kv.destroy(name),
      check: async (_name, { whole = false } = {}) => void checked.push(whole),
    }
    for (let start = 0; start < 4; start++) {
      await openDisk({ ...world.deps, kv }, world.options)
      world.crash()
    }
    for (let start = 0; start < 3; start++) await (await openDisk({ ...world.deps, kv }, world.options)).close()
    expect(checked).to.deep.equal([false, false, false, true, false, false, false])
  })

  it('on request, reports what it found and quarantines mismatches', async () => {
    const world = await filled()
    const { deps, options } = world
    expect(await rebuildIndex(deps, options)).to.deep.include({ chunks: 2, damage: [], corrupt: [] })
    const disk = await world.open()
    await expectWhole(disk)
    expect(disk.rebuilt).to.equal(true)
    expect(await codeOf(rebuildIndex(deps, options))).to.equal('LOCKED')
    await disk.close()
    expect(await codeOf(rebuildIndex(new DiskWorld().deps, options))).to.equal('NOT_FOUND')
  })

  it('on request, keeps chunks that only the old index knows because their log headers are damaged', async () => {
    const log = Buffer.from((await filled()).extents.files.get(1)?.current ?? [])
    const small = log.indexOf(content(1, 500))
    const large = log.indexOf(content(2, 40_000))
    // The header of each group, the record of each chunk, the header of the extent.
    for (const flips of [
      [small - (small % 4096) + 20],
      [small - 20],
      [large - 4096 + 20],
      [large - 4096 + 70],
      [20, log.length - 4096 + 20],
    ]) {
      const world = await filled()
      for (const at of flips) world.extents.flip(1, at)
      const { deps, options } = world
      const { chunks, corrupt } = await rebuildIndex(deps, options)
      expect([chunks, corrupt]).to.deep.equal([2, []])
      const disk = await world.open()
      await expectWhole(disk)
      await disk.close()
    }
  })

  it('loses only the damaged record of a group, and none on request', async () => {
    for (const asked of [false, true]) {
      // In the length of the record, and in its contents.
      for (const back of [37, 20]) {
        const world = new DiskWorld()
        const filling = await world.open()
        await Promise.all([1, 2, 3, 4].map((id) => put(filling, id, content(id, 500))))
        await filling.close()
        const log = Buffer.from(world.extents.files.get(1)?.current ?? [])
        // One wrong byte would be corrected.
        const at = log.indexOf(content(3, 500)) - back
        for (const byte of [at, at + 1]) world.extents.flip(1, byte)
        if (asked) expect((await rebuildIndex(world.deps, world.options)).chunks).to.equal(4)
        else world.kv.corrupt = true
        const disk = await world.open()
        expect((await disk.list(0, 100, 100)).ids).to.deep.equal(asked ? [1, 2, 3, 4] : [1, 2, 4])
        expect(await get(disk, 1)).to.deep.equal(content(1, 500))
        await disk.close()
      }
    }
  })

  it('on request, reads nothing from a damaged index, since that may crash the process', async () => {
    const world = await filled()
    let damaged = true
    let opened = false
    const kv: KvFactory = {
      open: (name) => {
        opened ||= damaged
        return world.kv.open(name)
      },
      destroy: (name) => {
        damaged = false
        return world.kv.destroy(name)
      },
      probeLock: () => Promise.resolve(),
      check: async (_name, { whole = false } = {}) => (whole ? 'a file cannot be read' : undefined),
    }
    expect((await rebuildIndex({ ...world.deps, kv }, world.options)).chunks).to.equal(2)
    expect(opened).to.equal(false)
  })

  it('on request, leaves the old index untouched when an extent cannot be opened', async () => {
    const world = await filled()
    const { deps, options } = world
    const open = () => Promise.reject(new StoreError('IO', 'EACCES: permission denied'))
    expect(await codeOf(rebuildIndex({ ...deps, extents: { ...deps.extents, open } }, options))).to.equal('IO')
    const disk = await world.open()
    expect(disk.rebuilt).to.equal(false)
    await expectWhole(disk)
    await disk.close()
  })

  it('on request, leaves a temporarily unreadable old index untouched, since it may know more than the log', async () => {
    const log = Buffer.from((await filled()).extents.files.get(1)?.current ?? [])
    const lacks = new StoreError('IO', 'open store index: IO error: Too many open files')
    const bad = new StoreError('IO', 'read store index: IO error: Input/output error')
    for (const fails of ['check', 'open', 'read'] as const) {
      const world = await filled()
      // The header of the group of a small chunk.
      world.extents.flip(1, log.indexOf(content(1, 500)) - (log.indexOf(content(1, 500)) % 4096) + 20)
      const { deps, options } = world
      let isOver = false
      const once = (): boolean => !isOver && (isOver = true)
      const kv: KvFactory = {
        open: async (name) => {
          if (fails === 'open' && once()) throw lacks
          const inner = await world.kv.open(name)
          return { ...inner, get: (key) => (fails === 'read' && once() ? Promise.reject(bad) : inner.get(key)) }
        },
        destroy: (name) => world.kv.destroy(name),
        check: async () => (fails === 'check' && once() ? 'a file cannot be read' : undefined),
      }
      const code = await codeOf(rebuildIndex({ ...deps, kv }, options))
      expect([fails, code, isOver]).to.deep.equal([fails, fails === 'check' ? 'none' : 'IO', true])
      expect((await rebuildIndex({ ...deps, kv }, options)).chunks).to.equal(2)
      const disk = await world.open()
      await expectWhole(disk)
      await disk.close()
    }
  })

  it('on request, keeps the old index until the new one is complete, so the disk still opens on a full filesystem', async () => {
    const world = await filled()
    const { deps, options } = world
    const full = new StoreError('NO_SPACE', 'write store index: IO error: No space left on device')
    let opened = 0
    const kv: KvFactory = {
      open: async (name) => {
        const inner = await world.kv.open(name)
        // The first one is the old one.
        return ++opened === 1 ? inner : { ...inner, batch: () => Promise.reject(full) }
      },
      destroy: (name) => world.kv.destroy(name),
      rename: (from, to) => world.kv.rename(from, to),
    }
    const refused = rebuildIndex({ ...deps, kv }, options)
    expect(await codeOf(refused)).to.equal('NO_SPACE')
    await refused.catch((error: Error) =>
      expect(error.message).to.match(/^the index was left as it is: .*free some space/),
    )
    let opens = 0
    const disk = await openDisk(deps, { ...options, onReplayed: ({ groups }) => (opens = groups) })
    expect(opens, 'it is the old index').to.equal(0)
    await expectWhole(disk)
    await disk.close()
    expect(world.kv.names).to.deep.equal(['index'])
  })

  it('on request, if unfinished, leaves the old index in use, also for inspection', async () => {
    const world = await filled()
    const next = (): Promise<string> => nextIndexName(world.deps.files, (name) => world.kv.names.includes(name))
    expect(await next()).to.equal('index')
    await keepIndex(world.deps)
    expect(await next()).to.equal('index.kept')
    await (await world.open()).close()
    expect(await next()).to.equal('index')
  })

  it('on request after an interruption at any point, still finds all earlier chunks', async () => {
    for (let stopAt = 1, cut = true; cut; stopAt++) {
      const world = await filled(stopAt)
      const log = Buffer.from(world.extents.files.get(1)?.current ?? [])
      world.extents.flip(1, log.indexOf(content(1, 500)) - 20)
      world.faults.stopAt = world.faults.total + stopAt
      const stopped = world.faults.whenStopped()
      const first = rebuildIndex(world.deps, world.options)
      cut = await Promise.race([stopped.then(() => true), first.then(() => false)])
      world.faults.stopAt = Number.POSITIVE_INFINITY
      if (cut) world.crash()
      const { chunks, chunksBefore } = await rebuildIndex(world.deps, world.options)
      expect([chunks, chunksBefore], `cut off at step ${stopAt}`).to.deep.equal([2, 2])
      const disk = await world.open()
      await expectWhole(disk)
      await disk.close()
      expect(world.kv.names).to.deep.equal(['index'])
      expect(stopAt).to.be.lessThan(100)
    }
  })

  it('on request, discards small chunks that only the index has only if there is no space for them and it is confirmed', async () => {
    const world = await filled()
    world.extents.files.clear()
    const { deps, options } = world
    const full = {
      ...deps.extents,
      create: () => Promise.reject(new StoreError('NO_SPACE', 'no space left on device')),
    }
    const refused = rebuildIndex({ ...deps, extents: full }, options)
    expect(await codeOf(refused)).to.equal('CONDITION_FAILED')
    await refused.catch((error: Error) => expect(error.message).to.include('1 chunk is known only by its index'))
    expect((await rebuildIndex(deps, options)).chunks).to.equal(1)
    const disk = await world.open()
    expect(await get(disk, 1)).to.deep.equal(content(1, 500))
    await disk.close()
    world.extents.files.clear()
    expect((await rebuildIndex({ ...deps, extents: full }, options, true)).chunks).to.equal(0)
  })

  it('happens at the next start when an index read finds damage; until then the disk is failed', async () => {
    const world = await filled()
    const cause = new Error('Corruption: bad block')
    const bad = new StoreError('CORRUPT', 'read store index: Corruption: bad block; restore the directory', { cause })
    const broken = (kv: Kv): Kv => ({ ...kv, get: (key) => (key[8] === 2 ? Promise.reject(bad) : kv.get(key)) })
    const factory: KvFactory = {
      open: async (name) => broken(await world.kv.open(name)),
      destroy: (name) => world.kv.destroy(name),
    }
    let disk: DiskEngine = await openDisk({ ...world.deps, kv: factory }, world.options)
    const failed: string[] = []
    disk.onFailed((reason) => failed.push(reason.message))
    expect(await codeOf(get(disk, 2))).to.equal('DISK_FAILED')
    expect(failed[0]).to.match(/bad block; restart the node, which rebuilds the index from the log/)
    const reason = 'reading its index: Corruption: bad block'
    expect(disk.status()).to.include({ state: 'failed', reason, restartMends: true })
    await disk.close()
    disk = await world.open()
    expect(disk.rebuilt).to.equal(true)
    await expectWhole(disk)
    await disk.close()
  })

  it('also happens when the damage appears while the mark of an earlier rebuild is being cleared', async () => {
    const world = await filled()
    world.kv.corrupt = true
    await (await world.open()).close()
    let damaged = false
    const bad = new StoreError('CORRUPT', 'Corruption: bad block')
    const kv: KvFactory = {
      open: async (name) => {
        const inner = await world.kv.open(name)
        return { ...inner, get: (key) => (damaged ? Promise.reject(bad) : inner.get(key)) }
      },
      destroy: (name) => world.kv.destroy(name),
    }
    let remove: () => void = () => undefined
    const removing = new Promise<void>((resolve) => (remove = resolve))
    const { files } = world
    const slow: Files = {
      read: (name) => files.read(name),
      write: (name, bytes) => files.write(name, bytes),
      overwrite: (name, bytes) => files.overwrite(name, bytes),
      remove: (name) => removing.then(() => files.remove(name)),
      list: () => files.list(),
      freeBytes: () => files.freeBytes(),
    }
    let disk: DiskEngine = await openDisk({ ...world.deps, files: slow, kv }, world.options)
    expect(disk.rebuilt).to.equal(true)
    const adopted = codeOf(disk.adopt(cluster, 's1'))
    await turns(20)
    damaged = true
    expect(await codeOf(get(disk, 2))).to.equal('DISK_FAILED')
    await turns(20)
    remove()
    expect(await adopted).to.equal('none')
    await disk.close()
    disk = await world.open()
    expect(disk.rebuilt).to.equal(true)
    await expectWhole(disk)
    await disk.close()
  })

  for (const code of ['CORRUPT', 'IO'] as const) {
    it(`leaves no extent open when a start fails by ${code}`, async () => {
      const world = await filled()
      const open = new Set<ExtentFile>()
      const counted = (file: ExtentFile): ExtentFile => {
        const mine = { ...file, close: async () => void open.delete(mine) }
        open.add(mine)
        return mine
      }
      const { deps } = world
      const extents = {
        ...deps.extents,
        open: async (number: number) => counted(await deps.extents.open(number)),
        create: async (number: number, size: number) => counted(await deps.extents.create(number, size)),
      }
      let openAtFailure = 0
      let failed = false
      const kv: KvFactory = {
        open: async (name) => {
          const inner = await world.kv.open(name)
          if (failed) return inner
          const batch: Kv['batch'] = () => {
            failed = true
            openAtFailure = open.size
            return Promise.reject(new StoreError(code, 'the index cannot be written'))
          }
          return { ...inner, batch }
        },
        destroy: (name) => world.kv.destroy(name),
      }
      const opening = openDisk({ ...deps, extents, kv }, world.options)
      await opening.then(
        (disk) => disk.close(),
        () => undefined,
      )
      expect(failed).to.equal(true)
      expect(openAtFailure).to.be.greaterThan(0)
      expect(open.size).to.equal(0)
    })
  }

  for (const operation of ['flush', 'iterate'] as const) {
    it(`happens at once when ${operation} finds the index damaged at the end of a start, undisturbed by the failed start`, async () => {
      const world = new DiskWorld(1, { extentBytes: 1 << 18 })
      const filling = await world.open()
      await put(filling, 1, content(1, 500))
      for (let id = 3; id < 12; id++) await put(filling, id, content(id, 40_000))
      await put(filling, 2, content(2, 40_000))
      await filling.delete([3, 4, 5, 6, 7, 8, 9, 10, 11, 1])
      await put(filling, 1, content(1, 500))
      world.crash(() => 1)
      const damage = (): Promise<never> => Promise.reject(new StoreError('CORRUPT', 'Corruption: bad block'))
      let opened = 0
      const kv: KvFactory = {
        open: async (name) => {
          const inner = await world.kv.open(name)
          let closed = false
          const open = <T>(work: () => Promise<T>): Promise<T> =>
            closed ? Promise.reject(new Error('Database is not open')) : work()
          // Filling the new index takes longer than the release delay of an emptied extent.
          if (++opened === 3) world.clock.advance(2000)
          const first = opened === 1
          return {
            ...inner,
            batch: (operations, options) => open(() => inner.batch(operations, options)),
            flush: () => (first && operation === 'flush' ? damage() : open(() => inner.flush())),
            iterate: (range) => {
              if (!first || operation !== 'iterate' || range.reverse !== true) return inner.iterate(range)
              return { [Symbol.asyncIterator]: () => ({ next: damage }) }
            },
            close: () => {
              closed = true
              return inner.close()
            },
          }
        },
        destroy: (name) => world.kv.destroy(name),
      }
      const disk = await openDisk({ ...world.deps, kv }, world.options)
      expect([opened, disk.rebuilt, disk.status().state]).to.deep.equal([3, true, 'ok'])
      await expectWhole(disk)
      await disk.close()
    })
  }

  it('does not trust an earlier checkpoint that the index fell back to, even one from a clean stop', async () => {
    const world = await filled()
    let kv = await world.kv.open('index')
    const before: KvOperation[] = []
    for await (const { key, value } of kv.iterate({})) before.push({ type: 'put', key, value })
    await kv.close()
    let disk = await world.open()
    await put(disk, 7, content(7, 900))
    await disk.close()
    await world.kv.destroy('index')
    kv = await world.kv.open('index')
    await kv.batch(before, { sync: true })
    await kv.close()
    disk = await world.open()
    expect(disk.clean).to.equal(false)
    expect(await get(disk, 7)).to.deep.equal(content(7, 900))
    await disk.close()
  })
})
