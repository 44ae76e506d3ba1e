/** The tests that each driver of the ArchiveFiles port must pass, on each kind of store. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { ArchiveFiles } from '../../../src/ports/archive/files.ts'
import { codeOf } from '../outcomes.ts'
import { collected } from '../peers/client.ts'

/** Call it in `describe`. `open` gives the files of an archive that has none in the folders `one/` to `four/`. */
export function defineContract(open: (signal: AbortSignal) => ArchiveFiles): void {
  const ended = new AbortController()
  const one = [new Uint8Array(1)]
  let files: ArchiveFiles
  const names = async (prefix: string, after?: string): Promise<string[]> =>
    (await collected(files.list(prefix, after))).map(({ name }) => name)

  before(() => {
    files = open(ended.signal)
  })
  after(() => ended.abort(new StoreError('CANCELLED', 'the tests have ended')))

  it('returns the bytes of a file, and of each range up to its end', async () => {
    const content = randomBytes(1_200_001)
    await files.put('one/a/file', [content.subarray(0, 5), new Uint8Array(), content.subarray(5)], 0)
    expect(content.equals(await files.get('one/a/file'))).to.equal(true)
    const ranges = [0, 1, 4095, 4096, 1_200_000, 1_200_001, 1_200_002, 5_000_000].flatMap((offset) =>
      [1, 4097, 2_000_000].map((length) => ({ offset, length })),
    )
    const read = await Promise.all(ranges.map((range) => files.get('one/a/file', range)))
    for (const [at, { offset, length }] of ranges.entries())
      expect(content.subarray(offset, offset + length).equals(read[at]!), `${length} at ${offset}`).to.equal(true)
  })

  it('lists by prefix in the order of whole names, with sizes and the time of its own clock', async () => {
    const sorted = ['two/a-1', 'two/a.copy', 'two/a/1', 'two/a/2', 'two/a0', 'two/b/1']
    const beforeMs = await files.nowMs()
    await Promise.all([...sorted.toReversed(), 'twofold/a'].map((name) => files.put(name, one, 0)))
    expect(await names('two/')).to.eql(sorted)
    expect(await names('two/a')).to.eql(sorted.slice(0, 5))
    expect(await names('two/', 'two/a/1')).to.eql(sorted.slice(3))
    expect(await names('two/c/')).to.eql([])
    const [first] = await collected(files.list('two/'))
    expect(first?.bytes).to.equal(1)
    // Some stores keep only every other second.
    expect(first?.storedMs).to.be.within(beforeMs - 2000, (await files.nowMs()) + 2000)
  })

  it('calls a removed file missing, and removes it again without an error', async () => {
    await files.put('three/a', one, 0)
    expect([await files.remove('three/a'), await files.remove('three/a')]).to.eql([true, true])
    expect([await codeOf(files.get('three/a')), await codeOf(files.get('three/b/c'))]).to.eql([
      'NOT_FOUND',
      'NOT_FOUND',
    ])
    expect(await names('three/')).to.eql([])
  })

  it('stores a file only after its confirmation', async () => {
    const fenced = (): Promise<void> => Promise.reject(new StoreError('FENCED', 'the lease has ended'))
    expect(await codeOf(files.put('four/late', one, 0, fenced))).to.equal('FENCED')
    let seen: string[] | undefined
    await files.put('four/a', one, 0, async () => void (seen = await names('four/')))
    expect([seen, await names('four/')]).to.eql([[], ['four/a']])
  })
}
