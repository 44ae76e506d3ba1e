/**
 * Bodies that fail, and puts that fail before reading their body: the error names the cause, and nothing stays open.
 */

import { createReadStream } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { ReadableStream } from 'node:stream/web'
import { expect } from 'chai'
import { errorTable, isStoreError, StoreError } from '../../../src/model/errors.ts'
import type { Body, PutOptions } from '../../../src/sdk/api/types.ts'
import { storePerTest } from '../fakes/store-per-test.ts'
import { turn } from '../../support/turns.ts'

describe('a put whose body fails', () => {
  const fresh = storePerTest()

  async function failureOf(body: Body, options: PutOptions = {}): Promise<StoreError> {
    const failure: unknown = await fresh.store.put('photos', 'cat', body, options).catch((error: unknown) => error)
    expect(fresh.cluster.meta.objects.size).to.equal(0)
    if (isStoreError(failure)) return failure
    throw new Error(`not refused: ${String(failure)}`)
  }

  it('names the file that cannot be read, and does not call it a bug', async () => {
    const missing = join(tmpdir(), 'no-such-file-of-holdfast')
    for (const path of [missing, tmpdir()]) {
      const { code, message, outcome } = await failureOf(createReadStream(path))
      expect([code, outcome, errorTable[code].exit], message).to.deep.equal(['IO', 'definite', 1])
      expect(message).to.include(path)
    }
  })

  it('blames the body, whatever its kind', async () => {
    const fail = (): never => {
      throw new Error('the lens is broken')
    }
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield new Uint8Array(10)
      fail()
    }
    const bodies: readonly Body[] = [
      broken(),
      broken,
      fail,
      { fill: fail },
      new ReadableStream<Uint8Array>({ pull: fail }),
    ]
    for (const body of bodies) {
      const { code, message } = await failureOf(body)
      expect(code, message).to.equal('IO')
      expect(message).to.include('read the body: the lens is broken')
    }
  })

  it('is cancelled when onProgress fails, synchronously or not', async () => {
    const fail = (): never => {
      throw new Error('no terminal')
    }
    for (const onProgress of [fail, async () => fail()]) {
      const { code, message } = await failureOf(new Uint8Array(10), { onProgress })
      expect([code, errorTable[code].exit], message).to.deep.equal(['CANCELLED', 1])
      expect(message).to.include('no terminal')
    }
  })

  it('is stored when onProgress fails afterwards, and the process survives', async () => {
    let fail = (): void => undefined
    const told = new Promise<void>((_, reject) => (fail = () => reject(new Error('no terminal'))))
    await fresh.store.put('photos', 'cat', new Uint8Array(10), { onProgress: () => told })
    fail()
    await turn()
    expect(fresh.cluster.meta.objects.size).to.equal(1)
  })

  it('is refused when an async function returns the body, whether it resolves or rejects', async () => {
    const body = (async () => {
      throw new Error('the lens is broken')
    }) as unknown as Body
    expect((await failureOf(body)).code).to.equal('INVALID_ARGUMENT')
    await turn()
  })

  it('refuses a fill that does not return its byte count', async () => {
    for (const got of [undefined, Number.NaN, -1, 2 ** 30]) {
      expect((await failureOf({ fill: async () => got as number })).code).to.equal('INVALID_ARGUMENT')
    }
  })

  it('stops reading when the body exceeds its announced size', async () => {
    let left = 3
    const fill = async (into: Uint8Array): Promise<number> => {
      if (left-- === 0) throw new Error('read on')
      return into.length
    }
    expect((await failureOf({ fill }, { size: 10 })).code).to.equal('INVALID_ARGUMENT')
  })
})

describe('a put that fails before it has read its body', () => {
  const fresh = storePerTest({ retryMs: 100 })

  /** One body of each kind that holds a resource, and the names of those closed. `asked` is called when one is read. */
  function bodies(asked: () => void): { readonly all: readonly Body[]; readonly closed: string[] } {
    const closed: string[] = []
    const node = new Readable({ read: asked })
    node.on('close', () => closed.push('node'))
    const web = new ReadableStream<Uint8Array>(
      { pull: asked, cancel: () => void closed.push('web') },
      { highWaterMark: 0 },
    )
    const iterator = {
      [Symbol.asyncIterator]: () => iterator,
      next: () => {
        asked()
        return new Promise<never>(() => undefined)
      },
      return: async () => {
        closed.push('iterator')
        return { done: true, value: undefined } as const
      },
    }
    return { all: [node, web, iterator], closed }
  }

  async function closedBy(
    work: (body: Body) => Promise<unknown>,
    asked: () => void = () => undefined,
  ): Promise<readonly string[]> {
    const { all, closed } = bodies(asked)
    for (const body of all) {
      const failure: unknown = await work(body).catch((error: unknown) => error)
      expect(isStoreError(failure), String(failure)).to.equal(true)
    }
    while (closed.length < all.length) await turn()
    return closed.sort()
  }

  const each = ['iterator', 'node', 'web']

  it('closes it on an invalid name, a refused lease, or an abort', async () => {
    fresh.cluster.meta.before = ({ grantLease }) => (grantLease ? new StoreError('NO_SPACE', 'full') : undefined)
    expect(await closedBy((body) => fresh.store.put('photos', 'cat', body))).to.deep.equal(each)
    expect(await closedBy((body) => fresh.store.put('photos', 'a\0b', body))).to.deep.equal(each)
    const signal = AbortSignal.abort()
    expect(await closedBy((body) => fresh.store.put('photos', 'cat', body, { signal }))).to.deep.equal(each)
  })

  it('closes the bodies after the failed one in a commit', async () => {
    const closed = await closedBy((body) =>
      fresh.store.commit([
        { put: { bucket: 'photos', key: 'a', body: { fill: () => Promise.reject(new Error('broken')) } } },
        { put: { bucket: 'photos', key: 'b', body } },
      ]),
    )
    expect(closed).to.deep.equal(each)
  })

  it('closes a pending body when the caller aborts', async () => {
    let given: AbortController
    const put = (body: Body): Promise<unknown> => {
      given = new AbortController()
      return fresh.store.put('photos', 'cat', body, { signal: given.signal })
    }
    const closed = await closedBy(put, () => given.abort())
    expect(closed).to.deep.equal(each)
  })

  it('handles the error of a file that it never read, which would otherwise crash the process', async () => {
    const body = createReadStream(join(tmpdir(), 'no-such-file-of-holdfast'))
    const closed = new Promise<void>((resolve) => body.once('close', resolve))
    const failure: unknown = await fresh.store.put('photos', 'a\0b', body).catch((error: unknown) => error)
    expect(isStoreError(failure) && failure.code).to.equal('INVALID_ARGUMENT')
    await closed
  })
})
