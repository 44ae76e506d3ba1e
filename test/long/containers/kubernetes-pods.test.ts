/** The chart's pods as real processes, without TLS, while their names resolve late and their addresses change. */

import { expect } from 'chai'
import { render } from '../../support/kubernetes/chart.ts'
import { Kubelet, podRequirements } from '../../support/kubernetes/kubelet.ts'
import { Release } from '../../support/kubernetes/release.ts'
import { requires } from '../../support/requires.ts'

/** Far below the two minutes for which Linux tries to reach an address that does not answer. */
const recoveryMs = 40_000

function pods(): void {
  let kubelet: Kubelet
  let release: Release

  before(async () => {
    // With write=all, a put succeeds only if the gateway reaches every storage node.
    const gateway = ['gateway.replicas=1', 'gateway.drainDelaySeconds=2', 'gateway.options.write=all']
    kubelet = await Kubelet.create(render('zones.source=pod', 'storage.disks=2', ...gateway))
    release = new Release(kubelet)
  })
  after(() => kubelet.close())

  async function recovered(): Promise<void> {
    await kubelet.ready()
    const isHealthy = async (): Promise<boolean> => {
      const status = await release.status()
      expect(status.codes).to.deep.equal([])
      await release.putAndGet()
      return true
    }
    await kubelet.until('a healthy cluster that serves', isHealthy, recoveryMs)
  }

  it('stay alive while no name resolves, and then form a cluster in three zones', async () => {
    kubelet.freezeDns()
    await kubelet.startAll()
    await kubelet.until('started pods', () => kubelet.pods.every(({ isStarted }) => isStarted))
    expect(kubelet.pods.filter(({ isReady }) => isReady)).to.have.length(0)
    kubelet.updateDns()
    await kubelet.ready()
    await release.setUp()
    await recovered()
    const { nodes, gateways } = await release.status()
    expect(gateways.map(({ machine }) => machine)).to.include('machine-0')
    expect(
      nodes.map(({ id, zone, machine, disks }) => `${id} ${zone} ${machine} ${disks.length}`).sort(),
    ).to.deep.equal([0, 1, 2].map((i) => `holdfast-storage-${i} zone-${i} machine-${i} 2`))
  })

  it('find pods that come back with another address, while DNS still has the old one', async () => {
    const names = ['holdfast-meta-1', 'holdfast-storage-1']
    kubelet.freezeDns()
    // The old addresses refuse connections at first, and later drop them.
    await Promise.all(names.map((name) => kubelet.pod(name).stop(0)))
    await kubelet.until('a node that is down', async () => {
      const { nodes } = await release.status()
      return nodes.some(({ health }) => health === 'down')
    })
    for (const name of names) await kubelet.delete(name, 0)
    for (const name of names) await kubelet.start(name)
    await kubelet.ready([kubelet.pod('holdfast-storage-1')])
    kubelet.updateDns()
    await recovered()
  })

  /** Restarts two pods with each other's address. Their names keep the old ones. */
  async function exchange(one: string, other: string): Promise<void> {
    const addresses = [kubelet.pod(other).address, kubelet.pod(one).address]
    kubelet.freezeDns()
    expect(await Promise.all([kubelet.delete(one), kubelet.delete(other)])).to.deep.equal([0, 0])
    await kubelet.start(one, addresses[0])
    await kubelet.start(other, addresses[1])
  }

  it('leave the wrong meta node that an outdated name has led to', async () => {
    await exchange('holdfast-meta-1', 'holdfast-meta-2')
    const isRefused = (name: string): boolean => kubelet.pod(name).log.includes('raft peer refused this node')
    await kubelet.until('connections to the wrong nodes', () => ['holdfast-meta-0', 'holdfast-meta-1'].some(isRefused))
    kubelet.updateDns()
    await recovered()
  })

  it('leave the wrong storage node that an outdated name has led to', async () => {
    await exchange('holdfast-storage-0', 'holdfast-storage-2')
    await kubelet.ready()
    expect(await release.putAndGet().catch(String)).to.contain('returned error: 5')
    kubelet.updateDns()
    await recovered()
  })

  it('let a gateway serve during its drain delay, and exit within its grace period', async () => {
    const gateway = kubelet.pod('holdfast-gateway-0')
    const stopped = gateway.stop()
    const readiness = (): Promise<string> => kubelet.curl(`http://${gateway.address}:8480/readyz`).catch(String)
    await kubelet.until('a failing /readyz', async () => (await readiness()).includes('stopping'))
    expect(await kubelet.curl(`http://${gateway.address}:7480/livez`)).to.contain('ok')
    expect(await stopped).to.equal(0)
  })
}

requires(...podRequirements()).describe('the pods of the Helm chart', pods)
