/** Many concurrent stream puts: each uses memory only for received data, few are read at once, and none deadlocks. */

import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import { BufferPool, type ChunkSource, openBody } from '../../../src/sdk/write/body.ts'
import type { Body } from '../../../src/sdk/api/types.ts'
import { codeOf } from '../../support/outcomes.ts'
import { turns, turnsUntil } from '../../support/turns.ts'
import { storePerTest } from '../fakes/store-per-test.ts'

const chunkBytes = 4 * 1024 * 1024

async function* piecesOf(bytes: Uint8Array, length: number): AsyncGenerator<Uint8Array> {
  // One buffer for all pieces, like a reader that reuses its buffer.
  const lent = new Uint8Array(length)
  for (let at = 0; at < bytes.length; at += length) {
    const piece = bytes.subarray(at, at + length)
    lent.set(piece)
    yield lent.subarray(0, piece.length)
  }
}

describe('the memory of a stream', () => {
  const open = (body: Body, size?: number): ChunkSource =>
    openBody(body, new BufferPool(chunkBytes, 2), chunkBytes, size)

  it('covers only received data, with or without a known size, and none is needed to detect the end', async () => {
    for (const size of [undefined, 5]) {
      const source = open(Readable.from([Buffer.from('hello')]), size)
      const piece = await source.next()
      expect(Buffer.from(piece?.bytes ?? []).toString()).to.equal('hello')
      expect(piece?.bytes.buffer.byteLength).to.be.lessThan(1024)
      expect(await source.next()).to.equal(undefined)
    }
  })

  it('grows with a source that fills buffers, up to whole chunks', async () => {
    const rooms: number[] = []
    let left = 2.5 * chunkBytes
    const fill = async (into: Uint8Array): Promise<number> => {
      rooms.push(into.length)
      const given = Math.min(left, into.length)
      left -= given
      return given
    }
    const source = open({ fill })
    const lengths = []
    for (let piece = await source.next(); piece; piece = await source.next()) lengths.push(piece.bytes.length)
    expect(lengths).to.deep.equal([chunkBytes, chunkBytes, chunkBytes / 2])
    expect(rooms[0]).to.equal(64 * 1024)
    expect(rooms.length).to.be.lessThan(8)
  })

  it('is fully released, however the stream is split', async () => {
    const bytes = randomBytes(chunkBytes + 100_000)
    for (const length of [999, 65_536, 700_001, bytes.length]) {
      const source = open(piecesOf(bytes, length))
      const parts: Uint8Array[] = []
      for (let piece = await source.next(); piece; piece = await source.next()) {
        parts.push(piece.bytes.slice())
        piece.recycle()
      }
      expect(parts.map((part) => part.length)).to.deep.equal([chunkBytes, 100_000])
      expect(Buffer.concat(parts).equals(bytes), `pieces of ${length}`).to.equal(true)
    }
  })
})

describe('hundreds of streams that are put at once', () => {
  const fresh = storePerTest()
  const count = 700

  it('are read in turn, and closed unread when cancelled before that', async () => {
    for (const node of fresh.cluster.storage) node.onPut = () => 'hang'
    const given = new AbortController()
    let read = 0
    const bodies = Array.from({ length: count }, () => {
      const body: Readable = new Readable({
        read: () => {
          read++
          body.push('hello')
          body.push(null)
        },
      })
      return body
    })
    const codes = Promise.all(bodies.map((body, i) => codeOf(fresh.store.put('photos', `${i}`, body, given))))
    await turnsUntil(() => read >= 256)
    await turns(50)
    expect(read).to.equal(256)
    given.abort()
    expect([...new Set(await codes)]).to.deep.equal(['CANCELLED'])
    await turnsUntil(() => bodies.every((body) => body.destroyed))
    expect(read).to.equal(256)
  })

  it('may wait for the last of them', async () => {
    let release: () => void = () => undefined
    const last = new Promise<void>((resolve) => {
      release = resolve
    })
    async function* waiting(): AsyncGenerator<string> {
      yield 'hel'
      await last
      yield 'lo'
    }
    const puts = Array.from({ length: count }, (_, i) => fresh.store.put('photos', `${i}`, waiting()))
    await fresh.store.put('photos', 'last', Readable.from(['hello']))
    release()
    const sizes = (await Promise.all(puts)).map(({ size }) => size)
    expect([...new Set(sizes)]).to.deep.equal([5])
  })
})
