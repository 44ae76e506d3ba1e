/** The chooser of meta members, on a model of the cluster that carries out its steps. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import {
  type ClusterFacts,
  type MachineFacts,
  type MemberFacts,
  type MemberPlan,
  type MemberStep,
  nextStep,
  planFor,
  replaceAfterMs,
  spareOf,
} from '../../../src/core/machines/choose-members.ts'

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

class Model implements ClusterFacts {
  leader = 'a'
  plan: MemberPlan = { count: 3, retiring: [] }
  members: Mutable<MemberFacts>[] = []
  machines: Mutable<MachineFacts>[] = []
  isPaused = false
  #ids = 1

  /** `zones` has a letter for each machine. The first `voters` of them are members. */
  constructor(zones: string, voters: number) {
    for (const zone of zones) this.join(zone)
    for (const machine of this.machines.slice(0, voters)) {
      machine.member = { id: machine.name, state: 'member' }
      this.members.push({ id: machine.name, role: 'voter', downMs: undefined, zone: machine.zone })
    }
  }

  join(zone: string, isWitness = false): this {
    const name = String.fromCharCode(97 + this.machines.length)
    const flags = {
      isServer: !isWitness,
      isWitness,
      isEligible: true,
      isLeaving: false,
      isLost: false,
      isStalled: false,
    }
    this.machines.push({ name, zone, stalls: 0, member: undefined, ...flags })
    return this
  }

  machine(name: string): Mutable<MachineFacts> {
    return this.machines.find((one) => one.name === name)!
  }

  memberOn(name: string): Mutable<MemberFacts> | undefined {
    return this.members.find(({ id }) => id === this.machine(name).member?.id)
  }

  down(name: string, downMs: number | undefined): this {
    const member = this.memberOn(name)
    if (member !== undefined) member.downMs = downMs
    this.machine(name).isEligible = downMs === undefined
    return this
  }

  get voters(): Mutable<MemberFacts>[] {
    return this.members.filter(({ role }) => role === 'voter')
  }

  /** With the witness. */
  get quorum(): Mutable<MemberFacts>[] {
    return this.members.filter(({ role }) => role !== 'learner')
  }

  take(step: MemberStep): void {
    if (step.kind === 'plan') this.plan = step.plan
    else if (step.kind === 'transfer') {
      this.leader = this.voters.find(({ id, downMs }) => id !== this.leader && downMs === undefined)!.id
    } else this.#change(this.machine(step.machine), step)
  }

  #change(machine: Mutable<MachineFacts>, step: MemberStep): void {
    const id = machine.member?.id ?? ''
    if (step.kind === 'add') {
      this.members.push({ id, role: machine.isWitness ? 'witness' : 'learner', downMs: undefined, zone: machine.zone })
      if (machine.isWitness) this.members = this.members.filter((member) => member.id !== step.replaces)
    }
    if (step.kind === 'confirm') machine.member = { id, state: 'member' }
    if (step.kind === 'remove') this.members = this.members.filter((member) => member.id !== id)
    if (step.kind === 'choose') {
      Object.assign(machine, { member: { id: `${machine.name}-${++this.#ids}`, state: 'joining' }, isLost: false })
      if (step.replaces !== undefined) this.plan = { ...this.plan, retiring: [...this.plan.retiring, step.replaces] }
    }
    if (step.kind === 'clear' || (step.kind === 'remove' && step.cause === 'stalled')) {
      if (machine.isStalled) machine.stalls++
      Object.assign(machine, { member: undefined, isLost: false, isStalled: false })
    }
  }

  promote(): boolean {
    const isReady = ({ id, role, downMs }: MemberFacts): boolean =>
      role === 'learner' && downMs === undefined && !this.machines.some((one) => one.member?.id === id && one.isStalled)
    const learner = this.members.find(isReady)
    if (learner !== undefined) learner.role = 'voter'
    if (this.voters.length > 2) this.members = this.members.filter(({ role }) => role !== 'witness')
    return learner !== undefined
  }

  /** Takes steps until there is none, and returns them as text. */
  settle(check: (step: MemberStep) => void = () => undefined): string[] {
    const taken: string[] = []
    for (let step = nextStep(this); step !== undefined || this.promote(); step = nextStep(this)) {
      if (step === undefined) continue
      check(step)
      this.take(step)
      if (step.kind !== 'plan') taken.push('machine' in step ? `${step.kind} ${step.machine}` : step.kind)
      expect(taken.length, taken.join()).to.be.below(100)
    }
    return taken
  }

  get hosts(): string {
    return this.machines.flatMap(({ name }) => (this.memberOn(name) ? name : [])).join('')
  }
}

const joins = (name: string): string[] => [`choose ${name}`, `add ${name}`, `confirm ${name}`]
const leaves = (name: string): string[] => [`remove ${name}`, `clear ${name}`]

describe('the chooser of meta members', () => {
  it('takes the first three machines, one at a time, and lets two both vote (server rule 9)', () => {
    expect(new Model('11', 1).settle()).to.deep.equal(joins('b'))
    expect(new Model('11111', 1).settle()).to.deep.equal([...joins('b'), ...joins('c')])
  })

  it('prefers new zones, and moves members when a zone appears, adding first (server rule 9)', () => {
    const fresh = new Model('11223', 1)
    fresh.settle()
    expect(fresh.hosts).to.equal('ace')
    expect(new Model('11123', 3).settle()).to.deep.equal([...joins('d'), ...leaves('c'), ...joins('e'), ...leaves('b')])
    expect(new Model('1122', 3).settle()).to.deep.equal([])
    expect(new Model('1112', 3).down('b', 1).settle()).to.deep.equal([])
  })

  it('replaces a member after 30 minutes down, with a spare machine and outside a pause (server rule 9)', () => {
    const down = (zones: string, downMs: number): Model => new Model(zones, 3).down('b', downMs)
    expect(down('1111', replaceAfterMs - 1).settle()).to.deep.equal([])
    expect(down('111', replaceAfterMs).settle()).to.deep.equal([])
    expect(Object.assign(down('1111', replaceAfterMs), { isPaused: true }).settle()).to.deep.equal([])
    expect(down('1111', replaceAfterMs).settle()).to.deep.equal([...joins('d'), ...leaves('b')])
  })

  it('removes a learner that stalls, and prefers another machine (server rule 9)', () => {
    const model = new Model('1111', 2)
    for (let i = 0; i < 2; i++) model.take(nextStep(model)!)
    model.machine('c').isStalled = true
    expect(model.settle()).to.deep.equal(['remove c', ...joins('d')])
  })

  it('keeps a member that has returned if its successor stalls', () => {
    const model = new Model('1111', 3).down('b', replaceAfterMs)
    model.take(nextStep(model)!)
    Object.assign(model.down('b', undefined).machine('d'), { isStalled: true })
    expect(model.settle()).to.deep.equal(['clear d'])
    expect(model.plan.retiring).to.deep.equal([])
  })

  it('replaces a lost member at once, on its machine and under a new id (server rule 10)', () => {
    const model = Object.assign(new Model('1111', 3), { isPaused: true })
    model.machines.unshift(model.machines.pop()!)
    model.machine('b').isLost = true
    expect(model.settle()).to.deep.equal(['remove b', ...joins('b')])
    expect(model.memberOn('b')?.id).to.equal('b-2')
  })

  it('chooses again after a recovery has left records behind (server rule 10)', () => {
    const model = new Model('111', 3)
    model.members.length = 1
    expect(model.settle()).to.deep.equal(['clear b', 'clear c', ...joins('b'), ...joins('c')])
  })

  it('counts members without a machine and never removes them', () => {
    const model = new Model('11', 0)
    for (const id of ['m1', 'm2']) model.members.push({ id, role: 'voter', downMs: undefined, zone: '1' })
    expect(model.settle()).to.deep.equal(joins('a'))
    model.members[1]!.downMs = 10 * replaceAfterMs
    expect(model.settle()).to.deep.equal([])
  })

  it('changes nothing with a witness that belongs to no machine, or while an operator adds a learner', () => {
    for (const role of ['witness', 'learner'] as const) {
      const model = new Model('1111', 2)
      model.members.push({ id: 'w', role, downMs: 1, zone: '1' })
      expect(model.settle()).to.deep.equal([])
    }
  })

  it('keeps five members that it finds, and goes between three and five on request', () => {
    const model = new Model('112233', 5)
    model.machine('e').isLost = true
    model.settle()
    expect(model.hosts).to.equal('abcde')
    model.plan = planFor(model, 3)
    model.settle()
    expect(model.hosts).to.equal('ace')
    model.plan = planFor(model, 5)
    model.settle()
    expect(model.voters).to.have.length(5)
  })

  it('moves the member of a machine that leaves, and hands over first if it leads', () => {
    const model = new Model('1111', 3)
    model.machine('a').isLeaving = true
    expect(model.settle()).to.deep.equal([...joins('d'), 'transfer', ...leaves('a')])
  })

  const pair = (): Model => {
    const model = new Model('11', 2).join('1', true)
    expect(model.settle()).to.deep.equal(joins('c'))
    return model
  }

  it('lets a witness vote only beside two servers (server rule 9)', () => {
    expect(new Model('1', 1).join('1', true).settle()).to.deep.equal([])
    expect(new Model('111', 3).join('1', true).down('c', replaceAfterMs).settle()).to.deep.equal([])
    const model = pair().join('1')
    expect(model.settle()).to.deep.equal(['choose d', 'add d', 'clear c', 'confirm d'])
    model.machine('a').isLeaving = true
    expect(model.settle()).to.deep.equal(['choose c', 'transfer', 'add c', 'clear a', 'confirm c'])
    expect(model.hosts).to.equal('bcd')
  })

  it('replaces an empty witness at once, and a dead one by a spare after 30 minutes (server rule 10)', () => {
    const model = pair()
    model.machine('c').isLost = true
    expect(model.settle()).to.deep.equal([...leaves('c'), ...joins('c')])
    expect(model.join('1', true).down('c', 1).settle()).to.deep.equal([])
    expect(model.down('c', replaceAfterMs).settle()).to.deep.equal([...leaves('c'), ...joins('d')])
  })

  const event = fc.record({
    kind: fc.constantFrom(
      'join',
      'witness',
      'down',
      'dead',
      'up',
      'lose',
      'stall',
      'leave',
      'pause',
      'five',
      'three',
      'promote',
    ),
    at: fc.nat(8),
    steps: fc.nat(4),
  })

  function happen(model: Model, kind: string, at: number): void {
    const machine = model.machines[at % model.machines.length]!
    const member = model.memberOn(machine.name)
    const mayFail =
      member?.id !== model.leader && ((member?.role ?? 'learner') === 'learner' || spareOf(model.quorum) > 0)
    if (kind === 'join' && model.machines.length < 9) model.join(String(at % 3))
    if (kind === 'witness' && model.machines.length < 9) model.join('0', true)
    if (kind === 'up' && !machine.isLost) model.down(machine.name, undefined)
    if ((kind === 'down' || kind === 'dead') && mayFail) model.down(machine.name, kind === 'dead' ? replaceAfterMs : 1)
    if (kind === 'lose' && mayFail && member !== undefined) [machine.isLost, member.downMs] = [true, 1]
    if (kind === 'stall')
      machine.isStalled = machine.member?.state === 'joining' && (member?.role ?? 'learner') === 'learner'
    if (kind === 'leave') machine.isLeaving = !machine.isLeaving
    if (kind === 'pause') model.isPaused = !model.isPaused
    if (kind === 'five' || kind === 'three') model.plan = planFor(model, kind === 'five' ? 5 : 3)
    if (kind === 'promote') model.promote()
  }

  function checkStep(model: Model, step: MemberStep): void {
    if (step.kind === 'choose') {
      expect(model.machine(step.machine)).to.include({ isEligible: true, isLeaving: false })
      expect(model.machines.filter((one) => one.member?.state === 'joining' && !one.isLost)).to.deep.equal([])
      if (step.replaces !== undefined) expect(model.isPaused).to.equal(false)
      const downMs = model.members.find(({ id }) => id === step.replaces)?.downMs
      expect(downMs ?? replaceAfterMs).to.be.at.least(replaceAfterMs)
    }
    if (step.kind === 'add') {
      expect(model.quorum).to.have.length(model.members.length)
      const staying = model.quorum.filter(({ id }) => id !== step.replaces)
      if (model.machine(step.machine).isWitness) {
        expect(staying.map(({ role, downMs }) => [role, downMs])).to.eql([0, 1].map(() => ['voter', undefined]))
        expect(step.replaces).not.to.equal(model.leader)
      } else if (model.voters.length === 2) expect(staying).to.eql(model.voters)
    }
    if (step.kind === 'clear' || step.kind === 'choose') expect(model.memberOn(step.machine)).to.equal(undefined)
    const removed = step.kind === 'remove' ? model.memberOn(step.machine) : undefined
    if (step.kind !== 'remove' || removed === undefined || removed.role === 'learner') return
    const rest = model.quorum.filter((voter) => voter !== removed)
    expect(removed.id).not.to.equal(model.leader)
    expect(spareOf(rest)).to.be.at.least(0)
    if (model.machine(step.machine).isLost) return
    if (removed.role === 'witness') return void expect(rest.length === 1 || removed.downMs !== undefined).to.equal(true)
    expect(rest.length).to.be.at.least(model.plan.count)
    expect(spareOf(rest)).to.be.at.least(Math.min(spareOf(model.voters), (model.plan.count - 1) / 2))
  }

  it('never lowers redundancy, and settles at the wanted members, after any events (server rule 9)', async () => {
    const run = (voters: number, events: readonly { kind: string; at: number; steps: number }[]): void => {
      const model = new Model('0'.repeat(voters), voters)
      for (const { kind, at, steps } of events) {
        happen(model, kind, at)
        for (let i = 0, step = nextStep(model); i < steps && step !== undefined; i++, step = nextStep(model)) {
          checkStep(model, step)
          model.take(step)
        }
      }
      model.isPaused = false
      for (const machine of model.machines) if (!machine.isLost) model.down(machine.name, undefined)
      for (const machine of model.machines) Object.assign(machine, { isLeaving: false, isEligible: true })
      model.settle((step) => checkStep(model, step))
      const servers = model.machines.filter(({ isWitness }) => !isWitness).length
      const witnesses = Number(servers === 2 && model.machines.length > 2)
      expect(model.members).to.deep.equal(model.quorum)
      expect(model.quorum).to.have.length(model.voters.length + witnesses)
      expect(model.voters.length).to.be.within(Math.min(model.plan.count, servers), 6)
      expect(model.machines.filter(({ member }) => member?.state === 'member')).to.have.length(model.quorum.length)
      expect(model.plan.retiring).to.deep.equal([])
    }
    const events = fc.array(event, { maxLength: 60, size: 'max' })
    await fc.assert(fc.property(fc.integer({ min: 1, max: 5 }), events, run), { numRuns: 1500 })
    // Otherwise few runs keep two servers for long.
    const withWitness = events.map((some) => [
      { kind: 'witness', at: 0, steps: 3 },
      ...some.filter(({ kind, at }) => kind !== 'join' || at === 0),
    ])
    await fc.assert(fc.property(fc.integer({ min: 2, max: 3 }), withWitness, run), { numRuns: 1500 })
  })
})
