/** Three machines of real processes. Everything on the leader's machine is killed, and starts again. Then one is removed. */

import { expect } from 'chai'
import { TestCluster } from '../../support/cluster.ts'
import { stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'

describe('long: a dead machine in the status', function () {
  this.timeout(180_000)
  const gateways = new Map<string, Running>()
  let cluster: TestCluster

  function startGateway(n: string): void {
    const flags = ['--listen', '127.0.0.1:0', '--id', `g${n}`, '--machine', `Host${n}`]
    gateways.set(n, spawnCli(['s3', '--meta', cluster.meta.join(','), ...flags]))
  }

  before(async () => {
    const metaEnv = (id: string): Record<string, string> => ({ HOLDFAST_MACHINE: `host${id.slice(1)}` })
    cluster = await TestCluster.start({ storage: 3, disks: 2, zones: 1, machines: 3, metaEnv })
    for (const n of ['1', '2', '3']) startGateway(n)
    await until('three gateways', async () => (await cluster.status()).gateways.length === 3)
  })

  after(async () => {
    await Promise.all([...gateways.values()].map(stopUp))
    await cluster?.stop()
  })

  it('refuses a gateway with an invalid machine name', async () => {
    const { code, stderr } = await cluster.run(['s3', '--listen', '127.0.0.1:0', '--machine', 'a b'])
    expect([code, stderr.includes('--machine')]).to.deep.equal([2, true])
  })

  it('is one line and one incident, which closes when the machine is back', async () => {
    await cluster.ok(['mb', 'data'])
    await cluster.ok(['put', '-', 'data/key', '--write', 'all'], 'some bytes')
    const n = (await cluster.leader()).slice(1)
    gateways.get(n)?.child.kill('SIGKILL')
    await Promise.all([cluster.kill(`m${n}`), cluster.kill(`s${n}`)])

    const ofMachine = async () => (await cluster.status()).incidents.find(({ kind }) => kind === 'machine')
    const { id } = await until('all three failures are in one incident', async () => {
      const incident = await ofMachine()
      return new Set(incident?.parts?.map(({ kind }) => kind)).size === 3 && incident
    })
    const status = await cluster.ok(['status'])
    expect(status.match(/^ {2}!.*/gm)).to.have.length(1)
    expect(status).to.include(`MACHINE_DOWN: machine host${n} (meta m${n}; storage s${n}; gateway g${n}) is down since`)
    expect((await cluster.ok(['doctor'])).match(/^ {3}[A-Z_]+(?=:)/gm)).to.deep.equal(['   MACHINE_DOWN'])
    expect(await cluster.ok(['incident', 'ls']))
      .to.match(new RegExp(`machine host${n} +open`))
      .and.not.match(new RegExp(` [msg]${n} `))

    startGateway(n)
    for (const node of [`m${n}`, `s${n}`]) cluster.startNode(node)
    await until('the incident has closed', async () => (await ofMachine())?.open === false, 90_000)
    expect(await cluster.ok(['incident', 'show', String(id)])).to.include('the machine is back')
  })

  it('ends with the removal that the status advises, when it had a follower', async () => {
    await cluster.ok(['rm', 'data/key'])
    await until('all gateways are up', async () => (await cluster.status()).gateways.every((one) => one.state === 'up'))
    const n = (await cluster.leader()) === 'm1' ? '2' : '1'
    gateways.get(n)?.child.kill('SIGKILL')
    await Promise.all([cluster.kill(`m${n}`), cluster.kill(`s${n}`)])
    const { id } = await until('the incident', async () =>
      (await cluster.status()).incidents.find(({ kind, open }) => kind === 'machine' && open),
    )
    expect(await cluster.ok(['status'])).to.include(`"holdfast machine remove host${n}"`)
    await cluster.ok(['machine', 'remove', `host${n}`])
    const shown = (): Promise<string> => cluster.ok(['incident', 'show', String(id)])
    await until('the incident has closed', async () => (await shown()).includes('has left the cluster'), 60_000)
    expect(await cluster.ok(['status'])).to.not.include('_DOWN')
  })
})
