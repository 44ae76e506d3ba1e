/** Drills damage what they have stored, and nothing that took its place meanwhile. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { extentPathOf } from '../../../src/drivers/fs/extents.ts'
import { flipPieces } from '../../../src/main/drill/damage.ts'

describe('damage by drills', () => {
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-damage-'))
  })

  afterEach(() => rm(directory, { recursive: true, force: true }))

  it('flips a bit of a piece where it is found, and leaves a place alone that has other bytes by then', async () => {
    const path = extentPathOf(directory, 1)
    await writeFile(path, 'before PIECE after')
    // Found twice, by two searches: when it comes to the second one the piece is not there any more.
    const { count } = await flipPieces([directory, directory], [Buffer.from('PIECE')])
    expect(count).to.equal(1)
    expect(await readFile(path, 'utf8')).to.equal('before QIECE after')
  })
})
