/** A system error during the opening of a disk becomes a typed error, and the next attempt finds all data. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import { content, DiskWorld, get, put } from '../../support/disk/world.ts'
import { turns } from '../../support/turns.ts'

const chunk = content(1, 400_000)

/** The disk has prepared its next extent, which the next start renames. */
async function closedDisk(): Promise<DiskWorld> {
  const world = new DiskWorld()
  const disk = await world.open()
  for (const id of [1, 2]) await put(disk, id, chunk)
  await turns(40)
  await disk.close()
  return world
}

function failureOf(world: DiskWorld, call: string, error: Error): Promise<unknown> {
  const { deps } = world
  const extents = { ...deps.extents, [call]: () => Promise.reject(error) }
  return openDisk({ ...deps, extents }, world.options).catch((failure: unknown) => failure)
}

describe('opening a disk', () => {
  for (const call of ['list', 'rename', 'space']) {
    for (const [code, typed] of Object.entries({ ENOSPC: 'NO_SPACE', EDQUOT: 'NO_SPACE', EMFILE: 'IO' })) {
      it(`rejects with ${typed} if ${call} fails with ${code}, and loses nothing`, async () => {
        const world = await closedDisk()
        const error = Object.assign(new Error(code), { code })
        const failure = await failureOf(world, call, error)
        expect(isStoreError(failure) && [failure.code, failure.cause]).to.deep.equal([typed, error])
        const disk = await world.open()
        expect(Buffer.compare(await get(disk, 1), chunk)).to.equal(0)
        await disk.close()
      })
    }
  }

  it('does not report a bug as a fault of the disk', async () => {
    const bug = Object.assign(new TypeError('wrong argument'), { code: 'ERR_INVALID_ARG_TYPE' })
    expect(await failureOf(await closedDisk(), 'list', bug)).to.equal(bug)
  })
})
