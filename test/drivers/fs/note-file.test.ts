/** Notes are in the file at once, and stop while the filesystem is slow. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { openNoteFile } from '../../../src/drivers/fs/note-file.ts'

describe('a note file', () => {
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-note-'))
  })

  afterEach(() => rm(directory, { recursive: true, force: true }))

  it('overwrites its start, except after a slow write or once it is closed', async () => {
    const path = join(directory, 'note')
    await writeFile(path, '...')
    let [nowMs, stepMs] = [0, 0]
    const note = await openNoteFile(path, () => (nowMs += stepMs))
    expect(note.write(utf8('a'))).to.equal(true)
    stepMs = 10
    expect(note.write(utf8('b'))).to.equal(true)
    expect(note.write(utf8('c'))).to.equal(false)
    expect(await readFile(path, 'utf8')).to.equal('b..')
    nowMs += 1000
    stepMs = 0
    expect(note.write(utf8('d'))).to.equal(true)
    await note.close()
    expect(note.write(utf8('e'))).to.equal(false)
    expect(await readFile(path, 'utf8')).to.equal('d..')
  })
})
