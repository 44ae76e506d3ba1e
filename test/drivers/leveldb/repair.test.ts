/**
 * Repairing a damaged LevelDB: whichever byte changed, it opens again with all readable data, and the original is kept.
 */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { checkLevel } from '../../../src/drivers/leveldb/check.ts'

const keysCount = 400

describe('repairing a LevelDB', () => {
  let base = ''
  let table = ''
  const factory = () => createLevelFactory(base)
  const tablePath = (): string => join(base, 'store', table)

  before(async () => {
    base = await mkdtemp(join(tmpdir(), 'holdfast-level-mend-'))
    const kv = await factory().open('whole')
    const entry = (i: number) => ({
      type: 'put' as const,
      key: utf8(`key ${1000 + i}`),
      value: Uint8Array.from({ length: 200 }, (_, at) => (at * i) % 251),
    })
    await kv.batch(
      Array.from({ length: keysCount }, (_, i) => entry(i)),
      { sync: true },
    )
    await kv.flush()
    await kv.close()
    table = (await readdir(join(base, 'whole'))).find((name) => name.endsWith('.ldb')) as string
  })

  beforeEach(async () => {
    for (const name of await readdir(base)) if (name !== 'whole') await rm(join(base, name), { recursive: true })
    await cp(join(base, 'whole'), join(base, 'store'), { recursive: true })
  })

  after(async () => {
    await rm(base, { recursive: true, force: true })
  })

  async function keysLeft(): Promise<string[]> {
    const kv = await factory().open('store')
    const keys: string[] = []
    for await (const { key } of kv.iterate({})) keys.push(fromUtf8(key) ?? '')
    await kv.close()
    return keys
  }

  async function damage(at: (length: number) => number): Promise<Buffer> {
    const bytes = await readFile(tablePath())
    const place = at(bytes.length)
    bytes[place] = (bytes[place] as number) ^ 0x10
    await writeFile(tablePath(), bytes)
    return bytes
  }

  it('leaves an intact store alone', async () => {
    expect(await factory().repair?.('store', false)).to.deep.equal({ lost: [], copy: undefined, firstLost: false })
  })

  it('drops only the changed block, and keeps the original store', async () => {
    const damaged = await damage((length) => Math.floor(length / 2))
    const looked = await factory().repair?.('store', true)
    expect(looked?.lost).to.have.length(1)
    expect(await readFile(tablePath())).to.deep.equal(damaged)
    const mended = await factory().repair?.('store', false)
    expect(mended).to.deep.include({ lost: looked?.lost, firstLost: false })
    expect(await readFile(join(mended?.copy ?? '', table))).to.deep.equal(damaged)
    expect((await checkLevel(join(base, 'store'), Number.POSITIVE_INFINITY)).damage).to.equal(undefined)
    expect(await keysLeft()).to.have.length.within(keysCount - 50, keysCount - 1)
  })

  it('says when the first keys are lost', async () => {
    await damage(() => 20)
    expect((await factory().repair?.('store', false))?.firstLost).to.equal(true)
    expect((await keysLeft())[0]).to.not.equal('key 1000')
  })

  it('yields a store that opens after any other table damage: filter, index, footer, truncation, missing file', async () => {
    const length = (await readFile(tablePath())).length
    for (let back = 1; back < 2000; back += 97) {
      await cp(join(base, 'whole', table), tablePath())
      await damage(() => length - back)
      await factory().repair?.('store', false)
      expect((await checkLevel(join(base, 'store'), Number.POSITIVE_INFINITY)).damage, `${back}`).to.equal(undefined)
    }
    await writeFile(tablePath(), (await readFile(join(base, 'whole', table))).subarray(0, 5000))
    await factory().repair?.('store', false)
    expect(await keysLeft()).to.deep.equal([])
    await cp(join(base, 'whole'), join(base, 'store'), { recursive: true, force: true })
    await rm(tablePath())
    expect((await factory().repair?.('store', false))?.lost).to.have.length(1)
    expect(await keysLeft()).to.deep.equal([])
  })
})
