/** A process that exits while the LevelDB of an index thread is busy. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'

const factory = new URL('../../../src/drivers/leveldb/thread/factory.js', import.meta.url).href
const program = `
  const [, factory, directory, delayMs] = process.argv
  const kv = await (await import(factory)).createThreadedLevelFactory(directory, '1').open(delayMs)
  setTimeout(() => process.exit(0), Number(delayMs))
  for (let i = 0; ; i++) {
    await kv.batch([{ type: 'put', key: Uint8Array.of(i), value: Uint8Array.of(1) }], { sync: true })
    await kv.flush()
  }`

describe('an index thread at the exit of its process', () => {
  it('does not crash during a compaction', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'holdfast-thread-exit-'))
    try {
      for (let delayMs = 5; delayMs <= 40; delayMs += 5) {
        const args = ['--input-type=module', '-e', program, factory, directory, String(delayMs)]
        expect(await once(spawn(process.execPath, args, { stdio: 'inherit' }), 'exit')).to.deep.equal([0, null])
      }
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })
})
