/** An open file of a folder, when another program changes its name. */

import assert from 'node:assert/strict'
import { copyFileSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createFolder } from '../../../src/drivers/fs/folder.ts'

const changes: Record<string, (file: string) => void> = {
  deleted: (file) => rmSync(file),
  moved: (file) => renameSync(file, `${file}.old`),
  'replaced by a copy': (file) => {
    copyFileSync(file, `${file}.new`)
    renameSync(`${file}.new`, file)
  },
}

describe("the sync of a folder's file", () => {
  let dir: string
  beforeEach(() => (dir = mkdtempSync(join(tmpdir(), 'holdfast-folder-'))))
  afterEach(() => rmSync(dir, { recursive: true }))

  for (const [name, change] of Object.entries(changes)) {
    it(`fails after the file was ${name}`, async () => {
      const writer = await createFolder(dir).create('file')
      try {
        await writer.sync()
        change(join(dir, 'file'))
        await writer.append(Uint8Array.of(1))
        await assert.rejects(writer.sync(), { code: 'IO' })
      } finally {
        await writer.close()
      }
    })
  }
})
