/** The disks of one node are reconciled independently. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { Reconcile } from '../../../src/meta/control/reconcile/reconcile.ts'
import type { Session } from '../../../src/meta/control/nodes/sessions.ts'
import { LeaderContext } from '../../../src/meta/control/runtime/leader-context.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turns } from '../../support/turns.ts'

function nothing(): void {
  return undefined
}

describe('controllers: disks of one node', () => {
  it('reconciles the next disk while one cannot be reconciled', async () => {
    const clock = new ManualClock()
    const log = { debug: nothing, info: nothing, warn: nothing, error: nothing, with: () => log }
    const reconciled: number[] = []
    const queries = {
      disk: async () => ({ live: true, reconciled: false, generation: 1 }),
      diskChunks: async () => [],
    }
    const replicator = {
      propose: async () => ({ ok: true, kind: 'done' }),
      status: () => ({ leaderAddresses: [] }),
      clusterIncarnation: () => 1,
    }
    const points = { summaries: () => ({ phase: 'clearing' }) }
    const machine = { queries, points, cluster: () => ({ version: 1, incarnation: 1, deletesHeld: false }) }
    const term = new LeaderContext(1, { log, clock } as never, { machine, replicator } as never, {} as never)
    const checks = { progressed: nothing, whileQueued: (_disk: unknown, turn: unknown) => turn }
    const parts = { topology: { disks: new Map() }, checks }
    const reconcile = new Reconcile(term, parts as never)
    const send = async ({ digestIds }: { digestIds: { disk: number } }): Promise<object> => {
      if (digestIds.disk === 1) throw new StoreError('INTERNAL', 'the index cannot be read')
      reconciled.push(digestIds.disk)
      return { digests: [], digestsUntil: 0 }
    }
    const disks = [1, 2].map((number) => ({ id: `disk ${number}`, number, generation: 1 }))
    reconcile.attached({ node: 's1', incarnation: '', disks, orders: { send } } as unknown as Session)
    await turns(20)
    expect(reconciled).to.deep.equal([2])
    term.end()
  })
})
