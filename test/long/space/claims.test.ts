/** Downloads and backups keep their data on real processes with a grace period of one second. */

import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { GetObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { BackupSummary } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { begin } from '../../meta/control/claims/kit.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { codeOf } from '../../support/outcomes.ts'
import { type Running, runCli, spawnCli, until } from '../../support/processes.ts'
import { s3Client } from '../../support/s3/requests.ts'

const MiB = 2 ** 20
const bucket = 'photos'
const env = { HOLDFAST_MASTER_KEY: Buffer.alloc(32, 1).toString('base64') }

describe('long: the claims of downloads and backups', () => {
  const started: Running[] = []
  const bytes = content(1, 64 * MiB)
  let cluster: TestCluster
  let store: Store

  before(async () => {
    cluster = await TestCluster.start({ storage: 3, metaFlags: ['--gc-grace', '1s'], metaEnv: () => env })
    store = await cluster.connect()
    await store.buckets.create(bucket)
  })

  after(async () => {
    for (const { child } of started) {
      child.kill('SIGKILL')
      child.stdout?.resume()
    }
    await store?.close()
    await cluster?.stop()
  })

  function start(args: readonly string[]): Running {
    const running = spawnCli([...args, '--meta', cluster.meta.join(',')], { env })
    started.push(running)
    return running
  }

  /** The trash is emptied in order, so everything that was deleted earlier and is not claimed has gone too. */
  async function untilGraceIsOver(): Promise<void> {
    await store.put(bucket, 'marker', 'x')
    const id = (await store.stat(bucket, 'marker')).chunks[0]?.id ?? ''
    await store.delete(bucket, 'marker')
    await until('the marker is reclaimed', async () => (await codeOf(store.chunks.stat(id))) === 'NOT_FOUND')
  }

  async function beginCommand(...args: string[]): Promise<(expected: Uint8Array) => Promise<void>> {
    const { child, ended } = start(args)
    const stdout = child.stdout as Readable
    const pieces: Buffer[] = []
    stdout.on('data', (piece: Buffer) => pieces.push(piece))
    await Promise.race([once(stdout, 'data'), ended])
    stdout.pause()
    return async (expected) => {
      stdout.resume()
      const { code, stderr } = await ended
      expect(code, stderr).to.equal(0)
      expect(sha256(Buffer.concat(pieces))).to.equal(sha256(expected))
    }
  }

  async function writeVolume(name: string, data: Uint8Array): Promise<void> {
    const volume = await store.volumes.open(name)
    for (let at = 0; at < data.length; at += MiB) await volume.write(at, data.subarray(at, at + MiB))
    await volume.close()
  }

  it('finishes downloads of replaced objects through the SDK, S3 and the command line, across a leader change', async () => {
    const key = await store.access.users.add('ann')
    await store.access.grant('ann', 'read', `${bucket}/`)
    const gateway = start(['s3', '--listen', '127.0.0.1:0', '--json'])
    const names = ['sdk', 's3', 'cli']
    for (const name of names) await store.put(bucket, name, bytes, { write: 'all' })
    await store.volumes.create('old', { size: bytes.length })
    await writeVolume('old', bytes)
    await store.volumes.snapshot('old', 'monday')
    const line = await until('the gateway is ready', () => /^\{"ready".*/m.exec(gateway.output())?.[0])
    const s3 = s3Client((JSON.parse(line) as { endpoint: string }).endpoint, key)
    const downloads = [
      await beginCommand('cat', `${bucket}/cli`),
      await beginCommand('volume', 'export', 'old@monday', '-'),
      await begin((await s3.send(new GetObjectCommand({ Bucket: bucket, Key: 's3' }))).Body as Readable),
      await begin((await store.get(bucket, 'sdk')).stream()),
    ]
    for (const name of names) await store.put(bucket, name, 'new')
    for (const name of ['old@monday', 'old']) await store.volumes.delete(name)
    await untilGraceIsOver()
    const leader = await cluster.leader()
    await cluster.kill(leader)
    await untilGraceIsOver()
    cluster.startNode(leader)
    expect(await cluster.ok(['status']))
      .to.match(/^space .* live, 7\d\d(\.\d+)? MiB reclaimable, .* free of /m)
      .and.contain('for downloads')
    for (const finish of downloads) await finish(bytes)
    await until('the claims have ended', async () => (await store.admin.status()).chunks.total === names.length)
  })

  it('restores a volume that was rewritten after the backup', async () => {
    const file = join(cluster.directory, 'meta.hfb')
    await store.volumes.create('vm', { size: bytes.length })
    await writeVolume('vm', bytes)
    expect(await cluster.ok(['backup', file])).to.match(
      /Its data is kept until .* UTC while space allows, unless a newer manual backup replaces it\./,
    )
    const { claim } = await cluster.json<BackupSummary>(['backup', file, '--keep', '30d'])
    expect(claim?.keptUntilMs).to.equal((claim?.createdMs ?? 0) + 30 * 86_400_000)
    const volume = await store.volumes.open('vm')
    let at = 0
    await until('merges have replaced objects that the backup names', async () => {
      for (const end = at + 24; at < end; at++) await volume.write((at % 64) * MiB, content(2, MiB))
      await volume.flush()
      await untilGraceIsOver()
      return ((await store.admin.status()).space?.reclaimable.backup ?? 0) > 0
    })
    await volume.close()
    await untilGraceIsOver()
    expect(await cluster.ok(['status'])).to.match(/^backup .* its data is kept until /m)
    await store.close()

    for (const { id, kind, directory } of cluster.nodes) {
      if (kind !== 'meta') continue
      await cluster.kill(id)
      await rm(directory, { recursive: true })
    }
    const { directory, listen } = cluster.node('m1')
    const restored = await runCli(['restore', file, '--data', directory, '--id', 'm1', '--listen', listen])
    expect(restored.code, restored.stderr).to.equal(0)
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    await (await beginCommand('volume', 'export', 'vm', '-'))(bytes)
  })
})
