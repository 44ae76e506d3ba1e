/**
 * What users have from the release 0.3.0 (commit 3291e5c7) works with this build, before and after `holdfast upgrade`.
 *
 * The tests are the steps of one upgrade of one secure cluster, in order. It replicates a bucket to a second site, which
 * stays on the release.
 */

import { GetObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { issueNodeFiles } from '../../src/main/certs/directory.ts'
import { connect, type ConnectOptions } from '../../src/main/index.ts'
import { commands030 } from '../compatibility/json-fields.ts'
import { expectReleasedData, type ReleasedData, writeReleasedData } from '../compatibility/released-data.ts'
import {
  completeUpload,
  expectCoded,
  expectFeatures,
  type Phase,
  readerKey,
  writeFeatures,
} from '../compatibility/released-features.ts'
import { Upgrade, withStore } from '../compatibility/upgrade.ts'
import { TestCluster } from '../support/cluster.ts'
import { cliPath, freePort, type Running, until } from '../support/processes.ts'
import { type Release, release030 } from '../support/released.ts'
import { s3Client } from '../support/s3/requests.ts'

const mirror = 'scratch-mirror'

describe('real processes: compatibility with the release 0.3.0', () => {
  const upgrade = new Upgrade()
  let release: Release
  let cluster: TestCluster
  let secondSite: TestCluster
  let replicator: Running
  let options: ConnectOptions
  let data: ReleasedData
  let records: unknown[]

  async function expectData(...sdks: (typeof connect)[]): Promise<void> {
    for (const sdk of sdks) {
      await withStore(sdk(options), (store) => expectReleasedData(store, data))
      await expectFeatures(sdk, options, records)
    }
  }

  /** A new version, and then a change of its tags and lock, reach the second site. */
  async function expectReplication(key: string): Promise<void> {
    await withStore(release.connect(options), (store) =>
      withStore(secondSite.connect(), async (remote) => {
        const { versionId } = await store.put(mirror, key, key)
        await until(
          `${key} is copied`,
          async () => (await (await remote.get(mirror, key, { versionId })).text()) === key,
        )
        const change = { tags: { step: key }, legalHold: true }
        await store.update(mirror, key, change)
        await until('its change is copied', async () => expect(await remote.head(mirror, key)).to.deep.include(change))
      }),
    )
  }

  async function expectWrites(sdk: typeof connect, phase: Phase): Promise<void> {
    await withStore(sdk(options), (store) => completeUpload(store, phase))
    await Promise.all([expectReplication(phase), upgrade.expectReleasedCli()])
    await cluster.untilAgreed()
  }

  before(async () => {
    release = await release030()
    await upgrade.start(release, { storage: 4, zones: 2, secure: true })
    cluster = upgrade.cluster
    options = { meta: cluster.meta, ...cluster.security }
    secondSite = await TestCluster.start({ meta: 1, storage: 2, build: release.cli })
    const config = { versioning: 'Enabled', objectLock: {} } as const
    for (const site of [options, { meta: secondSite.meta }]) {
      await withStore(release.connect(site), (store) => store.buckets.create(mirror, { config }))
    }
    await upgrade.released(['replication', 'add', mirror, '--to', `${secondSite.meta[0]}/${mirror}`])
    replicator = upgrade.spawn(release.cli, ['replicator', '--id', 'r1'])
    records = await writeFeatures(release, options)
    data = await writeReleasedData(release, options)
    await expectReplication('released')
    await upgrade.released(['backup', upgrade.backup])
  })

  after(async () => {
    await Promise.all([upgrade.stop(), secondSite?.stop()])
  })

  it('serves the data and the clients while nodes of both builds run, under a leader of either', async () => {
    await upgrade.switchTo(cliPath, ['m1', 's1'])
    if ((await cluster.leader()) === 'm1') await cluster.ok(['meta', 'transfer', 'm2'])
    await expectData(connect)
    await cluster.ok(['meta', 'transfer', 'm1'])
    await expectData(release.connect)
    await expectWrites(connect, 'mixed')
  })

  it('lets nodes roll back to the release', async () => {
    await upgrade.switchTo(release.cli, ['m1', 's1'])
    await cluster.untilAgreed()
  })

  it('serves them with this build alone, before the upgrade', async () => {
    replicator.child.kill('SIGKILL')
    await upgrade.switchTo(
      cliPath,
      cluster.nodes.map(({ id }) => id),
    )
    replicator = upgrade.spawn(cliPath, ['replicator', '--id', 'r1'])
    expect((await cluster.status()).clusterVersion).to.equal(3)
    await expectData(release.connect, connect)
    await expectWrites(release.connect, 'switched')
  })

  it('serves the data and the clients after holdfast upgrade', async () => {
    await upgrade.raiseVersion()
    await expectData(release.connect, connect)
    await expectWrites(release.connect, 'upgraded')
    await cluster.untilFull()
    await cluster.ok(['fsck', '--deep'])
  })

  it("runs the release's commands, and prints every --json field that they print", async () => {
    await upgrade.expectJsonFields(commands030)
  })

  it('serves S3 to a key of the release, through a gateway of either build', async () => {
    const { ca, cert, key } = await issueNodeFiles(cluster.certificates, { role: 'gateway', node: 'g1', hosts: [] })
    const flags = ['--meta', cluster.meta.join(','), '--ca', ca, '--cert', cert, '--cert-key', key, '--workers', '1']
    for (const build of [release.cli, cliPath]) {
      const listen = `127.0.0.1:${await freePort()}`
      const gateway = upgrade.spawn(build, ['s3', '--listen', listen, ...flags], { env: {} })
      await until(
        'the gateway serves',
        () => gateway.child.exitCode !== null || gateway.output().includes(`http://${listen}`),
      )
      expect(gateway.child.exitCode, gateway.output()).to.equal(null)
      const s3 = s3Client(`http://${listen}`, readerKey)
      const get = async (Key: string): Promise<string | undefined> =>
        await (await s3.send(new GetObjectCommand({ Bucket: 'history', Key }))).Body?.transformToString()
      expect(await get('plan')).to.equal('third')
      expect(await get('next.draft').catch(String)).to.contain('AccessDenied')
      s3.destroy()
    }
  })

  it('restores the backup after the upgrade, when all meta nodes are lost', async () => {
    await upgrade.restore()
    await expectData(connect)
    await withStore(connect(options), (store) => completeUpload(store, 'restored'))
    expect(await cluster.ok(['replication', 'ls'])).to.contain(mirror)
  })

  it('decodes the coded object from the parity that the release wrote', async () => {
    const { chunks } = await withStore(connect(options), (store) => store.stat('cold', 'coded'))
    const holders = chunks.flatMap(({ replicas }) => replicas.filter(({ state }) => state === 'current'))
    expect(holders).to.have.length(2)
    for (const { node } of holders) await cluster.kill(node)
    await Promise.all([release.connect, connect].map((sdk) => withStore(sdk(options), expectCoded)))
  })
})

describe('real processes: a cluster of the release 0.3.0', () => {
  let cluster: TestCluster
  after(() => cluster?.stop())

  it('takes a notification rule whose filters were URL-encoded', async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 1, secure: true, build: (await release030()).cli })
    await cluster.ok(['webhook', 'add', 'hook', '--url', `http://127.0.0.1:${await freePort()}`])
    const rule = {
      id: 'r',
      arn: 'arn:holdfast:sqs:::hook',
      events: ['s3:ObjectCreated:*'],
      prefix: 'a=',
      suffix: ' ',
    } as const
    await withStore(cluster.connect(), async ({ buckets }) => {
      await buckets.create('events')
      const notifications = [{ ...rule, encodedPrefix: 'a%3D', encodedSuffix: '+' }]
      expect((await buckets.configure('events', { notifications })).config.notifications).to.deep.equal([rule])
    })
  })
})
