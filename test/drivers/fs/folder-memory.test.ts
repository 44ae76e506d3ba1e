/** The memory that a server needs to read a backup. */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { heapFlags, nodeSettings } from '../../../src/main/node/node-settings.ts'

const MiB = 2 ** 20
const program = `
  import { createFolder } from '${new URL('../../../src/drivers/fs/folder.js', import.meta.url)}'
  const reader = await createFolder('.').open('file')
  const sizes = []
  while ((await reader.read(512 * 1024)).length > 0) sizes.push(process.memoryUsage().arrayBuffers)
  await reader.close()
  console.log(String(Math.max(...sizes)))
`

describe('reading a large file of a folder', () => {
  let cwd: string
  before(() => (cwd = mkdtempSync(join(tmpdir(), 'holdfast-folder-'))))
  after(() => rmSync(cwd, { recursive: true }))

  it('frees its buffers as it goes', () => {
    writeFileSync(join(cwd, 'file'), '')
    truncateSync(join(cwd, 'file'), 128 * MiB)
    const args = [...heapFlags, '--input-type=module', '--eval', program]
    const peak = execFileSync(process.execPath, args, { cwd, env: nodeSettings('meta', {}), encoding: 'utf8' })
    expect(Number(peak) / MiB).to.be.within(0.5, 16)
  })
})
