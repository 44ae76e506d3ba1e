/** Transfers of many small files, and the rule for blocking file calls. */

import { execFileSync } from 'node:child_process'
import fs, { appendFileSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { expect } from 'chai'
import { BlockingCalls } from '../../../src/cli/data/local/blocking.ts'
import { smallFileBytes, withSource } from '../../../src/cli/data/local/small-files.ts'
import { files, Kit, read } from './kit.ts'

describe('blocking calls', () => {
  /** A call takes `ms`, and is true if it ran. */
  function calls(): { call: (ms: number) => Promise<true | undefined>; wait: (ms: number) => void } {
    let nowMs = 0
    const blocking = new BlockingCalls(() => nowMs)
    const wait = (more: number): void => void (nowMs += more)
    const work = (ms: number): true => {
      wait(ms)
      return true
    }
    return { call: (ms) => blocking.attempt(() => work(ms)), wait }
  }

  it('lets the event loop run between slices of fast calls', async () => {
    const { call } = calls()
    let hasRun = false
    setImmediate(() => (hasRun = true))
    for (let count = 0; count < 21; count++) expect(await call(0.5)).to.equal(true)
    expect(hasRun).to.equal(true)
  })

  it('leaves a slow filesystem to the thread pool, and tries it again later', async () => {
    const { call, wait } = calls()
    for (let count = 0; count < 8; count++) expect(await call(5)).to.equal(true)
    expect(await call(5)).to.equal(undefined)
    wait(2000)
    expect([await call(5), await call(5)]).to.deep.equal([true, undefined])
  })

  it('does not take occasional pauses for a slow filesystem', async () => {
    const { call } = calls()
    for (let count = 0; count < 100; count++) expect(await call(count % 10 === 0 ? 50 : 0.1)).to.equal(true)
  })
})

describe('small files', () => {
  const kit = new Kit()

  /** The most puts that `line` has in progress at once. Puts wait until `expected` have begun. */
  async function mostPuts(line: string, expected: number): Promise<number> {
    let [running, most] = [0, 0]
    let open = (): void => undefined
    const opened = new Promise<void>((resolve) => (open = resolve))
    kit.intercept = (store) => ({
      put: async (...args) => {
        most = Math.max(most, ++running)
        if (running === expected) setImmediate(open)
        await opened
        return store.put(...args).finally(() => running--)
      },
    })
    await kit.ok(line)
    return most
  }

  it('stores more small files than large ones at once', async () => {
    mkdirSync('large')
    for (let at = 0; at < 20; at++) writeFileSync(`large/${at}`, Buffer.alloc(smallFileBytes + 1))
    files(...Array.from({ length: 30 }, (_, at) => `small/${at}`))
    expect(await mostPuts('put -r small photos/small', 30)).to.equal(30)
    expect(await mostPuts('put -r large photos/large', 16)).to.equal(16)
  })

  it('copies files on both sides of the size limit, and empty ones', async () => {
    mkdirSync('from')
    const sizes = [0, 1, smallFileBytes, smallFileBytes + 1]
    for (const size of sizes) writeFileSync(`from/${size}`, Buffer.alloc(size, 'holdfast'))
    await kit.ok('put -r from photos/x')
    await kit.ok('get -r photos/x to')
    for (const size of sizes) expect(read(`to/${size}`)).to.equal(read(`from/${size}`))
    expect(await kit.json('sync ./to photos/x')).to.include({ same: 4, copied: 0 })
  })

  it('never stores the bytes of a file that changed while it was read', async () => {
    const { readSync } = fs
    const changes = {
      'a grew': () => appendFileSync('a', ' grew'),
      b: () => renameSync('b', 'a'),
    }
    for (const [content, change] of Object.entries(changes)) {
      files('a', 'b')
      let hasChanged = false
      kit.intercept = () => {
        fs.readSync = ((...args: Parameters<typeof readSync>) => {
          const count = readSync(...args)
          if (!hasChanged) change()
          hasChanged = true
          return count
        }) as typeof readSync
        syncBuiltinESMExports()
        return {}
      }
      try {
        await kit.ok('put -r . photos/x --include a')
      } finally {
        fs.readSync = readSync
        syncBuiltinESMExports()
      }
      // The change is made only by a blocking read, which a busy machine may rule out.
      const stored = await (await kit.store.get('photos', 'x/a')).bytes()
      expect(Buffer.from(stored).toString()).to.equal(hasChanged ? content : 'a')
    }
  })

  it('does not block on a pipe that took the place of a listed file', async () => {
    execFileSync('mkfifo', ['pipe'])
    expect(await withSource({ path: 'pipe', size: 1 }, undefined, async ({ size }) => size)).to.equal(undefined)
  })
})
