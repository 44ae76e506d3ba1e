/**
 * Misbehaving clients. A meta leader gets oversized proposals, unread replies and over ten thousand sessions. A storage
 * node gets lane connections that are malformed, incomplete or silent. The node rejects them, its memory stays bounded,
 * and other clients are unaffected.
 */

import { randomBytes } from 'node:crypto'
import { connect as connectTcp, type Socket } from 'node:net'
import { expect } from 'chai'
import { headBytes, kinds, encodeHello, messageBytesMax, putHead } from '../../../src/drivers/lane/frames.ts'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { NonReadingClient } from '../../support/clients/non-reading-client.ts'
import { residentMiB, until } from '../../support/processes.ts'
import { RawSession } from '../../support/clients/raw-session.ts'

/** Maximum number of sessions in a cluster. */
const sessionsMax = 16_384

describe('real processes: clients that ask too much', () => {
  let cluster: TestCluster
  let store: Store
  let leader: string

  before(async () => {
    cluster = await TestCluster.start({ storage: 0 })
    store = await connect({ meta: cluster.meta })
    await store.buckets.create('clients')
    leader = await cluster.leader()
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  async function raw(): Promise<RawSession> {
    leader = await cluster.leader()
    return await RawSession.open(cluster.node(leader).address)
  }

  /** Resident memory of the leader now, in MiB. */
  function memory(): number {
    return residentMiB(cluster.pid(leader)) ?? 0
  }

  it('rejects an oversized proposal definitely, and keeps serving', async () => {
    const session = await raw()
    const metadata = Array.from({ length: 16 }, (_, i) => ({ name: `n${i}`, value: 'x'.repeat(480) }))
    const operation = (key: string, valid: boolean): object => ({
      put: {
        bucket: 'clients',
        key,
        etag: '0000000000000000',
        metadata: valid ? metadata : metadata.map(({ name }) => ({ name, value: 'x'.repeat(600_000) })),
        concern: 'quorum',
        copies: 3,
      },
    })
    const commit = async (operations: object[]): Promise<string> => {
      const commitId = randomBytes(16).toString('hex')
      const reply = await session.call({ commit: { commitId, operations } })
      return reply.error?.code ?? 'ok'
    }
    // 9 MiB of metadata on one object; more operations than a commit takes; a key of a megabyte.
    expect(await commit([operation('too-much-metadata', false)])).to.equal('INVALID_ARGUMENT')
    const many = Array.from({ length: 1000 }, (_, i) => operation(`k${i}`, true))
    expect(await commit(many)).to.equal('INVALID_ARGUMENT')
    expect(await commit([operation('k'.repeat(1 << 20), true)])).to.equal('INVALID_ARGUMENT')
    await session.close()
    await store.put('clients', 'after-the-large', '')
    expect(cluster.node(leader).running?.child.exitCode).to.equal(null)
  })

  it('stops reading from a client that never reads its replies, without affecting others', async () => {
    leader = await cluster.leader()
    await store.put('clients', 'warm', '')
    const before = memory()
    const deaf = new NonReadingClient(cluster.node(leader).address, 4)
    let slowestMs = 0
    const put = async (i: number): Promise<void> => {
      const startMs = performance.now()
      await store.put('clients', `beside-the-deaf/${i % 50}`, '')
      slowestMs = Math.max(slowestMs, performance.now() - startMs)
    }
    try {
      await until('the node takes nothing more', async () => {
        const sent = deaf.sent
        for (let i = 0; i < 100; i++) await put(i)
        return deaf.sent > 1000 && deaf.sent === sent
      })
      expect(memory() - before, 'MiB more').to.be.lessThan(250)
      expect(slowestMs).to.be.lessThan(5000)
      expect(cluster.node(leader).running?.child.exitCode).to.equal(null)
    } finally {
      deaf.close()
    }
    await store.put('clients', 'after-the-deaf', '')
  })

  it('keeps over 10,000 sessions in bounded memory, rejects one too many, and never drops a live one', async () => {
    const ids = Array.from({ length: sessionsMax }, () => randomBytes(16).toString('hex'))
    let client = await raw()
    const before = memory()
    // The test's own store may hold a session, so the last few may be rejected.
    let left: string[] = ids
    let refused = 0
    for (let round = 0; round < 5 && left.length > refused; round++) {
      const opened = await client.callAll(left.map((session) => ({ openSession: { session } })))
      left = left.filter((_, i) => opened[i]?.error?.code !== undefined)
      refused = opened.filter((reply) => /has \d+ client sessions/.test(reply.error?.message ?? '')).length
      if (left.length === refused) break
      await client.close() // a leader that lost its office on the way: opening again opens the same sessions
      client = await raw()
    }
    expect(left.length).to.equal(refused)
    expect(refused).to.be.lessThan(8)
    expect(memory() - before, 'MiB more').to.be.lessThan(200)
    const extra = await client.call({ openSession: { session: randomBytes(16).toString('hex') } })
    expect(extra.error?.code).to.equal('OVERLOADED')
    // Live sessions still work: a call that is sent twice with one sequence number is applied once.
    const [first] = ids as [string]
    const make = {
      session: first,
      sequence: 1,
      lowest: 1,
      createBucket: { name: 'by-session', commitId: randomBytes(16).toString('hex') },
    }
    const twice = [await client.call(make), await client.call(make)]
    expect(twice[0]?.createBucket?.bucket?.createdMs).to.be.greaterThan(0)
    expect(twice[1]?.createBucket).to.deep.equal(twice[0]?.createBucket)
    const kept = await client.callAll(ids.slice(0, 200).map((session) => ({ keepSession: { session } })))
    expect(kept.filter((reply) => reply.error !== null && reply.error !== undefined)).to.deep.equal([])
    // A client without a session is served throughout, and closing a session frees its slot.
    await store.put('clients', 'while-full', '')
    await client.call({ closeSession: { session: ids[1] as string } })
    const again = await client.call({ openSession: { session: randomBytes(16).toString('hex') } })
    expect(again.error?.code).to.equal(undefined)
    await client.close()
    await cluster.untilAgreed()
  })
})

describe('real processes: malformed lane connections', () => {
  let cluster: TestCluster
  let store: Store
  const sockets: Socket[] = []

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 1 })
    store = await connect({ meta: cluster.meta })
  })

  after(async () => {
    for (const socket of sockets) socket.destroy()
    await store?.close()
    await cluster?.stop()
  })

  it('cost a storage node little memory, and do not affect other clients', async () => {
    const node = cluster.nodes.find(({ kind }) => kind === 'storage')
    if (node === undefined) throw new Error('no storage node')
    const pid = cluster.pid(node.id)
    const body = randomBytes(4 << 20)
    const putAndGet = async (): Promise<void> => {
      const id = await store.chunks.put(body, { replicas: 1 })
      expect(Buffer.from(await store.chunks.get(id)).equals(body)).to.equal(true)
    }
    await putAndGet()
    const before = residentMiB(pid) ?? 0
    const hello = encodeHello('/holdfast.v1.Storage/Chunks')
    const head = (kind: number, length: number): Buffer => {
      const out = Buffer.alloc(headBytes)
      putHead(out, 0, kind, length, 1)
      return out
    }
    const unfinished = Buffer.concat([hello, head(kinds.message, messageBytesMax.client), Buffer.alloc(1000)])
    const silent = [Buffer.alloc(0), hello.subarray(0, 9), hello, unfinished]
    const ended = [
      Buffer.concat([Buffer.alloc(1), randomBytes(3000)]),
      Buffer.concat([hello, randomBytes(100_000)]),
      Buffer.concat([hello, head(kinds.data, 0xffffff), Buffer.alloc(1000)]),
      Buffer.concat([hello, head(kinds.message, 3), Buffer.from([0xff, 0xff, 0xff])]),
    ]
    let closed = 0
    for (let i = 0; i < 400; i++) {
      const says = [...silent, ...ended][i % 8] as Buffer
      const socket = connectTcp(Number(node.listen.split(':')[1]), '127.0.0.1', () => socket.write(says))
      sockets.push(socket)
      socket.on('error', () => undefined)
      socket.on('close', () => closed++)
      socket.resume()
    }
    await until('the node has closed those that break the format', async () => closed >= 200)
    await putAndGet()
    expect((residentMiB(pid) ?? 0) - before, 'MiB more').to.be.lessThan(100)
    expect(cluster.node(node.id).running?.child.exitCode).to.equal(null)
  })
})
