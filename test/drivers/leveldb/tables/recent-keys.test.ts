/** A point read must not go to the tables while they lack the key's newest version. */

import { expect } from 'chai'
import { readdir, rename } from 'node:fs/promises'
import { setImmediate as turn } from 'node:timers/promises'
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import { Prng } from '../../../../src/base/prng.ts'
import { createLevelFactory } from '../../../../src/drivers/leveldb/kv.ts'
import { UncheckedTables } from '../../../../src/drivers/leveldb/tables/unchecked.ts'
import { VerifiedStore } from '../../../../src/drivers/leveldb/tables/verified-store.ts'
import type { Kv, KvOperation } from '../../../../src/ports/kv.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const unsynced = { sync: false }
const firstSeed = Number(process.env['HOLDFAST_SEED'] ?? 1)
const textOf = (value: Uint8Array | undefined): string | undefined => value && fromUtf8(value)

describe('the recent keys of a verified store', () => {
  const path = temporaryDirectory()
  let plain: Kv
  let kv: Kv
  /** A test replaces these calls of the store below. */
  let below: Kv

  async function open(name: string, writeBufferBytes: number): Promise<void> {
    plain = await createLevelFactory(path(), { writeBufferBytes }).open(name)
    below = { ...plain }
    kv = await VerifiedStore.over({
      directory: path(name),
      unchecked: await UncheckedTables.link(path(name)),
      bufferBytes: writeBufferBytes,
      plain: () => below,
      preload: async () => undefined,
      guard: (work) => work(),
    })
  }
  afterEach(() => kv.close())

  describe('include', () => {
    const key = utf8('key')
    const put = (value: string): Promise<void> => kv.batch([{ type: 'put', key, value: utf8(value) }], unsynced)
    beforeEach(async () => {
      await open('state', 2 ** 20)
      await put('old')
      await kv.flush()
    })

    it('a write that began before a flush and ended after it', async () => {
      let flushed: Promise<void> | undefined
      below.batch = async (operations, options) => {
        await (flushed = kv.flush())
        await plain.batch(operations, options)
      }
      await put('new')
      await flushed
      expect(textOf(kv.getSync(key))).to.equal('new')
    })

    it('a write whose flush failed, while the next flush runs', async () => {
      await put('new')
      below.flush = () => Promise.reject(new Error('too many open files'))
      expect(await codeOf(kv.flush())).to.not.equal('none')
      let during: string | undefined
      below.flush = () => {
        during = textOf(kv.getSync(key))
        return plain.flush()
      }
      await kv.flush()
      expect(during).to.equal('new')
    })

    it('a flushed write whose table is unknown, because the MANIFEST could not be read', async () => {
      await put('new')
      const manifest = (await readdir(path('state'))).find((name) => name.startsWith('MANIFEST')) as string
      await rename(path('state', manifest), path('away'))
      await kv.flush()
      expect(textOf(kv.getSync(key))).to.equal('new')
    })
  })

  for (let seed = firstSeed; seed < firstSeed + 12; seed++) {
    it(`give the answers of a map while writes are slow and flushes fail, with seed ${seed}`, async () => {
      await open('state', 64 * 1024)
      const random = new Prng(seed)
      const pause = async (): Promise<void> => {
        for (let turns = random.below(4) ** 3; turns > 0; turns--) await turn()
      }
      let flushed: Promise<unknown> = Promise.resolve()
      const model = new Map<string, string | undefined>()
      const wrong: string[] = []
      let writing = new Set<string>()
      const compare = (): void => {
        for (const [key, value] of model)
          if (!writing.has(key) && textOf(kv.getSync(utf8(key))) !== value) wrong.push(key)
      }
      below.batch = async (operations, options) => {
        await (random.below(3) === 0 ? flushed : pause())
        await plain.batch(operations, options)
      }
      below.flush = async () => {
        compare()
        const outcome = random.below(4)
        if (outcome > 0) await pause().then(() => plain.flush())
        if (outcome < 2) throw new Error('the flush failed')
      }
      for (let round = 0; round < 25; round++) {
        const operations = Array.from({ length: 20 }, (): KvOperation => {
          const key = utf8(`key ${random.below(150)}`)
          return random.below(4) === 0
            ? { type: 'del', key }
            : { type: 'put', key, value: utf8(`${round} `.repeat(80)) }
        })
        writing = new Set(operations.map(({ key }) => textOf(key) as string))
        if (random.below(2) === 0) flushed = codeOf(kv.flush())
        await kv.batch(operations, unsynced)
        for (const one of operations)
          model.set(textOf(one.key) as string, one.type === 'put' ? textOf(one.value) : undefined)
        writing = new Set()
        compare()
      }
      await flushed
      expect(wrong).to.deep.equal([])
    })
  }
})
