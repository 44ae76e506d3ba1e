/** The files in which a disk stores its mark. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { Files } from '../../../src/ports/files.ts'
import type { Log } from '../../../src/ports/log.ts'
import { MarkFile } from '../../../src/storage/engine/recovery/mark-file.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turns } from '../../support/turns.ts'

describe('the mark of a disk', () => {
  const clock = new ManualClock()
  const stored = new Map<string, Uint8Array>()
  const log = { warn: () => undefined } as unknown as Log
  let disk = { writes: 0, isFull: false, isMounted: true }
  const files = {
    read: async (name) => stored.get(name),
    remove: async (name) => void stored.delete(name),
    overwrite: async (name, bytes) => {
      if (disk.isFull) throw new StoreError('NO_SPACE', 'full')
      disk.writes++
      stored.set(name, bytes)
    },
  } as Files

  async function open(): Promise<MarkFile> {
    const file = new MarkFile({ clock, log, files, path: '/disk', mayWrite: async () => disk.isMounted })
    await file.load()
    return file
  }

  async function beats(file: MarkFile, ...indexes: number[]): Promise<void> {
    for (const index of indexes) {
      clock.advance(500)
      file.store({ leadership: 'a'.repeat(32), index, timeMs: 7 })
      await turns(2)
    }
  }

  beforeEach(() => {
    stored.clear()
    disk = { writes: 0, isFull: false, isMounted: true }
  })

  it('costs one write for each change, and none once it rests', async () => {
    const file = await open()
    await beats(file, 1, 2, 2, 3)
    expect([disk.writes, (await open()).current?.index]).to.eql([4, 3])
    await beats(file, 3, 3, 3, 3, 3, 3)
    await file.close()
    expect(disk.writes).to.equal(5)
  })

  it('survives any damage to either file, and repairs it', async () => {
    await beats(await open(), 1, 2, 2, 2)
    for (const [name, intact] of Array.from(stored)) {
      const flipped = Array.from(intact, (byte, at) => intact.with(at, byte ^ 1))
      for (const damaged of [undefined, new Uint8Array(0), ...flipped]) {
        if (damaged === undefined) stored.delete(name)
        else stored.set(name, damaged)
        const file = await open()
        expect(file.current).to.eql({ leadership: 'a'.repeat(32), index: 2, timeMs: 7 })
        await beats(file, 2)
        expect(stored.get(name)).not.to.equal(damaged)
      }
    }
  })

  it('waits while the disk is full or not mounted, and can be removed', async () => {
    const file = await open()
    for (const fault of [{ isFull: true }, { isFull: false, isMounted: false }]) {
      Object.assign(disk, fault)
      await beats(file, 1)
      expect(stored.size).to.equal(0)
    }
    disk.isMounted = true
    await beats(file, 1)
    expect(stored.size).to.equal(2)
    file.store(undefined)
    await file.close()
    expect(stored.size).to.equal(0)
  })
})
