/** What degraded reads cost and how they fail: time, traffic, outdated locations, and more than m members lost. */

import { expect } from 'chai'
import { formatChunkId } from '../../../../src/model/ids.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { ByteBudget } from '../../../../src/sdk/call/byte-budget.ts'
import { MetaClient } from '../../../../src/sdk/meta/session.ts'
import { metaAddress } from '../../../../src/sim/cluster/meta-config.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { bucket, type StripeCluster } from '../../../support/stripes.ts'
import { assertBytes, blockBytes, convert, memberBytes, nodeOf, put, Reader, withReaders } from './reader.ts'

const { signal } = new AbortController()

function metaOf(cluster: StripeCluster): MetaClient {
  return new MetaClient(new Reader(cluster).env, [metaAddress(0)])
}

function untilDown(cluster: StripeCluster, nodes: readonly string[]): Promise<void> {
  return cluster.until('the leader has noticed', async () => {
    const status = await cluster.store.admin.status()
    return status.nodes.filter(({ id, health }) => nodes.includes(id) && health === 'down').length === nodes.length
  })
}

describe('degraded reads: outages', () => {
  it(
    'cost a healthy read no call and no byte',
    withReaders({}, async (cluster) => {
      const bytes = await put(cluster, 'a', 8 * memberBytes)
      await convert(cluster)
      const reader = new Reader(cluster)
      assertBytes(await reader.stream('a'), bytes)
      expect(reader).to.deep.include({ calls: ['openObject'], gets: 8, receivedBytes: bytes.length })
    }),
  )

  it(
    'deliver a shared member in order when the client has budget only for parts of it',
    withReaders({}, async (cluster) => {
      const bytes = await put(cluster, 'a', 4 * memberBytes)
      const [stripe] = await convert(cluster)
      const node = nodeOf(stripe!, 1)
      cluster.node(node).crash()
      await untilDown(cluster, [node])
      // oxlint-disable-next-line typescript/unbound-method
      const { tryTake } = ByteBudget.prototype
      ByteBudget.prototype.tryTake = function (this: ByteBudget, wanted) {
        return wanted !== memberBytes && tryTake.call(this, wanted)
      }
      try {
        assertBytes(await new Reader(cluster).stream('a'), bytes)
      } finally {
        ByteBudget.prototype.tryTake = tryTake
      }
    }),
  )

  for (const fault of ['killed', 'frozen'] as const) {
    it(
      `wait at most once for two ${fault} nodes, and then fetch each stripe once`,
      withReaders({ metas: 3 }, async (cluster) => {
        const bytes = await put(cluster, 'a', 48 * 2 * blockBytes, 2 * blockBytes)
        await convert(cluster)
        const reader = new Reader(cluster, { reads: 'any' })
        assertBytes(await reader.stream('a'), bytes)
        for (const node of [cluster.node('s1'), cluster.node('s2')]) {
          if (fault === 'killed') node.crash()
          else node.host.paused = true
        }
        expect(await reader.timed(async () => assertBytes(await reader.stream('a'), bytes))).to.be.below(1_000)
        await untilDown(cluster, ['s1', 's2'])
        for (const how of ['stream', 'read'] as const) {
          const later = new Reader(cluster, { reads: 'any' })
          expect(await later.timed(async () => assertBytes(await later[how]('a'), bytes))).to.be.below(250)
          expect(later.calls).to.deep.equal(['openObject', 'stripes', 'stripes', 'stripes'])
          // The trailers add a little.
          expect(later.receivedBytes).to.be.below(1.01 * bytes.length)
        }
      }),
    )
  }

  it(
    'do not wait for a source that freezes, and use a node again when it is back',
    withReaders({}, async (cluster) => {
      const bytes = await put(cluster, 'a', 4 * memberBytes)
      const stripe = (await convert(cluster))[0]!
      const reader = new Reader(cluster)
      const opened = await reader.store.get(bucket, 'a', { range: [0, memberBytes - 1] })
      const read = async (): Promise<void> => assertBytes(await opened.bytes(), bytes.subarray(0, memberBytes))
      const hosts = [0, 2].map((position) => cluster.node(nodeOf(stripe, position)).host)
      for (const host of hosts) {
        host.paused = true
        expect(await reader.timed(read)).to.be.below(400)
      }
      for (const host of hosts) cluster.world.resume(host)
      await cluster.until('the member is read directly', async () => {
        reader.reset()
        await read()
        return reader.gets === 1
      })
    }),
  )

  it(
    'serve more streams than the budgets hold, also after streams were left half read',
    withReaders({}, async (cluster) => {
      const bytes = await put(cluster, 'a', 4 * memberBytes)
      const stripe = (await convert(cluster))[0]!
      const lost = [nodeOf(stripe, 1), nodeOf(stripe, 2)]
      for (const node of lost) cluster.node(node).crash()
      await untilDown(cluster, lost)
      const reader = new Reader(cluster)
      // Idle streams take the read-ahead budget, so the last ones and the next read go in parts.
      const idle = []
      for (let i = 0; i < 54; i++) {
        idle.push((await reader.store.get(bucket, 'a')).stream())
        await idle[i]!.next()
      }
      assertBytes(await reader.stream('a'), bytes)
      // This frees enough to share a stripe.
      await idle[0]!.return()
      assertBytes(await reader.stream('a'), bytes)
      for (const stream of idle) await stream.return()
      await cluster.sleep(100)
      reader.reset()
      assertBytes(await reader.stream('a'), bytes)
      expect(reader.receivedBytes).to.be.below(1.01 * bytes.length)
    }),
  )

  it(
    'follow a seal, a rebuild and an unseal with locations from before them',
    withReaders({ nodes: 9 }, async (cluster) => {
      const bytes = await put(cluster, 'a', 16 * blockBytes, blockBytes)
      const reader = new Reader(cluster)
      const open = async (): Promise<() => Promise<void>> => {
        const opened = await new Reader(cluster).store.get(bucket, 'a')
        return async () => assertBytes(await opened.bytes(), bytes)
      }
      const early = await reader.store.get(bucket, 'a')
      const beforeSeal = await open()
      const stripe = (await convert(cluster))[0]!
      assertBytes(await early.bytes(), bytes)
      await cluster.sleep(100)
      reader.reset()
      assertBytes(await early.bytes(), bytes)
      expect(reader).to.deep.include({ calls: [], gets: 16 })

      const [beforeRebuild, beforeUnseal] = [await open(), await open()]
      cluster.node(nodeOf(stripe, 0)).host.paused = true
      expect(await reader.timed(beforeSeal)).to.be.below(1_000)
      cluster.world.resume(cluster.node(nodeOf(stripe, 0)).host)
      cluster.node(nodeOf(stripe, 0)).crash()
      await beforeRebuild()
      await cluster.store.admin.repair.resume()
      await cluster.until(
        'the member is rebuilt',
        () => cluster.holders(stripe.members[0]!.id).length > 1,
        900_000,
        1_000,
      )
      await beforeRebuild()

      await cluster.setPolicy('off')
      await cluster.until('the stripes are gone', async () => (await cluster.stripes()).length === 0, 600_000, 1_000)
      await beforeUnseal()
      expect((await cluster.store.admin.scrub.status()).found).to.equal(0)
    }),
  )

  it(
    'fail as replicated chunks do without m + 1 members, and still read the others',
    withReaders({}, async (cluster) => {
      const bytes = await put(cluster, 'a', 4 * blockBytes, blockBytes)
      const stripe = (await convert(cluster))[0]!
      const lost = [0, 1, 5].map((position) => nodeOf(stripe, position))
      const left = 'only 3 of the 6 members of its stripe can be read, and 4 are needed'
      const cutOff = new Reader(cluster)
      for (const node of lost) cutOff.refused.add(node)
      const away = await failureOf(cutOff.read('a'))
      expect(away.code).to.equal('UNAVAILABLE')
      expect(away.message).to.include(left).and.include('try again when the nodes are back')

      for (const node of lost) cluster.node(node).crash()
      await untilDown(cluster, lost)
      const reader = new Reader(cluster)
      const tookMs = await reader.timed(async () => {
        const down = await failureOf(reader.stream('a'))
        expect([down.code, down.details.reason]).to.deep.equal(['DATA_LOST', 'replicas-away'])
        expect(down.message).to.include(left).and.include(`${lost[2]} lost`)
      })
      expect(tookMs).to.be.below(6_000)
      assertBytes(await reader.read('a', 2 * blockBytes, 4 * blockBytes), bytes.subarray(2 * blockBytes))

      const patient = new Reader(cluster, { retryMs: 20_000 }).read('a')
      await cluster.sleep(1_000)
      cluster.node(lost[2]!).start()
      assertBytes(await patient, bytes)
    }),
  )

  it(
    'say at once that a member is unrecoverable, but only beyond m losses (erasure rule 10)',
    withReaders({}, async (cluster) => {
      await put(cluster, 'a', 4 * blockBytes, blockBytes)
      const stripe = (await convert(cluster))[0]!
      const { id } = stripe.members[0]!
      const ruin = async (position: number): Promise<void> => {
        const member = stripe.members[position]!.id
        const disk = stripe.members[position]!.chunk!.replicas.find(({ state }) => state === 'current')!.disk
        cluster.node(nodeOf(stripe, position)).disks[0]!.rot(member)
        cluster.leadership.reported(member, disk, 'CORRUPT')
        await cluster.until(
          'it is quarantined',
          async () => (await cluster.stripes())[0]!.nodes[position]!.length === 0,
        )
      }
      const stat = (): Promise<holdfast.v1.StatChunkReply> =>
        metaOf(cluster).call('statChunk', { id, knowsStripes: true }, { signal })
      for (const position of [0, 1]) await ruin(position)
      expect(await stat()).to.include({ ruined: false })
      await ruin(2)
      expect(await stat()).to.include({ ruined: true })
      const reader = new Reader(cluster)
      // A small chunk has a second copy in the index, which this spoils too.
      for (const member of stripe.members.slice(0, 3)) reader.badBlocks.set(member.id, [0])
      const tookMs = await reader.timed(async () => {
        const error = await failureOf(reader.store.chunks.get(formatChunkId(id)))
        expect([error.code, error.details.reason]).to.deep.equal(['DATA_LOST', undefined])
        expect(error.message).to.include('upload the objects again')
      })
      expect(tookMs).to.be.below(1_000)
    }),
  )

  it(
    'get stripes from meta only for chunks of the page that they name',
    withReaders({}, async (cluster) => {
      for (const key of ['a', 'b']) await put(cluster, key, 8 * blockBytes, blockBytes)
      await convert(cluster)
      const meta = metaOf(cluster)
      const open = (key: string): Promise<holdfast.v1.OpenObjectReply> =>
        meta.call('openObject', { bucket, key, withChunks: true }, { signal })
      const [a, b] = [await open('a'), await open('b')]
      const ask = (stripesOf: number[]): Promise<holdfast.v1.ManifestPageReply> =>
        meta.call('manifestPage', { manifest: a.manifest, page: 0, stripesOf }, { signal })
      const own = a.first!.chunks.map(({ id }) => id)
      const { chunks, stripes } = await ask(own)
      expect(chunks).to.have.length(0)
      expect(stripes.map(({ id }) => id)).to.deep.equal([...new Set(a.first!.chunks.map(({ stripe }) => stripe))])
      expect(stripes.flatMap(({ members }) => members.slice(0, 4).map(({ id }) => id))).to.have.members(own)
      for (const wrong of [[own[0]!, b.first!.chunks[0]!.id], [stripes[0]!.id], [...own, ...own, ...own]]) {
        expect((await failureOf(ask(wrong))).code).to.equal('INVALID_ARGUMENT')
      }
    }),
  )
})
