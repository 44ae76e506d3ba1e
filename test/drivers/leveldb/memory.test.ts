/** The small write buffer of the soak. */

import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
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
