/** The decisions of the floating address, and the leader's findings (address rules 2 to 8). */

import { expect } from 'chai'
import { SimServer, SimSite } from './kit.ts'

const client = '7480 10.0.0.50 40000'

async function settled(options?: ConstructorParameters<typeof SimSite>[0]): Promise<[SimSite, SimServer]> {
  const site = new SimSite(options)
  const holder = await site.pass(10_000)
  expect(site.moves).to.equal(1)
  return [site, holder]
}

describe('the floating address', () => {
  it('is not taken while another host uses it, or before the certificate names it', async () => {
    const site = new SimSite()
    site.isUsedElsewhere = true
    for (const one of site.servers) one.isCertified = false
    await site.pass(20_000)
    expect(site.servers.flatMap(({ wanted }) => wanted)).to.eql([])
    expect(site.findings).to.match(/^ADDRESS_NO_HOLDER.*m1, m2, m3: the host .*02:00/)
    site.isUsedElsewhere = false
    expect(await site.pass(10_000)).to.equal(undefined)
    site.servers[2]!.isCertified = true
    expect((await site.pass(3000)).name).to.equal('m3')
  })

  it('leaves a silent machine, resets its newest client, and does not return', async () => {
    const [site, holder] = await settled()
    holder.accept(client, 60_000)
    await site.pass(30)
    holder.isCutOff = true
    const next = await site.pass(1000)
    expect([...next.resets]).to.eql([client])
    for (let second = 0; second < 40; second++) {
      holder.isCutOff = second < 20
      expect(await site.pass(1000)).to.equal(next)
      expect(site.findings).to.equal('')
    }
  })

  it('resets its own clients when it gives the address up without a word to the others (address rule 5)', async () => {
    const [site, holder] = await settled()
    holder.isCutOff = true
    holder.accept(client, 60_000)
    const next = await site.pass(5000)
    expect([[...holder.resets], [...next.resets]]).to.eql([[client], []])
  })

  it('is handed over after the transfers have ended, and new clients are served until then', async () => {
    const [site, holder] = await settled()
    holder.accept(client, 8000)
    const left = holder.floating.handOver()
    await site.pass(7000)
    expect([holder.holds, holder.lease.pauses]).to.eql([true, false])
    holder.accept('7480 10.0.0.51 40000', 3000)
    await site.pass(2000)
    expect([holder.holds, holder.lease.pauses]).to.eql([true, true])
    await site.pass(2500)
    await left
    expect([site.moves, site.broken]).to.eql([2, 0])
  })

  it('does not wait for an endless transfer, nor when all machines stop', async () => {
    const [site, holder] = await settled()
    holder.accept(client, 1e9)
    const [next] = await Promise.all([site.pass(18_000), holder.floating.handOver()])
    expect([...next.resets]).to.eql([client])
    next.accept(client, 1e9)
    await Promise.all([...site.servers.map(({ floating }) => floating.handOver()), site.pass(500)])
    expect(site.holders).to.eql([next])
  })

  it('stays while no gateway is ready, but not in a minority', async () => {
    const [site, holder] = await settled()
    for (const one of site.servers) one.isReady = one === holder
    await site.pass(3000)
    holder.isReady = false
    expect(await site.pass(20_000)).to.equal(holder)
    for (const one of site.servers) one.isCutOff = one !== holder
    expect(await site.pass(3000)).to.equal(undefined)
  })

  it('stops moving when its load stalls each holder', async () => {
    const [site] = await settled()
    for (let round = 0; round < 20; round++) {
      const holder = await site.pass(6000)
      holder.accept(client, 0)
      holder.stallsUntilMs = site.clock.monotonicMs() + 3000 + site.random.below(1000)
    }
    expect(site.moves - 1).to.be.within(1, 3)
  })

  it('stays when machines join over a separate cluster network', async () => {
    const [site] = await settled({ count: 1, clusterNetwork: '192.168.0' })
    site.servers.unshift(new SimServer(site, 2, '192.168.0'), new SimServer(site, 3, '192.168.0'))
    await site.pass(10_000)
    expect(site.moves).to.equal(1)
    expect(site.servers.map(({ floating }) => floating.report?.canHold)).to.eql([true, true, true])
  })

  it('lets the probes of the gateways rest without clients', async () => {
    const [site, holder] = await settled()
    const { active } = holder.checks
    await site.pass(20_000)
    expect(holder.checks.active).to.equal(active)
    holder.accept(client, 0)
    await site.pass(2000)
    expect(holder.checks.active).to.be.above(active)
  })

  it('has a finding for each firewall, and for a lack of machines on its network', async () => {
    const [site, holder] = await settled()
    const after = async (change: () => unknown): Promise<string> => {
      change()
      await site.pass(30_000)
      return site.findings
    }
    expect(await after(() => (holder.dropsDatagrams = true))).to.match(/^ADDRESS_AT_RISK.*no heartbeat.*UDP/)
    holder.dropsDatagrams = false
    expect(await after(() => (site.dropsVrrp = true))).to.match(/^ADDRESS_SEVERAL_HOLDERS.*m1, m2, m3/)
    site.dropsVrrp = false
    expect(await after(() => (site.servers[2]!.interfaces = []))).to.equal('')
    expect(await after(() => (site.servers[1]!.interfaces = []))).to.match(/^ADDRESS_AT_RISK.*m2, m3: .*no interface/)
  })

  it('has a finding for servers that check in but do not take part', async () => {
    const [site, holder] = await settled()
    const drop = ({ floating }: SimServer): Promise<void> => {
      floating.close()
      return floating.handOver()
    }
    await Promise.all(site.servers.filter((one) => one !== holder).map(drop))
    await site.pass(60_000)
    expect(site.findings).to.match(/^ADDRESS_AT_RISK.*not ready to hold/)
    await drop(holder)
    await site.pass(20_000)
    expect(site.findings).to.match(/^ADDRESS_NO_HOLDER/)
  })

  for (let seed = 1; seed <= 6; seed++) {
    it(`ends on one of the best machines after random faults, and then stays, seed ${seed}`, async () => {
      const [site] = await settled({ seed, count: 2 + (seed % 3), clusterNetwork: seed % 2 ? '10.0.0' : '10.9.0' })
      const { random, servers } = site
      for (let round = 0; round < 8; round++) {
        for (const one of servers) {
          one.isReady = random.chance(0.7)
          one.isInMaintenance = random.chance(0.3)
          one.isCutOff = random.chance(0.15)
          if (random.chance(0.2)) one.start()
          await site.pass(random.below(1500))
        }
        const ready = servers.filter(({ isReady, isCutOff }) => isReady && !isCutOff)
        const active = ready.filter(({ isInMaintenance }) => !isInMaintenance)
        const holder = await site.pass(8000)
        const { moves } = site
        await site.pass(3000)
        expect(site.moves).to.equal(moves)
        expect(site.holders.length).to.be.at.most(1)
        if (ready.length > 0)
          expect((active.length > 0 ? active : ready).includes(holder), `round ${round}`).to.equal(true)
      }
    })
  }
})
