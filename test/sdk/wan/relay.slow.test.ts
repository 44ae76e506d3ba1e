/** A client across a link sends each chunk once, and the storage nodes pull it from each other. */

import { expect } from 'chai'
import { sourceTimeoutMs } from '../../../src/storage/copy/copy-order.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { content, sha256 } from '../../support/content.ts'
import { codeOf } from '../../support/outcomes.ts'
import { chunkBytes, KiB, WanSite } from './kit.ts'

const body = content(1, chunkBytes)

async function expectPut(site: WanSite, times: number, durable = 3): Promise<void> {
  expect(await site.put('key', body)).to.equal(durable)
  expect(site.sent.bytes / body.length).to.be.within(times, times + 0.05)
  expect(sha256(await site.read('key', site.near))).to.equal(sha256(body))
}

async function putMany(site: WanSite): Promise<void> {
  const puts = Array.from({ length: 16 }, (_, i) => site.far.put('photos', `key${i}`, content(i, 20 * KiB)))
  for (const { durable } of await site.cluster.run(Promise.all(puts), 600_000)) expect(durable).to.equal(3)
}

describe('a put across a link', () => {
  it('sends the bytes once for three replicas', async () => {
    const site = await WanSite.start()
    await expectPut(site, 1)
    expect([site.failures, site.cluster.refusals()]).to.deep.equal([[], []])
  })

  it('opens two connections at a time from one storage node to another', async () => {
    const site = await WanSite.start()
    await putMany(site)
    expect(site.dialsMax).to.equal(2)
    expect(site.failures).to.deep.equal([])
  })

  it('adds no timeout for the pulls that wait if the nodes cannot reach each other', async () => {
    const site = await WanSite.start()
    const hosts = site.cluster.storages.map(({ host }) => host)
    for (const from of hosts) for (const to of hosts) site.cluster.net.cut(from, to)
    const startMs = site.cluster.world.nowMs
    await putMany(site)
    // The second and the third replica each try one pull before the client sends the bytes.
    expect(site.cluster.world.nowMs - startMs).to.be.within(sourceTimeoutMs, 2.5 * sourceTimeoutMs)
  })

  it('replaces a first node that dies during the transfer', async () => {
    const site = await WanSite.start(64 * KiB, 4)
    site.once(
      ({ putData }) => putData,
      (_, storage) => storage.crash(),
    )
    await expectPut(site, 1)
  })

  it('replaces a silent first node, and sends it no further bytes', async () => {
    const site = await WanSite.start()
    site.once(
      ({ putBegin }) => putBegin,
      (_, { host }) => site.cluster.net.cut(site.host, host),
    )
    await expectPut(site, 2, 2)
    site.sent.reset()
    const startMs = site.cluster.world.nowMs
    for (let i = 0; i < 6; i++) await site.put(`more${i}`, body)
    expect(site.sent.bytes / body.length).to.be.below(6.2)
    expect(site.cluster.world.nowMs - startMs).to.be.below(1000)
  })

  it('sends the bytes once more if the other nodes cannot reach the first', async () => {
    const site = await WanSite.start()
    site.once(
      ({ putBegin }) => putBegin,
      (_, first) => {
        for (const { host } of site.cluster.storages) site.cluster.net.cut(host, first.host)
      },
    )
    await expectPut(site, 2)
  })

  it('fails if only the first node can store the chunk', async () => {
    const site = await WanSite.start()
    site.once(
      ({ putBegin }) => putBegin,
      (_, first) => {
        for (const storage of site.cluster.storages) if (storage !== first) storage.crash()
      },
    )
    expect(await codeOf(site.put('key', body))).to.equal('NO_PLACEMENT')
    expect(await codeOf(site.read('key', site.near))).to.equal('NOT_FOUND')
    expect(site.sent.bytes / body.length).to.be.below(1.2)
  })

  it('renews capabilities that became outdated during the transfer, without sending it again', async () => {
    const site = await WanSite.start(64 * KiB)
    const { users } = site.near.access
    await site.cluster.run(users.add('leaver'))
    site.once(
      ({ putData }) => putData,
      // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
      () => void users.remove('leaver'),
    )
    await expectPut(site, 1)
    expect(site.failures.join()).to.include('CAPABILITY_EXPIRED')
  })

  const refused: [string, string, (begin: holdfast.v1.PutBegin.$Properties) => unknown][] = [
    ['an address as its source', 'by its node id', ({ source }) => (source!.node += ':7500')],
    ['a source outside the cluster', 'no address for s9', ({ source }) => (source!.node = 's9')],
    ['no capability for the source', 'has no capability', ({ source }) => (source!.capability = new Uint8Array())],
    [
      'the capability of another node',
      'not issued for this node',
      (begin) => (begin.source!.capability = begin.capability!),
    ],
    ['another checksum', 'holds other bytes', (begin) => (begin.root = new Uint8Array(8))],
    ['another length', 'holds other bytes', ({ source }) => (source!.length = 5)],
    ['a node that ignores the source, as in release 0.3', 'at least one byte', (begin) => delete begin.source],
  ]
  for (const [what, reason, change] of refused) {
    it(`falls back to sending within the rate after a pull with ${what}`, async () => {
      const site = await WanSite.start(64 * KiB)
      site.onRequest = ({ putBegin }) => void (putBegin?.source && change(putBegin))
      await expectPut(site, 3)
      expect(site.failures).to.have.length(3)
      for (const failure of site.failures) expect(failure).to.include(reason)
      expect(site.sent.peak(1000)).to.be.below(1.1 * 64 * KiB)
    })
  }
})
