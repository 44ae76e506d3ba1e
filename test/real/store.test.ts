/** The basic commands on real processes: stored files read back byte for byte, and the output is correct. */

import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../src/main/index.ts'
import type { TestCluster } from '../support/cluster.ts'
import { content, sha256, sha256File, treeSums } from '../support/content.ts'
import { codeOf } from '../support/outcomes.ts'
import { sharedCluster } from '../support/shared-cluster.ts'

interface Stored {
  readonly size: number
  readonly etag: string
  readonly version: number
  readonly chunks: number
  readonly durable: number
}

describe('real processes: store', () => {
  let cluster: TestCluster
  let scratch: string

  before(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'holdfast-scratch-'))
    cluster = await sharedCluster()
    await cluster.ok(['mb', 'files'])
  })

  after(async () => {
    await rm(scratch, { recursive: true, force: true })
  })

  it('puts and gets the node binary, byte for byte, on three disks', async () => {
    const back = join(scratch, 'node')
    const stored = await cluster.json<Stored>(['put', process.execPath, 'files/bin/node', '--write', 'all'])
    expect(stored.size).to.equal((await stat(process.execPath)).size)
    expect(stored.durable).to.equal(3)
    await cluster.ok(['get', 'files/bin/node', back])
    expect(await sha256File(back)).to.equal(await sha256File(process.execPath))
  })

  it('puts and gets a tree of small files with odd names', async () => {
    const tree = join(scratch, 'tree')
    const names = ['plain', 'with space', 'ünïcode/日本語', '.hidden', "quote'd", 'deep/er/and/deeper', 'percent%20']
    for (let i = 0; i < 150; i++) names.push(`many/${i % 10}/file-${i}`)
    for (const [i, name] of names.entries()) {
      const path = join(tree, name)
      await mkdir(dirname(path), { recursive: true })
      await writeFile(path, content(i + 1, (i * 977) % 40_000))
    }
    await cluster.ok(['put', '-r', tree, 'files/tree'])
    const back = join(scratch, 'tree-back')
    await cluster.ok(['get', '-r', 'files/tree', back])
    expect(await treeSums(back)).to.deep.equal(await treeSums(tree))
  })

  it('stores a zero-byte object and reads it back', async () => {
    const empty = join(scratch, 'empty')
    await writeFile(empty, '')
    const stored = await cluster.json<Stored>(['put', empty, 'files/empty'])
    expect(stored).to.include({ size: 0, chunks: 0 })
    const back = join(scratch, 'empty-back')
    await cluster.ok(['get', 'files/empty', back])
    expect((await stat(back)).size).to.equal(0)
  })

  it('reads ranges, inclusive, over chunk borders', async () => {
    const bytes = content(99, 9_000_001)
    const path = join(scratch, 'ranged')
    await writeFile(path, bytes)
    await cluster.ok(['put', path, 'files/ranged'])
    const last = bytes.length - 1
    for (const [from, to] of [
      [0, 0],
      [65_535, 65_536],
      [4_194_300, 4_194_310],
      [last, last],
      [1_000_000, 8_999_999],
    ] as const) {
      const back = join(scratch, `range-${from}`)
      await cluster.ok(['get', 'files/ranged', back, '--range', `${from}-${to}`])
      expect(sha256(await readFile(back)), `${from}-${to}`).to.equal(sha256(bytes.subarray(from, to + 1)))
    }
  })

  it('pipes from stdin and to stdout', async () => {
    expect(await cluster.run(['put', '-', 'files/piped'], 'hello\n')).to.include({ code: 0, stderr: '' })
    expect(await cluster.run(['get', 'files/piped', '-'])).to.include({ code: 0, stdout: 'hello\n', stderr: '' })
  })

  it('lists, stats, copies and removes objects', async () => {
    await cluster.ok(['put', '-', 'files/a/one'], 'one')
    await cluster.ok(['cp', 'files/a/one', 'files/a/two'])
    expect(await cluster.ok(['get', 'files/a/two', '-'])).to.equal('one')
    expect(await cluster.ok(['ls', 'files/a/']))
      .to.contain('one')
      .and.to.contain('two')
    const told = await cluster.json<{ size: number; chunks: { replicas: { state: string }[] }[] }>([
      'stat',
      'files/a/one',
    ])
    expect(told.size).to.equal(3)
    expect(told.chunks[0]?.replicas.filter((replica) => replica.state === 'current')).to.have.length.of.at.least(2)
    await cluster.ok(['rm', 'files/a/one'])
    expect((await cluster.run(['get', 'files/a/one', '-'])).code).to.equal(3)
    expect(await cluster.ok(['get', 'files/a/two', '-'])).to.equal('one')
  })

  it('fails a consistent list with CHANGED when the leader has lost its snapshot', async () => {
    const store = await connect({ meta: cluster.meta })
    try {
      await store.buckets.create('restarted')
      const puts = Array.from({ length: 1_100 }, (_, i) => ({ put: { bucket: 'restarted', key: `o${i}`, body: '' } }))
      for (let from = 0; from < puts.length; from += 100) await store.commit(puts.slice(from, from + 100))
      const count = async (consistent: boolean, meanwhile: () => Promise<unknown>): Promise<number> => {
        let objects = 0
        for await (const _ of store.list('restarted', { consistent })) if (objects++ === 0) await meanwhile()
        return objects
      }
      // After a transfer, the same node can win the next election, and it still has the snapshot.
      const restartMeta = async (): Promise<void> => {
        const ids = cluster.nodes.filter(({ kind }) => kind === 'meta').map(({ id }) => id)
        await Promise.all(ids.map((id) => cluster.kill(id)))
        for (const id of ids) cluster.startNode(id)
        for (const id of ids) await cluster.untilReady(id)
        await cluster.untilUp()
      }
      expect(await count(true, () => store.delete('restarted', 'o999'))).to.equal(1_100)
      // One restart interrupts both lists.
      let continued = 0
      expect(await codeOf(count(true, async () => (continued = await count(false, restartMeta))))).to.equal('CHANGED')
      expect(continued).to.equal(1_099)
    } finally {
      await store.close()
    }
  })

  it('lists a bucket as it was when the list began, whatever is put and removed meanwhile', async () => {
    const name = (i: number): string => `object-${String(i).padStart(4, '0')}`
    const state = new Set(Array.from({ length: 1_100 }, (_, i) => name(i)))
    // Each client begins at another node, and finds the leader by its first write.
    for (const [i, address] of cluster.meta.entries()) {
      const store = await connect({ meta: [address] })
      try {
        if (i === 0) {
          await store.buckets.create('listed')
          const puts = [...state].map((key) => ({ put: { bucket: 'listed', key, body: '' } }))
          for (let from = 0; from < puts.length; from += 100) await store.commit(puts.slice(from, from + 100))
          continue
        }
        const expected = [...state].sort()
        const keys: string[] = []
        for await (const { key } of store.list('listed')) {
          if (keys.push(key) > 1) continue
          await store.delete('listed', name(1_050 + i))
          await store.put('listed', `${name(1_050 + i)}-new`, '')
          state.delete(name(1_050 + i))
          state.add(`${name(1_050 + i)}-new`)
        }
        expect(keys).to.deep.equal(expected)
      } finally {
        await store.close()
      }
    }
  })

  it('refuses to remove a bucket with objects and removes an empty one', async () => {
    await cluster.ok(['mb', 'short-lived'])
    await cluster.ok(['put', '-', 'short-lived/x'], 'x')
    const refused = await cluster.run(['rb', 'short-lived'])
    expect(refused.code).to.equal(4)
    const [, remedy] = /with "holdfast (.*)"/.exec(refused.stderr) ?? []
    await cluster.ok(remedy?.split(' ') ?? [])
    await cluster.ok(['rb', 'short-lived'])
    expect(await cluster.ok(['ls'])).not.to.contain('short-lived')
  })

  it('stores single chunks for clients with their own manifests', async () => {
    const path = join(scratch, 'chunk')
    await writeFile(path, content(5, 300_000))
    const id = (await cluster.ok(['chunk', 'put', path])).trim()
    expect(id).to.match(/^[0-9a-f]{16}$/)
    const back = join(scratch, 'chunk-back')
    await cluster.ok(['chunk', 'get', id, back])
    expect(await sha256File(back)).to.equal(await sha256File(path))
    expect(await cluster.ok(['chunk', 'stat', id])).to.contain(id)
    await cluster.ok(['chunk', 'rm', id])
    expect((await cluster.run(['chunk', 'stat', id])).code).to.be.oneOf([0, 3])
  })

  it('says that the cluster is healthy and names its nodes', async () => {
    const status = await cluster.untilFull()
    expect(status.meta.map((meta) => meta.id).sort()).to.deep.equal(['m1', 'm2', 'm3'])
    expect(status.nodes.map((node) => node.health)).to.deep.equal(['up', 'up', 'up', 'up'])
    expect(await cluster.ok(['node', 'ls'])).to.contain('s4')
  })

  it('answers on the health ports of every node', async () => {
    for (const node of cluster.nodes) {
      const [host, port] = node.address.split(':')
      const base = `http://${host}:${Number(port) + 1000}`
      expect((await fetch(`${base}/livez`)).status, node.id).to.equal(200)
      expect((await fetch(`${base}/readyz`)).status, node.id).to.equal(200)
      const metrics = await (await fetch(`${base}/metrics`)).text()
      expect(metrics, node.id).to.contain('process_resident_memory_bytes ')
      const own = node.id.startsWith('m')
        ? ['raft_term ', 'raft_is_leader ', 'raft_commit_index ', 'raft_applied_index ']
        : ['disk_capacity_bytes{', 'disk_used_bytes{', 'disk_chunks{', 'corrupt_replicas_total{']
      for (const name of own) expect(metrics, node.id).to.contain(`\nholdfast_${name}`)
    }
  })
})
