/** Sending a piece of several frames. Its buffer and budget are held exactly as long as a frame may be read. */

import { expect } from 'chai'
import { Semaphore } from '../../../src/base/async/semaphore.ts'
import { emptyBytes } from '../../../src/base/bytes.ts'
import { limits } from '../../../src/model/limits.ts'
import { Admission } from '../../../src/storage/rpc/limits.ts'
import type { Get } from '../../../src/storage/rpc/operations.ts'
import { type GetsHost, StreamGets } from '../../../src/storage/rpc/stream-gets.ts'
import { pieceMemory } from '../../../src/wire/byte-pool.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

const { frameBytes } = limits
const bytes = 3 * frameBytes + 100
const take = (): Uint8Array => pieceMemory.takeAligned(bytes, (size) => new Uint8Array(size))

/** One get of one piece, on a stream that is full after each second frame until the test drains it. */
async function served(endsAt?: 'read' | 'announced') {
  const piece = take()
  for (let frame = 0; frame < 4; frame++) piece.fill(frame, frame * frameBytes)
  const admission = new Admission()
  const room = { held: 0 }
  const [takeRoom, giveRoom] = [
    admission.sending.take.bind(admission.sending),
    admission.sending.giveBack.bind(admission.sending),
  ]
  admission.sending.take = (count, isShort) => {
    room.held += count
    return takeRoom(count, isShort)
  }
  admission.sending.giveBack = (count) => {
    room.held -= count
    giveRoom(count)
  }
  const frames: { readonly data: Uint8Array; readonly sent: () => void }[] = []
  const stream = { isFull: false, drain: (): void => undefined, finished: false }
  const end = (): void => {
    get.over = true
    gets.release()
  }
  const next = (): Promise<Uint8Array> => {
    const read = Promise.resolve(piece)
    // Between the event-loop iteration that receives the piece and the one that sends it.
    if (endsAt === 'read') read.then(() => undefined).then(end, end)
    return read
  }
  const reader = { bytes, next, close: () => undefined }
  const host = {
    disks: { openRead: () => Promise.resolve({ reader, slot: { reads: new Semaphore(1) } }) },
    admission,
    clients: { get: () => undefined },
    clock: new ManualClock(),
    progress: () => 0,
    writable: () =>
      stream.isFull
        ? new Promise<void>((resolve) => {
            stream.drain = () => {
              stream.isFull = false
              resolve()
            }
          })
        : undefined,
    send: ({ getData }: { getData?: { data: Uint8Array } }, sent: () => void) => {
      if (getData !== undefined) stream.isFull = frames.push({ data: getData.data, sent }) % 2 === 0
      else if (endsAt === 'announced') end()
    },
    finish: () => {
      stream.finished = true
    },
  }
  const get = {
    message: { id: 1, disk: 1, offset: 0, length: 0, pageSums: emptyBytes },
    askedMs: 0,
    room: 0,
    over: false,
  } as Get
  const gets = new StreamGets(host as unknown as GetsHost)
  gets.start(1, get)
  await turn()
  return { get, frames, stream, state: () => ({ room: room.held, isFree: take().buffer === piece.buffer }) }
}

describe('a piece of several frames', () => {
  it('is sent as the stream drains, and released with its last frame', async () => {
    const { frames, stream, state } = await served()
    for (const { sent } of frames) sent()
    expect([frames.length, state()]).to.deep.equal([2, { room: bytes, isFree: false }])
    stream.drain()
    await turn()
    expect(frames.map(({ data }) => [data[0], data.length])).to.deep.equal([
      [0, frameBytes],
      [1, frameBytes],
      [2, frameBytes],
      [3, 100],
    ])
    frames[2]?.sent()
    expect([stream.finished, state()]).to.deep.equal([true, { room: bytes, isFree: false }])
    frames[3]?.sent()
    expect(state()).to.deep.equal({ room: 0, isFree: true })
  })

  for (const endsAt of ['read', 'announced'] as const) {
    it(`leaks no memory budget when the stream ends just as it is ${endsAt}`, async () => {
      const { frames, state } = await served(endsAt)
      expect([frames.length, state().room]).to.deep.equal([0, 0])
    })
  }

  it('stops being sent after a cancel, and is kept until the sent frames are consumed', async () => {
    const { get, frames, stream, state } = await served()
    get.over = true
    frames[0]?.sent()
    stream.drain()
    await turn()
    expect([frames.length, state()]).to.deep.equal([2, { room: bytes, isFree: false }])
    frames[1]?.sent()
    expect(state()).to.deep.equal({ room: 0, isFree: true })
  })
})
