/**
 * Kills backups, restores and syncs midway, and restores a copy beside the running cluster. A partial result is never
 * mistaken for a complete one, and repeating the command finishes the work.
 */

import { existsSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { runCli, spawnCli, until } from '../../support/processes.ts'

const rounds = 3
const named = 1000

async function namesOf(store: Store, bucket: string): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of store.list(bucket)) names.push(key)
  return names
}

describe('backups and restores that are killed midway', () => {
  let cluster: TestCluster
  let store: Store
  let file = ''

  before(async () => {
    cluster = await TestCluster.start({ storage: 3, zones: 3 })
    store = await connect({ meta: cluster.meta })
    await store.buckets.create('kept')
    // Large metadata makes the state slow to send.
    const metadata = { note: 'n'.repeat(8000) }
    for (let from = 0; from < named; from += 50) {
      const names = Array.from({ length: 50 }, (_, i) => `name${from + i}`)
      await Promise.all(names.map(async (name) => await store.put('kept', name, '', { metadata })))
    }
    await store.put('kept', 'bytes', content(1, 3_000_000), { write: 'all' })
    file = join(cluster.directory, 'meta.hfb')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('a backup whose client is killed leaves no file of that name', async () => {
    const parts = async (): Promise<string[]> =>
      (await readdir(cluster.directory)).filter((name) => name.endsWith('.part'))
    for (let round = 0; round < 3; round++) {
      const running = spawnCli(['backup', file, '--meta', cluster.meta.join(',')])
      await until('it writes', async () => (await parts()).length > 0 || running.child.exitCode !== null)
      running.child.kill('SIGKILL')
      await running.ended
      if (existsSync(file)) expect((await runCli(['backup', '--verify', file])).code).to.equal(0)
      await rm(file, { force: true })
      for (const name of await parts()) await rm(join(cluster.directory, name))
    }
  })

  it('a backup whose meta node is killed completes from another node', async () => {
    const killed: string[] = []
    let attempts = 0
    const summary = await store.admin.backup(async (bytes) => {
      attempts++
      for await (const piece of bytes) {
        if (killed.length > 0 || piece.length === 0) continue
        const metas = cluster.nodes.filter(({ kind }) => kind === 'meta')
        const serving = metas.find(({ running }) => running?.output().includes('backup begins'))
        killed.push(serving?.id ?? '')
        await cluster.kill(serving?.id ?? '')
      }
    })
    expect(attempts).to.equal(2)
    expect(summary.node).to.not.equal(killed[0])
    expect(summary.objects).to.equal(named + 1)
    cluster.startNode(killed[0] ?? '')
    await cluster.untilReady(killed[0] ?? '')
  })

  it('a copy beside the running cluster lists the objects, and attracts no storage node', async () => {
    await cluster.ok(['backup', file])
    const { directory, listen } = await cluster.newMeta('m9')
    const place = ['--data', directory, '--id', 'm9', '--listen', listen]
    expect((await runCli(['restore', file, ...place, '--copy'])).code).to.equal(0)
    cluster.startNode('m9')
    await cluster.untilReady('m9')
    // A storage node that contacts the copy first is rejected, and joins its own cluster.
    const s1 = cluster.node('s1')
    await cluster.kill('s1')
    const args = s1.args.map((arg, i) => (s1.args[i - 1] === '--meta' ? `${listen},${arg}` : arg))
    cluster.nodes.splice(cluster.nodes.indexOf(s1), 1, { ...s1, args })
    cluster.startNode('s1')
    const copy = await connect({ meta: [listen] })
    expect((await namesOf(copy, 'kept')).length).to.equal(named + 1)
    await cluster.kill('m9')
    cluster.nodes.splice(cluster.nodes.indexOf(cluster.node('m9')), 1)
    await copy.close()
    await cluster.untilUp()
    expect(sha256(await (await store.get('kept', 'bytes')).bytes())).to.equal(sha256(content(1, 3_000_000)))
  })

  it('a node does not start from a killed restore, and repeating the restore completes it', async () => {
    const metas = cluster.nodes.filter(({ kind }) => kind === 'meta')
    await Promise.all(metas.map(async ({ id }) => await cluster.kill(id)))
    const { directory, listen } = cluster.node('m1')
    await rm(directory, { recursive: true })
    const restore = ['restore', file, '--data', directory, '--id', 'm1', '--listen', listen]
    let broken = 0
    for (let round = 0; round < rounds; round++) {
      const running = spawnCli(restore)
      await until('it writes', () => existsSync(join(directory, 'raft-identity')) || running.child.exitCode !== null)
      running.child.kill('SIGKILL')
      if ((await running.ended).code === 0) await rm(directory, { recursive: true })
      else {
        broken++
        cluster.startNode('m1')
        const { code, stderr } = await cluster.ended('m1')
        expect(code).to.not.equal(0)
        expect(stderr).to.contain('"holdfast restore" did not finish here')
      }
    }
    expect(broken, 'restores that were broken off').to.be.above(0)
    const done = await runCli(restore)
    expect(done.code, done.stderr).to.equal(0)
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    const again = await connect({ meta: [listen] })
    expect((await namesOf(again, 'kept')).length).to.equal(named + 1)
    expect(sha256(await (await again.get('kept', 'bytes')).bytes())).to.equal(sha256(content(1, 3_000_000)))
    await again.close()
  })

  it('a restored cluster is not harmed by the old meta nodes when they come back', async () => {
    const old = ['m2', 'm3']
    for (const id of old) cluster.startNode(id)
    // A storage node that starts now may contact any meta node first.
    await cluster.kill('s1')
    cluster.startNode('s1')
    for (const id of old) {
      const { code, stderr } = await cluster.ended(id)
      expect(code).to.not.equal(0)
      expect(stderr).to.match(/recovered|incarnation/)
    }
    await cluster.untilUp()
    const restored = await connect({ meta: [cluster.node('m1').listen] })
    const { durable } = await restored.put('kept', 'after', content(2, 100_000), { write: 'all' })
    expect(durable).to.equal(3)
    await restored.close()
  })
})

describe('sync between two clusters', () => {
  const clusters: TestCluster[] = []

  after(async () => {
    await Promise.all(clusters.map(async (cluster) => await cluster.stop()))
  })

  it('resumes after a kill, and ends with the same bytes on both sides', async () => {
    for (let i = 0; i < 2; i++) clusters.push(await TestCluster.start({ meta: 1, storage: 1, zones: 1 }))
    const [here, there] = clusters as [TestCluster, TestCluster]
    const [from, to] = [await connect({ meta: here.meta }), await connect({ meta: there.meta })]
    await Promise.all([from.buckets.create('photos'), to.buckets.create('photos')])
    const one = { replicas: 1 }
    const names = Array.from({ length: 60 }, (_, i) => `d${i % 7}/n${i}`)
    await Promise.all(names.map(async (name, i) => await from.put('photos', name, content(i, 1_000_000), one)))
    const sync = [
      'sync',
      'photos',
      `holdfast://${there.meta.join(',')}/photos`,
      '--meta',
      here.meta.join(','),
      '--replicas',
      '1',
    ]
    const first = spawnCli(sync)
    await until('some are there', async () => (await namesOf(to, 'photos')).length > 5)
    first.child.kill('SIGKILL')
    await first.ended
    const half = (await namesOf(to, 'photos')).length
    expect(half).to.be.below(60)
    const second = await runCli([...sync, '--json'])
    expect(second.code, second.stderr).to.equal(0)
    expect(JSON.parse(second.stdout)).to.include({ same: half, copied: 60 - half, failed: 0 })
    for (const [i, name] of names.entries()) {
      expect(sha256(await (await to.get('photos', name)).bytes()), name).to.equal(sha256(content(i, 1_000_000)))
    }
    await Promise.all([from.close(), to.close()])
  })
})
