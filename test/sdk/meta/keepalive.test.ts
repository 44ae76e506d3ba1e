/** The keepalive distinguishes a hung meta node from a slow one. */

import { expect } from 'chai'
import { Keepalive } from '../../../src/sdk/meta/keepalive.ts'
import type { Traffic } from '../../../src/ports/net.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

interface Rig {
  readonly clock: ManualClock
  readonly pulse: Keepalive
  waiting: boolean
  asked: number
  silentMs: number | undefined
  traffic: Traffic
}

const still: Traffic = { receivedBytes: 0, queuedBytes: 0 }

/** A link whose first answer came after `firstMs`, with a call that waits from then on. */
function rig(firstMs: number | undefined): Rig {
  const clock = new ManualClock()
  const out = { clock, waiting: true, asked: 0, silentMs: undefined as number | undefined, traffic: still }
  const pulse = new Keepalive(clock, {
    isWaiting: () => out.waiting,
    ask: () => {
      out.asked++
    },
    onSilent: (silentMs) => {
      out.silentMs = silentMs
    },
    traffic: () => out.traffic,
  })
  if (firstMs !== undefined) {
    clock.advance(firstMs)
    pulse.onReply()
  }
  pulse.start()
  return Object.assign(out, { pulse })
}

/** Time passes in small steps. */
function pass(one: Rig, byMs: number): void {
  for (let passedMs = 0; passedMs < byMs; passedMs += 10) one.clock.advance(10)
}

describe('keepalive of a meta link', () => {
  it('pings after 200 ms of silence and abandons the node 200 ms later', () => {
    const one = rig(5)
    one.clock.advance(199)
    expect(one.asked).equal(0)
    one.clock.advance(1)
    expect([one.asked, one.silentMs]).deep.equal([1, undefined])
    one.clock.advance(199)
    expect(one.silentMs).equal(undefined)
    one.clock.advance(1)
    expect([one.asked, one.silentMs]).deep.equal([1, 400])
  })

  it('keeps a node that answers the ping but not the call', () => {
    const one = rig(5)
    for (let round = 1; round <= 20; round++) {
      one.clock.advance(200)
      expect(one.asked).equal(round)
      one.pulse.onReply()
    }
    expect(one.silentMs).equal(undefined)
  })

  it('treats bytes of a partial message as a sign of life', () => {
    const one = rig(5)
    for (let round = 1; round <= 100; round++) {
      one.clock.advance(50)
      one.traffic = { receivedBytes: round * 1000, queuedBytes: 0 }
    }
    expect(one.silentMs).equal(undefined)
    pass(one, 600)
    expect(one.silentMs).be.within(400, 600)
  })

  it('allows time for queued data to be sent, and then time for the reply', () => {
    const one = rig(5)
    one.traffic = { receivedBytes: 0, queuedBytes: 1024 * 1024 }
    pass(one, 5_000)
    expect(one.silentMs).equal(undefined)
    one.traffic = still
    pass(one, 390)
    expect(one.silentMs).equal(undefined)
    pass(one, 400)
    expect(one.silentMs).be.within(400, 800)
    // A link that accepts no bytes at all is abandoned.
    const stuck = rig(5)
    stuck.traffic = { receivedBytes: 0, queuedBytes: 64 * 1024 }
    pass(stuck, 2_000)
    expect(stuck.silentMs).be.within(900, 1_200)
  })

  it('waits longer for a distant node, and for one that has never answered', () => {
    const far = rig(300)
    far.clock.advance(599)
    expect(far.asked).equal(0)
    far.clock.advance(1)
    far.clock.advance(600)
    expect(far.silentMs).equal(1200)
    const fresh = rig(undefined)
    fresh.clock.advance(999)
    expect(fresh.asked).equal(0)
    fresh.clock.advance(1)
    fresh.clock.advance(1000)
    expect(fresh.silentMs).equal(2000)
  })

  it('is silent while no call waits and after it was stopped, and restarts with the next call', () => {
    const idle = rig(5)
    idle.waiting = false
    idle.clock.advance(5_000)
    expect([idle.asked, idle.silentMs]).deep.equal([0, undefined])
    idle.waiting = true
    idle.pulse.start()
    idle.clock.advance(200)
    expect([idle.asked, idle.silentMs]).deep.equal([1, undefined])
    idle.pulse.stop()
    idle.clock.advance(5_000)
    expect([idle.asked, idle.silentMs]).deep.equal([1, undefined])
  })

  it('does not mistake a pause of its own process for silence', () => {
    const frozen = rig(5)
    frozen.clock.advance(60_000)
    expect([frozen.asked, frozen.silentMs]).deep.equal([0, undefined])
    frozen.clock.advance(200)
    expect([frozen.asked, frozen.silentMs]).deep.equal([1, undefined])
  })
})
