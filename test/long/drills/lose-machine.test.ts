/** Three machines in one zone, each with a meta node and four storage nodes. The machine of the leader fails. */

import { expect } from 'chai'
import { runDrill } from '../../../src/drills/run.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { findScenario } from '../../../src/main/drill/runner.ts'
import type { FaultInjector } from '../../../src/ports/fault-injector.ts'
import { TestCluster } from '../../support/cluster.ts'
import { until } from '../../support/processes.ts'

const batches = Array.from({ length: 50 }, (_, batch) => Array.from({ length: 20 }, (__, at) => `${batch}-${at}`))
const contentOf = (key: string): Buffer => Buffer.alloc(4096, `${key};`)

describe('long: the loss of a machine', () => {
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({
      storage: 12,
      zones: 1,
      machines: 3,
      metaEnv: (id) => ({ HOLDFAST_MACHINE: `host${id.slice(1)}` }),
    })
  })

  after(() => cluster.stop())

  it('passes the drill as a live cluster', async () => {
    const hands: FaultInjector = {
      abilities: new Set(['kill', 'start']),
      act: async (action, ids) => {
        await Promise.all(ids.map(async (id) => (action === 'kill' ? cluster.kill(id) : cluster.startNode(id))))
      },
      corrupt: () => Promise.reject(new Error('not an ability')),
      cpuMs: async () => new Map(),
    }
    const store = await cluster.connect()
    try {
      const world = { clock: createNodeClock(), store, hands, about: 'the test', settings: [], disposable: false }
      // Wide tolerances, because the machine may be busy.
      const tolerances = { responseTime: 5, throughput: 0.9, errorRate: 1, cpu: 1 }
      const request = { scenario: 'lose-machine', warmMs: 1000, measureMs: 2000, patienceMs: 20_000, tolerances }
      const report = await runDrill(
        world,
        findScenario(request.scenario),
        request,
        () => undefined,
        new AbortController().signal,
      )
      expect(report.failures).to.deep.equal([])
      expect(report.timeline[0]?.what).to.equal('killed s11, s2, s5, s8, m2')
    } finally {
      await store.close()
    }
  })

  it('loses none of 1,000 objects, and takes new ones', async () => {
    const store = await cluster.connect()
    try {
      await store.buckets.create('data')
      for (const [at, keys] of batches.entries()) {
        const write = at % 2 === 0 ? 'all' : 'quorum'
        await Promise.all(keys.map((key) => store.put('data', key, contentOf(key), { write })))
      }
      const { verdict, meta, nodes } = await cluster.untilFull()
      expect(verdict).to.equal('healthy')
      expect(await cluster.ok(['status'])).to.match(/can lose +1 disk, 1 machine, no zone\n +data +2 disks, 2 machines/)

      expect(await cluster.ok(['node', 'ls'])).to.match(/^s4 .* host1 /m)
      const machine = meta.find(({ role }) => role === 'leader')?.machine
      const victims = [...meta, ...nodes].filter((node) => node.machine === machine)
      expect(victims).to.have.length(5)
      await Promise.all(victims.map(({ id }) => cluster.kill(id)))

      await store.put('data', 'later', contentOf('later'))
      for (const keys of [...batches, ['later']]) {
        const read = await Promise.all(
          keys.map(async (key) => Buffer.from(await (await store.get('data', key)).bytes())),
        )
        expect(Buffer.concat(read).equals(Buffer.concat(keys.map(contentOf))), keys[0]).to.equal(true)
      }
      const status = await until('the new leader has counted the loss', async () => {
        const now = await cluster.status()
        return (
          now.tolerance?.data.machines === 1 && now.nodes.filter(({ health }) => health === 'down').length === 4 && now
        )
      })
      expect(status.chunks.lost).to.equal(0)
      expect(status.tolerance).to.include({ machines: 0 })
      expect(status.nodes.map((node) => node.machine)).to.deep.equal(nodes.map((node) => node.machine))
      expect(await cluster.ok(['doctor'])).to.include(`all of machine ${machine} is unavailable`)
    } finally {
      await store.close()
    }
  })
})
