/**
 * A team's first year on three default servers, with the commands of the manual. The tests run in order.
 * After each step, the applications write with the keys and the CA that they have always had, and read all their data.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'chai'
import type { ErasureStatus } from '../../../src/sdk/api/erasure-types.ts'
import { sha256 } from '../../support/content.ts'
import type { Key } from '../../support/endpoint/sdk-client.ts'
import { printedKey } from '../../support/guides/guide.ts'
import type { Host } from '../../support/guides/host.ts'
import { Site } from '../../support/guides/site.ts'
import type { OtherStore } from '../../support/peers/minio-machine.ts'
import { release050, release060 } from '../../support/released.ts'
import { Application } from './application.ts'
import { BusyVolume, busyVolumeBytes } from './busy-volume.ts'
import {
  addMachine,
  breakDrive,
  dataDirectory,
  fillDrives,
  insertDrive,
  installOf,
  installOfThisBuild,
  needsDrives,
  percentsUsed,
  startMinio,
  startRelease040,
} from './machines.ts'
import { Page } from './manual.ts'
import { carry, Team, volumeBytes } from './team.ts'

const MiB = 2 ** 20
const needs = needsDrives('minio', 'mc', 'qemu-io')
const server = new Page('server')
const archive = new Page('archive')
const volumes = new Page('../VOLUMES')

/** The page's line that exports the key of another store. */
function exportKey(page: Page, { key }: OtherStore): string {
  const values = { 'ID=...': `ID=${key.accessKeyId}`, 'KEY=...': `KEY=${key.secretAccessKey}` }
  return page.command('export AWS_ACCESS_KEY_ID', values)
}

needs.describe("long: a team's first year", () => {
  let site: Site
  let team: Team
  let vault: OtherStore
  let office: Key
  let hasFailed = false

  before(async () => {
    site = await Site.start(0, () => [])
    team = await Team.start(site)
  })
  beforeEach(() => expect(hasFailed, 'an earlier step has failed').to.equal(false))
  afterEach(function () {
    hasFailed = this.currentTest?.state === 'failed'
  })
  after(() => site.stop())

  function untilCoded(bucket: string, leastBytes: number): Promise<void> {
    return team.until(`${bucket} is coded`, async () => {
      const found = (await team.report<ErasureStatus>('erasure status')).buckets.find((one) => one.bucket === bucket)
      expect(found?.codedBytes, JSON.stringify(found)).to.be.at.least(leastBytes)
    })
  }

  function untilAlert(title: string): Promise<string> {
    return site.until(`the alert ${title}`, () => team.chat.messages().find((text) => text.includes(title)))
  }

  async function startNbd(): Promise<void> {
    const addresses = team.servers.map(({ address }) => address).join(', ')
    const file = volumes.block('# /etc/holdfast/nbd.yaml', { '10.0.0.1, 10.0.0.2, 10.0.0.3': addresses })
    await site.own.run('sudo tee /etc/holdfast/nbd.yaml', file)
    await site.own.run(
      volumes.command('holdfast-nbd.service /etc/systemd', {
        '/opt/holdfast/installed': '"$(sudo npm root -g)"/holdfast',
      }),
    )
    await site.own.run(volumes.command('enable --now holdfast-nbd'))
    await site.untilProbe('readyz', ['127.0.0.1:11809'])
  }

  async function roll(install: Readonly<Record<string, string>>): Promise<void> {
    const upgrade = new Page('upgrade')
    for (const host of team.servers) await host.run(upgrade.command('npm install -g', install))
    await team.run(upgrade.command('upgrade --roll --yes'))
    await team.untilHealthy('VERSION_BEHIND')
    await team.work()
  }

  /** Follows the printed commands, after all objects of the bucket were deleted. */
  async function undoDelete(bucket: string): Promise<void> {
    expect(await team.run(`holdfast ls -r ${bucket}`)).not.to.include('2026/')
    const list = await team.run(new Page('recover').command('holdfast undo', { photos: bucket }))
    const plan = await team.run(`! ${/add its id: (.*)/.exec(list)?.[1] ?? expect.fail(list)}`)
    await team.run(/to do it: (.*)/.exec(plan)?.[1] ?? expect.fail(plan))
  }

  /** The stripes that the first machine's gateway has written. */
  async function stripesOfPuts(): Promise<number> {
    const metrics = await site.own.run(`curl -sSf http://${team.first.address}:8480/metrics`)
    return Number(/^holdfast_put_stripes_total\S*"written"\S* (\d+)/m.exec(metrics)?.[1] ?? 0)
  }

  async function join(number: number): Promise<Host> {
    const host = await addMachine(site, number)
    const token = await team.first.run(`${server.command('token create > token')}; cat token`)
    await host.run(server.command('--join 10.0.0.1 --systemd', { '10.0.0.1': team.first.address }), token)
    return host
  }

  it('starts with release 0.4.0', async () => {
    for (const number of [1, 2, 3]) team.servers.push(await addMachine(site, number))
    await startRelease040(team.first)
    await site.until('the first machine is ready', () => site.journal(1).includes('holdfast is ready'))
    const token = await team.run(`cat ${dataDirectory}/join-token`)
    for (const host of team.servers.slice(1)) await startRelease040(host, token)
    await team.untilHealthy()
    team.ca = await team.run(`cat ${dataDirectory}/security/certs/ca.pem`)
    const setUp = ['master-key export master.key', 'mb documents', 'user add office', 'grant office write documents']
    const key = printedKey(await team.run(setUp.map((words) => `holdfast ${words} --dir ${dataDirectory}`).join('\n')))
    await carry('master.key', team.first, site.own)
    office = { accessKeyId: key.id, secretAccessKey: key.secret }
    const documents = new Application(team.dialer, 'documents', office)
    team.applications['documents'] = documents
    await documents.put(team.endpoint(), { empty: 0, 'Zoë 100% +.txt': 900, scans: 5 * MiB })
    await team.work()
  })

  it('upgrades to release 0.5.0, one machine at a time', async () => {
    const upgrade = new Page('upgrade')
    for (const host of team.servers) {
      await host.run(upgrade.block('npm install -g', installOf(await release050())))
      await site.untilProbe('readyz', [`${host.address}:8480`])
      await team.untilHealthy('VERSION_BEHIND')
      await team.work()
    }
    expect(await team.run(upgrade.command('holdfast upgrade --yes'))).to.include('from version 4')
    await team.expectWhole()
  })

  it('rolls from release 0.5.0 to 0.6.0, and turns undo on', async () => {
    const upgrade = new Page('upgrade')
    await roll(installOf(await release060()))
    expect(await team.run('holdfast status --summary')).to.match(/a wrong delete +NO [^]*"holdfast upgrade"/)
    expect(await team.run(upgrade.command('holdfast upgrade --yes'))).to.include('from version 5')
    await team.run(upgrade.command('defaults set --undo 7d'))
    await team.expectWhole()
  })

  it('serves volumes to a hypervisor, of which one is in use until all machines are lost', async () => {
    const key = printedKey(await team.run(volumes.block('user add hypervisor', { '1TiB': `${volumeBytes / MiB}MiB` })))
    await site.own.run(
      'sudo useradd --system holdfast; sudo mkdir /etc/holdfast; sudo tee /etc/holdfast/ca.pem',
      team.ca,
    )
    const variables = `HOLDFAST_ACCESS_KEY=${key.id}\nHOLDFAST_SECRET_KEY=${key.secret}\n`
    await site.own.run('umask 077; sudo tee /etc/holdfast/nbd.env', variables)
    await startNbd()
    await team.run(volumes.command('volume create vm1 --size 1TiB --dir', { vm1: 'vm2', '1TiB': `${busyVolumeBytes}` }))
    team.guest = new BusyVolume(site, 'vm2')
    team.volume = new Uint8Array(volumeBytes)
    await team.work()
    await team.run(volumes.command('volume snapshot vm1 monday'))
    team.snapshots.set('vm1@monday', sha256(team.volume))
  })

  it('rolls from release 0.6.0 to this build, and then codes the puts of a bucket that had a delay', async () => {
    const [upgrade, backups] = [new Page('upgrade'), new Application(team.dialer, 'backups', office)]
    await team.run('holdfast mb backups; holdfast grant office write backups; holdfast erasure set backups 4+2')
    team.applications['backups'] = backups
    await backups.put(team.endpoint(), { 'before the roll': MiB })
    await roll(installOfThisBuild())
    expect(await team.run(upgrade.command('holdfast upgrade --yes'))).to.include('from version 6')
    await backups.put(team.endpoint(), { 'with the delay': MiB })
    expect(await stripesOfPuts()).to.equal(0)

    await team.run(new Page('erasure').command('erasure set photos 4+2', { 'photos 4+2': 'backups 4+2 --after 0s' }))
    await team.until('a put is coded at once', async () => {
      await backups.put(team.endpoint(), { 'without the delay': MiB })
      expect(await stripesOfPuts()).to.be.above(0)
    })
    await untilCoded('backups', 3 * MiB)
    await team.expectWhole()
  })

  it('moves in from MinIO, with the versions and the key of its application', async () => {
    const [migrate, users, old] = [new Page('migrate'), new Page('migrate-users'), await startMinio(site, 9000)]
    const key = { accessKeyId: 'gallery', secretAccessKey: 'the-secret-of-the-gallery' }
    await site.own.run(`
      export MC_UPDATE=off MC_HOST_old=${old.url.replace('//', `//${old.key.accessKeyId}:${old.key.secretAccessKey}@`)}
      mc admin user add old ${key.accessKeyId} ${key.secretAccessKey}
      mc admin policy attach old readwrite --user ${key.accessKeyId}
      ${users.command('iam export')}`)
    const [photos, videos] = [new Application(team.dialer, 'photos', key), new Application(team.dialer, 'videos', key)]
    await photos.createBucket(old, { hasVersions: true })
    await photos.put(old, { '2026/cat.jpg': 70_000, '2026/dog.jpg': 90_000, '2025/blurred.jpg': 5000 })
    await videos.createBucket(old)
    await videos.put(old, { holiday: 3 * MiB })

    await team.run(migrate.block('erasure set videos'))
    const from = { 'https://minio.example:9000': old.url }
    const copy = ['migrate plan --all', 'migrate start --all'].map((part) => migrate.command(part, from))
    await team.run([exportKey(migrate, old), ...copy].join('\n'))
    await photos.put(old, { '2026/cat.jpg': 80_000 })
    await photos.delete(old, '2025/blurred.jpg')
    await team.run(migrate.command('migrate finish --all'))
    await carry('old-iam-info.zip', site.own, team.first)
    for (const part of ['.zip --dry-run', '.zip --owner']) await team.run(users.command(part))
    old.program.signal('SIGKILL')
    Object.assign(team.applications, { photos, videos })
    await team.expectWhole()
  })

  it('halves the space of large objects with erasure coding', async () => {
    const commands = new Page('erasure').block('erasure set photos 4+2')
    expect(await team.run(commands)).to.include('any 2 disks, or of 1 machine')
    await team.applications['photos']!.put(team.endpoint(), { '2026/panorama.jpg': 2 * MiB })
    await untilCoded('photos', 2 * MiB)
    await untilCoded('videos', 3 * MiB)
    await team.expectWhole()
  })

  it('adds an alert target and an archive', async () => {
    const alerts = new Page('alerts')
    await team.run(
      `echo ${team.chat.url} >chat.url; ${alerts.command('alert add chat')}; ${alerts.command('alert test')}`,
    )
    expect(team.chat.messages()).to.have.length(1 + team.servers.length)
    vault = await startMinio(site, 9100)
    await new Application(team.dialer, 'vault', vault.key).createBucket(vault)
    const add = archive.command('archive add --to', { 'https://s3.example': vault.url })
    await team.run([exportKey(archive, vault), archive.command('master-key export'), add].join('\n'))
    for (const part of ['archive run --wait', 'archive rehearse --wait']) await team.run(archive.command(part))
    await team.expectWhole()
  })

  it('hears of a dead disk, undoes a wrong delete of stripes meanwhile, and replaces the disk', async () => {
    const [recover, host] = [new Page('recover'), site.machine(2)]
    await breakDrive(host, '/disks/a')
    await team.work()
    expect(await untilAlert('DISK_FAILED on machine2'))
      .to.include('/disks/a')
      .and.include('holdfast disk replace')
    await team.run('holdfast rm -r backups --yes; holdfast rm -r videos --yes')
    await undoDelete('backups')
    await team.applications['backups']!.verify(team.endpoint())
    await host.run(recover.command('umount --lazy /disks/a'))
    await insertDrive(host, '/disks/a')
    await host.run(recover.block('disk replace', { ' b:': ' machine2:' }))
    await undoDelete('videos')
    await team.expectWhole()
    expect(await team.report('disk ls')).to.have.length(6)
  })

  it('hears that the first machine is dead, and replaces it', async () => {
    await site.powerOff(team.servers.shift()!.number)
    await team.work()
    expect(await untilAlert('MACHINE_DOWN on machine1')).to.include('holdfast machine remove machine1')
    await team.run(new Page('recover').command('holdfast machine remove b', { 'remove b': 'remove machine1' }))
    await team.work()
    team.servers.push(await join(4))
    await team.expectWhole()
    await untilCoded('photos', 2 * MiB)
  })

  it('rewinds a folder after a wrong delete', async () => {
    const [rewind, photos] = [new Page('rewind'), team.applications['photos']!]
    const [good, at] = [new Map(photos.current), { '2h': new Date().toISOString() }]
    await delay(1000)
    await team.run('holdfast rm -r photos/2026')
    photos.current.clear()
    await photos.put(team.endpoint(), { '2026/cat.jpg': 10 })
    await photos.verify(team.endpoint())

    expect(await team.run(rewind.command('ls -r photos/2026/', at))).to.include('panorama.jpg')
    const sums = await team.run(`${rewind.command('get -r photos/2026', at)}; sha256sum check/*`)
    for (const sum of good.values()) expect(sums).to.include(sum)
    const plan = await team.run(`! ${rewind.command('revert photos/2026', { '14:00': at['2h'] })}`)
    expect(plan).to.include('to do it: ')
    await team.run(/to do it: (.*)/.exec(plan)![1]!)
    photos.current = good
    await team.expectWhole()
  })

  it('takes back the deletion of all objects of a bucket that has never had versions', async () => {
    await team.run('holdfast rm -r documents --yes')
    await undoDelete('documents')
    await team.expectWhole()
  })

  it('loses all machines, and restores the archive on an empty one with the master key of the first day', async () => {
    team.snapshots.set('vm2@end', sha256(await team.guest!.stop()))
    team.guest = undefined
    await team.run('holdfast volume snapshot vm2 end')
    await team.run(archive.command('archive run --wait'))
    for (const { number } of team.servers) await site.powerOff(number)
    const [restore, host] = [new Page('archive-restore'), await addMachine(site, 5)]
    team.servers = [host]
    await carry('master.key', site.own, host)
    const from = { 'https://s3.example': vault.url }
    const commands = ['archive ls --from', '--restore --from'].map((part) => restore.command(part, from))
    const start = restore.command('server --systemd')
    expect(await team.run([exportKey(restore, vault), ...commands].join('\n'))).to.include(start)
    await host.run(start)
    await team.verify()
  })

  it('returns to three machines with erasure coding, alerts and the volume', async () => {
    const restore = new Page('archive-restore')
    await site.own.run('sudo systemctl stop holdfast-nbd')
    for (const number of [6, 7]) team.servers.push(await join(number))
    // The takeover leaves the deletes, and fails, if a lifecycle rule has objects to delete.
    expect(await team.run(`${restore.command('holdfast takeover --yes')} || true`)).to.match(/done +archive main/)
    await team.run(restore.command('holdfast deletes resume --yes'))
    await team.run(archive.command('archive run --wait'))
    const before = team.chat.messages().length
    await team.run(new Page('alerts').command('alert test'))
    expect(team.chat.messages().length - before).to.be.at.least(team.servers.length)
    await startNbd()
    await untilCoded('videos', 3 * MiB)
    await team.expectWhole()
  })

  it('archives to a NAS at 80 % full, and restores onto a machine that the data fills to 80 %', async () => {
    const [directory, documents] = [new Page('archive-directory'), team.applications['documents']!]
    const scans = Array.from({ length: 29 }, (_, at) => [`scans-${at}`, 16 * MiB] as const)
    for (const host of team.servers) await fillDrives(host, 80)
    await documents.put(team.endpoint(), Object.fromEntries(scans))
    const named = { 'add --to': 'add --name nas --to', ' --wait': ' --name nas --wait' }
    await team.run(directory.block('archive add --to /mnt/nas', named))
    for (const { number } of team.servers) await site.powerOff(number)

    const host = await addMachine(site, 8, '768M')
    team.servers = [host]
    await carry('master.key', site.own, host)
    await team.run(new Page('recover').block('--restore --from'))
    for (const percent of await percentsUsed(host)) expect(percent).to.be.at.least(80)
    await documents.put(team.endpoint(), { 'after the restore': MiB })
    await team.verify()
  })
})
