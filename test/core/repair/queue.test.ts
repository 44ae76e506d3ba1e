/** The repair queue against a slow oracle: no priority inversion, no exceeded slot limit, no lost item. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { landedMax, type RepairItem, RepairQueue } from '../../../src/core/repair/queue.ts'
import type { CopyPlan, SlotView } from '../../../src/core/repair/slots.ts'
import { parkReasons, type RepairClass, repairClasses } from '../../../src/model/states.ts'

interface Facts {
  readonly source: string
  readonly target: string | undefined
}

const slots = { copiesMax: 4, copiesPerNode: 2 }
const classes = repairClasses.slice(0, 4)
const nodeName = fc.constantFrom('a', 'b', 'c', 'd')
const step = fc.oneof(
  fc.record({
    kind: fc.constant('put' as const),
    chunk: fc.integer({ min: 1, max: 30 }),
    class: fc.constantFrom(...classes),
    waitMs: fc.constantFrom(0, 0, 50, 500),
    source: nodeName,
    target: fc.option(nodeName, { nil: undefined }),
  }),
  fc.record({ kind: fc.constant('finish' as const), pick: fc.nat(), failed: fc.boolean() }),
  fc.record({ kind: fc.constant('land' as const), pick: fc.nat() }),
  fc.record({ kind: fc.constant('drop' as const), chunk: fc.integer({ min: 1, max: 30 }) }),
  fc.record({ kind: fc.constant('time' as const), byMs: fc.nat(200) }),
  fc.record({ kind: fc.constant('wake' as const) }),
)

function plan(item: RepairItem<Facts>, view: SlotView) {
  const { source, target } = item.facts
  if (target === undefined) return { kind: 'park' as const, reason: 'no-target' as const }
  if (!view.sourceFree(source) || !view.targetFree(target)) {
    return { kind: 'park' as const, reason: 'source-busy' as const }
  }
  return { kind: 'start' as const, plan: { source, target } }
}

/** The test's description of a chunk. Chunks with equal facts are equivalent. */
function entry(of: RepairClass, facts: Facts, sinceMs = 0, readyMs = 0) {
  return { class: of, sinceMs, readyMs, facts, kind: `${facts.source}/${facts.target}` }
}

const fromAToB: Facts = { source: 'a', target: 'b' }

function before(a: RepairItem<Facts>, b: RepairItem<Facts>): boolean {
  const rank = (item: RepairItem<Facts>) => [repairClasses.indexOf(item.class), item.attempts, item.sinceMs, item.chunk]
  const left = rank(a)
  const right = rank(b)
  const at = left.findIndex((value, i) => value !== right[i])
  return at >= 0 && (left[at] ?? 0) < (right[at] ?? 0)
}

/** A black-box model of the queue. */
class Oracle {
  readonly items = new Map<number, RepairItem<Facts>>()
  /** Items that hold slots. */
  readonly running = new Map<number, CopyPlan>()
  readonly landed = new Set<number>()

  isBegun(chunk: number): boolean {
    return this.running.has(chunk) || this.landed.has(chunk)
  }

  used(side: 'source' | 'target', node: string): number {
    return [...this.running.values()].filter((one) => one[side] === node).length
  }

  /** Items that could be running now and are not. */
  startable(nowMs: number): RepairItem<Facts>[] {
    return [...this.items.values()].filter(
      (item) =>
        !this.isBegun(item.chunk) &&
        item.readyMs <= nowMs &&
        item.facts.target !== undefined &&
        this.used('source', item.facts.source) < slots.copiesPerNode &&
        this.used('target', item.facts.target) < slots.copiesPerNode,
    )
  }
}

describe('repair queue', () => {
  it('starts the most urgent runnable item, within all slot limits', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120, size: 'max' }), (steps) => {
        const queue = new RepairQueue<CopyPlan, Facts>(slots, 10_000)
        const oracle = new Oracle()
        let nowMs = 0
        for (const one of steps) {
          if (one.kind === 'time') nowMs += one.byMs
          else if (one.kind === 'wake') queue.wakeParked()
          else if (one.kind === 'drop') {
            queue.drop(one.chunk)
            if (!oracle.isBegun(one.chunk)) oracle.items.delete(one.chunk)
          } else if (one.kind === 'put') {
            const facts = { source: one.source, target: one.target }
            queue.put(one.chunk, entry(one.class, facts, nowMs, nowMs + one.waitMs))
            const known = queue.get(one.chunk)?.item
            if (known !== undefined && !oracle.isBegun(one.chunk)) {
              expect(known.facts).to.deep.equal(facts)
              oracle.items.set(one.chunk, known)
            }
          } else if (one.kind === 'land') landOne(queue, oracle, one.pick)
          else finishOne(queue, oracle, one, nowMs)
          startAll(queue, oracle, nowMs)
        }
      }),
      { numRuns: 200 },
    )
  })

  function landOne(queue: RepairQueue<CopyPlan, Facts>, oracle: Oracle, pick: number): void {
    const chunk = [...oracle.running.keys()][pick % Math.max(1, oracle.running.size)]
    if (chunk === undefined) return
    queue.land(chunk)
    oracle.running.delete(chunk)
    oracle.landed.add(chunk)
  }

  function finishOne(
    queue: RepairQueue<CopyPlan, Facts>,
    oracle: Oracle,
    one: { pick: number; failed: boolean },
    nowMs: number,
  ): void {
    const chunks = [...oracle.running.keys(), ...oracle.landed]
    const chunk = chunks[one.pick % Math.max(1, chunks.length)]
    if (chunk === undefined) return
    queue.finish(chunk, one.failed ? nowMs + 100 : undefined)
    oracle.running.delete(chunk)
    oracle.landed.delete(chunk)
    oracle.items.delete(chunk)
    const again = queue.get(chunk)?.item
    expect(again !== undefined).to.equal(one.failed)
    if (again !== undefined) oracle.items.set(chunk, again)
  }

  function startAll(queue: RepairQueue<CopyPlan, Facts>, oracle: Oracle, nowMs: number): void {
    for (const { item, plan: started } of queue.start(nowMs, plan)) {
      const candidates = oracle.startable(nowMs)
      expect(candidates.map((candidate) => candidate.chunk)).to.include(item.chunk)
      for (const candidate of candidates) expect(before(candidate, item)).to.equal(false)
      oracle.running.set(item.chunk, started)
      expect(oracle.used('source', started.source)).to.be.at.most(slots.copiesPerNode)
      expect(oracle.used('target', started.target)).to.be.at.most(slots.copiesPerNode)
      expect(oracle.running.size).to.be.at.most(slots.copiesMax)
    }
    // No runnable item is left while a slot is free, and blocked items are still queued.
    if (oracle.running.size < slots.copiesMax) expect(oracle.startable(nowMs)).to.deep.equal([])
    expect(queue.size).to.equal(oracle.items.size)
    expect(queue.running).to.equal(oracle.running.size)
  }

  it('keeps starting copies while finished ones await their commit, up to a limit', () => {
    const queue = new RepairQueue<CopyPlan, Facts>({ copiesMax: 1, copiesPerNode: 1 }, 10_000)
    for (let chunk = 1; chunk <= 2 * landedMax; chunk++) queue.put(chunk, entry('degraded', fromAToB))
    let made = 0
    for (let [copy] = queue.start(0, plan); copy !== undefined; [copy] = queue.start(0, plan)) {
      queue.land(copy.item.chunk)
      made++
    }
    expect([made, queue.short]).to.deep.equal([landedMax + 1, 2 * landedMax])
    queue.finish(made, undefined)
    expect(queue.start(0, plan)).to.have.length(1)
  })

  it('defers work beyond its time budget to the next call, but gets past all blocked items', () => {
    const queue = new RepairQueue<CopyPlan, Facts>({ copiesMax: 4, copiesPerNode: 4 }, 1000)
    for (let chunk = 1; chunk <= 20; chunk++)
      queue.put(chunk, entry('last-copy', { source: `s${chunk}`, target: undefined }))
    for (const chunk of [21, 22]) queue.put(chunk, entry('degraded', fromAToB))
    const startLate = (): number[] => queue.start(7, plan, () => true).map(({ item }) => item.chunk)
    expect([startLate(), queue.nextMs(7)]).to.deep.equal([[21], 7])
    queue.wakeParked()
    expect([startLate(), queue.nextMs(7)]).to.deep.equal([[22], undefined])
  })

  it('holds back a class and all lower classes on request', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    const put = (chunk: number, of: RepairClass): void => queue.put(chunk, entry(of, fromAToB))
    queue.heldFrom = 'at-risk'
    put(1, 'degraded')
    put(2, 'last-copy')
    expect(queue.start(0, plan).map((one) => one.item.chunk)).to.deep.equal([2])
    expect(queue.nextMs(0)).to.equal(undefined)
    queue.heldFrom = undefined
    expect(queue.start(0, plan).map((one) => one.item.chunk)).to.deep.equal([1])
  })

  it('counts a chunk in its current class while it is being copied', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    const counts = () => [queue.count('misplaced'), queue.count('last-copy'), queue.short, queue.size]
    queue.put(1, entry('misplaced', fromAToB))
    queue.start(0, plan)
    expect(counts()).to.deep.equal([1, 0, 0, 1])
    queue.put(1, entry('last-copy', fromAToB))
    expect(counts()).to.deep.equal([0, 1, 1, 1])
    queue.drop(1)
    expect(counts()).to.deep.equal([0, 0, 0, 1])
    queue.put(1, entry('last-copy', fromAToB))
    queue.finish(1, 100)
    expect(queue.get(1)?.item).to.include({ class: 'last-copy', attempts: 1 })
    expect(counts()).to.deep.equal([0, 1, 1, 1])
  })

  it('has no wake-up time while slots are busy, and otherwise reports the next delay to end', () => {
    const queue = new RepairQueue<CopyPlan, Facts>({ copiesMax: 1, copiesPerNode: 1 }, 100)
    const put = (chunk: number, readyMs: number): void => queue.put(chunk, entry('degraded', fromAToB, 0, readyMs))
    put(1, 0)
    put(2, 0)
    expect(queue.start(0, plan)).to.have.length(1)
    expect(queue.nextMs(0)).to.equal(undefined)
    put(3, 700)
    expect(queue.nextMs(0)).to.equal(700)
  })

  it('copies more chunks concurrently when they are small, and fewer again when they are large', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    for (let chunk = 1; chunk <= 30; chunk++) queue.put(chunk, entry('degraded', fromAToB))
    const started = (): number[] => queue.start(0, plan).map((one) => one.item.chunk)
    const finish = (chunks: readonly number[]): void => {
      for (const chunk of chunks) queue.finish(chunk, undefined)
    }
    const first = started()
    expect(first, 'nothing is known of them').to.have.length(2)
    queue.expect(256 * 1024)
    expect(started(), 'the node has made none').to.have.length(0)
    finish(first)
    const second = started()
    expect(second, 'one more for each that it made').to.have.length(4)
    finish(second)
    const small = started()
    expect(small).to.have.length(8)
    queue.expect(1024 * 1024)
    finish(small.splice(0, 4))
    small.push(...started())
    expect(small, 'four still fit the bytes of a large one').to.have.length(8)
    queue.expect(4 * 1024 * 1024)
    finish(small.slice(0, 6))
    expect(started(), 'two still run').to.have.length(0)
    finish(small.slice(6))
    expect(started()).to.have.length(2)
  })

  it('finds runnable items behind any number of blocked ones, equivalent or not', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100_000)
    for (let chunk = 1; chunk <= 1500; chunk++) {
      const facts = chunk <= 1400 ? { source: `n${chunk}`, target: undefined } : fromAToB
      queue.put(chunk, entry('degraded', facts))
    }
    const started: number[] = []
    for (let calls = 0; calls < 10 && started.length === 0; calls++) {
      started.push(...queue.start(0, plan).map((one) => one.item.chunk))
      if (started.length === 0) expect(queue.nextMs(0)).to.equal(0)
    }
    expect(started).to.deep.equal([1401, 1402])
  })

  it('parks, wakes and releases 100,000 equivalent chunks with one check each', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 200_000)
    const nowhere: Facts = { source: 'a', target: undefined }
    for (let chunk = 1; chunk <= 100_000; chunk++) queue.put(chunk, entry('degraded', nowhere))
    let asked = 0
    const counting = (item: RepairItem<Facts>, view: SlotView) => {
      asked++
      return plan(item, view)
    }
    for (let round = 1; round <= 3; round++) {
      queue.wakeParked()
      expect(queue.start(0, counting)).to.deep.equal([])
      expect(asked).to.equal(round)
    }
    expect(queue.parkedCounts()).to.deep.equal(new Map([['no-target', 100_000]]))
    queue.wakeParked()
    queue.start(0, () => ({ kind: 'drop' }))
    expect(queue.size).to.equal(0)
    expect(queue.get(5)).to.equal(undefined)
  })

  it('uses only documented park reasons', () => {
    const page = readFileSync('docs/operating/repair.md', 'utf8')
    for (const reason of parkReasons) expect(page).to.include(`\`${reason}\``)
  })

  it('parks a chunk for a chunk-specific reason without parking its group', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    for (const chunk of [1, 2]) queue.put(chunk, entry('degraded', fromAToB))
    const started = queue.start(0, (item, view) =>
      item.chunk === 1 ? { kind: 'park', reason: 'being-deleted', alone: true } : plan(item, view),
    )
    expect(started.map((one) => one.item.chunk)).to.deep.equal([2])
    expect(queue.get(1)?.at).to.equal('being-deleted')
    queue.put(1, entry('degraded', fromAToB))
    expect(queue.start(0, plan).map((one) => one.item.chunk)).to.deep.equal([1])
  })

  it('retries an individually parked chunk on its next update, if its group has no other chunk', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    queue.put(1, entry('degraded', fromAToB))
    queue.start(0, () => ({ kind: 'park', reason: 'being-deleted', alone: true }))
    expect(queue.get(1)?.at).to.equal('being-deleted')
    queue.put(1, entry('degraded', fromAToB))
    expect(queue.start(0, plan).map((one) => one.item.chunk)).to.deep.equal([1])
  })

  it('reclassifies delayed, held and parked items', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 1000)
    const placeless: Facts = { source: 'a', target: undefined }
    queue.put(1, entry('degraded', placeless))
    queue.start(0, plan)
    queue.heldFrom = 'degraded'
    queue.put(2, entry('degraded', { source: 'a', target: 'c' }))
    queue.put(3, entry('degraded', fromAToB, 0, 500))
    queue.reclassify(() => undefined)
    expect(queue.start(0, plan)).to.deep.equal([])
    queue.reclassify(() => ({ class: 'last-copy', readyMs: 0 }))
    expect(queue.count('last-copy')).to.equal(3)
    expect(queue.start(0, plan).map(({ item }) => item.chunk)).to.deep.equal([2, 3])
    expect(queue.get(1)).to.deep.include({ at: 'no-target' })
  })

  it('keeps the backoff of a failed copy when the same shortfall is reported again', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
    queue.put(1, entry('degraded', fromAToB))
    expect(queue.start(0, plan)).to.have.length(1)
    queue.finish(1, 500)
    queue.put(1, entry('degraded', fromAToB))
    expect(queue.start(499, plan)).to.deep.equal([])
    expect(queue.start(500, plan)).to.have.length(1)
  })

  it('ends a wait for a node at the backoff, also for a chunk whose copy has failed', () => {
    for (const endWait of ['put', 'reclassify'] as const) {
      const queue = new RepairQueue<CopyPlan, Facts>(slots, 100)
      queue.put(1, entry('degraded', fromAToB))
      queue.start(0, plan)
      queue.finish(1, 500)
      queue.put(1, entry('degraded', fromAToB, 0, 300_000))
      if (endWait === 'put') queue.put(1, entry('degraded', fromAToB))
      else queue.reclassify(() => ({ class: 'degraded', readyMs: 0 }))
      expect(queue.start(499, plan), endWait).to.deep.equal([])
      expect(queue.start(500, plan), endWait).to.have.length(1)
    }
  })

  it('evicts items of a lower class when full, and reports it', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 18)
    const put = (chunk: number, of: RepairClass): void => queue.put(chunk, entry(of, fromAToB))
    put(1, 'degraded')
    put(2, 'at-risk')
    expect(queue.takeOverflow()).to.equal(undefined)
    put(3, 'degraded')
    expect(queue.get(3)).to.equal(undefined)
    put(4, 'last-copy')
    expect(queue.takeOverflow()).to.equal('degraded')
    expect(queue.get(1)).to.equal(undefined)
    expect(queue.size).to.equal(2)
  })

  it('evicts the newest items, not those that are copied next', () => {
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 27)
    for (const chunk of [1, 2, 3]) queue.put(chunk, { ...entry('degraded', fromAToB), kind: `${chunk}` })
    queue.put(4, entry('last-copy', fromAToB))
    expect([1, 2, 3].map((chunk) => queue.get(chunk)?.at)).to.deep.equal(['waiting', 'waiting', undefined])
  })

  it('reports items that it evicted or rejected because it was full', () => {
    const leftOut: Facts[] = []
    const queue = new RepairQueue<CopyPlan, Facts>(slots, 18, (facts) => leftOut.push(facts))
    const [one, two, three] = [{ ...fromAToB }, { ...fromAToB }, { ...fromAToB }]
    queue.put(1, entry('degraded', one))
    queue.put(2, entry('at-risk', two))
    expect(leftOut).to.deep.equal([])
    queue.put(3, entry('degraded', three))
    queue.put(4, entry('last-copy', fromAToB))
    expect(leftOut[0]).to.equal(three)
    expect(leftOut[1]).to.equal(one)
  })
})
