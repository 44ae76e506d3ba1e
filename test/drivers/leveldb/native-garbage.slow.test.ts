/** The memory of closed iterators and batches, in a process with the settings of a node. */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { heapFlags, nodeSettings } from '../../../src/main/node/node-settings.ts'

const folder = new URL('../../../src/drivers/leveldb/', import.meta.url)
/** The young generation of a node that has been busy. It is rarely collected. */
const busyHeap = '--min-semi-space-size=32'
/** Each leaves 64 KB, and all together 490 MiB. */
const operations = {
  scans: 'for await (const _ of kv.iterate({}));',
  batches: 'await kv.batch(puts, { sync: false })',
}
const programOf = (factory: string, operation: string): string => `
  import { createLevelFactory } from '${folder}kv.js'
  import { createThreadedLevelFactory } from '${folder}thread/factory.js'
  const kv = await ${factory}.open('store')
  await kv.batch([{ type: 'put', key: Uint8Array.of(1), value: new Uint8Array(32_000) }], { sync: false })
  const puts = [{ type: 'put', key: Uint8Array.of(2), value: new Uint8Array(64_000) }]
  let peak = 0
  const before = process.memoryUsage.rss()
  for (let i = 0; i < 8000; i++) {
    ${operation}
    peak = Math.max(peak, process.memoryUsage.rss())
  }
  await kv.close()
  console.log(String(peak - before))
`

describe('the memory of finished operations', () => {
  let cwd: string
  beforeEach(() => (cwd = mkdtempSync(join(tmpdir(), 'holdfast-scans-'))))
  afterEach(() => rmSync(cwd, { recursive: true }))

  for (const [name, thread, factory] of [
    ['batches', 'the main thread', "createLevelFactory('.')"],
    ['scans', 'the main thread', "createLevelFactory('.')"],
    ['scans', 'an index thread', "createThreadedLevelFactory('.', 'disk')"],
  ] as const) {
    it(`is bounded for ${name} on ${thread}`, () => {
      const args = [...heapFlags, busyHeap, '--input-type=module', '--eval', programOf(factory, operations[name])]
      const rise = execFileSync(process.execPath, args, { cwd, env: nodeSettings('meta', {}), encoding: 'utf8' })
      expect(Number(rise) / 2 ** 20).to.be.within(1, 200)
    })
  }
})
