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

  it("saves the machine's address, and the name once it has one", async () => {
    expect(await machine.run('holdfast user add early --save early 2>&1')).to.include('https://10.0.0.1:7480')
    await machine.run('holdfast address set --name s3.example.com; holdfast user add app --bucket kept --save app')
    expect(await machine.run('cat app/env')).to.include('https://s3.example.com:7480')
    expect((await machine.attempt('. app/env')).output).to.include('read env with bash')
  })

  it('leaves no file of root after a start in the foreground, and stays enabled while its directory is not mounted', async () => {
    const said = async (script: string): Promise<string> => (await machine.attempt(script)).output
    await machine.run('systemctl stop holdfast-server')
    const foreground = `holdfast server --data /var/lib/holdfast >out 2>&1 &
      until grep -q 'holdfast is ready' out; do kill -0 $! || break; sleep 0.2; done
      echo again | holdfast put - kept/b; holdfast cat kept/b; kill $!; wait; cat out`
    expect(await machine.run(foreground, 90_000)).to.match(/^again$[^]*add --systemd/m)
    expect(await said('find /var/lib/holdfast/ -user root')).to.equal('')
    expect(await said('mv /srv/fast* /srv/away; holdfast server --systemd')).to.include('which is missing: mount it')
    expect(await said(`mkdir -p '/srv/fast ssd/holdfast'; holdfast server --systemd`)).to.include('is mounted')
    expect(await said(`mkdir .holdfast; ${init} --metrics-token-file /srv/none`)).to.include('move that away')
    await machine.run('systemctl is-enabled holdfast-server')
  })
})
