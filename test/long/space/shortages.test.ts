/** Reading, and everything that frees space, under each kind of shortage. Real processes, with security on. */

import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { S3 } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { issueNodeFiles } from '../../../src/main/certs/directory.ts'
import type { Store } from '../../../src/main/index.ts'
import { TestCluster } from '../../support/cluster.ts'
import { runInside } from '../../support/commands.ts'
import { fillUntil, type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { codeOf } from '../../support/outcomes.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 1 << 20
const body = randomBytes(4 * MiB)
const storageIds = ['s1', 's2', 's3']
const Bucket = 'data'

interface Site {
  readonly cluster: TestCluster
  /** Mount points by node id. */
  readonly mounts: ReadonlyMap<string, string>
}

interface Shortage {
  readonly name: string
  /** The first storage node's disk is on the meta node's filesystem. */
  readonly sharesFilesystem?: boolean
  /** The error of a put. */
  readonly code?: string
  /** Deleting data does not end it. */
  readonly lasts?: boolean
  begin(site: Site, store: Store): Promise<unknown>
}

async function fillWithObjects(_: Site, store: Store): Promise<void> {
  for (let i = 0; (await codeOf(store.put(Bucket, `bulk/more-${i}`, body, { write: 'all' }))) === 'none'; i++);
}

async function fillDisks({ mounts }: Site): Promise<void> {
  for (const id of storageIds) await fillUntil(mounts.get(id)!, 0)
}

async function takeInodes({ mounts }: Site): Promise<void> {
  for (const id of storageIds) {
    const create = (i: number): Promise<boolean> =>
      writeFile(join(mounts.get(id)!, `other-${i}`), '').then(
        () => true,
        () => false,
      )
    for (let i = 0; await create(i); i++);
  }
}

async function restart({ cluster }: Site, meanwhile: () => Promise<void>): Promise<void> {
  for (const { id } of cluster.nodes) await cluster.kill(id)
  await meanwhile()
  for (const { id } of cluster.nodes) cluster.startNode(id)
  await cluster.untilUp()
}

const shortages: readonly Shortage[] = [
  { name: 'full data disks', begin: fillWithObjects },
  {
    name: 'data disks that another program fills during writes',
    lasts: true,
    begin: async (site, store) => {
      const write = async (): Promise<void> => {
        for (let i = 0; (await codeOf(store.put(Bucket, `bulk/small-${i}`, body.subarray(0, 8000)))) === 'none'; i++);
      }
      await Promise.all([write(), fillDisks(site)])
    },
  },
  {
    name: 'a restart without a free byte or inode on the data disks',
    lasts: true,
    begin: (site) => restart(site, () => fillDisks(site).then(() => takeInodes(site))),
  },
  {
    name: 'data disks without inodes',
    lasts: true,
    begin: (site, store) => takeInodes(site).then(() => fillWithObjects(site, store)),
  },
  {
    name: 'a meta disk below its reserve',
    lasts: true,
    begin: ({ mounts }) => fillUntil(mounts.get('m1')!, 200 * MiB),
  },
  { name: 'one full filesystem for metadata and data', sharesFilesystem: true, begin: fillWithObjects },
  {
    name: 'full data disks while a machine is down',
    lasts: true,
    begin: (site, store) => fillWithObjects(site, store).then(() => site.cluster.kill('s3')),
  },
  {
    name: 'an exceeded quota',
    code: 'QUOTA_EXCEEDED',
    begin: ({ cluster }) => cluster.ok(['quota', 'set', '--cluster', '--bytes', '1MiB', '--objects', '1']),
  },
]

async function seed(store: Store): Promise<void> {
  await store.buckets.create(Bucket)
  await store.buckets.create('versions', { config: { versioning: 'Enabled' } })
  for (const key of ['kept', 'single', 'expiring', 'bulk/1', 'bulk/2', 'bulk/3'])
    await store.put(Bucket, key, body, { write: 'all' })
  await store.put('versions', 'key', body)
  await store.uploads.putPart(await store.uploads.create(Bucket, 'unfinished'), 1, body)
  await store.volumes.create('disk', { size: 64 * MiB })
  const volume = await store.volumes.open('disk')
  for (const offset of [0, body.length]) await volume.write(offset, body)
  await volume.close()
}

const tried = await smallFilesystem(1)
await tried?.remove()

for (const shortage of shortages) {
  requires({ 'permission to mount': tried !== undefined }).describe(`shortage: ${shortage.name}`, () => {
    const filesystems: SmallFilesystem[] = []
    let cluster: TestCluster
    let store: Store
    let gateway: Running | undefined
    let s3: S3

    async function startSite(): Promise<Site> {
      const mounts = new Map<string, string>()
      const directories: Record<string, string> = {}
      const isShared = shortage.sharesFilesystem === true
      for (const id of ['m1', ...storageIds]) {
        if (id !== 's1' || !isShared)
          filesystems.push((await smallFilesystem(id === 'm1' || isShared ? 480 : 192, 500))!)
        const { directory } = filesystems.at(-1)!
        mounts.set(id, directory)
        directories[id] = join(directory, id)
        await mkdir(directories[id])
      }
      // After 7 such days the leader aborts the idle upload, which a test below wants to abort.
      const metaFlags = ['--lifecycle-day', '6s', '--gc-grace', '1s']
      cluster = await TestCluster.start({
        meta: 1,
        storage: 3,
        machines: 3,
        zones: 1,
        secure: true,
        directories,
        metaFlags,
      })
      return { cluster, mounts }
    }

    async function startGateway(): Promise<void> {
      const { ca, cert, key } = await issueNodeFiles(cluster.certificates, { role: 'gateway', node: 'g1', hosts: [] })
      const security = ['--ca', ca, '--cert', cert, '--cert-key', key]
      gateway = spawnCli(['s3', '--meta', cluster.meta.join(), '--listen', '127.0.0.1:0', '--json', ...security])
      const line = await until('the gateway is ready', () => /^\{"ready".*/m.exec(gateway!.output())?.[0])
      const { endpoint } = JSON.parse(line) as { endpoint: string }
      const credentials = { ...cluster.security.credentials! }
      s3 = new S3({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 })
    }

    const tryPut = (): Promise<string> =>
      codeOf(
        store.put(Bucket, `bulk/${randomBytes(4).toString('hex')}`, body, {
          write: shortage.sharesFilesystem ? 'all' : 'quorum',
        }),
      )
    const keysOf = async (Prefix: string): Promise<{ Key: string | undefined }[]> =>
      ((await s3.listObjectsV2({ Bucket, Prefix })).Contents ?? []).map(({ Key }) => ({ Key }))

    before(async () => {
      const site = await startSite()
      store = await cluster.connect()
      await seed(store)
      await shortage.begin(site, store)
      await until('puts are refused', async () => (await tryPut()) === (shortage.code ?? 'NO_SPACE'))
      await store.close()
      store = await cluster.connect()
      await startGateway()
    })

    after(async () => {
      s3?.destroy()
      gateway?.child.kill('SIGKILL')
      await gateway?.ended
      await store?.close()
      await cluster?.stop()
      for (const filesystem of filesystems) await filesystem.remove()
    })

    it('serves get, head and list from a new gateway', async () => {
      const { Body } = await s3.getObject({ Bucket, Key: 'kept' })
      expect(body.equals(await Body!.transformToByteArray())).to.equal(true)
      expect(await s3.headObject({ Bucket, Key: 'kept' })).to.include({ ContentLength: body.length })
      expect(await keysOf('k')).to.deep.equal([{ Key: 'kept' }])
    })

    it('attaches, trims, reads and deletes a volume', async () => {
      const volume = await store.volumes.open('disk')
      await volume.trim(0, body.length)
      await volume.flush()
      expect(body.equals(await volume.read(body.length, body.length))).to.equal(true)
      await volume.close()
      await store.volumes.delete('disk')
    })

    it('takes a new disk', async () => {
      const node = cluster.node('s2')
      const disks = `${node.directory},${join(cluster.directory, 'added')}`
      await cluster.kill(node.id, 'SIGTERM')
      Object.assign(node, { args: node.args.map((word) => (word === node.directory ? disks : word)) })
      cluster.startNode(node.id)
      await until('the node has two disks', async () => {
        const { nodes } = await cluster.status()
        return nodes.find(({ id }) => id === node.id)?.disks.filter(({ reconciled }) => reconciled).length === 2
      })
    })

    it('deletes objects, versions, uploads and buckets, and runs a new lifecycle rule', async () => {
      const Rules = [{ ID: 'old', Status: 'Enabled', Filter: { Prefix: 'expiring' }, Expiration: { Days: 1 } } as const]
      await s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } })
      expect(await s3.deleteObject({ Bucket: 'versions', Key: 'key' })).to.include({ DeleteMarker: true })
      const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions({ Bucket: 'versions' })
      for (const { Key, VersionId } of [...Versions, ...DeleteMarkers])
        await s3.deleteObject({ Bucket: 'versions', Key, VersionId })
      await s3.deleteBucket({ Bucket: 'versions' })
      const { Uploads = [] } = await s3.listMultipartUploads({ Bucket })
      await s3.abortMultipartUpload({ Bucket, Key: 'unfinished', UploadId: Uploads[0]?.UploadId })
      await s3.deleteObject({ Bucket, Key: 'single' })
      await s3.deleteObjects({ Bucket, Delete: { Objects: await keysOf('bulk/') } })
      await until('one object is left', async () => (await keysOf('')).length === 1)
    })

    it('runs doctor and backup, and raises a quota', async () => {
      const doctor = await runInside(['doctor', '--json'], cluster.meta, undefined, cluster.security)
      expect(JSON.parse(doctor.stdout), doctor.stderr).to.be.an('object')
      await cluster.ok(['backup', join(cluster.directory, 'meta.hfb')])
      await cluster.ok(['quota', 'set', '--cluster', '--bytes', '1TiB', '--objects', '1000'])
    })

    it('removes the deleted data from the disks', async () => {
      await until('the disks are nearly empty', async () => {
        const running = (await cluster.status()).nodes.filter(({ id }) => cluster.node(id).running !== undefined)
        for (const disk of running.flatMap(({ disks }) => disks)) {
          expect(disk.state, disk.reason).to.equal('ok')
          expect(disk.storedBytes).to.be.below(4 * body.length)
          expect(disk.capacityBytes - disk.usedBytes).to.be.above(4 * body.length)
        }
        return true
      })
      if (shortage.lasts !== true) await until('puts work', async () => (await tryPut()) === 'none')
    })
  })
}
