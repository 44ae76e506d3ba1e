/**
 * Incidents in the replicated state: duplicates merge, closed ones are immutable, and none ends before its replicas are
 * verified.
 */

import { expect } from 'chai'
import { decode } from '../../../../src/base/schema.ts'
import type { Command } from '../../../../src/core/meta/schema/commands.ts'
import { openMax } from '../../../../src/core/meta/replicas/incidents.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { type IncidentRecord, incidentRecord, incidentsRecord } from '../../../../src/core/meta/schema/records.ts'
import { World } from '../world.ts'

type Body<K extends Command['kind']> = Omit<Extract<Command, { kind: K }>, 'nowMs'>

function opening(subject: string, disks: readonly number[] = []): Body<'openIncident'> {
  const figures = { lastGoodMs: 1000, detectedMs: 2000, chunksAtRisk: 3, bytesAtRisk: 300 }
  return {
    kind: 'openIncident',
    of: 'node',
    subject,
    cause: 'silent',
    disks,
    ...figures,
    before: [],
    decisions: ['fenced'],
  }
}

function note(id: number, more: Partial<Body<'noteIncident'>>): Body<'noteIncident'> {
  const times = { decidedMs: 0, wholeMs: 0, verifiedMs: 0, steadyMs: 0, outageMs: 0 }
  return { kind: 'noteIncident', id, ...times, chunksLost: [], after: [], decisions: [], close: false, ...more }
}

function incident(world: World, id: number): IncidentRecord | undefined {
  const value = world.getSync(keys.incident(id))
  return value === undefined ? undefined : decode(incidentRecord, value)
}

function open(world: World): readonly number[] {
  const value = world.getSync(keys.incidents())
  return value === undefined ? [] : decode(incidentsRecord, value).open
}

function grouping(...parts: number[]): Body<'groupIncidents'> {
  return { kind: 'groupIncidents', machine: 'a', cause: 'silent', disks: [1], parts }
}

describe('the incident of a machine', () => {
  it('takes each part once, also a closed one, and closes only after all of them', () => {
    const world = World.founded(3, 4)
    world.ok(opening('s1'))
    world.ok(note(1, { close: true }))
    world.ok(opening('s2'))
    world.ok(grouping(1, 1, 99))
    world.ok(grouping(1, 2, 3))
    expect(incident(world, 3)).to.deep.include({ kind: 'machine', subject: 'a', parts: [1, 2] })
    expect([1, 2].map((id) => incident(world, id)?.partOf)).to.deep.equal([3, 3])
    world.ok(note(3, { close: true }))
    expect(open(world)).to.deep.equal([2, 3])
    for (const id of [2, 3]) world.ok(note(id, { close: true }))
    world.ok(grouping(1, 2))
    expect(open(world)).to.deep.equal([])
  })

  it('keeps its parts until it is evicted itself', () => {
    const world = World.founded(3, 4)
    world.ok(opening('s1'))
    world.ok(grouping(1))
    world.ok(note(1, { close: true }))
    for (let id = 3; id < 1010; id++) {
      world.ok(opening('s2'))
      world.ok(note(id, { close: true }))
    }
    expect([1, 2, 3].map((id) => incident(world, id)?.kind)).to.deep.equal(['node', 'machine', undefined])
    world.ok(note(2, { close: true }))
    world.ok(opening('s2'))
    expect([incident(world, 1), incident(world, 2)]).to.deep.equal([undefined, undefined])
  })
})

describe('incidents in the state', () => {
  it('are opened once for a duplicate report, and again after they were closed', () => {
    const world = World.founded(3, 2)
    world.ok(opening('s1'))
    world.ok(opening('s1'))
    world.ok(opening('s2'))
    expect(open(world)).to.deep.equal([1, 2])
    world.ok(note(1, { close: true }))
    expect(open(world)).to.deep.equal([2])
    world.ok(opening('s1'))
    expect(open(world)).to.deep.equal([2, 3])
  })

  it('keep the first decision, and are immutable once closed', () => {
    const world = World.founded(3, 2)
    world.ok(opening('s1'))
    world.ok(note(1, { decidedMs: 5000, decisions: ['repair began'] }))
    world.ok(note(1, { decidedMs: 6000, decisions: ['repair began'] }))
    expect(incident(world, 1)?.decidedMs).to.equal(5000)
    expect(incident(world, 1)?.decisions.map(({ text }) => text)).to.deep.equal(['fenced', 'repair began'])
    world.ok(note(1, { wholeMs: 7000, close: true }))
    const closed = incident(world, 1)
    world.ok(note(1, { wholeMs: 8000, chunksLost: [9] }))
    expect(incident(world, 1)).to.deep.equal(closed)
  })

  it('wait until every repaired replica is verified, regardless of who reports it and how often', () => {
    const world = World.founded(4, 2)
    const lease = world.lease()
    world.ok({
      kind: 'commitChunks',
      commitId: 'c'.repeat(32),
      lease,
      chunks: [world.acked(lease, [1, 2, 3])],
      copies: 3,
      concern: 'all',
    })
    // An estimate that is too low.
    world.ok({ ...opening('n1', [1]), bytesAtRisk: 3 })
    world.ok(opening('n9', [9]))
    const repaired = { chunk: lease, disk: 4, generation: 1, change: 'repaired', finding: '' } as const
    world.ok({ kind: 'replicas', changes: [repaired] })
    world.ok({ kind: 'replicas', changes: [repaired] })
    expect(incident(world, 1)).to.include({ chunksRepaired: 1, unverified: 1, chunksVerified: 0 })
    expect(incident(world, 1)).to.include({ bytesAtRisk: 10, bytesRepaired: 10 })
    expect(incident(world, 2)).to.include({ chunksRepaired: 0, unverified: 0 })
    const copies = [{ chunk: lease, disk: 4, intact: true }]
    world.ok({ kind: 'copiesRead', copies })
    world.ok({ kind: 'copiesRead', copies })
    expect(incident(world, 1)).to.include({ unverified: 0, chunksVerified: 1 })
  })

  it('are limited in number, both open and closed', () => {
    const world = World.founded(3, 2)
    for (let i = 0; i < openMax; i++) world.ok(opening(`s${i}`))
    world.refused(opening('one-more'), 'OVERLOADED')
    for (let i = 1; i <= openMax; i++) world.ok(note(i, { close: true }))
    for (let i = openMax + 1; i <= 1100; i++) {
      world.ok(opening('s'))
      world.ok(note(i, { close: true }))
    }
    expect([...world.map.keys()].filter((key) => key.startsWith('I'))).to.have.length(1000)
  })

  it('are evicted in order while an older one stays open, and after it closes', () => {
    const world = World.founded(3, 2)
    const kept = (): number => [...world.map.keys()].filter((key) => key.startsWith('I')).length
    const openAndClose = (first: number, last: number): void => {
      for (let i = first; i <= last; i++) {
        world.ok(opening('s'))
        world.ok(note(i, { close: true }))
      }
    }
    world.ok(opening('for-long'))
    openAndClose(2, 2500)
    expect(kept()).to.equal(1001)
    expect(incident(world, 1)?.closedMs).to.equal(0)
    world.ok(note(1, { close: true }))
    expect(incident(world, 1)?.closedMs).to.be.greaterThan(0)
    openAndClose(2501, 2600)
    expect(incident(world, 1)).to.equal(undefined)
    expect(kept()).to.equal(1000)
  })

  it('are rejected at cluster version 1', () => {
    World.founded(3, 1).refused(opening('s1'), 'INCOMPATIBLE_VERSION')
  })
})
