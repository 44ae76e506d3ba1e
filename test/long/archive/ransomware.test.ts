/** With --lock, the cluster's admin key and the store's root key together destroy no point. The tests run in order. */

import { mkdirSync } from 'node:fs'
import {
  DeleteBucketCommand,
  DeleteObjectCommand,
  ListObjectVersionsCommand,
  PutBucketLifecycleConfigurationCommand,
  PutObjectCommand,
  PutObjectRetentionCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { archiveJobName, archiveSpecOf } from '../../../src/model/archive/spec.ts'
import { archiveStateOf } from '../../../src/model/archive/state.ts'
import { archiveBucket as Bucket, ArchiveSite } from '../../support/archive/site.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { contentOf, expectStored, testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

requires('minio').describe('long: a locked archive in MinIO', () => {
  let site: ArchiveSite
  after(() => site.peer.stop())
  const machine = testMachines()
  const keys = ['first-0', 'small-1', 'second-0']
  /** The point with the first two keys, and the one with all. */
  const points: string[] = []

  async function makePoint(): Promise<string> {
    return (JSON.parse(await machine('old').ok('archive run --wait --json')) as { id: string }).id
  }

  async function versions(): Promise<{ Bucket: string; Key: string; VersionId: string }[]> {
    const { Versions = [] } = await site.peer.client.send(new ListObjectVersionsCommand({ Bucket }))
    return Versions.map(({ Key, VersionId }) => ({ Bucket, Key: Key!, VersionId: VersionId! }))
  }

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store'), { scansFast: true }), machine.path('master.key'))
    const old = machine('old')
    await old.start(['--init', '--single'])
    await old.s3('PUT', '/photos')
    await site.add(old, '--lock 2d')
    for (const some of [keys.slice(0, 2), keys.slice(2)]) {
      for (const key of some) await old.s3('PUT', `/photos/${key}`, contentOf(key))
      points.push(await makePoint())
    }
  })

  it('archive rule 7: keeps its files when the admin key destroys the data, shortens --keep and rotates the master key', async () => {
    const old = machine('old')
    const locked = await versions()
    await old.s3('PUT', '/photos/first-0', 'overwritten')
    await old.s3('DELETE', '/photos/second-0')
    await succeeds(site.cli(old, 'set --keep 1s --lock none'))
    await makePoint()
    await old.ok(`master-key rotate ${machine.path('unknown.key')}`)
    await old.ok('master-key retire')
    await makePoint()
    await old.withStore(async ({ admin: { jobs } }) => {
      // Pruning would otherwise wait for a day.
      const spec = archiveSpecOf(await jobs.get(archiveJobName()))
      await jobs.change(archiveJobName(), {
        spec: JSON.stringify({ ...spec, requests: { ...spec.requests, prune: 1 } }),
      })
      await until(
        'it has pruned',
        async () => archiveStateOf(await jobs.get(archiveJobName())).runs?.prune?.request === 1,
      )
    })
    expect(await versions()).to.include.deep.members(locked.filter(({ Key }) => /^(packs|tables|points)/.test(Key)))
    await old.kill()
  })

  it("archive rule 7: keeps them when the store's key deletes, overwrites and expires all", async () => {
    const { client } = site.peer
    const attempt = (sent: Promise<unknown>): Promise<unknown> => sent.catch(() => undefined)
    const refused = await machine('new').refusal(site.restoreFlags, site.peer.environment)
    expect(refused).to.match(/wrong master key.*--point/)
    const Retention = { Mode: 'GOVERNANCE', RetainUntilDate: new Date(Date.now() + 60_000) } as const
    for (const version of await versions()) {
      const forced = { ...version, BypassGovernanceRetention: true }
      await attempt(client.send(new PutObjectRetentionCommand({ ...forced, Retention })))
      await attempt(client.send(new DeleteObjectCommand(forced)))
      await client.send(new PutObjectCommand({ Bucket, Key: version.Key, Body: 'overwritten' }))
      await client.send(new DeleteObjectCommand({ Bucket, Key: version.Key }))
    }
    await client.send(new PutObjectCommand({ Bucket, Key: 'points/junk.point', Body: 'junk' }))
    const expiry = { Expiration: { Date: new Date('2020-01-01') }, NoncurrentVersionExpiration: { NoncurrentDays: 1 } }
    const Rules = [{ ID: 'all', Status: 'Enabled', Filter: { Prefix: '' }, ...expiry } as const]
    await client.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }))
    await until('the rule has expired the last visible file', async () => (await site.files()).size === 0)
    expect(await attempt(client.send(new DeleteBucketCommand({ Bucket })))).to.equal(undefined)
  })

  it('archive rule 7: restores the newest locked point with the exported key', async () => {
    const { code, stdout, stderr } = await site.restore(machine('new'), '--single').ended
    // It cannot tell the attacker's files from later points that are damaged.
    expect(code, stderr).to.equal(6)
    expect(stderr).to.include('All else is restored')
    expect(stdout).to.include(`restored point ${points[1]}`)
    expect(stderr).to.match(/skipped \d+ newer points/)
    await machine('new').startAsUnit()
    await expectStored(machine('new'), 'photos', keys)
    await machine('new').stop()
  })

  it('archive rule 7: restores an earlier one with --point', async () => {
    const target = machine('earlier')
    await succeeds(site.restore(target, '--single', '--point', points[0]!).ended)
    await target.startAsUnit()
    await expectStored(target, 'photos', keys.slice(0, 2))
    expect((await target.s3('GET', '/photos/second-0')).status).to.equal(404)
  })
})
