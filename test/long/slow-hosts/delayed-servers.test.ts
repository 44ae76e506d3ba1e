/** Three servers with TLS, which reach each other through proxies that add 50 ms each way. */

import { expect } from 'chai'
import { TcpProxy } from '../../../src/drivers/net/tcp-proxy.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { bucket, expectSteadyService, formCluster, statusOf } from './kit.ts'

const delayMs = 50
/** Of the meta node, the storage node and the gateway. */
const portOffsets = [0, 10, 80]

describe('servers with 50 ms of network delay', () => {
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)
  const proxyHostOf = ({ host }: TestMachine): string => `${host}0`
  const proxies: TcpProxy[] = []
  after(() => Promise.all(proxies.map((proxy) => proxy.close())))

  it('form a cluster and serve under one leader', async () => {
    for (const one of all()) {
      for (const port of portOffsets.map((offset) => one.port + offset)) {
        const proxy = await TcpProxy.open(port, port, () => 'all', { own: proxyHostOf(one), target: one.host })
        proxy.set('all', { delayMs })
        proxies.push(proxy)
      }
    }
    await formCluster(all(), (one) => ['--advertise', proxyHostOf(one)])
    const { meta } = await statusOf(machine('a'))
    expect(meta.map(({ address }) => address)).to.have.members(all().map((one) => `${proxyHostOf(one)}:${one.port}`))
    await expectSteadyService(all(), 15_000)
  })

  it("serve on when the leader's machine dies", async () => {
    const leader = machine((await statusOf(machine('a'))).meta.find(({ role }) => role === 'leader')!.id)
    const [writer, reader] = all().filter((one) => one !== leader)
    const load = s3Load(writer!, bucket)
    await leader.kill()
    await expectStored(reader!, bucket, [...(await load.stop()), ...(await s3Load(writer!, bucket).stop())])
  })
})
