/** A member counts only while it can append to its log (docs/RULES.md, rule 30), on simulated drives. */

import { expect } from 'chai'
import { firstProblem } from '../../../src/core/drills/state.ts'
import type { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import type { SimDevice } from '../../../src/sim/world/disk.ts'
import { failureOf } from '../../support/outcomes.ts'
import { bucket, onStripes, type StripeCluster, type StripeClusterOptions } from '../../support/stripes.ts'
import { Cluster } from '../raft-cluster.ts'

const threeMachines: StripeClusterOptions = {
  metas: 3,
  nodes: 3,
  machines: ['of-m1', 'of-m2', 'of-m3'],
  config: (config) => ({ ...config, machine: `of-${config.id}` }),
}
const faults: Readonly<Record<string, (device: SimDevice) => void>> = {
  hung: (device) => device.stall(16_000),
  full: (device) => device.fill(500_000),
}
const followers = (c: StripeCluster): MetaHost[] => c.metas.filter((meta) => meta !== c.leader)

describe('a member that cannot append to its log', () => {
  for (const [name, inject] of Object.entries(faults)) {
    it(
      `is named in an idle cluster, and counts again when its ${name} drive works`,
      onStripes(threeMachines, async (c) => {
        await c.sleep(6000)
        const { device, node, host } = followers(c)[0]!
        inject(device)
        await c.sleep(12_000)
        const status = await c.store.admin.status()
        expect(status.codes[0]).to.include({ code: 'META_CANNOT_WRITE', severity: 'critical' })
        expect(status.summary).to.include(`meta ${host.id} on machine of-${host.id}`)
        expect(status.meta.find(({ id }) => id === host.id)?.logFault).to.equal(name)
        expect(status.tolerance?.machines).to.equal(0)
        expect(firstProblem(status)).to.include(host.id)
        expect(node?.notReady()).to.include('cannot append')
        expect((await failureOf(c.store.admin.meta.transfer(host.id))).message).to.include('cannot append')
        device.heal()
        await c.sleep(7000)
        const after = await c.store.admin.status()
        expect([after.verdict, after.tolerance?.machines, node?.ready()]).to.eql(['healthy', 1, true])
      }),
    )
  }

  for (const action of ['maintenance', 'removal']) {
    it(
      `prevents the ${action} of another before any probe has noticed`,
      onStripes(threeMachines, async (c) => {
        const [hung, other] = followers(c)
        const { id } = other!.host
        hung!.device.stall(60_000)
        const { machines, meta } = c.store.admin
        const refusal = await failureOf(
          action === 'removal' ? meta.remove(id, { force: true }) : machines.maintain(`of-${id}`),
        )
        expect(refusal.message).to.include('the cluster would stop')
        await c.store.put(bucket, 'key', 'still works')
      }),
    )
  }

  it('is noticed when its drive fails writes while the log is idle', async () => {
    const cluster = new Cluster(['m1', 'm2', 'm3'])
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    await cluster.run(10_000)
    const { device, process } = cluster.hosts.find((host) => host !== leader)!
    for (const logFault of ['failing', undefined]) {
      device.failWrites = logFault !== undefined
      await cluster.run(7000)
      expect(leader.running.status().peers.find(({ id }) => id === process.id)).to.include({
        reachable: true,
        logFault,
      })
    }
  })

  it(
    'is named with its machine and drive after a failed append has stopped it',
    onStripes(threeMachines, async (c) => {
      const { device, host } = followers(c)[0]!
      device.failWrites = true
      await c.store.put(bucket, 'key', 'text')
      await c.sleep(5000)
      const { codes } = await c.store.admin.status()
      expect(codes.find(({ code }) => code === 'META_DOWN')?.summary).to.include(`machine of-${host.id} that the drive`)
    }),
  )

  it(
    'gives up an idle leadership',
    onStripes(threeMachines, async (c) => {
      await c.sleep(6000)
      const { host, device } = c.leader!
      device.stall(60_000)
      await c.sleep(14_000)
      const { meta } = await c.store.admin.status()
      expect(meta.find(({ id }) => id === host.id)).to.include({ role: 'follower', logFault: 'hung' })
    }),
  )

  it(
    'reports itself as the only member, even with unflushed state',
    onStripes({ nodes: 3 }, async (c) => {
      await c.store.admin.status()
      await c.store.buckets.create('unflushed')
      c.leader!.device.stall(60_000)
      await c.sleep(11_000)
      expect((await c.store.admin.status()).summary).to.match(/^degraded: meta m1 .* hangs: writes fail/)
    }),
  )

  it('is noticed as a witness, and is not confused with one that waits for it', async () => {
    const cluster = new Cluster(['w1', 'x1', 'x2'])
    cluster.host('w1').options = { witness: true }
    await cluster.startAll()
    const leader = await cluster.untilLeader()
    const faulty = (): string[] => leader.running.status().peers.flatMap(({ id, logFault }) => (logFault ? id : []))
    for (const { device, process } of cluster.hosts.filter((host) => host !== leader)) {
      device.stall(15_000)
      await cluster.outcome(leader.running.proveLogs!())
      expect(faulty()).to.eql([process.id])
      await cluster.run(15_000)
      expect(faulty()).to.eql([])
    }
  })
})
