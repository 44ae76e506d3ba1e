/** The safety check that refuses a drill on an unhealthy or too small cluster. */

import { expect } from 'chai'
import { unsafeReason, otherFailure } from '../../src/core/drills/state.ts'
import { unfitReason } from '../../src/core/releases/fitness.ts'
import type { Targets } from '../../src/model/drills/live.ts'
import { scenarios } from '../../src/drills/scenarios.ts'
import type { ClusterStatus, StatusNode } from '../../src/sdk/api/admin-types.ts'

function node(id: string, zone: string, change: Partial<StatusNode> = {}): StatusNode {
  const disk = { number: 1, state: 'ok', reason: '', heard: true, reconciled: true, freeForNewBytes: 1 }
  return { id, zone, health: 'up', mode: 'active', disks: [disk], ...change } as unknown as StatusNode
}

const healthy = {
  canLose: 2,
  chunks: { total: 10, full: 10, degraded: 0, lastCopy: 0, lost: 0 },
  incidents: [],
  meta: ['m1', 'm2', 'm3'].map((id, at) => ({ id, role: at === 1 ? 'leader' : 'follower', reachable: true })),
  nodes: [node('s1', 'a'), node('s2', 'b'), node('s3', 'a'), node('s4', 'b')],
} as unknown as ClusterStatus

const hit = (storage: readonly string[], meta: readonly string[] = []): Targets => ({ storage, meta })

describe('drills: the safety check', () => {
  it('allows failures that a healthy cluster tolerates', () => {
    expect(unsafeReason(healthy, hit(['s1']))).to.equal(undefined)
    expect(unsafeReason(healthy, hit(['s1', 's3']))).to.equal(undefined)
    expect(unsafeReason(healthy, hit([], ['m2']))).to.equal(undefined)
  })

  const refused: readonly [string, Partial<ClusterStatus>, Targets, RegExp][] = [
    [
      'more nodes than it can lose',
      { canLose: 1 },
      hit(['s1', 's3']),
      /takes 2 storage nodes down, but only 1 can fail/,
    ],
    ['so many that nothing can be stored', { canLose: 3 }, hit(['s1', 's2', 's3']), /1 storage node would be left/],
    ['the majority of the meta nodes', {}, hit([], ['m1', 'm2']), /1 of 3 meta nodes would be left/],
    [
      'under-replicated chunks',
      { chunks: { ...healthy.chunks, full: 9, degraded: 1 } },
      hit(['s1']),
      /1 chunks are under-replicated/,
    ],
    [
      'a node that has not reported since the meta nodes started',
      { nodes: [{ ...node('s1', 'a'), disks: node('s1', 'a').disks.map((disk) => ({ ...disk, heard: false })) }] },
      hit(['s2']),
      /storage node s1 has not connected to the leader yet/,
    ],
    ['a node that is down', { nodes: [node('s1', 'a', { health: 'down' })] }, hit(['s2']), /storage node s1 is down/],
    [
      'an open incident',
      { incidents: [{ id: 7, kind: 'node', subject: 's9', open: true }] as unknown as ClusterStatus['incidents'] },
      hit(['s1']),
      /incident 7 \(node s9\) is open/,
    ],
  ]
  for (const [what, change, whom, reason] of refused) {
    it(`refuses ${what}`, () => expect(unsafeReason({ ...healthy, ...change }, whom)).to.match(reason))
  }

  it('allows a rolling restart only if the cluster tolerates one failure', () => {
    const restart = scenarios.find((one) => one.name === 'rolling-restart')?.selectTargets(healthy, 1) ?? hit([])
    expect(restart.storage.length + restart.meta.length).to.equal(7)
    expect(unsafeReason(healthy, restart)).to.equal(undefined)
    expect(unsafeReason({ ...healthy, canLose: 0 }, restart)).to.match(/takes 1 storage node down/)
  })

  it('refuses a power cut on a live cluster, and selects the target node by seed', () => {
    const scenario = (name: string) => scenarios.find((one) => one.name === name)
    expect(unsafeReason(healthy, scenario('power-cut')?.selectTargets(healthy, 1) ?? hit([]))).to.be.a('string')
    const victims = [1, 2, 3, 4].map((seed) => scenario('kill-storage-node')?.selectTargets(healthy, seed).storage[0])
    expect(new Set(victims).size).to.equal(4)
    expect(scenario('lose-zone')?.selectTargets(healthy, 0)).to.deep.equal(hit(['s1', 's3']))
    const oneZone = { ...healthy, nodes: [node('s1', 'a'), node('s2', 'a')] }
    expect(() => scenario('lose-zone')?.selectTargets(oneZone, 0)).to.throw(/all storage nodes are in one zone/)
  })

  it('takes all nodes of a machine, if the data, the quorum and puts survive that', () => {
    const reason = (storage: string, meta: string, machines: number): string | undefined => {
      const counts = { disks: 2, machines, zones: 0 }
      const status = {
        ...healthy,
        tolerance: { ...counts, data: counts, metadata: counts },
        nodes: storage.split('').map((machine, at) => node(`s${at + 1}`, 'z', { machine })),
        meta: healthy.meta.map((one, at) => ({ ...one, machine: meta.charAt(at) })),
      }
      const targets = scenarios.find(({ name }) => name === 'lose-machine')?.selectTargets(status, 0) ?? hit([])
      expect(targets.storage).to.deep.equal(['s1', 's2', 's3'])
      return unsafeReason(status, targets)
    }
    expect(reason('aaabc', 'abc', 2)).to.equal(undefined)
    expect(reason('aaabc', 'abc', 0)).to.match(/without data loss/)
    expect(reason('aaabc', 'aac', 2)).to.match(/not a majority/)
    expect(reason('aaabb', 'abc', 1)).to.match(/one machine would be left/)
    expect(() => reason('aaa', 'aaa', 0)).to.throw(/all storage nodes are on one machine/)
  })

  it('distinguishes an unrelated failure from the injected one', () => {
    const down = (id: string): ClusterStatus => ({
      ...healthy,
      nodes: healthy.nodes.map((one) => (one.id === id ? { ...one, health: 'down' } : one)),
    })
    expect(otherFailure(down('s1'), hit(['s1']))).to.equal(undefined)
    expect(otherFailure(down('s2'), hit(['s1']))).to.match(/s2 went down/)
    const away = healthy.meta.map((one) => (one.id === 'm3' ? { ...one, reachable: false } : one))
    expect(otherFailure({ ...healthy, meta: away }, hit(['s1'], ['m3']))).to.equal(undefined)
    expect(otherFailure({ ...healthy, meta: away }, hit(['s1']))).to.match(/m3 became unreachable/)
  })
})

describe('the safety check of a roll', () => {
  const degraded = (...names: string[]): ClusterStatus => {
    const codes = names.map((code) => ({ code, summary: code }))
    return { ...healthy, verdict: 'degraded', summary: 'unwell', codes, notices: [] } as unknown as ClusterStatus
  }

  it('ignores the findings that do not affect a restart', () => {
    for (const code of ['REHEARSAL_SKIPPED', 'ARCHIVE_LATE', 'ALERT_FAILING', 'REPLICATION_BROKEN', 'SPACE_LOW'])
      expect(unfitReason(degraded(code, 'VERSION_BEHIND')), code).to.equal(undefined)
  })

  it('names any other finding, also an unknown one', () => {
    for (const code of ['GATEWAY_DOWN', 'DISK_FAILING', 'META_LOW_SPACE', 'PUTS_REFUSED', 'TASK_STOPPED', 'NEW'])
      expect(unfitReason(degraded('REHEARSAL_SKIPPED', code))).to.equal(`the cluster is degraded: ${code}`)
  })

  it('still judges the data and the nodes, but allows a full disk', () => {
    const status = degraded('REHEARSAL_SKIPPED')
    const disks = node('s1', 'a').disks.map((disk) => ({ ...disk, freeForNewBytes: 0 }))
    expect(unfitReason({ ...status, verdict: 'at-risk' })).to.include('unwell')
    expect(unfitReason({ ...status, notices: degraded('SPREAD_UNCHECKED').codes })).to.equal('SPREAD_UNCHECKED')
    expect(unfitReason({ ...status, chunks: { ...status.chunks, full: 9 } })).to.include('under-replicated')
    expect(unfitReason({ ...status, nodes: [node('s1', 'a', { health: 'down' })] })).to.include('is down')
    expect(unfitReason({ ...status, nodes: [node('s1', 'a', { disks })] })).to.equal(undefined)
  })
})
