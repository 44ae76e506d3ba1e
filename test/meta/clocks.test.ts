/** A meta node with a wrong clock commits the time of the other members. */

import { expect } from 'chai'
import { decode } from '../../src/base/schema.ts'
import { keys } from '../../src/core/meta/schema/keys.ts'
import { appliedRecord } from '../../src/core/meta/schema/records.ts'
import type { SimContext } from '../../src/sim/cluster/context.ts'
import { simClock, World } from '../../src/sim/world/clock.ts'
import { History } from '../../src/sim/check/history.ts'
import { Invariants } from '../../src/sim/check/invariants.ts'
import { MetaHost } from '../../src/sim/cluster/meta-host.ts'
import { SimNet } from '../../src/sim/world/net.ts'
import { Seeded } from '../../src/sim/world/seed.ts'
import { simEntropy, simHasher, simLog, simMetrics } from '../../src/sim/world/sinks.ts'
import { turns } from './raft-cluster.ts'

const yearMs = 365 * 86_400_000

function clusterOf(ids: readonly string[]): { world: World; hosts: MetaHost[]; failed: () => unknown } {
  const world = new World({ turns })
  const random = new Seeded(5)
  const net = new SimNet(world, random.fork('net'), {
    delayMinMs: 0.2,
    delayMeanMs: 0.2,
    lossRate: 0,
    duplicateRate: 0,
  })
  let failure: unknown
  const context: SimContext = {
    world,
    net,
    random,
    invariants: new Invariants([], new History()),
    env: (host) => ({
      clock: simClock(world, host),
      entropy: simEntropy(random.fork(`${host.id} ${host.incarnation}`)),
      hasher: simHasher,
      net: net.client(host),
      log: simLog(world, host.id, () => undefined),
      metrics: simMetrics,
    }),
    watch: (check) => check(),
    fail: (error) => {
      failure ??= error
    },
  }
  const peers = ids.map((id) => ({ id, address: `${id}:1` }))
  const hosts = ids.map(
    (id) =>
      new MetaHost(
        context,
        {
          id,
          listen: `${id}:1`,
          advertise: [`${id}:1`],
          dataDir: '',
          peers,
          raft: { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
          witness: false,
          reserveBytes: 0,
          repair: { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 1, copiesPerNode: 1, stormMs: 0 },
          placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
          health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
          gcGraceMs: 0,
        },
        { writeMs: 0.1, syncMs: 1, stallRate: 0, stallMs: 0 },
        {},
      ),
  )
  return { world, hosts, failed: () => failure }
}

describe('meta nodes whose clocks differ', () => {
  it('never commit a time from next year, whichever node is the leader', async () => {
    const led = new Set<string>()
    for (const wrong of ['m1', 'm2', 'm3']) {
      const { world, hosts, failed } = clusterOf(['m1', 'm2', 'm3'])
      for (const { host } of hosts) if (host.id === wrong) host.wallOffsetMs = yearMs
      for (const host of hosts) host.start()
      const committedMs = (): number => {
        const stored = hosts.flatMap(({ node }) => node?.peek(keys.applied()) ?? [])
        return Math.max(0, ...stored.map((value) => decode(appliedRecord, value).timeMs))
      }
      await world.run(
        world.nowMs + 30_000,
        () => undefined,
        () => committedMs() > 0,
      )
      expect(failed()).to.equal(undefined)
      const right = hosts.find(({ host }) => host.id !== wrong) as MetaHost
      expect(committedMs(), `${wrong} is wrong`).to.be.within(1, simClock(world, right.host).wallMs() + 10_000)
      if (hosts.find(({ host }) => host.id === wrong)?.node?.status().role === 'leader') led.add(wrong)
    }
    expect(led.size, 'the wrong one led').to.be.above(0)
  })
})
