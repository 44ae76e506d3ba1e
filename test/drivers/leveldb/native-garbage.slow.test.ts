/** The memory of closed iterators, in a process with the settings of a node. */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { heapFlags, nodeSettings } from '../../../src/main/node/node-settings.ts'

const folder = new URL('../../../src/drivers/leveldb/', import.meta.url)
/** Each scan leaves 64 KB, and all together 490 MiB. */
const programOf = (factory: string): string => `
  import { createLevelFactory } from '${folder}kv.js'
  import { createThreadedLevelFactory } from '${folder}thread/factory.js'
  const kv = await ${factory}.open('store')
  await kv.batch([{ type: 'put', key: Uint8Array.of(1), value: new Uint8Array(32_000) }], { sync: false })
  let peak = 0
  const before = process.memoryUsage.rss()
  for (let i = 0; i < 8000; i++) {
    for await (const _ of kv.iterate({})) peak = Math.max(peak, process.memoryUsage.rss())
  }
  await kv.close()
  console.log(String(peak - before))
`

describe('the memory of finished scans', () => {
  let cwd: string
  beforeEach(() => (cwd = mkdtempSync(join(tmpdir(), 'holdfast-scans-'))))
  afterEach(() => rmSync(cwd, { recursive: true }))

  for (const [thread, factory] of [
    ['the main thread', "createLevelFactory('.')"],
    ['an index thread', "createThreadedLevelFactory('.', 'disk')"],
  ] as const) {
    it(`is bounded on ${thread}`, () => {
      const args = [...heapFlags, '--input-type=module', '--eval', programOf(factory)]
      const rise = execFileSync(process.execPath, args, { cwd, env: nodeSettings('meta', {}), encoding: 'utf8' })
      expect(Number(rise) / 2 ** 20).to.be.within(1, 200)
    })
  }
})
