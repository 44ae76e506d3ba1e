/**
 * Compares lists with a sorted array: prefix, delimiter, paging. Objects are put and deleted between pages. Each page
 * must match the state at the index it names, and a page requested with the previous page's index must have that index.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { compareBytes, utf8 } from '../../../../src/base/bytes.ts'
import type { MetaSnapshot } from '../../../../src/meta/state/queries.ts'
import { listObjects } from '../../../../src/meta/rpc/data/reads.ts'
import { v1 } from '../../../../src/wire/messages.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { id, MetaKit } from '../../kit.ts'

interface Query {
  readonly prefix: string
  readonly after: string
  readonly delimiter: string
  readonly limit: number
}

function byBytes(a: string, b: string): number {
  return compareBytes(utf8(a), utf8(b))
}

/** All entries of a list, in order. A common prefix ends with the delimiter and stands for all keys below it. */
function listed(keys: readonly string[], { prefix, after, delimiter }: Query): string[] {
  const out: string[] = []
  for (const key of keys.filter((one) => one.startsWith(prefix)).sort(byBytes)) {
    const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length)
    const entry = at < 0 ? key : key.slice(0, at + delimiter.length)
    const skipped =
      after !== '' &&
      (byBytes(entry, after) <= 0 || (delimiter !== '' && after.endsWith(delimiter) && key.startsWith(after)))
    if (!skipped && out.at(-1) !== entry) out.push(entry)
  }
  return out
}

function isFolded(entry: string, { prefix, delimiter }: Query): boolean {
  return delimiter !== '' && entry.includes(delimiter, prefix.length)
}

const letter = fc.constantFrom('a', 'b', '/', '/', 'é', '😀', '-')
const part = fc.array(letter, { minLength: 1, maxLength: 5 }).map((letters) => letters.join(''))
const key = part.filter((one) => !one.includes('//') && !one.startsWith('/') && !one.endsWith('/'))

describe('lists of objects against a sorted array', () => {
  it('give every page of the state at its index, whatever changes between pages', async () => {
    const kit = await MetaKit.open()
    let draws = 0
    await fc.assert(
      fc.property(
        fc.uniqueArray(key, { maxLength: 30 }),
        fc.record({
          prefix: fc.oneof(fc.constant(''), part),
          delimiter: fc.constantFrom('', '/', 'é'),
          limit: fc.integer({ min: 1, max: 7 }),
        }),
        fc.array(fc.record({ key, remove: fc.boolean() }), { maxLength: 12 }),
        fc.boolean(),
        async (keys, wanted, changes, goesOn) => {
          const bucket = `bucket-${draws++}`
          await kit.call(meta.createBucket, { name: bucket, commitId: id(draws) })
          const now = new Set<string>()
          const history = new Map<number, readonly string[]>()
          const change = async (name: string, remove: boolean): Promise<void> => {
            if (remove && !now.has(name)) return
            const put = { put: { bucket, key: name, size: 0, etag: '0123456789abcdef', copies: 3, write: 'quorum' } }
            const operation = remove ? { delete: { bucket, key: name } } : put
            await kit.call(meta.commit, {
              commitId: id(1_000_000 + draws++),
              lease: 0,
              operations: [operation],
            } as never)
            if (remove) now.delete(name)
            else now.add(name)
            history.set(kit.log.index, [...now])
          }
          history.set(kit.log.index, [])
          for (const name of keys) await change(name, false)
          let after = ''
          let index = 0
          for (let pages = 0; pages < 60; pages++) {
            const query = { ...wanted, after }
            const reply = await kit.call(meta.listObjects, { bucket, ...query, index, goesOn })
            if (index > 0) expect(reply.index).to.equal(index)
            if (goesOn) index = reply.index
            const state = history.get(reply.index)
            expect(state, `index ${reply.index}`).not.to.equal(undefined)
            const expected = listed(state ?? [], query)
            expect(reply.entries.map((entry) => entry.key)).to.deep.equal(expected.slice(0, query.limit))
            expect(reply.next).to.equal(expected.length > query.limit ? expected[query.limit - 1] : '')
            for (const entry of reply.entries) expect(entry.isPrefix).to.equal(isFolded(entry.key, query))
            if (reply.next === '') break
            expect(byBytes(reply.next, after)).to.be.greaterThan(0)
            after = reply.next
            const next = changes[pages]
            if (next !== undefined) await change(next.key, next.remove)
          }
        },
      ),
      { numRuns: 60 },
    )
  })

  it('skip no object after one that ends with a delimiter which begins in the prefix', async () => {
    const kit = await MetaKit.open()
    await kit.call(meta.createBucket, { name: 'bucket', commitId: id(1) })
    for (const [at, name] of ['x--', 'x--b'].entries()) {
      const put = { bucket: 'bucket', key: name, size: 0, etag: '0123456789abcdef', copies: 3, write: 'quorum' }
      await kit.call(meta.commit, { commitId: id(2 + at), lease: 0, operations: [{ put }] } as never)
    }
    const query = { bucket: 'bucket', prefix: 'x-', delimiter: '--', limit: 1 }
    const first = await kit.call(meta.listObjects, { ...query, after: '' })
    expect(first.next).to.equal('x--')
    const second = await kit.call(meta.listObjects, { ...query, after: first.next })
    expect(second.entries.map((entry) => entry.key)).to.deep.equal(['x--b'])
  })

  it('read one object per common prefix, however many are below it', async () => {
    const record = { size: 1, etag: new Uint8Array(8), version: 1, modifiedMs: 1, contentType: 'a/b', chunks: 1 }
    let read = 0
    /** A thousand prefixes, `0000/` to `0999/`, with any number of objects below each. */
    const view = {
      bucket: () => Promise.resolve({ number: 1 }),
      applied: () => Promise.resolve({ index: 1 }),
      objects: (_bucket: number, _prefix: Uint8Array, from: Uint8Array, limit: number) => {
        const start = new TextDecoder().decode(from)
        const prefix = Number(start.slice(0, 4)) + (start[4] === '0' ? 1 : 0) // "0" comes after "/"
        const count = prefix < 1000 ? limit : 0
        read += count
        const name = String(prefix).padStart(4, '0')
        return Promise.resolve(Array.from({ length: count }, (_, i) => ({ key: `${name}/${1000 + i}`, record })))
      },
    } as unknown as MetaSnapshot
    const { entries, next } = await listObjects(view, new v1.ListObjectsRequest({ bucket: 'photos', delimiter: '/' }))
    expect([entries?.length, next]).to.deep.equal([1000, ''])
    expect(read).to.equal(1000)
  })
})
