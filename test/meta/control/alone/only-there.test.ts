/** The amount that exists only on the machine b. Its disks are 3 and 4, and each machine has one node. */

import { expect } from 'chai'
import { onlyThere } from '../../../../src/meta/control/alone/only-there.ts'
import type { DiskView } from '../../../../src/meta/control/nodes/views.ts'
import type { ChunkCount, StripeCount } from '../../../../src/meta/control/summaries/read.ts'

const ids = { first: 0, last: 0 }

function chunks(use: ChunkCount['use'], copies: number, disks: number[], bytes = 100): ChunkCount {
  return { kind: 'chunks', use, copies, disks, count: 1, bytes, ...ids }
}

function stripe(k: number, nodes: string): StripeCount {
  return {
    kind: 'stripes',
    k,
    m: nodes.length - k,
    byDisk: true,
    nodes: nodes.split(''),
    count: 1,
    bytes: k * 100,
    ...ids,
  }
}

const members = (...disks: number[]): ChunkCount[] => disks.map((disk) => chunks('member', 1, [disk]))

function amount(counted: ChunkCount[], stripes: StripeCount[] = [], failed: number[] = []) {
  const disks = ['a', 'a', 'b', 'b'].map((machine, at) => {
    const record = { node: machine, removed: false, state: failed.includes(at + 1) ? 'failed' : 'ok' }
    return [at + 1, { number: at + 1, machine, gone: false, record } as DiskView] as const
  })
  return onlyThere({ disks: new Map(disks) }, { chunks: counted, stripes, replicas: [] }, 'b')
}

describe('what exists only on one machine', () => {
  it('includes the chunks that only undo keeps', () => {
    const counted = [chunks('replicated', 3, [3, 4], 1), chunks('kept', 3, [3, 4], 20), chunks('kept', 3, [1, 3])]
    expect(amount(counted)).to.eql({ live: 1, kept: 20, stripes: 0 })
  })

  it("counts the machine's own failed disks, and not those of the other", () => {
    const counted = [chunks('replicated', 2, [3, 4], 1), chunks('replicated', 2, [1, 3], 20)]
    expect([amount(counted, [], [3, 4]).live, amount(counted, [], [1]).live]).to.eql([1, 21])
  })

  it('includes a stripe once the other machine cannot decode it', () => {
    const withFailed = (...failed: number[]): number => amount(members(1, 2, 3, 4), [stripe(2, 'aabb')], failed).stripes
    expect([withFailed(), withFailed(1), withFailed(1, 2)]).to.eql([0, 200, 200])
    expect(amount(members(3, 4), []).stripes, 'after the removal of the other machine').to.equal(200)
  })

  it('leaves out a stripe that needs both machines', () => {
    expect(amount(members(1, 2, 3, 4), [stripe(3, 'aabb')]).stripes).to.equal(0)
  })
})
