/** Stores on index threads. A hang comes from a FIFO without a reader in place of a file that LevelDB creates. */

import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { ioErrorClass } from '../../../src/core/health/disk.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { areIndexesIsolated, createThreadedLevelFactory } from '../../../src/drivers/leveldb/thread/factory.ts'
import { decodeError, encodeError } from '../../../src/drivers/leveldb/thread/messages.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Kv, KvEntry, KvRange } from '../../../src/ports/kv.ts'
import { corruptTable } from '../../support/disk/damage.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'

const entries = Array.from({ length: 1200 }, (_, i) => ({ key: utf8(`k${1000 + i}`), value: utf8('v'.repeat(i)) }))
const puts = entries.map((entry) => ({ type: 'put' as const, ...entry }))

async function scan(kv: Kv, range: KvRange): Promise<KvEntry[]> {
  const found: KvEntry[] = []
  for await (const entry of kv.iterate(range)) found.push(entry)
  return found
}

describe('a store on an index thread', () => {
  let root: string
  let kv: Kv
  const open = (disk: string): Promise<Kv> => createThreadedLevelFactory(join(root, disk), disk).open('index')

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-kv-'))
    kv = await open('a')
    await kv.batch(puts, { sync: false })
  })
  afterEach(async () => {
    await kv.close()
    rmSync(root, { recursive: true })
  })

  it('tells empty values from missing ones', async () => {
    await kv.batch([{ type: 'del', key: utf8('k1001') }], { sync: true })
    const values = await Promise.all(['k1000', 'k1001', 'k1002'].map((key) => kv.get(utf8(key))))
    expect(values).to.eql([utf8(''), undefined, utf8('vv')])
  })

  it('scans the entries that existed at the start of the scan', async () => {
    const range = { gte: utf8('k1001'), lt: utf8('k1005'), reverse: true, limit: 2 }
    expect(await scan(kv, range)).to.eql([entries[4], entries[3]])
    const [all] = await Promise.all([scan(kv, {}), kv.batch([{ type: 'del', key: utf8('k2199') }], { sync: false })])
    expect(all).to.eql(entries)
  })

  it('keeps the types of errors', async () => {
    expect(await codeOf(open('a'))).to.equal('LOCKED')
    await kv.flush()
    await kv.close()
    await corruptTable(join(root, 'a', 'index'))
    kv = await open('a')
    expect(await codeOf(scan(kv, {}))).to.equal('CORRUPT')
    expect(await codeOf(Promise.all(entries.map(({ key }) => kv.get(key))))).to.equal('CORRUPT')
    const cause = Object.assign(new Error('try again'), { code: 'EAGAIN' })
    expect(ioErrorClass(decodeError(encodeError(new StoreError('IO', 'flush', { cause }))))).to.equal('other')
  })

  for (const [file, held] of Object.entries({ '000004.log': 'its mutex', '000005.ldb': 'the compaction thread' })) {
    it(`delays no other store while it hangs with ${held}`, async () => {
      const fifo = join(root, 'a', 'index', file)
      execFileSync('mkfifo', [fifo])
      const flushing = codeOf(kv.flush())
      const waits = (task: string): boolean =>
        /wait_for_partner|fifo_open/.test(readFileSync(`/proc/self/task/${task}/wchan`, 'utf8'))
      await until('a thread hangs', () => readdirSync('/proc/self/task').some(waits), 10_000)
      const reading = kv.get(utf8('k1001'))
      for (const other of [await open('b'), await createLevelFactory(root).open('meta')]) {
        await other.batch(puts, { sync: false })
        await other.flush()
        await other.close()
      }
      expect(areIndexesIsolated()).to.equal(true)
      closeSync(openSync(fifo, 'r'))
      await flushing
      expect(await reading).to.eql(utf8('v'))
    })
  }
})
