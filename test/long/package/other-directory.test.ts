/** `holdfast server --systemd` under a real systemd: failed starts, and a data directory that is not the unit's. */

import { expect } from 'chai'
import { type Debian, debianNeeds, DebianNetwork } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'

const init = `umask 077; holdfast server --init --single --systemd --data '/srv/fast ssd/holdfast'`

requires(...debianNeeds).describe('a first start under systemd', () => {
  let net: DebianNetwork
  let deb: string
  let machine: Debian

  before(async () => {
    net = await DebianNetwork.start()
    machine = await net.boot('machine1', '10.0.0.1')
    deb = await testPackage()
    await machine.install(deb)
  })
  after(() => net?.stop())

  it('shows the cause of a failure, and leaves the unit off', async () => {
    const refused = await machine.attempt(`${init} --metrics-token-file /srv/none`)
    expect(refused.output).to.include('cannot read the metrics token file')
    await machine.run('mkdir -p /etc/holdfast; echo SERVER_FLAGS=--wrong >/etc/holdfast/server.env')
    expect((await machine.attempt(init)).output).to.include("unknown option '--wrong'")
    await machine.run('rm /etc/holdfast/server.env')
    expect(await machine.run('systemctl show -P UnitFileState,MainPID holdfast-server')).to.equal('0\ndisabled\n')
  })

  it('keeps its data in another directory, also after a second install and a reboot', async () => {
    await machine.run(`${init}; holdfast mb kept; echo hello | holdfast put - kept/a`)
    expect(await machine.run(init)).to.include('was not restarted')
    expect(await machine.run('systemctl show -P RequiresMountsFor holdfast-server')).to.include(
      '/srv/fast ssd/holdfast',
    )
    await machine.install(deb)
    await machine.reboot()
    await machine.run('curl -fsS http://127.0.0.1:8480/readyz', 120_000)
    expect(await machine.run('holdfast cat kept/a', 30_000)).to.equal('hello\n')
    expect(await machine.run('ls /srv/fast*/holdfast/disk')).to.include('extent-')
  })
})
