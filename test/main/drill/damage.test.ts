/** Drills corrupt only their own data, never data that has replaced it. */

import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { extentPathOf } from '../../../src/drivers/fs/extent-names.ts'
import { flipPieces } from '../../../src/main/drill/damage.ts'

describe('damage by drills', () => {
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-damage-'))
  })

  afterEach(() => rm(directory, { recursive: true, force: true }))

  it('flips a bit where it finds the data, and skips a location whose bytes have changed', async () => {
    const path = extentPathOf(directory, 1, 'log')
    await writeFile(path, 'before PIECE after')
    // Two searches find the same location. By the second flip, its bytes no longer match.
    const { count } = await flipPieces([directory, directory], [Buffer.from('PIECE')])
    expect(count).to.equal(1)
    expect(await readFile(path, 'utf8')).to.equal('before QIECE after')
  })

  it('skips an extent that the node has recycled since the listing', async () => {
    await symlink(join(directory, 'gone'), extentPathOf(directory, 1, 'log'))
    await writeFile(extentPathOf(directory, 2, 'log'), 'PIECE')
    expect((await flipPieces([directory], [Buffer.from('PIECE')])).count).to.equal(1)
  })
})
