/** Concurrency limits of a storage node, across all its clients. */

import { expect } from 'chai'
import { Semaphore } from '../../../src/base/async/semaphore.ts'
import { emptyBytes } from '../../../src/base/bytes.ts'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { Admission, ArenaStallDetector, SendBudget } from '../../../src/storage/rpc/limits.ts'
import { type ChunkStreamDeps, serveChunkStream } from '../../../src/storage/rpc/chunk-stream.ts'
import { LeasedIds } from '../../../src/storage/rpc/leased-ids.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

const chunkBytes = limits.chunkBytesDefault

/** Of disks that may be written to, whatever the id. */
const takesAll = { checkWritable: () => undefined, ids: new LeasedIds(new ManualClock(), () => undefined) }

/** Serves a stream without backpressure. Returns a function that delivers a client message. */
function serve(
  deps: object,
  sends: (message: holdfast.v1.ChunkReply.$Properties, sent?: () => void) => void,
): (message: holdfast.v1.ChunkRequest) => void {
  let receive: (message: holdfast.v1.ChunkRequest) => void = () => undefined
  const stream = {
    onMessage: (handler: typeof receive) => {
      receive = handler
    },
    onDrain: () => undefined,
    onEnd: () => undefined,
    onClose: () => undefined,
    pause: () => undefined,
    resume: () => undefined,
    send: (message: holdfast.v1.ChunkReply.$Properties, sent?: () => void) => {
      sends(message, sent)
      return true
    },
  }
  serveChunkStream(
    stream as unknown as Duplex<holdfast.v1.ChunkReply.$Properties, holdfast.v1.ChunkRequest>,
    deps as ChunkStreamDeps,
  )
  return receive
}

describe('storage node limits', () => {
  it('rejects an operation over the limit with a retry delay, and accepts the next when one finishes', () => {
    const admission = new Admission()
    let begun = 0
    let refusal: unknown
    while (refusal === undefined && begun < 100_000) {
      try {
        admission.begin()
        begun++
      } catch (error) {
        refusal = error
      }
    }
    expect(begun).to.equal(8192)
    expect(isStoreError(refusal) && refusal.code).to.equal('OVERLOADED')
    expect(isStoreError(refusal) && refusal.details.retryAfterMs).to.be.greaterThan(0)
    admission.operations.giveBack(1)
    admission.begin()
  })

  it('rejects requests beyond the share of one client, and still serves others', () => {
    const admission = new Admission()
    const deps = {
      disks: { openRead: () => new Promise(() => undefined) },
      clock: new ManualClock(),
      admission,
      clients: { failed: () => undefined },
    }
    const codes: (string | undefined)[] = []
    const receive = serve(deps, ({ failure }) => void codes.push(failure?.code))
    const get = { id: 1, disk: 1, offset: 0, length: 0, pageSums: emptyBytes }
    for (let request = 0; request <= limits.streamOperationsMax; request++) {
      receive({ request, get } as holdfast.v1.ChunkRequest)
    }
    expect(codes).to.deep.equal(['OVERLOADED'])
    expect(admission.operations.left).to.be.greaterThan(limits.streamOperationsMax)
  })

  it('frees the disk buffer of a put that it rejects', () => {
    const admission = new Admission()
    while (admission.operations.take(1));
    let taken = 0
    const engine = {
      tryBeginPut: () => {
        taken++
        return { abort: () => taken-- }
      },
    }
    const slot = { engine, number: 1, failed: false, room: new ArenaStallDetector() }
    const deps = {
      disks: { ...takesAll, forPut: () => slot },
      clock: new ManualClock(),
      admission,
      clients: { failed: () => undefined },
    }
    const sent: holdfast.v1.ChunkReply.$Properties[] = []
    const receive = serve(deps, (message) => void sent.push(message))
    const putBegin = { id: 1, length: 10, disk: 1, lease: 1, blockSums: emptyBytes, root: emptyBytes, data: emptyBytes }
    receive({ request: 1, putBegin } as holdfast.v1.ChunkRequest)
    expect(sent.map(({ failure }) => failure?.code)).to.deep.equal(['OVERLOADED'])
    expect(taken).to.equal(0)
  })

  it('considers a disk stuck when no buffer is granted and the holders receive no data, but not while data arrives slowly', () => {
    const room = new ArenaStallDetector()
    const lackedUntil = (endMs: number, movedBytes: number): boolean => {
      let isStuck = false
      for (let ms = endMs - 10_000; ms <= endMs; ms += 100) {
        room.moved(movedBytes)
        isStuck = room.recordShortage(ms)
      }
      return isStuck
    }
    expect(lackedUntil(10_000, 100 * 1024)).to.equal(false)
    expect(lackedUntil(30_000, 0)).to.equal(true)
  })

  it('keeps reporting a full disk as full', async () => {
    const full = new StoreError('NO_SPACE', 'no room above the reserve')
    const engine = { tryBeginPut: () => undefined, beginPut: () => Promise.reject(full) }
    const clock = new ManualClock()
    const slot = { engine, number: 1, room: new ArenaStallDetector() }
    const deps = {
      disks: { ...takesAll, forPut: () => slot },
      clock,
      admission: new Admission(),
      inflight: () => undefined,
      clients: { failed: () => undefined },
    }
    const codes: (string | undefined)[] = []
    const receive = serve(deps, ({ failure }) => void codes.push(failure?.code))
    for (let request = 1; request <= 10; request++) {
      const putBegin = { id: request, length: 10, disk: 1, lease: 1, blockSums: emptyBytes, root: emptyBytes }
      receive({ request, putBegin: { ...putBegin, data: emptyBytes } } as unknown as holdfast.v1.ChunkRequest)
      await turn()
      clock.advance(400)
    }
    expect(codes).to.deep.equal(Array.from({ length: 10 }, () => 'NO_SPACE'))
  })

  it('stops tracking a cancelled put while the disk still writes it, and sends no later reply', async () => {
    const admission = new Admission()
    const written: (() => void)[] = []
    let aborted = 0
    const writer = {
      write: () => undefined,
      commit: () => new Promise((resolve) => written.push(() => resolve({ root: emptyBytes, blockSums: emptyBytes }))),
      abort: () => aborted++,
    }
    const slot = { engine: { tryBeginPut: () => writer }, number: 1, failed: false, room: new ArenaStallDetector() }
    let inflightBytes = 0
    const deps = {
      disks: { ...takesAll, checkContact: () => undefined, forPut: () => slot },
      clock: new ManualClock(),
      admission,
      inflight: (deltaBytes: number) => {
        inflightBytes += deltaBytes
      },
      clients: { put: () => undefined },
    }
    const done: (number | undefined)[] = []
    const receive = serve(deps, ({ putDone }) => void done.push(putDone?.id))
    const put = (id: number): void => {
      const putBegin = { id, length: 10, disk: 1, lease: 1, blockSums: emptyBytes, root: emptyBytes }
      receive({ request: 1, putBegin: { ...putBegin, data: new Uint8Array(10) } } as holdfast.v1.ChunkRequest)
    }
    const free = admission.operations.left
    put(1)
    expect([written.length, admission.operations.left]).to.deep.equal([1, free - 1])
    receive({ request: 1, cancel: {} } as holdfast.v1.ChunkRequest)
    expect([admission.operations.left, inflightBytes, aborted]).to.deep.equal([free, 0, 0])
    put(2)
    for (const answer of written) answer()
    await turn()
    expect(done, 'only the second one, which has the same number').to.deep.equal([2])
    expect([admission.operations.left, inflightBytes, aborted]).to.deep.equal([free, 0, 0])
  })

  it('reads chunks whole while memory is plentiful, otherwise in pieces, and releases all memory', async () => {
    const admission = new Admission()
    const rooms: number[] = []
    const reader = {
      length: chunkBytes,
      offset: 0,
      bytes: chunkBytes,
      root: emptyBytes,
      blockSums: emptyBytes,
      next: (room: number) => {
        rooms.push(room)
        return Promise.resolve(new Uint8Array(limits.frameBytes))
      },
      close: () => undefined,
    }
    const deps = {
      disks: { openRead: () => Promise.resolve({ reader, slot: { reads: new Semaphore(1) } }) },
      clock: new ManualClock(),
      admission,
      clients: { get: () => undefined },
    }
    const takes: (() => void)[] = []
    const receive = serve(deps, (message, sent) => {
      if (message.getData && sent !== undefined) takes.push(sent)
    })
    const whole = chunkBytes / limits.frameBytes
    const get = { id: 1, disk: 1, offset: 0, length: 0, pageSums: emptyBytes }
    receive({ request: 1, get } as holdfast.v1.ChunkRequest)
    for (let turns = 0; turns < 10 && takes.length < whole; turns++) await turn()
    expect(rooms[0]).to.equal(chunkBytes)
    const others = admission.sending.take(64 << 20, false)
    expect([others, admission.sending.isPlenty]).to.deep.equal([undefined, false])
    receive({ request: 2, get } as holdfast.v1.ChunkRequest)
    for (let turns = 0; turns < 10 && takes.length < 2 * whole; turns++) await turn()
    expect(rooms.slice(whole)).to.deep.equal(Array.from({ length: whole }, () => limits.frameBytes))
    for (const taken of takes) taken()
    admission.sending.giveBack(64 << 20)
    expect(admission.sending.take(128 << 20, false), 'all of it is there again').to.equal(undefined)
  })

  it('grants memory for outgoing bytes in request order', async () => {
    const room = new SendBudget()
    expect(room.take(108 << 20, false)).to.equal(undefined)
    const order: string[] = []
    const large = room.take(88 << 20, false)?.then(() => order.push('large'))
    const small = room.take(10 << 20, false)?.then(() => order.push('small'))
    expect(room.isContended, 'the small one does not overtake').to.equal(true)
    room.giveBack(108 << 20)
    await Promise.all([large, small])
    expect(order).to.deep.equal(['large', 'small'])
    expect(room.isContended).to.equal(false)
    expect(room.take(31 << 20, false), 'what was given out is counted').to.not.equal(undefined)
  })

  it('considers a disk stuck when no buffer was granted for two seconds, but not when it is busy or the request is old', () => {
    const watch = new ArenaStallDetector()
    for (let nowMs = 0; nowMs < 2000; nowMs += 500) expect(watch.recordShortage(nowMs)).to.equal(false)
    expect(watch.recordShortage(2000)).to.equal(true)
    watch.recordAdmission()
    expect(watch.recordShortage(2100), 'it moves').to.equal(false)
    expect(watch.recordShortage(4000)).to.equal(false)
    expect(watch.recordShortage(60_000), 'another lack').to.equal(false)
  })
})
