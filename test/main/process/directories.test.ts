/** Creating directories: a failure is immediate and states its reason. */

import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { makeDirectory } from '../../../src/main/process/directories.ts'

describe('make a directory', () => {
  let root: string

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-directories-'))
  })

  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('creates missing directories and accepts existing ones', () => {
    for (let times = 0; times < 2; times++) makeDirectory(join(root, 'a', 'b', 'c'))
    expect(statSync(join(root, 'a', 'b', 'c')).isDirectory()).to.equal(true)
  })

  it('names the file that is in the way', () => {
    writeFileSync(join(root, 'file'), '')
    expect(() => makeDirectory(join(root, 'file', 'below', 'it'))).to.throw(/file" is a file: name another one/)
  })

  it('fails at once on a filesystem that cannot create directories', () => {
    expect(() => makeDirectory('/proc/nope/logs')).to.throw(/cannot create a directory in "\/proc"/)
  })
})
