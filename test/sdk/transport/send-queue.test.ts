/** The send queue of a stream whose link does not take more bytes. */

import { expect } from 'chai'
import { answerMs, type PutAnnounced, SendQueue } from '../../../src/sdk/transport/send-queue.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('the timeout of a put', () => {
  it('does not begin with a report while its frames wait for a slow link', () => {
    const [clock, late] = [new ManualClock(), [] as number[]]
    let isWritable = false
    const queue = new SendQueue(
      clock,
      () => isWritable,
      () => 0,
      (request) => late.push(request),
    )
    const pass = (ms: number): void => {
      for (let passedMs = 0; passedMs < ms; passedMs += 50) clock.advance(50)
    }
    queue.push(1, {} as PutAnnounced, new Uint8Array(1 << 20))
    queue.progressed(1)
    pass(2 * answerMs)
    expect(late).to.eql([])
    isWritable = true
    queue.drained()
    pass(2 * answerMs)
    expect(late).to.eql([1])
  })
})
