/** LevelDB can skip a flush without an error. The driver's flush must not. */

import { execFile } from 'node:child_process'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { codeOf } from '../../support/outcomes.ts'

const driver = new URL('../../../src/drivers/leveldb/kv.js', import.meta.url).href

/** Flushes with no file descriptor left, then again with descriptors. Prints each outcome and the number of tables. */
const withoutDescriptors = `
import { closeSync, openSync, readdirSync } from 'node:fs'
const [driver, directory] = process.argv.slice(1)
const kv = await (await import(driver)).createLevelFactory(directory).open('one')
await kv.batch([{ type: 'put', key: Buffer.from('a'), value: Buffer.from('b') }], { sync: false })
const flush = () => kv.flush().then(() => 'flushed', (error) => error.message)
const tables = () => readdirSync(directory + '/one').filter((name) => name.endsWith('.ldb')).length
const held = []
try { for (;;) held.push(openSync('/dev/null', 'r')) } catch {}
const first = await flush()
for (const fd of held) closeSync(fd)
console.log(JSON.stringify([first, tables(), await flush(), tables()]))
`

describe('a LevelDB store', () => {
  let directory: string
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-flush-'))
  })
  afterEach(() => rm(directory, { recursive: true, force: true }))

  it('fails a flush for which no file descriptor is left, and flushes later', async () => {
    const limited = ['-c', 'ulimit -n 64; exec "$@"', 'sh', process.execPath, '--input-type=module', '-e']
    const { stdout } = await promisify(execFile)('sh', [...limited, withoutDescriptors, driver, directory])
    const [first, ...rest] = JSON.parse(stdout) as unknown[]
    expect(first).to.match(/too many open files/i)
    expect(rest).to.deep.equal([0, 'flushed', 1])
  })

  it('really flushes while other writes are in flight', async () => {
    const kv = await createLevelFactory(directory).open('one')
    const logFiles = async (): Promise<string[]> =>
      (await readdir(join(directory, 'one'))).filter((name) => name.endsWith('.log'))
    const load = new AbortController()
    const writers = Array.from({ length: 3 }, async (_, i) => {
      const put = { type: 'put', key: utf8(`key ${i}`), value: new Uint8Array(100) } as const
      while (!load.signal.aborted) await kv.batch([put], { sync: true })
    })
    try {
      for (let round = 0; round < 30; round++) {
        const before = await logFiles()
        await Promise.all(round % 2 === 0 ? [kv.flush()] : [kv.flush(), kv.flush()])
        expect((await logFiles()).filter((name) => before.includes(name))).to.deep.equal([])
      }
    } finally {
      load.abort()
      await Promise.all(writers)
      await kv.close()
    }
  })

  it('has its lock probed through a relative path', async () => {
    const cwd = process.cwd()
    process.chdir(tmpdir())
    try {
      const factory = createLevelFactory(relative(tmpdir(), directory))
      await (await factory.open('one')).close()
      await factory.probeLock?.('one')
      const holder = `
        await (await import(process.argv[1])).createLevelFactory(process.argv[2]).open('one')
        console.log('open')
        process.stdin.resume()`
      const child = execFile(process.execPath, ['--input-type=module', '-e', holder, driver, directory])
      const closed = new Promise((resolve) => child.once('close', resolve))
      await new Promise((resolve) => child.stdout?.once('data', resolve))
      const code = await codeOf(factory.probeLock?.('one') ?? Promise.resolve())
      child.stdin?.end()
      await closed
      expect(code).to.equal('LOCKED')
    } finally {
      process.chdir(cwd)
    }
  })
})
