/** The decision to hand leadership over. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { chooseSuccessor, type LeaderFitness, type MemberFitness } from '../../../src/core/health/handover.ts'

const nodes = ['s1', 's2', 's3', 's4', 's5']
const fit = { heard: nodes, reached: nodes, isStalled: false, lacksSpace: false }
const quiet = { hasQuorum: true, cutOff: [], trustedHosts: 0, userHosts: 0, handoverAgesMs: [] }

function choose(leader: Partial<LeaderFitness>, ...members: Partial<MemberFitness>[]): string {
  const others = members.map((member, i) => ({ id: `m${i + 2}`, ...fit, ...quiet, ...member }))
  const choice = chooseSuccessor({ ...fit, servedHosts: 1, ...leader }, others)
  return choice === undefined ? 'stay' : `${choice.to} ${choice.cause}`
}

describe('handover decision', () => {
  it('names each cause, and chooses the best member', () => {
    expect(choose({}, {}, {})).to.equal('stay')
    expect(choose({ isStalled: true }, { lacksSpace: true }, {})).to.equal('m3 stalled')
    expect(choose({ lacksSpace: true }, {})).to.equal('m2 space')
    expect(choose({ reached: ['s1'] }, { reached: nodes.slice(1) }, {})).to.equal('m3 storage')
    expect(choose({}, { cutOff: ['s1'] })).to.equal('m2 storage')
    expect(choose({}, { trustedHosts: 2 })).to.equal('m2 clients')
  })

  it('stays when the member has the same fault, or another that stops puts', () => {
    for (const fault of [{ isStalled: true }, { lacksSpace: true }, { reached: ['s1'] }]) {
      expect(choose(fault, fault)).to.equal('stay')
      expect(choose({}, { ...fault, trustedHosts: 9 })).to.equal('stay')
      expect(choose(fault, { hasQuorum: false })).to.equal('stay')
    }
  })

  it('weighs machines, not nodes', () => {
    const own = nodes.slice(0, 3)
    const machines = new Map(own.map((node) => [node, 'large']))
    expect(choose({ reached: own, machines }, { reached: nodes.slice(3) })).to.equal('m2 storage')
  })

  it('counts the reports of users only while the leader serves no client', () => {
    expect(choose({}, { userHosts: 1000 })).to.equal('stay')
    expect(choose({ servedHosts: 0 }, { userHosts: 1 })).to.equal('m2 clients')
    expect(choose({ servedHosts: 0 }, { userHosts: 1, handoverAgesMs: [50_000] })).to.equal('stay')
  })

  it('holds a member back twice as long after each of its handovers', () => {
    const after = (...handoverAgesMs: number[]): string => choose({ isStalled: true }, { handoverAgesMs })
    expect([after(3000), after(20_000, 7000), after(40_000, 30_000, 15_000)]).to.deep.equal(['stay', 'stay', 'stay'])
    expect([after(5000), after(20_000, 9000)]).to.deep.equal(['m2 stalled', 'm2 stalled'])
  })

  it('never returns to a former leader while the faults stay the same', async () => {
    const some = fc.subarray(nodes)
    const member = fc.record({ heard: some, reached: some, isStalled: fc.boolean(), lacksSpace: fc.boolean() })
    await fc.assert(
      fc.property(fc.array(member, { minLength: 2, maxLength: 5 }), (drawn) => {
        const members = drawn.map((one, i) => ({ ...quiet, ...one, id: String(i) }))
        const led = new Set<string>()
        for (let id: string | undefined = '0'; id !== undefined;) {
          expect(led).not.to.include(id)
          led.add(id)
          const leader: MemberFitness = members[Number(id)]!
          const others = members
            .filter((one) => one !== leader)
            .map((one) => ({ ...one, cutOff: one.heard.filter((node) => !leader.heard.includes(node)) }))
          id = chooseSuccessor({ ...leader, servedHosts: 1 }, others)?.to
        }
      }),
      { numRuns: 2000 },
    )
  })
})
