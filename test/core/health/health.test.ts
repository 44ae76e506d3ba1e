/** Node health: the transitions between up, suspected and down. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type HealthEvent, HealthWatch } from '../../../src/core/health/health.ts'

const times = { suspectMs: 3000, downMs: 10_000 }
const node = 'a'

function attached(): HealthWatch {
  const watch = new HealthWatch(times)
  watch.feed({ kind: 'attached', node }, 0)
  return watch
}

describe('health', () => {
  it('extends both limits by the allowance for slow hosts, and shortens them again', () => {
    const watch = attached()
    watch.allow(8000)
    expect(watch.feed({ kind: 'time' }, 10_999)).to.deep.equal([])
    watch.feed({ kind: 'time' }, 12_000)
    expect(watch.health(node)).to.equal('suspected')
    watch.allow(0)
    expect(watch.feed({ kind: 'time' }, 12_001).map((verdict) => verdict.kind)).to.deep.equal(['down'])
  })

  it('suspects a silent node after suspectMs and marks it down after downMs', () => {
    const watch = attached()
    expect(watch.nextMs()).to.equal(3000)
    expect(watch.feed({ kind: 'time' }, 2999)).to.deep.equal([])
    expect(watch.feed({ kind: 'time' }, 3000).map((verdict) => verdict.kind)).to.deep.equal(['suspected', 'probe'])
    watch.feed({ kind: 'probed', node, outcome: 'silent' }, 3500)
    expect(watch.feed({ kind: 'time' }, 9999).map((verdict) => verdict.kind)).to.deep.equal(['probe'])
    expect(watch.feed({ kind: 'time' }, 10_000).map((verdict) => verdict.kind)).to.deep.equal(['down'])
    expect(watch.nextMs()).to.equal(undefined)
  })

  it('suspects a silent node sooner if a writer avoids it, until its next heartbeat', () => {
    const watch = new HealthWatch({ ...times, heartbeatMs: 500 })
    watch.feed({ kind: 'attached', node }, 0)
    watch.feed({ kind: 'avoided', node }, 100)
    expect(watch.nextMs()).to.equal(1800)
    watch.feed({ kind: 'heard', node }, 1500)
    expect(watch.nextMs()).to.equal(4500)
  })

  it('suspects no node for missed probes if most nodes miss them', () => {
    const watch = new HealthWatch(times)
    const nodes = ['a', 'b', 'c']
    for (const id of nodes) watch.feed({ kind: 'attached', node: id }, 0)
    const miss = (...ids: string[]): string[] => {
      for (const id of [...ids, ...ids, ...ids]) watch.feed({ kind: 'probed', node: id, outcome: 'silent' }, 100)
      return nodes.filter((id) => watch.health(id) !== 'up')
    }
    expect(miss('a')).to.deep.equal(['a'])
    expect(miss('a', 'b')).to.deep.equal([])
  })

  it('does not count a pause of the monitor itself as silence', () => {
    const watch = attached()
    watch.feed({ kind: 'overslept' }, 60_000)
    expect(watch.feed({ kind: 'time' }, 60_000)).to.deep.equal([])
    expect(watch.nextMs()).to.equal(63_000)
  })

  it('waits for the configured number of refused connections', () => {
    const watch = new HealthWatch({ suspectMs: 3000, downMs: 10_000, refusalsDown: 1 })
    watch.feed({ kind: 'attached', node }, 0)
    watch.feed({ kind: 'lost', node, orderly: false }, 100)
    watch.feed({ kind: 'probed', node, outcome: 'refused' }, 100)
    expect(watch.health(node)).to.equal('down')
  })

  it('marks a node down within a second when its stream breaks and its port is closed', () => {
    const watch = attached()
    expect(watch.feed({ kind: 'lost', node, orderly: false }, 100).map((verdict) => verdict.kind)).to.deep.equal([
      'suspected',
      'probe',
    ])
    let nowMs = 100
    for (let i = 0; i < 2; i++) {
      expect(watch.feed({ kind: 'probed', node, outcome: 'refused' }, nowMs)).to.deep.equal([])
      nowMs = watch.nextMs() ?? 0
      expect(watch.feed({ kind: 'time' }, nowMs)).to.deep.equal([{ kind: 'probe', node }])
    }
    expect(
      watch.feed({ kind: 'probed', node, outcome: 'refused' }, nowMs).map((verdict) => verdict.kind),
    ).to.deep.equal(['down'])
    expect(nowMs).to.be.below(1100)
  })

  it('marks a node that died with the previous leader down within a second, but not one that only reconnects late', () => {
    for (const outcome of ['refused', 'alive', 'silent'] as const) {
      const watch = new HealthWatch(times)
      watch.feed({ kind: 'known', node, health: 'up', dial: true }, 0)
      let nowMs = 0
      while (watch.health(node) !== 'down' && nowMs < 1000) {
        nowMs = watch.nextMs() ?? 0
        const [probe] = watch.feed({ kind: 'time' }, nowMs)
        if (probe?.kind === 'probe') watch.feed({ kind: 'probed', node, outcome }, nowMs)
      }
      expect([nowMs, watch.health(node)]).to.deep.equal(outcome === 'refused' ? [800, 'down'] : [3000, 'suspected'])
    }
  })

  it('keeps a node that answers probes suspected until its silence is too long', () => {
    const watch = attached()
    watch.feed({ kind: 'lost', node, orderly: false }, 0)
    let nowMs = 0
    while (nowMs < 10_000) {
      watch.feed({ kind: 'probed', node, outcome: nowMs % 2 === 0 ? 'alive' : 'refused' }, nowMs)
      expect(watch.health(node)).to.equal('suspected')
      nowMs = watch.nextMs() ?? 0
      watch.feed({ kind: 'time' }, nowMs)
    }
    expect(watch.health(node)).to.equal('down')
  })

  it('waits when a node is suspected again while an earlier probe is in flight', () => {
    const watch = attached()
    watch.feed({ kind: 'lost', node, orderly: false }, 100)
    watch.feed({ kind: 'attached', node }, 200)
    watch.feed({ kind: 'lost', node, orderly: false }, 300)
    expect(watch.feed({ kind: 'time' }, 300)).to.deep.equal([])
    expect(watch.nextMs()).to.be.above(300)
  })

  it('acts at every deadline that it returns, even with fractional heartbeat times', () => {
    for (let i = 1; i <= 2000; i++) {
      const watch = new HealthWatch(times)
      watch.feed({ kind: 'attached', node }, i * 1234.567_891)
      for (let step = 0; step < 2; step++) {
        const dueMs = watch.nextMs() ?? Number.NaN
        expect(watch.feed({ kind: 'time' }, dueMs)).to.have.length.above(0)
        watch.feed({ kind: 'probed', node, outcome: 'silent' }, dueMs + 20_000)
      }
    }
  })

  it('does not probe a node that said goodbye', () => {
    const watch = attached()
    const verdicts = watch.feed({ kind: 'lost', node, orderly: true }, 0)
    expect(verdicts.map((verdict) => verdict.kind)).to.deep.equal(['suspected'])
    expect(watch.nextMs()).to.equal(10_000)
  })

  it('marks a suspected node up on a heartbeat, but a down node only on registration', () => {
    const watch = attached()
    watch.feed({ kind: 'time' }, 3000)
    expect(watch.feed({ kind: 'heard', node }, 3100).map((verdict) => verdict.kind)).to.deep.equal(['up'])
    watch.feed({ kind: 'time' }, 13_100)
    expect(watch.health(node)).to.equal('down')
    expect(watch.feed({ kind: 'heard', node }, 13_200)).to.deep.equal([])
    expect(watch.feed({ kind: 'attached', node }, 13_300).map((verdict) => verdict.kind)).to.deep.equal(['up'])
  })

  it('always has a next deadline while a node is not down, and never runs two probes at once', async () => {
    const event = fc.oneof(
      fc.constantFrom<HealthEvent>(
        { kind: 'attached', node },
        { kind: 'heard', node },
        { kind: 'lost', node, orderly: false },
        { kind: 'lost', node, orderly: true },
        { kind: 'time' },
      ),
      fc.constantFrom('alive' as const, 'refused' as const, 'silent' as const),
    )
    await fc.assert(
      fc.property(fc.array(fc.tuple(event, fc.nat(4000))), (steps) => {
        const watch = new HealthWatch(times)
        watch.feed({ kind: 'known', node, health: 'up', dial: true }, 0)
        let nowMs = 0
        let probing = false
        for (const [step, delayMs] of steps) {
          nowMs += delayMs
          if (typeof step === 'string' && !probing) continue
          const fed: HealthEvent = typeof step === 'string' ? { kind: 'probed', node, outcome: step } : step
          if (fed.kind === 'probed') probing = false
          for (const verdict of watch.feed(fed, nowMs)) {
            if (verdict.kind !== 'probe') continue
            expect(probing).to.equal(false)
            probing = true
          }
          if (watch.health(node) !== 'down') expect(watch.nextMs()).to.be.a('number')
        }
      }),
    )
  })
})

describe('health of a node that clients cannot reach', () => {
  const kinds = (verdicts: readonly { readonly kind: string }[]): string[] => verdicts.map(({ kind }) => kind)

  /** Answers every probe with `outcome` and keeps sending heartbeats until the node reaches `health`. */
  function until(watch: HealthWatch, fromMs: number, outcome: 'alive' | 'refused', health: string): number {
    let nowMs = fromMs
    for (let probes = 0; watch.health(node) !== health; probes++) {
      expect(probes).to.be.below(10)
      watch.feed({ kind: 'probed', node, outcome }, nowMs)
      nowMs = Math.max(nowMs, Math.min(watch.nextMs() ?? nowMs, nowMs + 1000))
      watch.feed({ kind: 'heard', node }, nowMs)
      watch.feed({ kind: 'time' }, nowMs)
    }
    return nowMs
  }

  it('is suspected after three failed probes despite heartbeats, but never marked down for it', () => {
    const watch = attached()
    expect(kinds(watch.feed({ kind: 'accused', node }, 100))).to.deep.equal(['probe'])
    expect(watch.feed({ kind: 'accused', node }, 100)).to.deep.equal([])
    let nowMs = until(watch, 100, 'refused', 'suspected')
    for (let i = 0; i < 100; i++) {
      watch.feed({ kind: 'heard', node }, nowMs)
      watch.feed({ kind: 'probed', node, outcome: 'refused' }, nowMs)
      expect(watch.health(node)).to.equal('suspected')
      nowMs += 1000
      watch.feed({ kind: 'time' }, nowMs)
    }
    until(watch, nowMs, 'alive', 'up')
  })

  it('stays up when it answers, and is not probed again at once', () => {
    const watch = attached()
    watch.feed({ kind: 'accused', node }, 100)
    expect(watch.feed({ kind: 'probed', node, outcome: 'alive' }, 110)).to.deep.equal([])
    expect(watch.feed({ kind: 'accused', node }, 120)).to.deep.equal([])
    expect(kinds(watch.feed({ kind: 'accused', node }, 1200))).to.deep.equal(['probe'])
    expect(watch.health(node)).to.equal('up')
  })

  it('is down at once when it is suspected and its stream breaks, too', () => {
    const watch = attached()
    watch.feed({ kind: 'accused', node }, 0)
    let nowMs = until(watch, 0, 'refused', 'suspected')
    watch.feed({ kind: 'lost', node, orderly: false }, nowMs)
    const brokeMs = nowMs
    while (watch.health(node) !== 'down') {
      watch.feed({ kind: 'probed', node, outcome: 'refused' }, nowMs)
      nowMs = watch.nextMs() ?? nowMs
      watch.feed({ kind: 'time' }, nowMs)
    }
    expect(nowMs - brokeMs).to.be.below(1100)
  })
})
