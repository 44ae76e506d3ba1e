/** When a gateway starts further workers. */

import { expect } from 'chai'
import { WorkerCount, type WorkerLoad } from '../../../src/main/gateway/worker-count.ts'

const busy = { utilization: 0.9, connections: 8 }
const idle = { utilization: 0.1, connections: 8 }

function added(max: number, ...pulses: (WorkerLoad | undefined)[][]): number[] {
  const count = new WorkerCount(max)
  return pulses.map((loads) => count.missing(loads))
}

describe('the number of gateway workers', () => {
  it('doubles after two busy pulses in a row, up to its limit', () => {
    expect(added(3, [busy], [idle], [busy], [busy], [busy, idle], [busy, idle])).to.eql([0, 0, 0, 1, 0, 1])
    expect(added(2, [busy, busy], [busy, busy])).to.eql([0, 0])
  })

  it('stays for one busy connection, and while most workers have time', () => {
    const lone = [{ ...busy, connections: 1 }]
    expect([...added(8, lone, lone), ...added(8, [busy, idle, idle], [busy, idle, idle])]).to.eql([0, 0, 0, 0])
  })

  it('rises before idle connections reach the limit of a worker', () => {
    const crowded = [{ ...idle, connections: 3000 }]
    expect(added(8, crowded, crowded)).to.eql([0, 1])
  })

  it('rises if the only worker does not answer', () => {
    expect(added(8, [undefined], [undefined])).to.eql([0, 1])
  })
})
