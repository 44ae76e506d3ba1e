/** Notes overwrite their file in place. */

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

  it('overwrites its start until it is closed', async () => {
    const path = join(directory, 'note')
    await writeFile(path, '...')
    const note = await openNoteFile(path)
    expect(await note.write(utf8('a'))).to.equal(true)
    await note.close()
    expect(await note.write(utf8('b'))).to.equal(false)
    expect(await readFile(path, 'utf8')).to.equal('a..')
  })

  it('closes only after the write in flight', async () => {
    const path = join(directory, 'note')
    await writeFile(path, '')
    const note = await openNoteFile(path)
    const ended: unknown[] = []
    const written = note.write(new Uint8Array(8 << 20)).then((isWritten) => ended.push(isWritten))
    await Promise.all([written, note.close().then(() => ended.push('closed'))])
    expect(ended).to.deep.equal([true, 'closed'])
  })

  it('writes at an offset', async () => {
    const path = join(directory, 'note')
    await writeFile(path, '...')
    const note = await openNoteFile(path)
    await note.writeAt!(utf8('a'), 1)
    await note.writeAt!(utf8('bc'), 2)
    await note.close()
    expect(await readFile(path, 'utf8')).to.equal('.abc')
  })
})
