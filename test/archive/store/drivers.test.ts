/** The real compressor and scratch folder. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { zlibCompressor } from '../../../src/drivers/archive/compressor.ts'
import { openScratch } from '../../../src/drivers/archive/scratch.ts'
import { failureOf } from '../../support/outcomes.ts'

describe("the archive's drivers", () => {
  it('refuse a block that is malformed or expands too far', async () => {
    const packed = await zlibCompressor.compress(new Uint8Array(200_000))
    expect(await zlibCompressor.expand(packed, 200_000)).to.have.length(200_000)
    expect((await failureOf(zlibCompressor.expand(packed, 199_999))).code).to.equal('CORRUPT')
    expect((await failureOf(zlibCompressor.expand(packed.subarray(0, 9), 200_000))).code).to.equal('CORRUPT')
  })

  it('keep scratch files inside their folder, and leave space for the cluster', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'holdfast-scratch-'))
    try {
      const scratch = openScratch(join(directory, 'new'), () => Promise.resolve({ free: 60, total: 1000 }))
      const name = 'a/../../b'
      expect(await scratch.list('')).to.deep.equal([])
      await scratch.write(name, [Buffer.from('x'), Buffer.from('y')])
      expect((await failureOf(scratch.write('a-large', [new Uint8Array(11)]))).code).to.equal('NO_SPACE')
      expect([readdirSync(directory), await scratch.list('a')]).to.deep.equal([['new'], [name]])
      expect(await scratch.read(name)).to.deep.equal(Buffer.from('xy'))
      await scratch.remove(name)
      expect(await scratch.read(name)).to.equal(undefined)
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})
