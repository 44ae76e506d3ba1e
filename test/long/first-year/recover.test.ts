/** Runs the blocks of docs/operating/recover.md on three default servers, each after the loss that it answers. The tests run in order. */

import { expect } from 'chai'
import { filled, Guide, printedKey } from '../../support/guides/guide.ts'
import type { Host } from '../../support/guides/host.ts'
import { Site } from '../../support/guides/site.ts'
import { Application } from './application.ts'
import { addMachine, breakDrive, dataDirectory, insertDrive, needsDrives } from './machines.ts'
import { Page } from './manual.ts'
import { carry, Team } from './team.ts'

const page = new Page('recover')

needsDrives().describe('long: the page on recovery', () => {
  let site: Site
  let team: Team
  let photos: Application
  let guide: Guide
  let hasFailed = false

  before(async () => {
    guide = new Guide('recover')
    site = await Site.start(0, () => [])
    team = await Team.start(site)
  })
  beforeEach(() => expect(hasFailed, 'an earlier step has failed').to.equal(false))
  afterEach(function () {
    hasFailed = this.currentTest?.state === 'failed'
  })
  after(() => site.stop())

  const next = (part: string, values = {}): string => filled(guide.next(part), values).code

  async function join(host: Host, command = page.command('--join 10.0.0.1')): Promise<void> {
    const token = await team.first.run(page.command('token create'))
    await host.run(command.replace('10.0.0.1', team.first.address), token)
    team.servers.push(host)
  }

  function untilStatus(expected: RegExp): Promise<void> {
    return team.until(`the status ${expected}`, async () => {
      const { stdout } = await team.first.attempt('sudo holdfast status --summary')
      expect(stdout.replace(/\n {8,}/g, ' '), stdout).to.match(expected)
    })
  }

  async function check(): Promise<void> {
    await team.untilHealthy()
    await team.work()
    expect(await team.first.run(page.block('fsck --deep'))).to.match(/^healthy\n/)
  }

  it('starts with three machines and an archive on a NAS', async () => {
    team.servers.push(await addMachine(site, 1))
    await team.first.run(new Page('server').command('--init --systemd'))
    for (const number of [2, 3]) await join(await addMachine(site, number))
    team.ca = await team.run(`cat ${dataDirectory}/security/certs/ca.pem`)
    const key = printedKey(
      await team.run('holdfast master-key export master.key; holdfast user add app --bucket photos'),
    )
    await team.run('chown reader master.key')
    await carry('master.key', team.first, site.own)
    photos = new Application(team.dialer, 'photos', { accessKeyId: key.id, secretAccessKey: key.secret })
    team.applications['photos'] = photos
    await photos.put(team.endpoint(), { 'cat.jpg': 70_000, film: 5 * 2 ** 20 })
    await team.untilHealthy()
    await untilStatus(/the site +NO .*"holdfast archive add/)
    await team.run(new Page('backup').block('archive add --to'))
    await untilStatus(/a disk +yes[^]*a machine +yes[^]*a wrong delete +yes/)
    // The share is a local directory, and the overlay of these machines hides the drive of the data directory.
    await untilStatus(/the site +\? +archived .*may share a drive.*restore rehearsed/)
  })

  it('logs in to the console with the key that the README names', async () => {
    const key = new Page('../../README').command('admin-key.json')
    const curl = `sudo curl -sSf --cacert ${dataDirectory}/security/certs/ca.pem -H 'content-type: application/json'`
    const login = `${key} | ${curl} --dump-header - --data-binary @- https://${team.first.address}:7490/api/login`
    expect(await team.first.run(login)).to.match(/^set-cookie: /im)
  })

  it('replaces a disk', async () => {
    const host = site.machine(2)
    await breakDrive(host, '/disks/a')
    await team.work()
    await untilStatus(/a disk has failed: .*machine2:\/disks\/a[^]*^next .*"holdfast disk replace/m)
    await host.run(next('umount'))
    await insertDrive(host, '/disks/a')
    await host.run(next('disk replace', { ' b:': ' machine2:' }))
    await check()
  })

  it('starts a stopped machine, and replaces a lost one', async () => {
    const is = (state: string) =>
      new RegExp(`^[a-z ]+: machine machine2 is ${state}\\n[^]*^next +start machine machine2,`, 'm')
    await site.machine(2).run('sudo systemctl stop holdfast-server')
    await untilStatus(is('stopped'))
    await site.machine(2).run(next('systemctl start'))
    await team.untilHealthy()
    await site.powerOff(team.servers.splice(1, 1)[0]!.number)
    await untilStatus(is('down'))
    await team.first.run(next('machine remove', { 'remove b': 'remove machine2' }))
    guide.next('--join')
    await join(await addMachine(site, 4))
    await check()
  })

  it('joins a machine again that has lost only its system disk', async () => {
    const host = team.servers.pop()!
    await host.run(`sudo systemctl stop holdfast-server; sudo find ${dataDirectory} -mindepth 1 -delete`)
    await join(host, page.command('--machine b', { '--machine b': `--machine ${host.machine.name}` }))
    await check()
  })

  it('takes back a wrong delete with undo, and with the archive', async () => {
    await team.run('holdfast archive run --wait')
    await team.run('holdfast rm -r photos --yes')
    const undo = next('undo photos')
    const list = await team.first.run(undo)
    const plan = (await team.first.attempt(`sudo ${/add its id: (.*)/.exec(list)?.[1] ?? expect.fail(list)} 2>&1`))
      .stdout
    await team.run(/to do it: (.*)/.exec(plan)?.[1] ?? expect.fail(plan))
    await team.verify()
    expect(await team.first.run(undo)).to.match(/ deleted .* undone$/m)

    await team.first.run(next('archive get', { POINT: 'latest' }))
    expect(await team.run('holdfast get photos-back/film - | sha256sum')).to.include(photos.current.get('film'))
  })

  it('restores on the last of three machines', async () => {
    for (const { number } of team.servers.splice(1)) await site.powerOff(number)
    await untilStatus(/^no (quorum|answer): [^]*^next +start the missing machines/m)
    await team.first.run(next('--restore'))
    await team.until('reads', () => team.verify())
    for (const number of [5, 6]) await join(await addMachine(site, number))
    await team.first.run(next('takeover', { 'remove b': 'remove machine3', 'remove c': 'remove machine4' }))
    await check()
  })

  it('restores all metadata from the data disks', async () => {
    // The section before this one needs a witness. test/long/server/witness-restore.test.ts runs its commands.
    for (const part of ['has newer changes', '--restore', 'takeover']) guide.next(part)
    const [first, ...others] = team.servers
    for (const host of team.servers.toReversed())
      await host.run(`sudo systemctl stop holdfast-server; sudo find ${dataDirectory} -mindepth 1 -delete`)
    team.servers = [first!]
    await team.first.run(next('--restore'))
    const rejoin = guide.next('--machine b').code
    for (const host of others) await join(host, rejoin.replace('--machine b', `--machine ${host.machine.name}`))
    const takeover = page.command('sudo holdfast takeover --yes')
    await team.until('the takeover', async () => {
      const { code, stdout } = await team.first.attempt(`${takeover} 2>&1`)
      if (code === 0) return
      // The stop can interrupt the deletion of surplus replicas. No other cause is expected, and no object may be lost.
      expect(stdout).to.match(/^left +deletes .* does not know/m)
      await team.verify()
      await team.first.run(page.command('deletes resume --yes'))
    })
    await team.first.run(takeover)
    await check()
  })

  it('exports the disks of one machine without the key', async () => {
    await team.run('holdfast archive run --wait')
    const host = team.servers[1]!
    for (const one of team.servers) await one.run('sudo systemctl stop holdfast-server')
    await host.run(`sudo rm -r ${dataDirectory}`)
    await host.run(next('holdfast export'))
    const sums = await host.run('sudo find /mnt/out/photos -type f -exec sha256sum {} +')
    const expected = [...photos.current].map(([name, sum]) => `${sum}  /mnt/out/photos/${name}`)
    expect(sums.trim().split('\n')).to.have.members(expected)
  })

  it('restores the site from the archive', async () => {
    for (const { number } of team.servers) await site.powerOff(number)
    team.servers = [await addMachine(site, 7)]
    await carry('master.key', site.own, team.first)
    await team.run(next('--restore --from'))
    await team.verify()
    for (const number of [8, 9]) await join(await addMachine(site, number))
    await team.first.attempt(page.command('sudo holdfast takeover --yes'))
    await untilStatus(/the site +\? +archived [^:;]*may share a drive with the cluster; (restore|not proven)/)
    guide.next('fsck --deep')
    guide.end()
    await check()
  })
})
