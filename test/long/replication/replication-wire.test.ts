/** Counts the bytes of replication at proxies between two real clusters. */

import { expect } from 'chai'
import type { RuleView } from '../../../src/cli/replication/rules.ts'
import { content } from '../../support/content.ts'
import { freePort, until } from '../../support/processes.ts'
import { release030 } from '../../support/released.ts'
import { addRule, contentsOf, createAtBoth, untilConverged, untilState } from '../../support/replication.ts'
import { type TestSite, TwoSites } from '../../support/two-sites.ts'
import type { WireMeter } from '../../support/wire-meter.ts'

const MiB = 1024 * 1024
let sites: TwoSites

/** Writes small, large, encrypted and multipart objects. Resolves to their bytes. */
async function putKinds({ store }: TestSite, bucket: string, prefix: string): Promise<number> {
  await Promise.all(Array.from({ length: 32 }, (_, i) => store.put(bucket, `${prefix}/${i}`, content(i, MiB / 64))))
  await store.put(bucket, `${prefix}/large`, content(1, 5 * MiB))
  await store.put(bucket, `${prefix}/encrypted`, content(2, MiB), { encryption: 'cluster' })
  const upload = await store.uploads.create(bucket, `${prefix}/parts`)
  const parts = [1, 2, 3].map((number) => store.uploads.putPart(upload, number, content(number, MiB / 2)))
  await store.uploads.complete(upload, await Promise.all(parts))
  return 8 * MiB
}

async function untilCopied(bucket: string, to: TestSite, bytes: number): Promise<void> {
  const has = async () => (await to.store.buckets.list()).some((one) => one.name === bucket && one.bytes >= bytes)
  await until(`${bucket} is copied`, has, 90_000)
}

/** `rate` is checked against the time since `startMs`, which load on the machine can only lengthen. */
function expectWire(meter: WireMeter, bytes: number, limit?: { rate: number; startMs: number }): void {
  expect(meter.bytes / bytes).to.be.within(1, 1.08)
  if (limit) expect(meter.bytes).to.be.below((limit.rate * (performance.now() - limit.startMs + 200)) / 1000)
}

function resetMeters(bytesPerSecond = 0): void {
  for (const meter of [sites.link.there, sites.link.back]) {
    meter.reset()
    meter.bytesPerSecond = bytesPerSecond
  }
}

for (const secure of [false, true]) {
  describe(`real processes: replication's bytes on the link, security ${secure ? 'on' : 'off'}`, () => {
    let metricsUrl: string

    async function metric(pattern: string): Promise<number> {
      const text = await (await fetch(metricsUrl)).text()
      return Number(new RegExp(`^holdfast_replicator_${pattern}.* (\\S+)$`, 'm').exec(text)?.[1] ?? 0)
    }

    before(async () => {
      sites = await TwoSites.start({ secure, b: { storage: 4 } })
      const address = `127.0.0.1:${await freePort()}`
      metricsUrl = `http://${address}/metrics`
      sites.a.startReplicator(['--http', address])
    })

    beforeEach(() => resetMeters())

    after(() => sites?.stop())

    it('sends the first copy of a two-way rule once, or with its parity to a coded bucket, within the rate', async () => {
      const { a, b, link } = sites
      await createAtBoth(sites, 'both', { versioning: 'Enabled' })
      await b.store.erasure.set('both', '2+2', { afterMs: 0 })
      const [bytes] = await Promise.all([putKinds(a, 'both', 'a'), putKinds(b, 'both', 'b')])
      await b.store.put('both', 'coded', content(9, 8 * MiB))
      await until('a stripe is sealed', async () => (await b.store.erasure.status()).codedBytes >= 8 * MiB)
      const limit = { rate: 4 * MiB, startMs: performance.now() }
      await addRule(sites, 'both', '--two-way', '--rate', '4MiB')
      for (const site of [a, b]) await untilCopied('both', site, 3 * bytes)
      // The two objects from 1 MB get as much parity at 2+2.
      expectWire(link.there, bytes + 6 * MiB, limit)
      expectWire(link.back, 2 * bytes, limit)
      await untilConverged(sites, 'both')
      const { traffic } = await a.json<RuleView>(['replication', 'status', 'both'])
      expect(traffic.contentBytes).to.equal(3 * bytes)
      expect(traffic.receivedBytes / link.back.bytes).to.be.within(0.97, 1.03)
      const scraped = await metric('wire_bytes_total.*cluster="remote".*direction="sent"')
      for (const sent of [traffic.sentBytes, scraped]) expect(sent / link.there.bytes).to.be.within(0.97, 1.03)
    })

    it('sends changes once over a slow link without a rate, also after a failover', async () => {
      const { a, b, link } = sites
      await createAtBoth(sites, 'slow')
      await addRule(sites, 'slow')
      await untilState(a, 'slow', 'following')
      resetMeters(2 * MiB)
      const bytes = await putKinds(a, 'slow', 'a')
      await untilCopied('slow', b, bytes)
      await a.ok(['replication', 'failover', 'slow'])
      await putKinds(b, 'slow', 'b')
      await untilCopied('slow', a, 2 * bytes)
      for (const meter of [link.there, link.back]) expectWire(meter, bytes)
      await untilConverged(sites, 'slow')
      expect(await metric('failed_runs_total')).to.equal(0)
    })

    it(`replaces the node that receives a chunk after ${secure ? 'SIGSTOP' : 'SIGKILL'}`, async () => {
      const { a, b, link } = sites
      await createAtBoth(sites, 'lost')
      await a.store.put('lost', 'key', content(1, 2 * MiB))
      link.bytesByPort.clear()
      await addRule(sites, 'lost', '--rate', '1MiB')
      const [port] = await until('a node receives', async () =>
        [...link.bytesByPort].find(([, bytes]) => bytes > MiB / 8),
      )
      const { child } = b.cluster.nodes.find(({ listen }) => listen.endsWith(`:${port}`))!.running!
      child.kill(secure ? 'SIGSTOP' : 'SIGKILL')
      await untilCopied('lost', b, 2 * MiB).finally(() => child.kill('SIGCONT'))
      expect(link.there.bytes).to.be.below(4.3 * MiB)
      await untilConverged(sites, 'lost')
      expect(await metric('failed_runs_total')).to.equal(0)
    })
  })
}

describe("real processes: replication's bytes on the link, in other layouts", () => {
  afterEach(() => sites?.stop())

  it('counts all three replicas against the rate for a destination of release 0.3', async () => {
    sites = await TwoSites.start({ b: { build: (await release030()).cli } })
    sites.a.startReplicator()
    await createAtBoth(sites, 'old')
    const bytes = await putKinds(sites.a, 'old', 'a')
    const limit = { rate: 6 * MiB, startMs: performance.now() }
    await addRule(sites, 'old', '--rate', '6MiB')
    await untilCopied('old', sites.b, bytes)
    expectWire(sites.link.there, 3 * bytes, limit)
    await untilConverged(sites, 'old')
  })

  it("sends each byte once if the replicator is across the link from the rule's cluster", async () => {
    sites = await TwoSites.start()
    const { a, b, link } = sites
    a.startReplicator(['--meta', b.cluster.meta.join(',')])
    await createAtBoth(sites, 'far', { versioning: 'Enabled' })
    const [bytes] = await Promise.all([putKinds(a, 'far', 'a'), putKinds(b, 'far', 'b')])
    const limit = { rate: 3 * MiB, startMs: performance.now() }
    await b.ok(['replication', 'add', 'far', '--to', 'a/far', '--two-way', '--rate', '3MiB'])
    for (const site of [a, b]) await untilCopied('far', site, 2 * bytes)
    for (const meter of [link.there, link.back]) expectWire(meter, bytes, limit)
    expect(await contentsOf(a, 'far')).to.deep.equal(await contentsOf(b, 'far'))
  })
})
