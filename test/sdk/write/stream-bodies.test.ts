/** Streams that fail or are consumed before a put reads them, and streams that are passed twice. */

import { mkdtemp, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { ReadableStream } from 'node:stream/web'
import { expect } from 'chai'
import type { Body } from '../../../src/sdk/api/types.ts'
import { storePerTest } from '../fakes/store-per-test.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('a stream that is given to a put', () => {
  const fresh = storePerTest()

  const stored = async (): Promise<string> => (await fresh.store.get('photos', 'cat')).text()

  it('may fail before it is read: the put rejects, and the process survives', async () => {
    const body = new Readable({ read: () => undefined })
    fresh.cluster.meta.before = ({ grantLease }) => {
      if (grantLease) body.destroy(new Error('no such file'))
      return undefined
    }
    const failure: unknown = await fresh.store.put('photos', 'cat', body).catch((error: unknown) => error)
    expect(String(failure)).to.include('no such file')
  })

  it('is stored whole when others listen to its data', async () => {
    for (const listensFirst of [true, false]) {
      await fresh.reopen()
      const body = Readable.from([Buffer.from('me'), Buffer.from('ow')], { objectMode: false })
      let heard = ''
      const listen = (): unknown => body.on('data', (piece: Buffer) => (heard += piece.toString()))
      if (listensFirst) listen()
      const putting = fresh.store.put('photos', 'cat', body)
      if (!listensFirst) listen()
      await putting
      expect([await stored(), heard]).to.deep.equal(['meow', 'meow'])
    }
  })

  it('is refused when it was already read, so that an object is not replaced by an empty one', async () => {
    async function* pieces(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('meow')
    }
    const read = Readable.from([Buffer.from('meow')])
    await read.toArray()
    const web = new ReadableStream<Uint8Array>({
      start: (controller) => {
        controller.enqueue(Buffer.from('meow'))
        controller.close()
      },
    })
    const given: Body[] = [pieces(), Readable.from([Buffer.from('meow')]), web]
    for (const body of given) {
      await fresh.store.put('photos', 'cat', body)
      expect(await codeOf(fresh.store.put('photos', 'cat', body))).to.equal('INVALID_ARGUMENT')
      expect(await stored()).to.equal('meow')
    }
    expect(await codeOf(fresh.store.put('photos', 'cat', read))).to.equal('INVALID_ARGUMENT')
    const tagged = pieces()
    await fresh.store.contentTag(tagged)
    expect(await codeOf(fresh.store.put('photos', 'cat', tagged))).to.equal('INVALID_ARGUMENT')
    expect(await stored()).to.equal('meow')
  })

  it('may be the web stream of an open file', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-body-'))
    try {
      const path = join(directory, 'cat')
      await writeFile(path, 'meow'.repeat(100_000))
      const file = await open(path)
      await fresh.store.put('photos', 'cat', file.readableWebStream() as ReadableStream<ArrayBuffer>)
      await file.close()
      expect((await stored()) === 'meow'.repeat(100_000)).to.equal(true)
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('may be a list, which is read as often as it is given', async () => {
    const list = [Buffer.from('me'), Buffer.from('ow')]
    await fresh.store.put('photos', 'dog', list)
    await fresh.store.put('photos', 'cat', list)
    expect(await stored()).to.equal('meow')
  })
})
