/** The soak excuses a poor spread only while full disks block every move. */

import { expect } from 'chai'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { isHealthy, isHealthyUnderLoad } from './health.ts'

function statusOf({
  code = 'CHUNKS_POORLY_SPREAD',
  freeMiB = 20,
  misplaced = 1,
  blocked = 1,
  reason = 'no-better-zone',
} = {}): ClusterStatus {
  return {
    verdict: 'degraded',
    codes: [{ code: 'REHEARSAL_SKIPPED' }, { code }],
    nodes: [
      [1024, 1024],
      [20, freeMiB],
    ].map((free) => ({ disks: free.map((MiB) => ({ freeForNewBytes: MiB * 2 ** 20 })) })),
    repair: { queue: { misplaced }, parked: { [reason]: blocked } },
  } as unknown as ClusterStatus
}

describe("the health of a soak's cluster", () => {
  it('may include a move that waits for space, but not at the end', () => {
    expect([isHealthyUnderLoad(statusOf()), isHealthy(statusOf())]).to.eql([true, false])
  })

  const unexplained = {
    'a blocked move while every machine has space': { freeMiB: 33 },
    'a poor spread that repair has not queued': { misplaced: 0 },
    'a move beside a repair that lacks space': { reason: 'no-space' },
    'a move that nothing blocks': { blocked: 0 },
    'such a move beside a blocked one': { misplaced: 2 },
    'data that depends on one machine': { code: 'CHUNKS_SINGLE_MACHINE' },
  }
  for (const [name, change] of Object.entries(unexplained)) {
    it(`excludes ${name}`, () => {
      expect(isHealthyUnderLoad(statusOf(change))).to.equal(false)
    })
  }
})
