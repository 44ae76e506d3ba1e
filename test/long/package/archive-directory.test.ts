/** An archive in a directory under the sandbox of the package's unit, with the commands of the manual. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { type Debian, debianNeeds, DebianNetwork } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'

const mount = 'mount --bind /srv/share /mnt/nas'

requires(...debianNeeds).describe('an archive in a directory under systemd', () => {
  let net: DebianNetwork
  let machine: Debian

  before(async () => {
    net = await DebianNetwork.start()
    machine = await net.boot('machine1', '10.0.0.1')
    await machine.install(await testPackage())
    await machine.run('holdfast server --init --systemd; holdfast mb photos; echo first | holdfast put - photos/a')
  })
  after(() => net?.stop())

  it('refuses an empty mount point, and a path that the unit cannot write', async () => {
    await machine.run('install -d -o holdfast -g holdfast /mnt/nas /home/backup; holdfast master-key export first.key')
    expect((await machine.attempt('holdfast archive add --to /mnt/nas')).output).to.include('--shared-filesystem')
    const inHome = await machine.attempt('holdfast archive add --to /home/backup --shared-filesystem')
    expect(inHome.output).to.include('read-only')
    expect(await machine.run('find /mnt/nas /home/backup -mindepth 1')).to.equal('')
  })

  it('uses a share that was mounted after the start', async () => {
    await machine.run(`mkdir /srv/share; mount -t tmpfs share /srv/share; ${mount}`)
    const [, commands] = /```sh\n([^`]*)```/.exec(readFileSync('docs/operating/archive-directory.md', 'utf8'))!
    await machine.run(commands!)
    expect(await machine.run('ls /srv/share/holdfast')).to.include('holdfast-archive')
  })

  it('writes nothing while the share is unmounted, and continues after its return', async () => {
    await machine.run('umount /mnt/nas', 20_000)
    await machine.run('install -d -o holdfast /mnt/nas/holdfast; echo second | holdfast put - photos/b')
    await machine.run('holdfast status | grep ARCHIVE_FAILING', 120_000)
    expect(await machine.run('find /mnt/nas/holdfast -mindepth 1')).to.equal('')
    await machine.run(mount)
    await machine.run('holdfast archive run --wait', 60_000)
  })

  it('restores the machine from the share after the loss of its data', async () => {
    await machine.run('systemctl stop holdfast-server; find /var/lib/holdfast -mindepth 1 -delete')
    const from = '--from /mnt/nas/holdfast --master-key-file /root/holdfast-master.key'
    await machine.run(`holdfast server --restore ${from} --data /var/lib/holdfast; holdfast server --systemd`)
    expect(await machine.run('holdfast cat photos/a; holdfast cat photos/b', 30_000)).to.equal('first\nsecond\n')
    await machine.run('holdfast takeover --yes')
    await machine.run('holdfast archive run --wait', 60_000)
  })
})
