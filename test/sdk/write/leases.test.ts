/** A running client releases its leases, because only then can its deleted and overwritten chunks be collected. */

import { expect } from 'chai'
import type { Env } from '../../../src/ports/env.ts'
import { limits } from '../../../src/model/limits.ts'
import { Leases } from '../../../src/sdk/write/leases.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

/** A reply takes this many event-loop iterations, so that other work can interleave. */
const answerTurns = 10

const { signal } = new AbortController()

describe('writer leases of a client', () => {
  let clock: ManualClock
  let leases: Leases
  let granted: number
  let released: number[]

  beforeEach(() => {
    clock = new ManualClock()
    granted = 0
    released = []
    const call = async (name: string, { id = 0 }: { id?: number }): Promise<unknown> => {
      if (name === 'releaseLease') released.push(id)
      for (let turn = 0; turn < answerTurns; turn++) await Promise.resolve()
      return { id: name === 'grantLease' ? 65_536 * ++granted : id, count: 65_536, ttlMs: 60_000 }
    }
    leases = new Leases({ clock } as unknown as Env, { call } as unknown as MetaCaller)
  })

  afterEach(() => leases.close(0))

  async function pass(seconds: number): Promise<void> {
    clock.advance(seconds * 1000)
    await turn()
  }

  /** Writes something every ten seconds. */
  async function write(seconds: number): Promise<void> {
    for (let passed = 0; passed < seconds; passed += 10) {
      const use = await leases.open(signal)
      use.take()
      use.close(false)
      await pass(10)
    }
  }

  it('are released after ten minutes by a client that writes continuously', async () => {
    await write(1300)
    expect(released).to.deep.equal([65_536, 2 * 65_536])
  })

  it('are fetched before the last one has no ids left, so that no upload waits', async () => {
    let taken = 0
    while (granted < 2) {
      const use = await leases.open(signal)
      for (let i = 0; i < limits.pageChunksMax; i++, taken++) use.take()
      use.close(false)
    }
    expect(taken).to.be.lessThan(65_536 - 10_000)
  })

  it('have the ids for the parity of each page of a long upload', async () => {
    const use = await leases.open(signal)
    for (let page = 0; page < 200; page++) {
      for (let i = 0; i < limits.pageChunksMax; i += 4) {
        expect(use.takeSpare(2)).to.have.length(2)
        for (let member = 0; member < 4; member++) use.take()
      }
      await use.turnPage(signal)
    }
    expect(granted).to.equal(3)
  })

  it('give no id for parity that another upload has reserved', async () => {
    const uses = await Promise.all(Array.from({ length: 65_536 / limits.pageChunksMax }, () => leases.open(signal)))
    expect(uses[0]?.takeSpare(2)).to.equal(undefined)
  })

  it('are kept by an upload that began under them', async () => {
    const long = await leases.open(signal)
    for (let seconds = 0; seconds < 700; seconds += 10) {
      const use = await leases.open(signal)
      use.take()
      use.close(false)
      await long.turnPage(signal)
      await pass(10)
    }
    expect([granted, long.lease]).to.deep.equal([2, 65_536])
    expect(released).to.deep.equal([])
    long.close(false)
    expect(released).to.deep.equal([65_536])
  })

  it('have enough ids, however many large uploads run at once', async () => {
    const uses = await Promise.all(Array.from({ length: 300 }, () => leases.open(signal)))
    const ids = new Set<number>()
    for (let page = 0; page < 4; page++) {
      for (const use of uses) for (let i = 0; i < limits.pageChunksMax; i++) ids.add(use.take())
      await Promise.all(uses.map((use) => use.turnPage(signal)))
    }
    expect(ids.size).to.equal(4 * 300 * limits.pageChunksMax)
    for (const use of uses) use.close(false)
  })

  it('are shared by thousands of concurrent small uploads', async () => {
    const uses = await Promise.all(Array.from({ length: 5000 }, () => leases.open(signal, 1)))
    for (const use of uses) {
      use.take()
      use.close(false)
    }
    expect(granted).to.equal(1)
  })

  it('are not released under an upload that starts as the next lease arrives', async () => {
    for (let turns = 0; turns < 2 * answerTurns; turns++) {
      await write(600)
      // This put triggers the fetch of the next lease. The following put starts while that reply is in flight.
      const before = await leases.open(signal)
      before.close(false)
      for (let turn = 0; turn < turns; turn++) await Promise.resolve()
      const use = await leases.open(signal)
      expect(released, `${turns} turns`).not.to.include(use.lease)
      use.close(true)
      await pass(0)
    }
  })
})
