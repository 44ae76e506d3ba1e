/** The drill wrong-delete on one live server. drills.test.ts runs it on a temporary cluster. */

import { expect } from 'chai'
import type { DrillEvent, DrillReport } from '../../../src/drills/types.ts'
import { drillOnLiveServers } from '../../../src/main/drill/live-servers.ts'
import type { Store } from '../../../src/main/index.ts'
import { until } from '../../support/processes.ts'
import { quickDrill } from '../../support/server/drills.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: the drill wrong-delete', function () {
  this.timeout(300_000)
  const machine = testMachines()
  const request = { scenario: 'wrong-delete', warmMs: 100, measureMs: 500, patienceMs: 500 }
  let one: TestMachine

  before(async () => {
    one = machine('one')
    await one.start(['--init'], { HOLDFAST_BUCKETS: 'photos' })
    await one.ok('put - photos/deleted', 'text')
    await one.ok('rm photos/deleted')
    await one.untilHealthy(1)
  })

  afterEach(() =>
    one.withStore(async ({ admin }) => {
      await until("only the user's bucket and its kept object are left", async () =>
        expect((await admin.undo.get()).buckets.map(({ name, objects }) => [name, objects])).to.eql([['photos', 1]]),
      )
      expect((await admin.status()).codes).to.eql([])
    }),
  )

  it('asks first, and then passes', async () => {
    expect((await one.cli('drill wrong-delete --live')).stderr).to.include('would hit only its own bucket: add --yes')
    const { timeline, verified } = JSON.parse(await one.ok(`drill wrong-delete ${quickDrill} --json`)) as DrillReport
    expect(timeline[3]?.what).to.equal('the revert restored 200 of 200 objects')
    expect(verified.objects).to.be.at.least(248)
  })

  it('reports each object that a revert only claims to restore', async () => {
    const { verified, passed } = await one.withStore((store: Store) => {
      const step = store.rewind.step.bind(store.rewind)
      store.rewind.step = (point, options) => step(point, { ...options, dryRun: true })
      return drillOnLiveServers(store, {}, { request, watch: () => undefined, signal: new AbortController().signal })
    })
    expect([passed, verified.lost.length]).to.eql([false, 200])
  })

  it('keeps nothing when it is interrupted after the delete', async () => {
    const interrupt = new AbortController()
    const watch = (event: DrillEvent): void => {
      if (event.kind === 'point' && event.point.name === 'T1') interrupt.abort()
    }
    const run = one.withStore((store) => drillOnLiveServers(store, {}, { request, watch, signal: interrupt.signal }))
    expect(await run.catch((error: unknown) => error)).to.include({ code: 'CANCELLED' })
  })
})
