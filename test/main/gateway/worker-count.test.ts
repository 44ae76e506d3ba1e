/** When a gateway starts and ends workers. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import {
  type CountLimits,
  decideCount,
  hasTooMany,
  noHistory,
  type WorkerLoad,
  workersWithin,
} from '../../../src/main/gateway/worker-count.ts'

/** The load of the whole gateway in one pulse. `cores` may be more than its processes can take. */
interface Demand {
  readonly cores: number
  readonly connections: number
  readonly room?: number
  /** What the nodes take of the gateway's own process. */
  readonly nodes?: number
}

const busy = { cores: 100, connections: 64 }
const idle = { cores: 0, connections: 8 }
const repeated = (count: number, demand: Demand): Demand[] => Array.from({ length: count }, () => demand)

function loadsOf({ cores, connections }: Demand, workers: number): WorkerLoad[] {
  const count = Math.max(1, workers)
  const used = Math.max(1, Math.min(count, connections))
  return Array.from({ length: count }, (_, at) => ({
    utilization: at < used ? Math.min(1, cores / used) : 0,
    connections: Math.floor((connections + count - 1 - at) / count),
  }))
}

/** The number of workers after each pulse. */
function countsOf(limits: CountLimits, demands: readonly Demand[], workers = limits.min): number[] {
  let history = noHistory
  return demands.map((demand) => {
    const pulse = {
      workers,
      loads: loadsOf(demand, workers),
      ownUtilization: demand.nodes,
      room: () => demand.room ?? 64,
    }
    ;({ wanted: workers, history } = decideCount(history, pulse, limits))
    return workers
  })
}

describe('the number of gateway workers', () => {
  const single = { min: 0, max: 5, quietPulses: 3 }

  it('doubles after two busy pulses in a row, up to its limit', () => {
    expect(countsOf(single, [busy, idle, ...repeated(8, busy)])).to.eql([0, 0, 0, 2, 2, 4, 4, 5, 5, 5])
    expect(countsOf({ ...single, min: 1 }, repeated(4, busy))).to.eql([1, 2, 2, 4])
  })

  it('stays for one busy connection', () => {
    expect(countsOf(single, repeated(3, { cores: 1, connections: 1 }))).to.eql([0, 0, 0])
  })

  it('rises before idle connections reach the limit of a worker', () => {
    expect(countsOf(single, repeated(2, { cores: 0, connections: 3000 }))).to.eql([0, 2])
  })

  it('rises if the only worker does not answer, and stays while most workers have time', () => {
    const wantedAfter = (loads: (WorkerLoad | undefined)[]): number => {
      const pulse = { workers: loads.length, loads, room: () => 64 }
      return decideCount(decideCount(noHistory, pulse, single).history, pulse, single).wanted
    }
    const calm = { utilization: 0.1, connections: 8 }
    expect([wantedAfter([undefined]), wantedAfter([undefined, calm, calm])]).to.eql([2, 3])
  })

  it('falls after the quiet time to what the load needs, also with a lone busy pulse in it', () => {
    expect(countsOf(single, [idle, busy, idle], 4)).to.eql([4, 4, 0])
    expect(countsOf(single, repeated(3, { cores: 0.6, connections: 64 }), 4)).to.eql([4, 4, 2])
    expect(countsOf({ ...single, min: 1 }, repeated(3, idle), 4)).to.eql([4, 4, 1])
  })

  it('keeps one worker while the requests keep the nodes busy', () => {
    expect(countsOf(single, repeated(3, { cores: 0.1, connections: 8, nodes: 0.8 }), 2)).to.eql([2, 2, 1])
    expect(countsOf(single, repeated(3, { cores: 0.1, connections: 1, nodes: 0.8 }), 2)).to.eql([2, 2, 0])
  })

  it('leaves room for the other processes', () => {
    const within = (pids: number, mebibytes: number): number =>
      workersWithin({ pids, memoryBytes: mebibytes * 2 ** 20 })
    expect([within(63, 1e6), within(100, 1e6), within(1e6, 800), within(-5, -5)]).to.eql([0, 2, 1, 0])
    expect(within(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY)).to.be.above(64)
  })

  const anyLimits = fc
    .record({ min: fc.nat(3), more: fc.nat(14), quietPulses: fc.integer({ min: 3, max: 20 }) })
    .map(({ min, more, quietPulses }) => ({ min, max: Math.max(2, min + more), quietPulses }))
  const anyDemand = fc.record({
    cores: fc.oneof(fc.nat(100), fc.nat(2000)).map((hundredths) => hundredths / 100),
    connections: fc.oneof(fc.nat(3), fc.nat(200), fc.nat(10_000)),
  })
  const anyPast = fc
    .array(fc.tuple(fc.integer({ min: 1, max: 25 }), anyDemand, fc.nat(8)), { minLength: 1, maxLength: 12 })
    .map((phases) => phases.flatMap(([count, demand, room]) => repeated(count, { ...demand, room })))

  it('keeps its limits and the room, and falls only a quiet time after its last change', async () => {
    await fc.assert(
      fc.property(anyLimits, anyPast, (limits, demands) => {
        let [before, changedAt] = [limits.min, -1]
        for (const [at, count] of countsOf(limits, demands).entries()) {
          expect(count).to.be.within(limits.min, Math.min(limits.max, before + demands[at]!.room!))
          if (count !== before) expect(at - changedAt).to.be.at.least(count < before ? limits.quietPulses : 2)
          if (count !== before) [before, changedAt] = [count, at]
        }
      }),
      { numRuns: 300 },
    )
  })

  it('settles under any steady load, and then no longer changes', async () => {
    await fc.assert(
      fc.property(anyLimits, anyPast, anyDemand, (limits, past, demand) => {
        const counts = countsOf(limits, [...past, ...repeated(400, demand)])
        const settled = counts.at(-1)!
        expect(new Set(counts.slice(-200)).size).to.equal(1)
        const [{ utilization, connections } = { utilization: 0, connections: 0 }] = loadsOf(
          demand,
          settled,
        ).toReversed()
        if (utilization > 0.7 && connections > 1) expect(settled).to.equal(limits.max)
        if (demand.cores < 0.15 && demand.connections < 500) expect(settled).to.equal(limits.min)
      }),
      { numRuns: 300 },
    )
  })
})

describe('the connections of gateway workers', () => {
  const moved = (...rows: ([number, number] | undefined)[]): boolean[] => {
    const loads = rows.map((row) => row && { connections: row[0], utilization: row[1] })
    return loads.map((load) => hasTooMany(load, loads))
  }

  it('move away from a worker that has most of them and most of the work', () => {
    expect(moved([16, 0.9], [0, 0])).to.eql([true, false])
    expect(moved([3, 0.2], [13, 0.3], [6, 0.2])).to.eql([false, true, false])
  })

  it('stay if they are about even, idle, or only one, or if the other worker is silent', () => {
    expect(moved([10, 0.9], [6, 0.4])).to.eql([false, false])
    expect(moved([40, 0.3], [4, 0.6])).to.eql([false, false])
    expect(moved([16, 0.05], [0, 0])).to.eql([false, false])
    expect(moved([1, 1], [0, 0])).to.eql([false, false])
    expect(moved([16, 0.9], undefined)).to.eql([false, false])
  })
})
