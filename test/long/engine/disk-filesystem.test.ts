/**
 * The engine on a real filesystem that fails. One turns read-only under load. Another is thinly provisioned, so syncs
 * fail with ENOSPC after the writes succeeded.
 */

import { readFile } from 'node:fs/promises'
import { expect } from 'chai'
import { extentPathOf } from '../../../src/drivers/fs/extent-names.ts'
import { runInspect } from '../../../src/main/commands/storage-tools.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { type ThinFilesystem, thinFilesystem } from '../../support/disk/damage.ts'
import { content, get, put } from '../../support/disk/world.ts'
import { until } from '../../support/processes.ts'
import { openRealDisk } from '../../support/disk/real-engine.ts'
import { codeOf } from '../../support/outcomes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 1 << 20
const options = { extentBytes: 4 * MiB, reserveBytes: MiB }
const lengthOf = (id: number): number => (id % 3 === 0 ? 900 : 300_000)

const tried = await thinFilesystem(16, 4)
await tried?.remove()

requires({ 'a loop device': tried !== undefined }).describe('real disk: a filesystem that fails', () => {
  let thin: ThinFilesystem
  let disk: DiskEngine
  let held: number[]
  let states: string[]

  beforeEach(async () => {
    thin = (await thinFilesystem(128, 32)) as ThinFilesystem
    held = []
    states = []
    await open()
  })

  afterEach(async () => {
    await disk?.close()
    await thin?.remove()
  })

  async function open(): Promise<void> {
    disk = await openRealDisk(thin.directory, options)
    disk.onHealth(() => states.push(`${disk.status().state}: ${disk.status().reason}`))
  }

  /** Puts chunks until one fails, and returns the error code. */
  async function putUntilRefused(): Promise<string> {
    for (let id = held.length + 1; ; id++) {
      const code = await codeOf(put(disk, id, content(id, lengthOf(id))))
      if (code !== 'none') return code
      held.push(id)
    }
  }

  /** Expects every acknowledged chunk to read back intact or fail with CORRUPT. Returns the failed ids. */
  async function readAll(): Promise<number[]> {
    const gone: number[] = []
    for (const id of held) {
      try {
        expect(Buffer.compare(await get(disk, id), content(id, lengthOf(id))), `chunk ${id}`).to.equal(0)
      } catch (error) {
        if (!isStoreError(error)) throw error
        expect(error.code, error.message).to.equal('CORRUPT')
        gone.push(id)
      }
    }
    return gone
  }

  it('turns read-only under load: the disk reports it, rejects writes and serves reads', async () => {
    const load = putUntilRefused()
    await until('some chunks are held', () => held.length > 20)
    await thin.fail()
    expect(await load).to.equal('DISK_FAILED')
    expect(disk.status().state).to.equal('read-only')
    expect(states).to.have.length(1)
    expect(states[0]).to.match(/^read-only: .*(EROFS|read-only file ?system)/i)
    expect(await readAll()).to.deep.equal([])
    await disk.close()
    let shown = ''
    await runInspect(thin.directory, {}, (text) => (shown += text))
    // The refused chunk is in the log if only its sync failed.
    expect(shown, shown).to.match(new RegExp(` (${held.length}|${held.length + 1}) verified, 0 corrupt[^]*\nsound`))
  })

  it('turns read-only while no extent is open: reads still work', async () => {
    held = Array.from({ length: 50 }, (_, i) => i + 1)
    for (const id of held) await put(disk, id, content(id, lengthOf(id)))
    await disk.close()
    await open()
    await thin.fail()
    expect(await readAll()).to.deep.equal([])
    expect(await disk.verify(1)).to.equal('intact')
  })

  it('turns read-only just before the log rolls to the next extent: the disk is read-only, not failed', async () => {
    // Three chunks fill an extent, and the next extent is created meanwhile.
    const bytes = content(1, 1_200_000)
    for (const id of [1, 2, 3]) await put(disk, id, bytes)
    await until('the next extent has its header', async () => {
      const extent = await readFile(extentPathOf(thin.directory, 2, 'log')).catch(() => Buffer.alloc(0))
      return extent.subarray(0, 64).some((byte) => byte !== 0)
    })
    await put(disk, 4, content(4, 900))
    await thin.fail()
    expect(await codeOf(put(disk, 5, bytes))).to.equal('DISK_FAILED')
    expect(disk.status().state).to.equal('read-only')
    expect(Buffer.compare(await get(disk, 1), bytes)).to.equal(0)
  })

  it('runs out of space during a sync: no wrong data is served, and nothing is lost once space is added', async () => {
    expect(await putUntilRefused()).to.be.oneOf(['NO_SPACE', 'DISK_FAILED'])
    expect(await readAll()).to.deep.equal([])
    await disk.close()
    expect(states.join('\n')).to.match(/^read-only: .*(ENOSPC|No space left)/m)
    await thin.grow(200)
    await open()
    expect(await readAll()).to.deep.equal([])
    expect(await codeOf(put(disk, 100_000, content(1, 300_000)))).to.equal('none')
  })
})
