/** An archive beyond 4 GiB and 65,535 entries, read by two other implementations. Its zeros are holes in the file. */

import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { zipLength, zipPieces } from '../../../src/console/objects/zip.ts'
import { requires } from '../../support/requires.ts'

const zeros = new Uint8Array(2 ** 24)
const largeBytes = 2 ** 32 + zeros.length
const check = `import sys, zipfile
archive = zipfile.ZipFile(sys.argv[1])
large = archive.getinfo('large')
print(archive.testzip(), len(archive.namelist()), large.file_size, *large.date_time, archive.read('猫/66000').decode())`

requires('python3', 'unzip').describe('long: a ZIP64 archive', () => {
  it('is read by Python and by Info-ZIP', async () => {
    const modifiedMs = Date.UTC(2026, 1, 3, 4, 5, 6)
    const entries = Array.from({ length: 66_001 }, (_, at) =>
      at === 1
        ? { name: 'large', size: largeBytes, modifiedMs }
        : { name: `猫/${at}`, size: String(at).length, modifiedMs },
    )
    async function* read(at: number): AsyncGenerator<Uint8Array> {
      if (at !== 1) yield Buffer.from(String(at))
      else for (let sent = 0; sent < largeBytes; sent += zeros.length) yield zeros
    }
    const directory = mkdtempSync(join(tmpdir(), 'holdfast-zip-'))
    const path = join(directory, 'a.zip')
    const file = openSync(path, 'w')
    try {
      let length = 0
      for await (const piece of zipPieces(entries, read)) {
        if (piece !== zeros) writeSync(file, piece, 0, piece.length, length)
        length += piece.length
      }
      expect(length).to.equal(zipLength(entries))
      const run = (...words: string[]): string => execFileSync(words[0]!, words.slice(1), { encoding: 'utf8' })
      expect(run('python3', '-c', check, path)).to.equal(`None 66001 ${largeBytes} 2026 2 3 4 5 6 66000\n`)
      expect(run('unzip', '-tq', path, '-x', 'large')).to.include('for the 66000 files tested')
    } finally {
      closeSync(file)
      rmSync(directory, { recursive: true })
    }
  })
})
