/** One live drill at a time, its record and the notices (docs/operating/drills.md, "Safety"). */

import { expect } from 'chai'
import { type DrillCommand, executeDrillCommand, readLatestDrills } from '../../../src/core/meta/drills/execute.ts'
import { decodeCommand } from '../../../src/core/meta/schema/commands.ts'
import type { Transaction } from '../../../src/core/meta/view.ts'
import { DrillLease } from '../../../src/meta/drills/lease.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

const dayMs = 86_400_000

function cluster(count = 3, version = 5) {
  const clock = new ManualClock()
  const raft = { term: 1 }
  const stored = new Map<unknown, unknown>()
  const records = {
    cluster: () => ({ version }),
    get: (key: unknown) => stored.get(key),
    put: (key: unknown, _schema: unknown, value: unknown) => void stored.set(key, value),
  }
  const machines = Array.from({ length: count }, () => ({ joinedMs: clock.wallMs(), member: { state: 'member' } }))
  const propose = async (bytes: Uint8Array): Promise<unknown> => {
    executeDrillCommand(records as unknown as Transaction, decodeCommand(bytes) as DrillCommand)
    return { ok: true }
  }
  const lease = new DrillLease({
    env: { clock },
    control: { current: {} },
    machine: { cluster: () => ({ version, incarnation: 1 }), points: { records, machines: () => machines } },
    replicator: { status: () => raft, refusesGrowth: () => false, clusterIncarnation: () => 1, propose },
  } as never)
  const begin = (id: string): Promise<string> =>
    lease.begin(id, 'pause-node').then(
      () => 'begun',
      (error: Error) => error.message,
    )
  const latest = () => readLatestDrills(records as unknown as Transaction).map(({ id, passed }) => [id, passed])
  return { clock, raft, lease, begin, latest, notices: () => lease.notices().map(({ code }) => code) }
}

describe('the lease of a live drill', () => {
  it('admits one drill, and the next when the first has been silent for 30 s', async () => {
    const { clock, lease, begin, notices } = cluster()
    expect([await begin('one'), await begin('one')]).to.eql(['begun', 'begun'])
    clock.advance(29_000)
    lease.renew('one')
    clock.advance(29_000)
    clock.wallOffsetMs = dayMs
    expect(await begin('two')).to.include('only one can run at a time')
    expect(notices()).to.eql(['DRILL_RUNNING'])
    clock.advance(1000)
    expect(await begin('two')).to.equal('begun')
    expect(() => lease.renew('one')).to.throw('has ended the drill')
    await lease.end('one', 'passed')
    expect(lease.record).to.deep.include({ last: undefined, abortedIds: ['one'] })
  })

  it('starts again in a new term', async () => {
    const { clock, raft, begin, notices } = cluster()
    await begin('one')
    clock.advance(60_000)
    raft.term++
    expect(notices()).to.eql(['DRILL_RUNNING'])
    clock.advance(30_000)
    expect(notices()).to.eql([])
  })

  it('reports 90 days without a drill that ran to its end', async () => {
    const { clock, lease, begin, notices } = cluster()
    for (const round of ['first', 'second']) {
      clock.advance(90 * dayMs - 1)
      expect(notices()).to.eql([])
      clock.advance(1)
      await begin(`aborted ${round}`)
      await lease.end(`aborted ${round}`, 'aborted')
      expect(notices()).to.eql(['DRILL_OVERDUE'])
      await begin(round)
      await lease.end(round, 'passed')
    }
  })

  it('remembers the last result of each scenario, from version 6', async () => {
    const [old, present] = [cluster(3, 5), cluster(3, 6)]
    for (const { lease } of [old, present]) {
      for (const [id, scenario, result] of [
        ['one', 'lose-machine', 'passed'],
        ['two', 'wrong-delete', 'passed'],
        ['three', 'lose-machine', 'failed'],
        ['four', 'wrong-delete', 'aborted'],
      ] as const) {
        await lease.begin(id, scenario)
        await lease.end(id, result)
      }
    }
    expect(old.latest()).to.eql([])
    expect(present.latest()).to.eql([
      ['three', false],
      ['two', true],
    ])
  })

  it('asks for no drill where none is possible, and writes nothing below version 5', async () => {
    for (const { clock, lease, notices } of [cluster(0), cluster(1), cluster(2), cluster(3, 4)]) {
      clock.advance(365 * dayMs)
      expect(notices()).to.eql([])
      expect(lease.unavailable()).not.to.equal('')
    }
    expect(await cluster(3, 4).begin('one')).to.include('holdfast upgrade')
  })
})
