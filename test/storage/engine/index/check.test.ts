/** The index check at startup, and its effect on disk health. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import type { KvFactory } from '../../../../src/ports/kv.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turn } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

describe('the index at startup', () => {
  it('is not considered hung while its check keeps reading files, however many there are', async () => {
    const world = new DiskWorld()
    const { deps } = world
    const read = async (): Promise<void> => {
      for (let at = 0; at < 15_000; at += 500) {
        world.clock.advance(500)
        await turn()
      }
    }
    const check: KvFactory['check'] = async (_name, options) => {
      for (let file = 0; file < 10; file++) await (options?.io?.(read) ?? read())
      return undefined
    }
    const kv: KvFactory = { open: (name) => deps.kv.open(name), destroy: (name) => deps.kv.destroy(name), check }
    const disk = await openDisk({ ...deps, kv }, world.options)
    expect(disk.status().state).to.equal('ok')
    await disk.close()
  })

  it('is not read, nor are the extents, while the previous process is still closing the disk', async () => {
    const world = new DiskWorld()
    const { deps } = world
    let before: DiskEngine | undefined = await world.open()
    const locked = new StoreError('LOCKED', 'open store: another process has it')
    const kv: KvFactory = {
      open: (name) => deps.kv.open(name),
      destroy: (name) => deps.kv.destroy(name),
      probeLock: () => (before === undefined ? Promise.resolve() : Promise.reject(locked)),
      // Meanwhile the previous process keeps writing to new extents, and then exits.
      check: async () => {
        for (let id = 1; id <= 20 && before !== undefined; id++) await put(before, id, content(id, 100_000))
        await before?.close()
        before = undefined
        return undefined
      },
    }
    const reopen = async (): Promise<void> => {
      const disk = await openDisk({ ...deps, kv }, world.options)
      for (let id = 1; id <= 20; id++) expect(await get(disk, id)).to.deep.equal(content(id, 100_000))
    }
    expect(await codeOf(reopen())).to.equal('LOCKED')
    await before?.close()
  })

  it('fails the start with a clear error when it hangs', async () => {
    const world = new DiskWorld()
    const { deps } = world
    const kv: KvFactory = {
      open: async (name) => ({ ...(await deps.kv.open(name)), flush: () => new Promise(() => undefined) }),
      destroy: (name) => deps.kv.destroy(name),
    }
    let end: unknown
    openDisk({ ...deps, kv }, world.options).catch((error: unknown) => {
      end = error
    })
    for (let waitedMs = 0; end === undefined && waitedMs < 200_000; waitedMs += 500) {
      world.clock.advance(500)
      await turn()
    }
    expect(end).to.include({ code: 'DISK_FAILED' })
    expect((end as Error).cause).to.include({ kind: 'index' })
  })
})
