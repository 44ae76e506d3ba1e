/** Capabilities from end to end: meta nodes issue them, the SDK sends and renews them, and storage nodes check them. */

import { expect } from 'chai'
import { capabilityLifeMs } from '../../../src/core/capability/keys.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { GrantLevel } from '../../../src/sdk/api/access-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { type ClientOptions, createClient } from '../../../src/sdk/client.ts'
import type { RealStorageHost } from '../../../src/sim/cluster/storage-host.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { metaCalls, storageMethods } from '../../../src/wire/methods.ts'
import { content } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { chunkBytes, identityOf, SecureCluster, storageAddress } from './kit.ts'

const within = { timeoutMs: 5000 }
let cluster: SecureCluster
let admin: Store

async function start(storages = 3, metas = 1, { scrubs = false } = {}): Promise<void> {
  cluster = new SecureCluster('required', metas)
  cluster.scrubs = scrubs
  admin = await cluster.start(storages)
}

async function addUser(
  name: string,
  level: GrantLevel,
  options: Partial<ClientOptions> = {},
): Promise<{ store: Store; credentials: Credentials }> {
  const credentials = await cluster.run(admin.access.users.add(name))
  await cluster.run(admin.access.grant(name, level, `photos/${name}/`))
  await cluster.pass(500)
  return { store: cluster.client({ tls: true, credentials }, options), credentials }
}

/** Takes a right away from somebody else, and waits until the storage nodes know. */
async function raiseEpoch(): Promise<void> {
  await admin.access.users.add('other')
  await admin.access.users.remove('other')
  await cluster.sleep(500)
}

/** Moves every clock, and waits until cluster time has followed. */
async function setClocks(offsetMs: number): Promise<void> {
  for (const { host } of [...cluster.metas, ...cluster.storages]) host.wallOffsetMs = offsetMs
  await cluster.sleep(500)
  await admin.admin.confirmClock()
}

async function read(store: Store, key: string): Promise<Uint8Array> {
  return (await store.get('photos', key)).bytes()
}

/** Streams an object, and calls `between` after each piece. */
async function download(store: Store, key: string, between: (piece: number) => Promise<unknown>): Promise<Uint8Array> {
  const pieces: Uint8Array[] = []
  for await (const piece of (await store.get('photos', key)).stream()) await between(pieces.push(piece))
  return new Uint8Array(Buffer.concat(pieces))
}

/** Yields `bytes` a chunk at a time, and calls `between` after each. */
async function* slowly(bytes: Uint8Array, between: (chunk: number) => Promise<unknown>): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    yield bytes.slice(at, at + chunkBytes)
    await between(at / chunkBytes + 1)
  }
}

function expectNobodyBlamed(): void {
  const events = ['replica failed a read', 'chunk target failed', 'copy source failed', 'repair copy failed']
  expect(events.flatMap((event) => cluster.logged(event))).to.deep.equal([])
}

async function untilReplicated(): Promise<void> {
  for (;;) {
    await cluster.sleep(1000)
    const { chunks } = await admin.admin.status()
    if (chunks.full === chunks.total) return
  }
}

const storage = (node: string): RealStorageHost => cluster.storages[Number(node.slice(1)) - 1] as RealStorageHost

describe('capabilities in a cluster', () => {
  it("give a user no byte of another's chunks, and do not tell which exist (security rule 2)", async () => {
    await start()
    const [ann, bob] = [await addUser('ann', 'full'), await addUser('bob', 'full')]
    await cluster.run(ann.store.put('photos', 'ann/a', 'secret'))
    await cluster.run(bob.store.put('photos', 'bob/b', 'own'))
    const { net } = cluster.process({ tls: true, credentials: bob.credentials })
    const id = Number.parseInt((await cluster.run(ann.store.stat('photos', 'ann/a'))).chunks[0]?.id ?? '', 16)
    const open = { bucket: 'photos', key: 'bob/b', withChunks: true }
    const { first } = await cluster.run(net.call('m1:7400', metaCalls.openObject, open, within))
    const lease = await cluster.run(net.call('m1:7400', metaCalls.grantLease, { ttlMs: 60_000 }, within))
    const [reads, writes] = [first?.disks ?? [], lease.capabilities].map(
      (all) => all.find(({ node }) => node === 's1')?.capability,
    )
    const address = storageAddress('s1')
    const data = Uint8Array.of(1)
    const streamed = (request: holdfast.v1.ChunkRequest.$Properties): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const stream = net.open(address, storageMethods.chunks)
        stream.onMessage((reply) => (reply.failure ? reject(reply.failure as unknown as StoreError) : resolve(reply)))
        stream.send({ request: 1, ...request })
      })
    const attempts = (chunk: number, capability: Uint8Array = new Uint8Array(0)): Promise<string[]> => {
      const begin = { id: chunk, lease: chunk - (chunk % 65_536), length: 1, capability }
      const get = { id: chunk, capability }
      const calls = [
        net.call(address, storageMethods.getChunk, get, within),
        streamed({ get }),
        net.call(address, storageMethods.putChunk, { begin, data }, within),
        streamed({ putBegin: { ...begin, data } }),
      ]
      return cluster.run(Promise.all(calls.map(codeOf)))
    }
    for (const chunk of [id, id + 1]) {
      expect(await attempts(chunk)).to.deep.equal(Array(4).fill('UNAUTHENTICATED'))
      expect(await attempts(chunk, reads)).to.deep.equal(Array(4).fill('PERMISSION_DENIED'))
      expect(await attempts(chunk, writes)).to.deep.equal(Array(4).fill('PERMISSION_DENIED'))
    }
    expect(cluster.audit.at(-1)).to.include({ node: 's1', who: 'user:bob', key: bob.credentials.accessKeyId })
    const own = first?.chunks[0]?.id ?? 0
    expect(await attempts(own, reads)).to.deep.equal(['none', 'none', 'PERMISSION_DENIED', 'PERMISSION_DENIED'])
    expect((await attempts(lease.id, writes)).slice(2)).to.deep.equal(['none', 'none'])
  })

  it('serve scattered ids, follower reads, chunks by id and the write test without a refusal', async () => {
    await start(4, 3)
    const { store } = await addUser('ann', 'full', { reads: 'any' })
    const bodies = [1, 2, 3].map((seed) => content(seed, 6 * chunkBytes))
    const pause = (): Promise<void> => cluster.sleep(10)
    await cluster.run(Promise.all(bodies.map((body, i) => store.put('photos', `ann/${i}`, slowly(body, pause)))))
    for (const [i, body] of bodies.entries()) expect(await cluster.run(read(store, `ann/${i}`))).to.deep.equal(body)
    const id = await cluster.run(admin.chunks.put(content(4, 100)))
    expect(await cluster.run(admin.chunks.get(id))).to.deep.equal(content(4, 100))
    expect((await cluster.run(admin.admin.testWrites())).map(({ error }) => error)).to.deep.equal(Array(4).fill(null))
    expect(cluster.refusals()).to.deep.equal([])
  })

  it('are renewed after the epoch rose, for cached objects, cached chunks and open leases', async () => {
    await start()
    const { store } = await addUser('ann', 'full')
    const body = content(1, 100)
    await cluster.run(store.put('photos', 'ann/a', body))
    const id = await cluster.run(admin.chunks.put(body))
    const uses = (): Promise<unknown[]> =>
      Promise.all([read(store, 'ann/a'), admin.chunks.get(id), store.put('photos', 'ann/b', body, { write: 'all' })])
    await cluster.run(uses())
    await cluster.run(raiseEpoch())
    expect((await cluster.run(uses())).slice(0, 2)).to.deep.equal([body, body])
    expect(cluster.refusals()).to.deep.equal(Array(5).fill('CAPABILITY_EXPIRED'))
    expectNobodyBlamed()
  })

  it('are renewed after they expired, for a paused upload and a paused reader of an overwritten object', async () => {
    await start()
    const { store } = await addUser('ann', 'full')
    const body = content(1, 8 * chunkBytes)
    await cluster.run(store.put('photos', 'ann/a', body))
    const pause = (piece: number): Promise<void> => cluster.sleep(piece === 1 ? 2000 : 0)
    const work = Promise.all([download(store, 'ann/a', pause), store.put('photos', 'ann/b', slowly(body, pause))])
    await cluster.run(admin.put('photos', 'ann/a', 'new'))
    await cluster.run(setClocks(capabilityLifeMs))
    expect((await cluster.run(work))[0]).to.deep.equal(body)
    expect(await cluster.run(read(store, 'ann/b'))).to.deep.equal(body)
    const refused = cluster.audit.filter(({ result }) => result === 'CAPABILITY_EXPIRED')
    expect(new Set(refused.map(({ call }) => call))).to.deep.equal(new Set(['GetChunk', 'PutChunk']))
    expectNobodyBlamed()
  })

  it('are renewed before they expire in a long download', async () => {
    await start()
    const body = content(1, 80 * chunkBytes)
    await cluster.run(admin.put('photos', 'a', body))
    const env = cluster.process({ tls: true, node: identityOf('meta', 'm1') })
    let skippedMs = 0
    const clock = { ...env.clock, monotonicMs: () => env.clock.monotonicMs() + skippedMs }
    const store = createClient({ ...env, clock }, { meta: ['m1:7400'] })
    const pause = async (piece: number): Promise<void> => {
      if (piece % 10 !== 1) return
      await cluster.sleep(100)
      skippedMs += capabilityLifeMs / 3
      await setClocks(skippedMs)
      await cluster.sleep(500)
    }
    expect(await cluster.run(download(store, 'a', pause))).to.deep.equal(body)
    expect(skippedMs).to.be.above(2 * capabilityLifeMs)
    expect(cluster.refusals()).to.deep.equal([])
  })

  it("stop a revoked key's download and upload within 5 s, while another user's continue", async () => {
    await start()
    const body = content(1, 60 * chunkBytes)
    const [ann, bob] = [await addUser('ann', 'full'), await addUser('bob', 'full')]
    await cluster.run(Promise.all([ann.store.put('photos', 'ann/a', body), bob.store.put('photos', 'bob/a', body)]))
    const step = (): Promise<void> => cluster.sleep(200)
    const transfers = (store: Store, name: string): Promise<unknown>[] => [
      download(store, `${name}/a`, step),
      store.put('photos', `${name}/b`, slowly(body, step)),
    ]
    const stopped = Promise.all(transfers(ann.store, 'ann').map(codeOf))
    const going = Promise.all(transfers(bob.store, 'bob'))
    await cluster.pass(1000)
    await cluster.run(admin.access.keys.revoke(ann.credentials.accessKeyId))
    expect(await cluster.run(stopped, 5000)).to.deep.equal(['UNAUTHENTICATED', 'UNAUTHENTICATED'])
    expect((await cluster.run(going))[0]).to.deep.equal(body)
    expect(await cluster.run(read(bob.store, 'bob/b'))).to.deep.equal(body)
    expectNobodyBlamed()
  })

  it('end the gets that a revoked key has queued on a node', async () => {
    await start()
    const { store, credentials } = await addUser('ann', 'full')
    await cluster.run(store.put('photos', 'ann/a', content(1, chunkBytes)))
    const { net } = cluster.process({ tls: true, credentials })
    const open = { bucket: 'photos', key: 'ann/a', withChunks: true }
    const { first } = await cluster.run(net.call('m1:7400', metaCalls.openObject, open, within))
    const { node, capability } = first?.disks[0] ?? expect.fail('the chunk has no replica')
    const stream = net.open(storageAddress(node), storageMethods.chunks)
    const results: string[] = []
    stream.onMessage(({ failure, getData }) => void ((failure ?? getData) && results.push(failure?.code ?? 'data')))
    stream.pause()
    for (let request = 1; request <= 200; request++)
      stream.send({ request, get: { id: first?.chunks[0]?.id ?? 0, capability } })
    await cluster.pass(500)
    await cluster.run(admin.access.keys.revoke(credentials.accessKeyId))
    await cluster.pass(1000)
    stream.resume()
    await cluster.pass(1000)
    expect(results).to.have.length(200)
    expect(results.at(-1)).to.equal('CAPABILITY_EXPIRED')
  })

  it('end with the key that they were issued to', async () => {
    await start()
    await addUser('ann', 'full')
    const body = content(1, 30 * chunkBytes)
    await cluster.run(admin.put('photos', 'ann/a', body))
    const expiresMs = cluster.process({ tls: true }).clock.wallMs() + 3000
    const store = cluster.client({
      tls: true,
      credentials: await cluster.run(admin.access.keys.add('ann', { expiresMs })),
    })
    const failure = await cluster.run(
      failureOf(download(store, 'ann/a', (piece) => cluster.sleep(piece === 1 ? 4000 : 0))),
    )
    expect(failure.code).to.equal('UNAUTHENTICATED')
    expect(failure.message).to.include('expired')
  })

  it('reach a node that joined after the lease was granted', async () => {
    await start()
    const { store } = await addUser('ann', 'write')
    await cluster.run(store.put('photos', 'ann/a', 'first'))
    cluster.addStorage()
    await cluster.pass(1000)
    const { durable } = await cluster.run(store.put('photos', 'ann/b', 'second', { replicas: 4, write: 'all' }))
    expect(durable).to.equal(4)
    expect(cluster.refusals()).to.deep.equal([])
  })

  for (const [what, chunks] of [
    ['a small upload', 4],
    ['an upload with staged pages', 520],
  ] as const) {
    it(`let a user without read rights replace the lost replicas of ${what}`, async () => {
      await start(4)
      const credentials = await cluster.run(admin.access.users.add('ann', { policies: ['writeonly'] }))
      const store = cluster.client({ tls: true, credentials })
      const body = content(1, chunks * chunkBytes)
      const loseNode = async (chunk: number): Promise<void> => {
        if (chunk !== chunks - 1) return
        await cluster.sleep(500)
        // Repair would otherwise restore the staged chunks first.
        await admin.admin.repair.pause({ force: true, all: true })
        storage('s1').crash()
        await cluster.sleep(3000)
      }
      await cluster.run(store.put('photos', 'ann/a', slowly(body, loseNode), { write: 'all' }))
      expect(cluster.logged('lost copies replaced before the commit')).not.to.deep.equal([])
      expect(await cluster.run(read(admin, 'ann/a'))).to.deep.equal(body)
      expect(await cluster.run(codeOf(read(store, 'ann/a')))).to.equal('PERMISSION_DENIED')
    })
  }

  it('let repair move every replica, and a reader without the right to look chunks up follow them', async () => {
    await start()
    const { store } = await addUser('ann', 'full')
    const body = content(1, 100)
    await cluster.run(store.put('photos', 'ann/a', body, { replicas: 2, write: 'all' }))
    const opened = await cluster.run(store.get('photos', 'ann/a'))
    const { chunks } = await cluster.run(store.stat('photos', 'ann/a'))
    cluster.addStorage()
    for (const { node } of chunks[0]?.replicas ?? []) {
      storage(node).crash()
      await cluster.pass(3000)
      await cluster.run(untilReplicated())
    }
    expect(await cluster.run(opened.bytes())).to.deep.equal(body)
    expect(cluster.audit.filter(({ result }) => result !== 'ok')).to.deep.equal([])
  })

  it('let repair salvage a chunk from damaged replicas', async () => {
    await start(3, 1, { scrubs: true })
    const store = cluster.client({ tls: true, node: identityOf('meta', 'm1') }, { chunkBytes: 4 * chunkBytes })
    const body = content(1, 4 * chunkBytes)
    await cluster.run(store.put('photos', 'a', body, { write: 'all' }))
    const id = Number.parseInt((await cluster.run(store.stat('photos', 'a'))).chunks[0]?.id ?? '', 16)
    const disks = cluster.storages.flatMap((one) => one.disks)
    expect(disks.map((disk) => disk.rot(id))).to.deep.equal([true, true, true])
    await cluster.pass(10_000)
    expect(disks.map((disk) => disk.intact(id))).to.deep.equal([true, true, true])
    expect(await cluster.run(read(store, 'a'))).to.deep.equal(body)
    expect(cluster.refusals()).to.deep.equal([])
  })
})

describe('a storage node with a bad certificate', () => {
  it('is passed over, and if all are like that the call ends at once with TLS_FAILED', async () => {
    await start()
    await cluster.run(admin.put('photos', 'a', 'text', { write: 'all' }))
    const connect = (): Store => cluster.client({ tls: true, node: identityOf('meta', 'm1') })
    for (const node of ['s1', 's2']) cluster.untrusted.add(node)
    for (let i = 0; i < 4; i++) expect(await cluster.run(read(connect(), 'a'), 500)).to.have.length(4)
    await cluster.run(connect().put('photos', 'b', 'text', { replicas: 1 }), 500)
    cluster.untrusted.add('s3')
    expect(await cluster.run(codeOf(read(connect(), 'a')), 500)).to.equal('TLS_FAILED')
    expect(await cluster.run(codeOf(connect().put('photos', 'c', 'text')), 500)).to.equal('TLS_FAILED')
  })

  it('logs its rejection once, and attaches when the certificate is replaced', async () => {
    await start()
    cluster.untrusted.add('s4')
    cluster.addStorage()
    await cluster.pass(20_000)
    const lines = cluster.logs.filter(({ host, event }) => host === 's4' && event.includes('meta'))
    expect(lines.map(({ event, fields }) => [event, fields['reason']])).to.deep.equal([
      ['no trusted connection to meta', 'the certificate has expired'],
    ])
    cluster.untrusted.clear()
    await cluster.pass(3000)
    expect((await cluster.run(admin.admin.status())).nodes).to.have.length(4)
  })
})

describe('the move from off to required', () => {
  /** Puts and gets until `work` is done. */
  async function underLoad(store: Store, work: Promise<void>): Promise<void> {
    const state = { isDone: false }
    const load = async (): Promise<void> => {
      for (let round = 1; !state.isDone; round++) {
        await store.put('photos', `k${round}`, content(round, 100))
        expect(await read(store, `k${round}`)).to.deep.equal(content(round, 100))
        await cluster.sleep(300)
      }
    }
    await cluster.run(Promise.all([load(), work.finally(() => (state.isDone = true))]))
  }

  for (const order of ['m1 m2 m3 s1 s2 s3 s4', 's1 s2 m3 s3 m2 s4 m1']) {
    it(`fails no request and no repair when the nodes restart in the order ${order}`, async () => {
      cluster = new SecureCluster('off', 3)
      admin = await cluster.start(4)
      const body = content(1, 8 * chunkBytes)
      await cluster.run(admin.put('photos', 'old', body))
      const early = await cluster.run(admin.get('photos', 'old'))
      const restart = async (): Promise<void> => {
        for (const id of order.split(' ')) {
          const node = [...cluster.metas, ...cluster.storages].find(({ host }) => host.id === id)
          node?.crash()
          cluster.modes.set(id, 'permissive')
          // Long enough for a storage node's replicas to be repaired.
          await cluster.sleep(id.startsWith('s') ? 4500 : 500)
          node?.start()
          await cluster.sleep(1500)
        }
      }
      await underLoad(cluster.client({ tls: false }, { reads: 'any' }), restart())
      admin = cluster.client({ tls: true, node: identityOf('meta', 'm1') })
      const credentials = await cluster.run(admin.access.users.add('ann', { policies: ['admin'] }))
      const require = async (): Promise<void> => {
        await cluster.sleep(500)
        await admin.access.security.setMode('required', { force: true })
        storage('s1').crash()
        await cluster.sleep(3000)
        await untilReplicated()
      }
      await underLoad(cluster.client({ tls: true, credentials }, { reads: 'any' }), require())
      expect([...cluster.recorded]).to.include.members(['s2', 's3', 's4'])
      expect(cluster.logged('chunk copied')).not.to.deep.equal([])
      expect(cluster.refusals().filter((code) => code !== 'CAPABILITY_EXPIRED')).to.deep.equal([])
      expect(await cluster.run(codeOf(early.bytes())), 'opened without a key').to.equal('UNAUTHENTICATED')
    })
  }
})
