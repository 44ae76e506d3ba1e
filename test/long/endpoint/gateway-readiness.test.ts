/** The readiness of gateways against real meta and storage nodes, in virtual time. */

import { expect } from 'chai'
import type { ObservedDelay } from '../../../src/base/delay/observed-delay.ts'
import type { Unready } from '../../../src/core/health/gateway-readiness.ts'
import type { SecurityMode } from '../../../src/model/access/security.ts'
import { ReadinessMonitor } from '../../../src/sdk/readiness/monitor.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'

/** The balancer's next check follows within 400 ms. */
const outMs = 1600

class Site extends SecureCluster {
  readonly gateways: SimProcess[] = []
  readonly monitors: ReadinessMonitor[] = []
  readonly changes: string[] = []
  hasBalancer = true

  static async with(mode: SecurityMode, needs: readonly number[], storages = 3, seeds = 3): Promise<Site> {
    const site = new Site(mode, 3)
    await site.start(storages)
    const followersFirst = site.metas.toSorted(
      (a, b) => Number(a.host === site.leader) - Number(b.host === site.leader),
    )
    const meta = followersFirst.slice(0, seeds).map(({ address }) => address)
    for (const needed of needs) {
      site.addGateway(mode, meta, needed)
      await site.pass(140)
    }
    await site.pass(5000)
    return site
  }

  /** With `delayMs`, the gateway takes its host for slow, which makes its rounds longer. */
  addGateway(mode: SecurityMode, meta: readonly string[], needed: number, delayMs?: number): void {
    const identity = { id: `g${this.gateways.length}`, startedMs: 1 }
    const host = this.clientHost({ tls: mode !== 'off', node: identityOf('gateway', identity.id) })
    const onChange = (unready = 'ready'): void => void this.changes.push(`${identity.id} ${unready}`)
    this.gateways.push(host)
    const env = this.env(host)
    const observed = { delayMs, observe: () => undefined } as unknown as ObservedDelay
    if (delayMs !== undefined) Object.defineProperty(env.clock, 'observed', { value: observed })
    const monitor = new ReadinessMonitor(env, { meta, identity, needed, onChange })
    this.monitors.push(monitor)
    const check = (): void => {
      if (this.hasBalancer) monitor.checked()
      env.clock.after(400, check)
    }
    check()
  }

  /** The rounds of the first gateway in 10 s. */
  async countRounds(): Promise<number> {
    const seen = new Set([this.monitors[0]!.leaderSeenMs])
    for (let step = 0; step < 100; step++) {
      await this.pass(100)
      seen.add(this.monitors[0]!.leaderSeenMs)
    }
    return seen.size - 1
  }

  get leader(): SimProcess {
    return this.metas.find(({ host, node }) => !host.paused && node?.status().role === 'leader')!.host
  }

  storage(count: number): SimProcess[] {
    return this.storages.slice(0, count).map(({ host }) => host)
  }

  drop(clients: readonly SimProcess[], servers: readonly SimProcess[]): void {
    for (const client of clients) for (const server of servers) this.net.drop(client, server)
  }

  async pause(hosts: readonly SimProcess[], ms: number): Promise<void> {
    for (const host of hosts) host.paused = true
    await this.pass(ms)
    for (const host of hosts) this.world.resume(host)
  }

  /** The first gateway leaves in time, stays out, and returns. No other leaves. */
  async expectOut(servers: readonly SimProcess[], reason: Unready, withinMs = outMs): Promise<void> {
    this.drop(this.gateways.slice(0, 1), servers)
    await this.pass(withinMs)
    expect(this.monitors[0]!.unready).to.equal(reason)
    await this.pass(8070)
    expect(this.changes.splice(0)).to.deep.equal([`g0 ${reason}`])
    this.net.heal()
    await this.pass(3000)
    expect(this.monitors[0]!.unready).to.equal(undefined)
    expect(this.changes.splice(0).filter((change) => !change.startsWith('g0'))).to.deep.equal([])
  }
}

for (const mode of ['off', 'required'] as const) {
  describe(`the readiness of gateways in security mode ${mode}`, function () {
    this.timeout(120_000)

    it('takes out a gateway that is worse off, and brings it back', async () => {
      const site = await Site.with(mode, [2, 2, 2], 5)
      await site.expectOut([site.leader], 'leader')
      await site.expectOut(
        site.metas.map(({ host }) => host),
        'meta',
      )
      await site.expectOut(site.storage(5), 'storage')
      await site.expectOut(site.storage(4), 'writes')
      await site.expectOut(site.storage(3), 'reads')
    })

    it("judges by the gateway's own write concern, and finds a leader that is not among its seeds", async () => {
      const site = await Site.with(mode, [3, 2, 2], 3, 1)
      site.drop(site.gateways.slice(1, 2), site.storage(1))
      await site.expectOut(site.storage(1), 'writes')
    })

    it('follows the redirect of a seed that has no state, such as a witness', async () => {
      const site = await Site.with(mode, [])
      const leader = site.metas.filter(({ host }) => host === site.leader).map(({ address }) => address)
      site.net.listen(site.clientHost({ tls: false }), ['witness:7400']).stream(metaMethods.session, (stream) => {
        stream.onClose(() => undefined)
        stream.onMessage(({ call }) => stream.send({ call, error: { code: 'NOT_LEADER', leader } }))
      })
      site.addGateway(mode, ['dead:7400', 'witness:7400'], 2)
      await site.pass(10_000)
      expect(site.changes).to.deep.equal([])
    })

    it('takes out a single gateway only if it can read nothing', async () => {
      const site = await Site.with(mode, [2])
      await site.expectOut(site.storage(3), 'storage', 3000)
      await site.expectOut([site.leader], 'leader', 4600)
      site.drop(site.gateways, site.storage(2))
      await site.pass(10_000)
      expect(site.changes).to.deep.equal([])
    })

    it('rests without a balancer, still finds a fault, and is fast again at the first check', async () => {
      const site = await Site.with(mode, [2, 2, 2])
      site.hasBalancer = false
      await site.pass(13_000)
      expect(await site.countRounds()).to.be.within(2, 3)
      await site.expectOut(site.storage(2), 'writes', 10_000 + outMs)
      await site.pass(8000)
      await site.pause([site.leader], 6000)
      await site.pass(12_000)
      await site.pause(site.storage(2), 6000)
      await site.pass(12_000)
      expect(await site.countRounds()).to.be.within(2, 3)
      expect(site.changes).to.deep.equal([])
      site.hasBalancer = true
      await site.pass(400)
      await site.expectOut(site.storage(2), 'writes')
    })

    it('keeps a gateway out during an election', async () => {
      const site = await Site.with(mode, [2, 2])
      site.drop(site.gateways.slice(0, 1), site.storage(3))
      await site.pass(outMs)
      await site.pause([site.leader], 8000)
      expect(site.changes.filter((change) => !/g0 (storage|leader)/.test(change))).to.deep.equal([])
    })

    it('takes none out for a common fault that a slower gateway notices later', async () => {
      const site = await Site.with(mode, [2])
      const meta = site.metas.map(({ address }) => address)
      site.addGateway(mode, meta, 2, 330)
      await site.pass(8000)
      for (let turn = 0; turn < 16; turn++) {
        for (const hosts of [[site.leader], site.storage(2)]) {
          await site.pause(hosts, 1630)
          await site.pass(8070)
        }
      }
      expect(site.changes).to.deep.equal([])
      await site.expectOut(site.storage(2), 'writes', 2 * outMs)
    })

    it('takes none out for a common fault or a pause, whenever it begins and ends', async () => {
      const site = await Site.with(mode, [3, 2, 1])
      const cut = (servers: readonly SimProcess[], ms: number): Promise<void> => {
        site.drop(site.gateways, servers)
        return site.pass(ms)
      }
      const faults: Record<string, (ms: number) => Promise<void>> = {
        election: (ms) => site.pause([site.leader], ms),
        'two storage nodes hang': (ms) => site.pause(site.storage(2), ms),
        'a gateway pauses': (ms) => site.pause(site.gateways.slice(0, 1), ms),
        'no gateway reaches storage': (ms) => cut(site.storage(3), ms),
        'no gateway reaches the leader': (ms) => cut([site.leader], ms),
      }
      for (const [name, fault] of Object.entries(faults)) {
        for (const ms of [130, 410, 770, 1190, 1630, 2710, 12_050]) {
          await fault(ms)
          site.net.heal()
          await site.pass(4000)
          expect(site.changes, `${name} for ${ms} ms`).to.deep.equal([])
        }
      }
    })
  })
}
