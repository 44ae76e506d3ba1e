/** The guards against faults of LevelDB that need a call to fail or to wait. */

import { expect } from 'chai'
import { execFileSync } from 'node:child_process'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { setImmediate as turn } from 'node:timers/promises'
import { Level } from 'level'
import { utf8 } from '../../../src/base/bytes.ts'
import type { Database } from '../../../src/drivers/leveldb/database.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { plainStore } from '../../../src/drivers/leveldb/plain-store.ts'
import { SplitKeyWatch } from '../../../src/drivers/leveldb/tables/split-keys.ts'
import type { Kv } from '../../../src/ports/kv.ts'
import { content } from '../../support/content.ts'
import { codeOf } from '../../support/outcomes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const bufferBytes = 64 * 1024
const key = utf8('m')

function gate(): { opened: Promise<void>; open: () => void } {
  let open = (): void => undefined
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}

describe('a LevelDB whose calls fail or wait', () => {
  const path = temporaryDirectory()
  let db: Database
  let kv: Kv
  const write = (bytes: number): Promise<void> =>
    kv.batch([{ type: 'put', key, value: new Uint8Array(bytes) }], { sync: false })

  beforeEach(async () => {
    db = new Level(path('one'), { keyEncoding: 'view', valueEncoding: 'view', writeBufferSize: bufferBytes })
    await db.open()
    kv = plainStore(db, 'one', bufferBytes)
  })
  afterEach(() => kv.close())

  const changes: Record<string, [string, () => Promise<void>]> = {
    'a flush': ['compactRange', () => kv.flush()],
    'a write that may fill the buffer': ['batch', () => write(bufferBytes)],
  }
  for (const [name, [method, change]] of Object.entries(changes)) {
    it(`starts ${name} only after the lookups that wait for the thread pool`, async () => {
      const [pool, events] = [gate(), [] as string[]]
      const original = (Reflect.get(db, method) as (...args: unknown[]) => unknown).bind(db)
      Object.assign(db, {
        get: () => pool.opened.then(() => void events.push('lookup')),
        [method]: (...args: unknown[]) => events.push('change') && original(...args),
      })
      const lookup = kv.get(key)
      await write(1)
      events.length = 0
      const changed = change()
      // A flush first lists the directory, which takes no longer than these reads.
      for (let read = 0; read < 20; read++) await db.has(key)
      pool.open()
      await Promise.all([lookup, changed])
      expect(events.slice(0, 2)).to.deep.equal(['lookup', 'change'])
    })
  }

  it('looks a key up without a snapshot while a write may fill the buffer', async () => {
    await write(1)
    Object.assign(db, { get: () => Promise.reject(new Error('this lookup takes a snapshot')) })
    const [value] = await Promise.all([kv.get(key), write(bufferBytes)])
    expect(value?.length).to.be.oneOf([1, bufferBytes])
  })

  for (const [reason, next] of [
    ['No space left on device', 'NO_SPACE'],
    ['Too many open files', 'none'],
  ]) {
    it(`answers the write after "${reason}" with ${next}`, async () => {
      const failing = Object.assign(db.batch(), {
        write: () => Promise.reject(new Error(`IO error: 3.log: ${reason}`)),
      })
      Object.assign(db, { batch: () => Reflect.deleteProperty(db, 'batch') && failing })
      expect(await codeOf(write(1))).to.not.equal('none')
      expect(await codeOf(write(1))).to.equal(next)
    })
  }

  it('removes a deleted value from a table of the deepest level', async () => {
    const value = content(1, 64)
    const puts = ['m', 'n'].map(
      (name) => ({ type: 'put', key: utf8(name), value: name === 'm' ? value : key }) as const,
    )
    await kv.batch([...puts, { type: 'del', key }], { sync: false })
    await kv.tables?.compact({ gte: utf8('a'), lt: utf8('z') })
    const files = await Promise.all((await readdir(path('one'))).map((name) => readFile(path('one', name))))
    expect(files.filter((file) => file.includes(Buffer.from(value)))).to.have.length(0)
    expect(await kv.get(utf8('n'))).to.not.equal(undefined)
  })

  it('gives the writes during a manual compaction a range that fits in no gap', async () => {
    const compaction = gate()
    const original = (Reflect.get(db, 'compactRange') as (...args: unknown[]) => unknown).bind(db)
    Object.assign(db, {
      compactRange: (...args: unknown[]) => (args[0] === key ? compaction.opened : original(...args)),
    })
    const compacted = kv.tables?.compact({ gte: key, lt: key })
    await turn()
    await write(1)
    await kv.flush()
    compaction.open()
    await compacted
    const watch = await SplitKeyWatch.of(path('one'))
    watch.follow()
    expect(watch.levels.overlapping(Uint8Array.of(0xff), undefined)).to.have.length(1)
  })
})

describe('opening a LevelDB', () => {
  const path = temporaryDirectory()

  it('keeps the lock when the same process asks for the store again', async () => {
    const factory = createLevelFactory(path())
    const kv = await factory.open('one')
    const codes = [await codeOf(factory.open('one')), await codeOf(factory.probeLock?.('one') as Promise<void>)]
    const driver = new URL('../../../src/drivers/leveldb/kv.js', import.meta.url).href
    const program = `(await import(process.argv[1])).createLevelFactory(process.argv[2]).open('one').catch((error) => console.log(error.code))`
    const other = execFileSync(process.execPath, ['--input-type=module', '-e', program, driver, path()], {
      encoding: 'utf8',
    })
    await kv.close()
    expect([...codes, other.trim()]).to.deep.equal(['LOCKED', 'LOCKED', 'LOCKED'])
    await (await factory.open('one')).close()
  })

  it('starts again after a power cut emptied its first MANIFEST', async () => {
    await mkdir(path('one'))
    await writeFile(path('one', 'MANIFEST-000001'), '')
    await writeFile(path('one', 'CURRENT'), 'MANIFEST-000001\n')
    const factory = createLevelFactory(path())
    for await (const damage of factory.scanForCorruption?.('one', false) ?? []) expect(damage).to.equal(undefined)
    expect(await codeOf(factory.open('one').then((kv) => kv.close()))).to.equal('none')
  })
})
