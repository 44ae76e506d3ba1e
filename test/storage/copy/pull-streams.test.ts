/** The pool of pull streams: limited in size and idle time, with no interference between pulls. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { PullStreams } from '../../../src/storage/copy/pull-streams.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

class FakeStream {
  readonly sent: number[] = []
  destroyed = false
  receive: (reply: unknown) => void = () => undefined
  close: (error?: StoreError) => void = () => undefined

  send(message: { request: number }): boolean {
    this.sent.push(message.request)
    return true
  }

  destroy(): void {
    this.destroyed = true
  }

  onMessage(handler: (reply: unknown) => void): void {
    this.receive = handler
  }

  onClose(handler: (error?: StoreError) => void): void {
    this.close = handler
  }
}

describe('pull streams', () => {
  const clock = new ManualClock()
  const opened: FakeStream[] = []
  const net = {
    open: () => {
      const stream = new FakeStream()
      opened.push(stream)
      return stream
    },
  }
  let streams: PullStreams
  const got: string[] = []
  const events = (name: string) => ({
    message: (reply: { request: number }) => void got.push(`${name} ${reply.request}`),
    closed: () => void got.push(`${name} closed`),
  })

  beforeEach(() => {
    opened.length = 0
    got.length = 0
    streams = new PullStreams({ clock, net } as never)
  })

  it('are reused by one pull at a time, which sees no replies to earlier requests', () => {
    const one = streams.take('a:1')
    one.get(1, { disk: 1 }, events('first'))
    const two = streams.take('a:1')
    expect(opened).length(2)
    opened[0]?.receive({ request: 1 })
    streams.giveBack(one)
    expect(streams.take('b:1')).not.equal(one)
    expect(streams.take('a:1')).equal(one)
    one.get(2, { disk: 1 }, events('second'))
    expect(one.mayBeStale).equal(true)
    opened[0]?.receive({ request: 1 })
    opened[0]?.receive({ request: 2 })
    expect(one.mayBeStale).equal(false)
    expect(got).deep.equal(['first 1', 'second 2'])
    two.get(3, { disk: 1 }, events('other'))
    opened[0]?.close(new StoreError('UNAVAILABLE', 'gone'))
    expect(got.slice(2)).deep.equal(['second closed'])
  })

  it('are closed when idle, when there are too many, and at shutdown', () => {
    const rest = (address: string): void => streams.giveBack(streams.take(address))
    rest('a:1')
    clock.advance(9000)
    rest('a:1')
    clock.advance(9000)
    expect(opened.map(({ destroyed }) => destroyed)).deep.equal([false])
    clock.advance(2000)
    expect(opened.map(({ destroyed }) => destroyed)).deep.equal([true])
    for (let i = 0; i < 100; i++) rest(`b:${i}`)
    expect(opened.filter(({ destroyed }) => !destroyed)).length(64)
    const busy = streams.take('c:1')
    streams.close()
    expect(opened.filter(({ destroyed }) => !destroyed)).length(1)
    streams.giveBack(busy)
    expect(opened.every(({ destroyed }) => destroyed)).equal(true)
  })

  it('are forgotten when the source closes them', () => {
    const one = streams.take('a:1')
    streams.giveBack(one)
    opened[0]?.close()
    expect(streams.take('a:1')).not.equal(one)
  })
})
