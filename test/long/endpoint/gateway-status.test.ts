/** Real gateway processes in the status of a real cluster: killed, hung, stopped, and through a leader change. */

import { expect } from 'chai'
import { type ClusterStatus, connect, type Store } from '../../../src/main/index.ts'
import { gatewayTimes } from '../../../src/model/gateways/gateways.ts'
import { TestCluster } from '../../support/cluster.ts'
import { stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'

describe('gateways in the status', function () {
  this.timeout(120_000)
  const started: Running[] = []
  let cluster: TestCluster
  let store: Store
  const start = async (id: string, ...flags: string[]): Promise<Running> => {
    const gateway = spawnCli(['s3', '--meta', cluster.meta.join(','), '--listen', '127.0.0.1:0', '--id', id, ...flags])
    started.push(gateway)
    await until(`${id} is ready`, () => gateway.output().includes('is ready at'))
    return gateway
  }
  const status = (): Promise<ClusterStatus> => store.admin.status()
  const stateOf = async (id: string): Promise<string | undefined> =>
    (await store.admin.gateways.list()).find((gateway) => gateway.id === id)?.state
  const incidentsOf = async (id: string): Promise<ClusterStatus['incidents']> =>
    (await status()).incidents.filter(({ kind, subject }) => kind === 'gateway' && subject === id)
  let steady: Running

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 1 })
    store = await connect({ meta: cluster.meta })
    steady = await start('steady')
  })
  after(async () => {
    for (const { child } of started) child.kill('SIGCONT')
    await Promise.all(started.map(stopUp))
    await store?.close()
    await cluster?.stop()
  })

  it('shows a killed gateway as down, with an incident, until it is forgotten', async () => {
    const gateway = await start('killed')
    expect(await stateOf('killed')).to.equal('up')
    // A slow first heartbeat comes with a ping. Until the next one, the leader takes a closed connection for a retry.
    const laterMs = Date.now() + 1.5 * gatewayTimes.heartbeatMs
    await until('its next heartbeat is past', () => Date.now() > laterMs)
    gateway.child.kill('SIGKILL')
    const { id, cause } = await until('T3', async () => (await incidentsOf('killed')).find((one) => one.verifiedMs))
    expect(cause).to.equal('its connection closed without a clean stop')
    expect(await cluster.ok(['status']))
      .to.match(/GATEWAY_DOWN: gateway killed is down, 1 of 2 up/)
      .and.match(/^killed +http:\/\/127.0.0.1:\d+ +DOWN +\d{4}-.* \d+\.\d+\.\d+/m)
    expect(await cluster.ok(['incident', 'show', String(id)])).to.match(/T3 +\+.*a gateway confirmed/)
    await cluster.ok(['gateway', 'forget', 'killed'])
    const { gateways } = JSON.parse(await cluster.ok(['gateway', 'ls', '--json'])) as ClusterStatus
    expect(gateways.map((one) => one.id)).to.deep.equal(['steady'])
  })

  it('shows a gateway whose main process hangs as down, and as up when it goes on', async () => {
    const gateway = await start('hung', '--workers', '2')
    gateway.child.kill('SIGSTOP')
    const { cause } = await until('it is down', async () => (await incidentsOf('hung'))[0])
    expect(cause).to.equal('it stopped sending heartbeats')
    gateway.child.kill('SIGCONT')
    await until('it is up', async () => (await stateOf('hung')) === 'up')
    await stopUp(gateway)
    expect(await stateOf('hung')).to.equal(undefined)
  })

  it('keeps a gateway through a leader change, and its clean stop is no incident', async () => {
    const before = (await status()).gateways
    await cluster.kill(await cluster.leader())
    // The new leader closes this incident only after it has heard the other gateway.
    const witness = await start('witness')
    witness.child.kill('SIGKILL')
    await until('T3', async () => (await incidentsOf('witness')).some(({ verifiedMs }) => verifiedMs !== null))
    expect((await status()).gateways).to.deep.include.members([...before])
    await stopUp(steady)
    expect([await stateOf('steady'), await incidentsOf('steady')]).to.deep.equal([undefined, []])
  })
})
