/** Usage and request limits on three machines of `holdfast server`. The tests share one cluster and run in order. */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { until } from '../../support/processes.ts'
import { sendRaw } from '../../support/s3/requests.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

const token = 'the-token-of-the-metrics'

describe('real processes: usage', function () {
  this.timeout(120_000)
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)
  const counted = { requests_total: 34, received_bytes_total: 300, sent_bytes_total: 3000, stored_bytes: 300 }

  /** Sums each metric of the bucket over all ports, as a query would. */
  async function expectCounted(machines: readonly TestMachine[]): Promise<void> {
    const request = { path: '/metrics', headers: { authorization: `Bearer ${token}` } }
    const ca = readFileSync(machine('a').file.security!.ca, 'utf8')
    const origins = machines.flatMap(({ host, port }) =>
      [1000, 1010, 1080].map((offset) => `https://${host}:${port + offset}`),
    )
    await until('the metrics have all requests', async () => {
      const pages = (await Promise.all(origins.map((origin) => sendRaw(origin, request, ca))))
        .map(({ text }) => text)
        .join('')
      for (const [name, value] of Object.entries(counted)) {
        const series = `holdfast_bucket_${name}{bucket="photos"}`
        expect(pages.split('\n').filter((line) => line.startsWith(series))).to.eql([`${series} ${value}`])
      }
      return true
    })
    for (const origin of origins) expect((await sendRaw(origin, { path: '/metrics' }, ca)).status).to.equal(401)
  }

  it('sums all gateways and meta nodes in the metrics of the leader', async () => {
    const a = machine('a')
    const flags = ['--metrics-token-file', machine.path('token')]
    writeFileSync(machine.path('token'), 'short', { mode: 0o600 })
    expect(await a.refusal(['--init', ...flags])).to.include('metrics token')
    writeFileSync(machine.path('token'), token)
    writeFileSync(machine.path('s3.yml'), 'workers: 2\n')
    await a.start(['--init', ...flags, '--s3-config', machine.path('s3.yml')])
    await Promise.all(['b', 'c'].map((name) => machine(name).start([...a.joinFlags(), ...flags, '--single'])))
    await a.untilHealthy(3)
    await a.ok('mb photos')
    for (const one of all()) expect((await one.s3('PUT', `/photos/${one.name}`, 'x'.repeat(100))).status).to.equal(200)
    const store = await connect({ dir: a.dir, reads: 'any' })
    try {
      await Promise.all(Array.from({ length: 30 }, async () => (await store.get('photos', 'a')).bytes()))
    } finally {
      await store.close()
    }
    await expectCounted(all())
    expect(await a.ok('usage')).to.match(/^admin +0 B +0 +31 .*\ns3 +300 B +3 +3 /m)
  })

  it('shares a limit between the workers of a gateway', async () => {
    const a = machine('a')
    await a.ok('user limit s3 5')
    const admittedOfFour = async (): Promise<number> =>
      (await Promise.all([1, 2, 3, 4].map(() => a.s3('GET', '/')))).filter(({ status }) => status === 200).length
    await until('both workers refuse', async () => (await admittedOfFour()) === 0)
    const startMs = performance.now()
    for (let admitted = 0; admitted < 20;) admitted += await admittedOfFour()
    // Workers with a limit each would need 2 s.
    expect(performance.now() - startMs).to.be.above(3_000)
  })

  it('keeps the counts through a lost leader and a restart of all machines', async () => {
    await machine('a').kill()
    await expectCounted(all().slice(1))
    await Promise.all(['b', 'c'].map((name) => machine(name).kill()))
    await Promise.all(all().map((one) => one.start([])))
    await expectCounted(all())
  })
})
