/** Real processes with several disks on a node or a machine: which puts succeed, and what they survive. */

import { rm } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'chai'
import type { Store } from '../../../src/main/index.ts'
import { openStore } from '../../../src/main/open-store.ts'
import { type ClusterOptions, TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { flipByte } from '../../support/disk/damage.ts'
import { expectWhole } from '../../support/fsck.ts'
import { failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { release020, release030 } from '../../support/released.ts'

describe('real processes: several disks on a machine', () => {
  let cluster: TestCluster
  let store: Store
  /** This SDK and, in an open cluster, the released ones. */
  let clients: Store[] = []
  const written = new Map<string, Uint8Array>()
  let seed = 0

  async function start(options: ClusterOptions): Promise<void> {
    cluster = await TestCluster.start({ meta: 1, zones: 1, ...options })
    store = await cluster.connect({ retryMs: 4000 })
    clients = [store]
    for (const release of options.secure === true ? [] : [await release020(), await release030()]) {
      clients.push(await release.connect({ meta: cluster.meta, retryMs: 4000 }))
    }
    await store.buckets.create('data')
  }

  afterEach(async () => {
    written.clear()
    for (const client of clients.splice(0)) await client.close()
    await cluster.stop()
  })

  /** Puts a stream, which the SDK cannot send twice. Resolves to the key. */
  async function put(client: Store, write: 'one' | 'quorum' | 'all', size = 200_000): Promise<string> {
    const [key, bytes] = [`k${++seed}`, content(seed, size)]
    await client.put('data', key, Readable.from([bytes]), { write })
    written.set(key, bytes)
    return key
  }

  async function putWithAll(write: 'one' | 'quorum' | 'all', times = 8): Promise<void> {
    await Promise.all(clients.flatMap((client) => Array.from({ length: times }, () => put(client, write))))
  }

  async function expectRefused(write: 'quorum' | 'all'): Promise<void> {
    const codes = clients.map((client) => put(client, write).catch((error: { code: string }) => error.code))
    expect(await Promise.all(codes)).to.deep.equal(clients.map(() => 'NO_PLACEMENT'))
  }

  async function expectReadable(): Promise<void> {
    for (const [key, bytes] of written) {
      expect(sha256(await (await store.get('data', key)).bytes()), key).to.equal(sha256(bytes))
    }
  }

  const refusal = async () => (await cluster.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')

  for (const secure of [false, true]) {
    it(`one node with four disks takes puts, and repairs corruption and a lost disk${secure ? ', with security' : ''}`, async () => {
      await start({ storage: 1, disks: 4, secure, storageFlags: ['--empty-disk', 'accept'] })
      await putWithAll('quorum')
      await put(store, 'all', 30_000_000)
      await cluster.ok(['put', '-', 'data/cli', '--write', 'all'], 'text')
      await store.chunks.put(content(1, 1000))
      await store.volumes.create('vm', { size: 2 ** 20, fill: (volume) => volume.write(0, content(2, 8192)) })
      await until('healthy', async () => (await cluster.status()).verdict === 'healthy')
      expect(await cluster.ok(['doctor'])).to.include('writing works: ')

      const marker = (written.get(await put(store, 'all')) as Uint8Array).subarray(100_000, 100_032)
      const { directory } = cluster.node('s1')
      for (let replica = 0; replica < 2; replica++) expect(await flipByte(directory, marker)).to.equal(true)
      await expectReadable()
      await cluster.run(['fsck', '--deep'])
      await expectWhole(cluster)

      // Each round needs the repair of the one before: three disks are lost in all.
      for (const disk of [1, 2, 3]) {
        await cluster.kill('s1')
        await rm(`${directory}/d${disk}`, { recursive: true })
        cluster.startNode('s1')
        await cluster.untilUp()
        await put(store, 'all')
        await expectWhole(cluster)
      }
      await expectReadable()
      const volume = await store.volumes.open('vm')
      expect(sha256(await volume.read(0, 8192))).to.equal(sha256(content(2, 8192)))
      await volume.close()
    })
  }

  for (const [shape, machines] of [
    ['two nodes of one machine', 1],
    ['two machines', 2],
  ] as const) {
    it(`${shape} with two disks each acknowledge a put only together`, async () => {
      await start({ storage: 2, disks: 2, machines })
      await putWithAll('all')
      process.kill(cluster.pid('s2'), 'SIGSTOP')
      const before = written.size
      const waiting = putWithAll('quorum', 3)
      await delay(1000)
      expect(written.size).to.equal(before)
      process.kill(cluster.pid('s2'), 'SIGCONT')
      await waiting
      await cluster.kill('s1')
      await expectReadable()
      await until('the refusal in status', refusal)
      await delay(2000) // cached placements expire
      await expectRefused('quorum')
      await putWithAll('one', 1)
      await cluster.ok(['node', 'remove', 's1', '--yes'])
      await putWithAll('quorum')
    })
  }

  it('a staged upload restores its second machine before the commit', async () => {
    // Repair is delayed, so that only the put creates replicas.
    const metaFlags = ['--down-after', '4s', '--repair-wait-degraded', '10m', '--repair-wait-at-risk', '10m']
    await start({ storage: 4, machines: 2, metaFlags })
    const chunkBytes = 64 * 1024
    const writer = await openStore({ meta: cluster.meta }, { chunkBytes })
    clients.push(writer)
    const bytes = content(++seed, 560 * chunkBytes)
    async function* body(): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, -chunkBytes)
      await until('a staged page', async () => (await cluster.status()).chunks.total > 0)
      await cluster.kill('s2')
      await until('s2 is down', async () => (await cluster.status()).nodes.some(({ health }) => health === 'down'))
      yield bytes.subarray(-chunkBytes)
    }
    await writer.put('data', 'staged', body())
    written.set('staged', bytes)
    for (const id of ['s1', 's3']) await cluster.kill(id)
    await expectReadable()
  })

  it('three machines keep their write concern while one or two are down', async () => {
    await start({ storage: 6, machines: 3 })
    await putWithAll('all')
    for (const id of ['s1', 's4']) await cluster.kill(id)
    await Promise.all([putWithAll('quorum'), expectRefused('all')])
    expect(await refusal()).to.equal(undefined)
    expect((await cluster.run(['doctor'])).stdout).to.include('"--write all" is refused')
    for (const id of ['s2', 's5']) await cluster.kill(id)
    await expectRefused('quorum')
    expect((await until('the refusal in status', refusal)).summary).to.include('1 machine can take a chunk')
    expect((await failureOf(put(store, 'quorum'))).message).to.include('1 machine')
    await expectReadable()
  })
})
