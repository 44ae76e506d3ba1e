/** The leader's schedule for the rehearsals of export, with members that poll as the real ones do. */

import { expect } from 'chai'
import type { RescueRecord } from '../../../../src/core/meta/rescue/schema.ts'
import { RescueTurns } from '../../../../src/meta/control/rescue/turns.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import type { RescueReport, RescueTurn } from '../../../../src/model/rescue/rescue.ts'
import type { MetaCaller } from '../../../../src/sdk/meta/calls.ts'
import { createRescueAdmin } from '../../../../src/sdk/rescue/admin.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'

const hourMs = 3_600_000
const proof = { objects: 1, heldObjects: 1, readBytes: 1, metadataMs: 1, filesMs: 1 }
const passed: RescueReport = { outcome: 'passed', cause: '', proof }
const failed: RescueReport = { outcome: 'failed', cause: 'a chunk is damaged', proof: null }
const skipped: RescueReport = { outcome: 'skipped', cause: 'no room', proof: null }

class Cluster {
  nowMs = 0
  /** Of the wall clock, and not confirmed. */
  jumpMs = 0
  members = ['a', 'b', 'c']
  silent: string[] = []
  isRepairing = false
  stored: RescueRecord | undefined
  turns = this.elect()

  elect(): RescueTurns {
    return new RescueTurns({
      version: 6,
      incarnation: 1,
      env: { clock: { wallMs: () => this.nowMs + this.jumpMs } },
      points: {
        records: { get: () => this.stored },
        machines: () => this.members.map((name) => ({ name, member: { id: name } })),
      },
      nowMs: () => this.nowMs,
      confirmedMs: () => this.nowMs,
      startOf: (stampMs: number) => stampMs,
      propose: async ({ record }: { record: RescueRecord }) => ({ ok: Boolean((this.stored = record)) }),
    } as unknown as LeaderContext)
  }

  /** Resolves to "HOUR MACHINE" for each rehearsal. */
  async pass(hours: number, reportOf: (machine: string) => RescueReport = () => passed): Promise<string[]> {
    const runs: string[] = []
    for (let left = hours; left > 0; left--) {
      this.nowMs += hourMs
      const awake = this.members.filter((machine) => !this.silent.includes(machine))
      for (const machine of awake) this.turns.hold(machine)
      for (const machine of [...awake, ...awake]) {
        const number = await this.turns.poll(machine, this.isRepairing)
        if (number === 0) continue
        runs.push(`${this.nowMs / hourMs} ${machine}`)
        await this.turns.report({ machine, number }, reportOf(machine))
      }
    }
    return runs
  }

  get codes(): string[] {
    return this.turns.notices().map(({ code }) => code)
  }
}

describe('the turns to rehearse an export', () => {
  it('come after a day, and then weekly on one member after another, also across elections', async () => {
    const cluster = new Cluster()
    expect(await cluster.pass(100)).to.eql(['25 a'])
    cluster.turns = cluster.elect()
    expect(await cluster.pass(500)).to.eql(['193 b', '361 c', '529 a'])
    expect(cluster.codes).to.eql([])
  })

  it('go to one member at a time, until that one is silent', async () => {
    const cluster = new Cluster()
    const { turns } = cluster
    for (const machine of ['a', 'b']) turns.request({ machine, number: 0 })
    expect([await turns.poll('a', false), await turns.poll('b', false)]).to.eql([1, 0])
    cluster.nowMs += 20_000
    turns.hold('a')
    cluster.nowMs += 20_000
    expect([await turns.poll('b', false), turns.status()?.running]).to.eql([0, 'a'])
    cluster.nowMs += 20_000
    expect(await turns.poll('b', false)).to.equal(1)
    expect(() => turns.request({ machine: 'a', number: 1 })).to.throw('does not answer')
    expect(() => turns.request({ machine: 'd', number: 0 })).to.throw('use one of a, b, c')
  })

  it('count a repeated report or request once', async () => {
    const { turns } = new Cluster()
    const turn = turns.request({ machine: '', number: 0 })
    for (const report of [passed, failed]) await turns.report(turn, report)
    turns.request(turn)
    expect([await turns.poll(turn.machine, false), turns.notices()]).to.eql([0, []])
  })

  it('repeat a failed one at growing intervals, and report it until that member passes', async () => {
    const cluster = new Cluster()
    const failing = (machine: string): RescueReport => (machine === 'a' ? failed : passed)
    expect(await cluster.pass(33, failing)).to.eql(['25 a', '25 b', '26 a', '28 a', '32 a'])
    expect(cluster.turns.notices()[0]).to.deep.include({
      code: 'REHEARSAL_FAILED',
      summary: 'machine a could not export files from its own disks: a chunk is damaged',
    })
    expect([await cluster.pass(24), cluster.codes]).to.eql([['40 a'], []])
  })

  it('forget the failure of a machine that is no member any more', async () => {
    const cluster = new Cluster()
    await cluster.pass(25, (machine) => (machine === 'a' ? failed : passed))
    cluster.members = ['b', 'c']
    expect(cluster.codes).to.eql([])
  })

  it('let another member stand in for one without room, and report it only if none can', async () => {
    const [some, none] = [new Cluster(), new Cluster()]
    expect(await some.pass(48, (machine) => (machine === 'a' ? skipped : passed))).to.eql(['25 a', '25 b'])
    await none.pass(48, () => skipped)
    expect([some.codes, none.codes]).to.eql([[], ['REHEARSAL_SKIPPED']])
  })

  it('are overdue two days after one was due', async () => {
    const cluster = new Cluster()
    await cluster.pass(25)
    cluster.silent = cluster.members
    await cluster.pass(9 * 24)
    expect(cluster.codes).to.eql([])
    await cluster.pass(1)
    expect(cluster.codes).to.eql(['REHEARSAL_OVERDUE'])
  })

  it('wait a day for a repair, and ignore a jump of the clock', async () => {
    const cluster = new Cluster()
    cluster.isRepairing = true
    expect(await cluster.pass(60)).to.eql(['49 a'])
    cluster.jumpMs = 1000 * hourMs
    expect([await cluster.pass(24), cluster.codes]).to.eql([[], []])
  })
})

describe('a request to rehearse an export', () => {
  /** Machine a is silent for `silentSeconds` from the request on. Resolves to the chosen machines and the outcome. */
  async function request(machine: string, silentSeconds: number): Promise<string[]> {
    const [cluster, clock] = [new Cluster(), new ManualClock()]
    const call = async (kind: string, turn: RescueTurn, { final }: { final?: (error: unknown) => boolean }) => {
      try {
        return kind === 'status'
          ? { rescue: cluster.turns.status() }
          : cluster.turns.request({ ...turn, number: turn.number ?? 0 })
      } catch (error) {
        // The session takes a retried UNAVAILABLE for the loss of the leader.
        throw final?.(error) === true ? error : new StoreError('NO_QUORUM', 'no meta node leads')
      }
    }
    const events: string[] = []
    const state = { hasEnded: false }
    void createRescueAdmin(clock, { call } as unknown as MetaCaller)
      .rehearse({ machine, onRequested: (chosen) => events.push(chosen) })
      .then(
        (run) => events.push(`${run.outcome} on ${run.machine}`),
        (error: StoreError) => events.push(`${error.code}: ${error.message}`),
      )
      .finally(() => (state.hasEnded = true))
    for (let second = 0; second < 300 && !state.hasEnded; second++) {
      await new Promise(setImmediate)
      for (const member of second < silentSeconds ? ['b', 'c'] : cluster.members) {
        const number = await cluster.turns.poll(member, false)
        if (number > 0) await cluster.turns.report({ machine: member, number }, passed)
      }
      cluster.nowMs += 1000
      clock.advance(1000)
    }
    return events
  }

  it('moves to another machine if the one that the leader chose goes silent', async () => {
    expect(await request('', Infinity)).to.eql(['a', 'b', 'passed on b'])
  })

  it('waits for a named machine that restarts', async () => {
    expect(await request('a', 60)).to.eql(['a', 'passed on a'])
  })

  it('names a machine that stays silent, and does not report a lost quorum', async () => {
    const [, outcome] = await request('a', Infinity)
    expect(outcome).to.match(/^UNAVAILABLE: .*the server of machine a does not answer/)
  })
})
