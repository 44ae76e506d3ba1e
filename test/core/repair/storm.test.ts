/** The storm brake against a slow oracle that checks every group of nodes that went down within the window. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type StormNode, stormOf, togetherMs } from '../../../src/core/repair/storm.ts'

const holdMs = 1_800_000

function nodes(count: number, zones: number, down: Readonly<Record<number, number>>): StormNode[] {
  return Array.from({ length: count }, (_, i) => ({
    id: `s${i}`,
    machine: `m${i}`,
    zone: `z${i % zones}`,
    downMs: down[i],
  }))
}

/** Finds the end of the storm by trying every node as the last one to go down. Returns 0 if there is no storm. */
function slowEnd(all: readonly StormNode[], resumedMs: number): number {
  let endMs = 0
  for (const last of all) {
    if (last.downMs === undefined || last.downMs <= resumedMs) continue
    const lastMs = last.downMs
    const gone = all.filter(
      ({ downMs }) => downMs !== undefined && downMs > resumedMs && downMs <= lastMs && downMs >= lastMs - togetherMs,
    )
    const zones = [...new Set(all.map(({ zone }) => zone))].map((zone) => all.filter((node) => node.zone === zone))
    const whole = zones.some((zone) => zone.length > 1 && zone.every((node) => gone.includes(node)))
    if (whole || (gone.length >= 3 && gone.length * 4 > all.length)) endMs = Math.max(endMs, lastMs + holdMs)
  }
  return endMs
}

describe('storm brake', () => {
  it('counts the nodes of one of several machines as one failure', () => {
    const on = (machines: number) =>
      nodes(9, 1, { 0: 5000, 3: 5000, 6: 5000 }).map((node, i) => ({ ...node, machine: `m${i % machines}` }))
    expect(stormOf(on(3), 0, holdMs, 6000)).to.equal(undefined)
    for (const machines of [1, 2]) expect(stormOf(on(machines), 0, holdMs, 6000)?.reason).to.contain('3 of 9')
  })

  it('engages for a whole zone, or for at least three nodes that are more than a quarter of all', () => {
    expect(stormOf(nodes(8, 2, { 0: 5000 }), 0, holdMs, 6000)).to.equal(undefined)
    expect(stormOf(nodes(4, 2, { 0: 5000, 2: 5100 }), 0, holdMs, 6000)?.reason).to.contain('zone z0')
    expect(stormOf(nodes(4, 2, { 0: 5000, 1: 5100 }), 0, holdMs, 6000)).to.equal(undefined)
    expect(stormOf(nodes(8, 2, { 0: 5000, 1: 5100, 2: 5200 }), 0, holdMs, 6000)?.reason).to.contain('3 of 8')
    expect(stormOf(nodes(12, 2, { 0: 5000, 1: 5100, 2: 5200 }), 0, holdMs, 6000)).to.equal(undefined)
  })

  it('treats a single-node zone as one node', () => {
    expect(stormOf(nodes(3, 3, { 0: 5000 }), 0, holdMs, 6000)).to.equal(undefined)
  })

  it('is extended by nodes of other zones that go down with a whole zone', () => {
    const gone = nodes(12, 6, { 0: 5000, 6: 5000, 1: 5200 })
    expect(stormOf(gone, 0, holdMs, 6000)?.untilMs).to.equal(5200 + holdMs)
  })

  it('ends on timeout, on resume, and when the nodes return', () => {
    const gone = nodes(4, 2, { 0: 5000, 2: 5100 })
    expect(stormOf(gone, 0, holdMs, 5099 + holdMs)?.untilMs).to.equal(5100 + holdMs)
    expect(stormOf(gone, 0, holdMs, 5100 + holdMs)).to.equal(undefined)
    expect(stormOf(gone, 5100, holdMs, 6000)).to.equal(undefined)
    expect(stormOf(nodes(4, 2, { 0: 5000 }), 0, holdMs, 6000)).to.equal(undefined)
  })

  it('matches the oracle for any sequence of node failures', async () => {
    const time = fc.option(fc.integer({ min: 1, max: 4 * togetherMs }), { nil: undefined })
    const many = fc.array(fc.record({ zone: fc.constantFrom('a', 'b', 'c'), downMs: time }), {
      maxLength: 12,
      size: 'max',
    })
    await fc.assert(
      fc.property(many, fc.constantFrom(0, togetherMs), (drawn, resumedMs) => {
        const all = drawn.map((node, i) => ({ id: `s${i}`, machine: `m${i}`, ...node }))
        expect(stormOf(all, resumedMs, holdMs, 0)?.untilMs ?? 0).to.equal(slowEnd(all, resumedMs))
      }),
      { numRuns: 500 },
    )
  })
})
