/** Files that nobody closes. */

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const program = `
import { readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { openNoteFile } from '${new URL('../../../src/drivers/fs/note-file.js', import.meta.url).href}'
const count = () => readdirSync('/proc/self/fd').length
const { write, close } = await openNoteFile(process.argv[1])
await delay(1)
const before = count()
await openNoteFile(process.argv[1])
do {
  gc()
  await delay(1)
} while (count() > before)
console.log(await write(Buffer.from('kept')))
await close()`

describe('an abandoned file', () => {
  const at = temporaryDirectory()

  it('is closed without an error, while a file that is still in use stays open', () => {
    writeFileSync(at('note'), '')
    const args = ['--expose-gc', '--input-type=module', '--eval', program, at('note')]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 20_000 })
    expect({ status, stdout, stderr }).to.deep.equal({ status: 0, stdout: 'true\n', stderr: '' })
  })
})
