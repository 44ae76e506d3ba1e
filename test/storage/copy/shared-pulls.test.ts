/** Reads of small chunks that share a stream. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { SharedPulls } from '../../../src/storage/copy/shared-pulls.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

class FakeStream {
  isDestroyed = false
  receive!: (reply: object) => void
  close!: (error: StoreError) => void
  readonly send = (): boolean => true
  readonly destroy = (): void => void (this.isDestroyed = true)
  readonly onMessage = (handler: FakeStream['receive']): void => void (this.receive = handler)
  readonly onClose = (handler: FakeStream['close']): void => void (this.close = handler)
  readonly traffic = (): object => ({ receivedBytes: 0 })

  data(request: number, text: string): void {
    this.receive({ request, getData: { data: Buffer.from(text) } })
  }
}

function setUp() {
  const streams: FakeStream[] = []
  const clock = new ManualClock()
  const pulls = new SharedPulls({ clock, net: { open: () => streams[streams.push(new FakeStream()) - 1] } as never })
  const place = { address: '127.0.0.1:7000', source: { disk: 1, node: 's1', addresses: [] } }
  const read = (chunk: number, { signal } = new AbortController()): Promise<string> =>
    pulls.read({ chunk, length: 2, root: new Uint8Array(8) }, place, signal).then(
      (pieces) => Buffer.concat(pieces).toString(),
      (error: unknown) => (error as StoreError).code,
    )
  return { streams, clock, read }
}

describe('shared pulls', () => {
  it('use one stream, fail one by one, and close the stream when it is idle', async () => {
    const { streams, clock, read } = setUp()
    const reads = Promise.all([1, 2, 3, 4, 5].map((chunk) => read(chunk)))
    const stream = streams[0]!
    stream.data(1, 'a')
    stream.receive({ request: 3, failure: { code: 'NOT_FOUND', message: '' } })
    stream.data(4, 'too long')
    stream.receive({ request: 5, getBegin: { length: 1 } })
    stream.data(2, 'cd')
    stream.data(1, 'b')
    expect(await reads).to.eql(['ab', 'cd', 'NOT_FOUND', 'CORRUPT', 'CORRUPT'])
    expect(streams.map(({ isDestroyed }) => isDestroyed)).to.eql([false])
    for (let seconds = 0; seconds < 6; seconds++) clock.advance(1000)
    expect(stream.isDestroyed).to.equal(true)
  })

  it('finish beside one that missed its deadline', async () => {
    const { streams, read } = setUp()
    const deadline = new AbortController()
    const reads = Promise.all([read(1, deadline), read(2)])
    deadline.abort()
    expect(streams[0]?.isDestroyed).to.equal(false)
    streams[0]?.data(2, 'ab')
    expect(await reads).to.eql(['TIMEOUT', 'ab'])
    expect(streams[0]?.isDestroyed).to.equal(true)
  })

  it('are repeated on a new stream if they joined one that broke', async () => {
    const { streams, read } = setUp()
    const reads = Promise.all([read(1), read(2)])
    streams[0]?.close(new StoreError('UNAVAILABLE', 'reset'))
    await turn()
    streams[1]?.data(1, 'ab')
    expect(await reads).to.eql(['UNAVAILABLE', 'ab'])
  })
})
