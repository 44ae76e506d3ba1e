/** The small write buffer and caches of the soak. */

import { randomBytes } from 'node:crypto'
import { readdirSync, truncateSync } from 'node:fs'
import { expect } from 'chai'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe("the size of LevelDB's write buffer", () => {
  const path = temporaryDirectory()
  afterEach(() => delete process.env['HOLDFAST_SMALL_LEVELDB'])

  async function spillsWithin4MiB(name: string): Promise<boolean> {
    const kv = await createLevelFactory(path(), { writeBufferBytes: 64 * 2 ** 20 }).open(name)
    for (let key = 0; key < 16; key++)
      await kv.batch([{ type: 'put', key: Uint8Array.of(1, key), value: randomBytes(2 ** 18) }], { sync: false })
    const hasTable = readdirSync(path(name)).some((file) => file.endsWith('.ldb'))
    await kv.close()
    return hasTable
  }

  it('is small only with HOLDFAST_SMALL_LEVELDB', async () => {
    expect(await spillsWithin4MiB('usual')).to.equal(false)
    process.env['HOLDFAST_SMALL_LEVELDB'] = 'on'
    expect(await spillsWithin4MiB('small')).to.equal(true)
  })
})

describe('the size of the cache of verified blocks', () => {
  const path = temporaryDirectory()
  afterEach(() => delete process.env['HOLDFAST_SMALL_LEVELDB'])

  /** Reads 3 MiB, and then the first key again. Its table is empty by then, so only the cache can answer. */
  async function readAgain(name: string): Promise<unknown> {
    const factory = createLevelFactory(path(), { isVerified: () => true })
    const keys = Array.from({ length: 12 }, (_, key) => Uint8Array.of(1, key))
    const written = await factory.open(name)
    await written.batch(
      keys.map((key) => ({ type: 'put', key, value: randomBytes(2 ** 18) })),
      { sync: false },
    )
    await written.close()
    const kv = await factory.open(name)
    try {
      for (const key of keys) kv.getSync(key)
      for (const file of readdirSync(path(name))) if (file.endsWith('.ldb')) truncateSync(path(`${name}/${file}`))
      return kv.getSync(keys[0]!)?.length
    } catch (error) {
      return String(error)
    } finally {
      await kv.close()
    }
  }

  it('is small only with HOLDFAST_SMALL_LEVELDB', async () => {
    expect(await readAgain('usual')).to.equal(2 ** 18)
    process.env['HOLDFAST_SMALL_LEVELDB'] = 'on'
    expect(await readAgain('small')).to.include('ends early')
  })
})
