/** The commands of the archive on three machines of `holdfast server` with default settings, and MinIO as the store. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { CreateBucketCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { type ArchivePoint, type ArchivePoints, archivesOf, connect } from '../../../src/main/index.ts'
import { nodeFiles } from '../../../src/main/certs/directory.ts'
import { securityFiles } from '../../../src/main/local/security-files.ts'
import { httpReceiver } from '../../support/alerts/receivers.ts'
import { type Minio, startMinio } from '../../support/peers/peers.ts'
import { type Ended, spawnCli, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { testMachines } from '../../support/server/machines.ts'
import { requires } from '../../support/requires.ts'

requires('minio').describe('long: the commands of the archive', () => {
  const machine = testMachines()
  const http = httpReceiver()
  let minio: Minio
  let url: string
  let own = 'a'

  function archive(line: string, env: object = {}, on = own): Promise<Ended> {
    const args = ['archive', ...line.split(' '), '--dir', machine(on).dir]
    return spawnCli(args, { env: { ...minio.environment, ...env } }).ended
  }

  async function ok(line: string, on = own): Promise<string> {
    const { code, stdout, stderr } = await archive(line, {}, on)
    expect(code, `${line}: ${stdout}${stderr}`).to.equal(0)
    return stdout
  }

  async function refused(line: string, env: object = {}, on = own): Promise<string> {
    const { code, stdout, stderr } = await archive(line, env, on)
    expect(code, `${line}: ${stdout}`).to.be.above(0)
    return stderr
  }

  const json = async <T>(line: string, on = own): Promise<T> => JSON.parse(await ok(`${line} --json`, on)) as T
  const put = (key: string, bytes: number) =>
    machine(own).withStore((store) => store.put('photos', key, randomBytes(bytes)))

  before(async () => {
    mkdirSync(machine.path('minio'))
    minio = await startMinio(machine.path('minio'))
    await minio.client.send(new CreateBucketCommand({ Bucket: 'vault' }))
    url = `${minio.origin}/vault/site`
    await machine('a').start(['--init'])
    await Promise.all(['b', 'c'].map((name) => machine(name).start(machine('a').joinFlags())))
    await machine('a').untilHealthy(3)
    await machine('a').ok('mb photos')
    await put('first', 100_000)
  })
  after(() => minio?.stop())

  it('archive rule 2: add refuses until the master key is exported, and names the cause of bad input', async () => {
    expect(await refused(`add --to ${url}`)).to.include('master-key export')
    await machine('a').ok(`master-key export ${machine.path('key')}`)
    expect(await refused(`add --to ${minio.origin}/absent`)).to.include('NoSuchBucket')
    expect(await refused(`add --to ${url} --lock 1d`)).to.match(/object lock/i)
    const { s3, security } = machine('a').file
    const key = { AWS_ACCESS_KEY_ID: s3!.accessKeyId, AWS_SECRET_ACCESS_KEY: s3!.secretAccessKey }
    await machine('a').ok('mb inside')
    expect(await refused(`add --to ${s3!.endpoint}/inside --remote-ca ${security!.ca}`, key)).to.include(
      'is in this cluster',
    )
    expect((await machine('a').cli('doctor')).stdout).to.include('no archive')
  })

  it('makes a point with all that was written before the call, and lists it with and without the cluster', async () => {
    await ok(`add --to ${url} --exclude inside`)
    expect(await json('run --wait')).to.include({ state: 'complete', objects: 1 })
    await put('second', 100_000)
    const point = await json<ArchivePoint>('run --wait')
    expect(point.objects).to.equal(2)
    const list = await json<ArchivePoints>('ls')
    expect(list.points.at(-1)).to.eql(point)
    expect(await json(`ls --from ${url} --master-key-file ${machine.path('key')}`, 'none')).to.eql(list)
    expect(await refused(`ls --from ${url}`, { HOLDFAST_MASTER_KEY: 'ab'.repeat(32) })).to.include('master key')
    expect(await machine('a').ok('status')).to.match(/^healthy.*newest point +\d+s ago, 2 objects/s)
    expect(await refused(`add --to ${url} --name again`)).to.include('already exists')
    expect(await refused('set --new-key', { AWS_SECRET_ACCESS_KEY: 'mistyped-secret' })).to.include(
      'SignatureDoesNotMatch',
    )
    await ok('set --new-key --keep 1d,weekly:70d')
    expect(await ok('status')).to.include('every 1h; keep 24h,weekly:70d; no lock; without inside')
  })

  it("refuses a gateway's certificate, and a user who only manages jobs", async () => {
    const { meta, security } = machine('a').file
    const cluster = { meta: meta.map(({ address }) => address).join(','), ca: security!.ca }
    const statement = { Effect: 'Allow', Action: ['holdfast:Monitor', 'holdfast:*Jobs'], Resource: '*' }
    const identities = await machine('a').withStore(async ({ admin, access }) => {
      const gateway = (await admin.status()).gateways.find((one) => one.machine === 'a')!
      await access.policies.put('jobs', { Version: '2012-10-17', Statement: [statement] })
      const credentials = await access.users.add('jobs', { policies: ['jobs'] })
      return [
        { certificate: nodeFiles(securityFiles(machine('a').dir).certificates, 'gateway', gateway.id) },
        { credentials },
      ]
    })
    for (const identity of identities) {
      const store = await connect({ ...cluster, ...identity })
      const { jobs } = store.admin
      const job = await jobs.get({ kind: 'archive', name: 'main' })
      const lease = { job, generation: 1 }
      const outcomes = await Promise.allSettled([
        jobs.acquire(job, 'other'),
        jobs.save(lease, {}),
        jobs.release(lease),
        jobs.secret(job),
        jobs.notes(job, 'conflict').next(),
        jobs.change(job, { paused: true }),
        jobs.create({ ...job, kind: 'archive-get' }),
        jobs.remove(job),
      ])
      await store.close()
      for (const outcome of outcomes) expect(outcome).to.have.nested.property('reason.code', 'PERMISSION_DENIED')
    }
  })

  it('leaves the commands and the replicator of release 0.4 working', async () => {
    const { cli } = await release040()
    const old = (line: string) => spawnCli([...line.split(' '), '--dir', machine('a').dir], { cli })
    const replicator = old('replicator')
    try {
      await until('the replicator is ready', () => replicator.output().includes('is ready'))
      for (const line of ['status', 'replication status', 'migrate status', 'webhook ls']) {
        const { code, stdout, stderr } = await old(line).ended
        expect(code, `${line}: ${stderr}`).to.equal(0)
        expect(stdout).not.to.include('vault')
      }
      await ok('run --wait')
    } finally {
      replicator.child.kill('SIGTERM')
    }
    expect((await replicator.ended).code).to.equal(0)
  })

  it('lets a second cluster with the master key read the archive, but not write it', async () => {
    await machine('d').start(['--init', '--single', '--master-key-file', machine.path('key')])
    await machine('d').ok(`master-key export ${machine.path('key-d')}`)
    expect(await refused(`add --to ${url}`, {}, 'd')).to.include('another cluster')
    await ok(`attach --name old --from ${url}`, 'd')
    expect(await ok('ls', 'd')).to.equal(await ok('ls'))
    expect(await refused('run', {}, 'd')).to.include('read-only')
    expect(await machine('d').ok('status')).to.include('ARCHIVE_MISSING')
    await ok(`add --to ${url}-d`, 'd')
    await ok('run --wait', 'd')
    expect((await machine('d').stop())?.code).to.equal(0)
  })

  it('makes a point after a key rotation, and the new key opens all points', async () => {
    await machine('a').ok(`master-key rotate ${machine.path('new-key')}`)
    await machine('a').withStore((store) =>
      until('a point has the new key', async () => (await archivesOf(store).status())[0]?.keyChanged),
    )
    expect((await machine('a').cli('status')).stdout).to.include('ARCHIVE_KEY_NOT_EXPORTED')
    await machine('a').ok(`master-key export ${machine.path('new-key-exported')}`)
    expect(await machine('a').ok('status')).to.include('ARCHIVE_KEY_CHANGED')
    expect(await ok(`ls --from ${url} --master-key-file ${machine.path('new-key')}`)).to.equal(await ok('ls'))
  })

  it('waits for a point while the machine with the leader and the archiver dies', async () => {
    await ok('set --rate 512KiB')
    await put('third', 3 * 2 ** 20)
    const victim = await machine('a').withStore(async ({ admin }) => {
      const holder = await until('an archiver has the job', async () => (await admin.jobs.list()).jobs[0]?.holder)
      return (await admin.status()).meta.find(({ id }) => id === holder)!
    })
    if (victim.role !== 'leader') await machine('a').ok(`meta transfer ${victim.id}`)
    own = victim.machine === 'a' ? 'b' : 'a'
    let killed: Promise<void> | undefined
    const onProgress = (): void => void (killed ??= machine(victim.machine!).kill())
    const point = await machine(own).withStore((store) => archivesOf(store).run({ wait: true, onProgress }))
    expect(killed).to.be.instanceOf(Promise)
    await killed
    expect(point).to.include({ state: 'complete', objects: 3 })
  })

  it('pauses and resumes, and rm sends an alert and leaves the store alone', async () => {
    const before = await ok('ls')
    await ok('pause')
    expect(await refused('run --wait')).to.include('archive resume')
    await ok('resume')
    writeFileSync(machine.path('url'), http.url('/chat'))
    await machine(own).ok(`alert add chat --url-file ${machine.path('url')}`)
    await ok('rm')
    expect(await ok(`ls --from ${url} --master-key-file ${machine.path('new-key')}`)).to.equal(before)
    await until('the alert arrives', () => JSON.stringify(http.bodies('/chat')).includes('ARCHIVE_REMOVED'))
  })
})
