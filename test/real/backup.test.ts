/**
 * Takes a backup while clients write, destroys all meta nodes and restores the metadata. Objects in the backup read
 * back byte for byte. Newer chunks are kept and counted.
 */

import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { BackupSummary, DeletesStatus } from '../../src/sdk/api/admin-types.ts'
import { connect } from '../../src/main/index.ts'
import { TestCluster } from '../support/cluster.ts'
import { content, sha256 } from '../support/content.ts'
import { freePort, runCli, spawnCli, until } from '../support/processes.ts'

const bytes = (i: number): Uint8Array => content(i, i % 4 === 0 ? 300_000 : 3000 + i)

describe('real processes: backup and restore', () => {
  let cluster: TestCluster
  let file = ''
  /** Acknowledged before the backup began. */
  const stored: string[] = []
  let versionBefore = 0

  async function restore(id: string, ...flags: string[]): ReturnType<typeof runCli> {
    const { directory, listen } = cluster.node(id)
    return await runCli(['restore', file, '--data', directory, '--id', id, '--listen', listen, ...flags])
  }

  before(async () => {
    cluster = await TestCluster.start({ storage: 3, zones: 3 })
    file = join(cluster.directory, 'meta.hfb')
  })

  after(async () => {
    await cluster?.stop()
  })

  it('writes a complete backup from a follower while clients write', async () => {
    const store = await connect({ meta: cluster.meta })
    await store.buckets.create('kept')
    await store.put('kept', 'removed/key', bytes(4), { write: 'all' })
    for (let i = 0; i < 20; i++) {
      versionBefore = (await store.put('kept', `k${i}`, bytes(i))).version
      stored.push(`k${i}`)
    }
    let over = false
    const writes = (async () => {
      for (let i = 20; !over; i++) await store.put('kept', `during${i}`, bytes(i))
    })()
    const made = await cluster.json<BackupSummary>(['backup', file])
    over = true
    await writes
    expect(made.node).not.to.equal(await cluster.leader())
    expect(made.objects).to.be.at.least(20)
    const verified = await runCli(['backup', '--verify', file])
    expect(verified.code, verified.stderr).to.equal(0)
    expect(verified.stdout).to.contain(made.clusterId)
    await store.put('kept', 'newer', bytes(4), { write: 'all' })
    await store.close()
  })

  /** The error of a restore that is attempted while the original cluster exists. */
  async function refusal(): Promise<string> {
    const directory = join(cluster.directory, 'm9')
    const flags = ['--data', directory, '--id', 'm9', '--listen', '127.0.0.1:1']
    const refused = await runCli(['restore', file, ...flags])
    expect(refused.code, refused.stdout).to.equal(4)
    expect(await readdir(directory).catch(() => [])).to.deep.equal([])
    return refused.stderr
  }

  it('is not restored while its cluster runs, and leaves nothing behind', async () => {
    expect(await refusal()).to.contain('is still running the cluster of this backup')
  })

  it('is not restored while its cluster is only paused', async () => {
    const metas = cluster.nodes.filter((node) => node.kind === 'meta')
    for (const { id } of metas) process.kill(cluster.pid(id), 'SIGSTOP')
    try {
      expect(await refusal()).to.contain('accepts connections but does not answer')
    } finally {
      for (const { id } of metas) process.kill(cluster.pid(id), 'SIGCONT')
    }
  })

  it('recovers a deleted object from a copy that is restored beside the running cluster', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const flags = ['--id', 'm1', '--listen', address, '--data', join(cluster.directory, 'copy')]
    expect((await runCli(['restore', file, ...flags, '--copy'])).code).to.equal(0)
    await cluster.ok(['rm', 'kept/removed/key'])
    const copy = spawnCli(['meta', ...flags, '--peers', `m1=${address}`])
    await until('the copy serves', async () => (await runCli(['ls', '--meta', address])).code === 0)
    await cluster.ok(['sync', `holdfast://${address}/kept/removed`, 'kept/removed'])
    copy.child.kill('SIGTERM')
    await copy.ended
    const store = await connect({ meta: cluster.meta })
    expect(sha256(await (await store.get('kept', 'removed/key')).bytes())).to.equal(sha256(bytes(4)))
    await store.close()
  })

  it('restores every backed-up object after all meta nodes were wiped, and deletes no newer chunk', async () => {
    const metas = cluster.nodes.filter((node) => node.kind === 'meta')
    await Promise.all(metas.map(async ({ id }) => await cluster.kill(id)))
    for (const { directory } of metas) await rm(directory, { recursive: true })
    const done = await restore('m1')
    expect(done.code, done.stderr).to.equal(0)
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    const store = await connect({ meta: [cluster.node('m1').address] })
    for (const [i, key] of stored.entries()) {
      expect(sha256(await (await store.get('kept', key)).bytes()), key).to.equal(sha256(bytes(i)))
    }
    expect(await store.stat('kept', 'newer').catch((error: { code: string }) => error.code)).to.equal('NOT_FOUND')
    const status = await until('the newer chunks are counted', async () => {
      const found = await cluster.json<DeletesStatus>(['deletes', 'status'])
      return found.disks.length === 3 && found
    })
    expect(status.held).to.equal(true)
    expect(status.unknownReplicas).to.be.at.least(3)
    const again = await store.put('kept', 'newer', bytes(8), { write: 'all' })
    expect(again.version).to.be.greaterThan(versionBefore + 1_000_000)
    expect(sha256(await (await store.get('kept', 'newer')).bytes())).to.equal(sha256(bytes(8)))
    await store.close()
  })

  it('adds an empty meta node to the restored cluster, which catches up', async () => {
    const { address } = cluster.node('m2')
    cluster.startNode('m2')
    await until('m2 waits', () => /meta add m2=/.test(cluster.node('m2').running?.output() ?? ''))
    await cluster.ok(['meta', 'add', `m2=${address}`])
    await cluster.untilAgreed()
  })
})
