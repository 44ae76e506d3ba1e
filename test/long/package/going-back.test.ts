/** The way back from a broken release, with the package's unit under a real systemd (roll rule 2). */

import { expect } from 'chai'
import { type Debian, DebianNetwork, debianNeeds } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'

requires(...debianNeeds).describe('a broken release under systemd', function (this: Mocha.Suite) {
  this.timeout(400_000)
  let network: DebianNetwork
  let debian: Debian

  function addRelease(version: string, script: string): Promise<string> {
    return debian.run(`
      cd /opt/holdfast/releases; mkdir -p ${version}/bin; cp 1.0.0/package.json ${version}
      printf '#!/bin/sh\\n%s\\n' '${script}' >${version}/bin/holdfast; chmod -R 755 ${version}`)
  }

  before(async () => {
    network = await DebianNetwork.start()
    debian = await network.boot('alpha', '10.0.0.1')
    await debian.install(await testPackage({ version: '1.0.0' }))
    await debian.run('mkdir -p /disks/a; holdfast server --init --systemd --disk /disks/a')
    await debian.run('holdfast mb photos; echo kept | holdfast put - photos/first')
  })
  after(() => network?.stop())

  it('is given up when it hangs and ignores SIGTERM', async () => {
    await addRelease('1.0.1', 'trap "" TERM; sleep 9999 & exec sleep 9999')
    const { code, output } = await debian.attempt('holdfast upgrade --roll --yes --wait 20s')
    expect(output).to.match(/^alpha +1\.0\.0 +1\.0\.1 +went back$/m)
    expect(code).to.equal(4)
    expect(await debian.run('journalctl -u holdfast-server')).to.include('release 1.0.1 has not served within 20 s')
    expect(await debian.run('pgrep -xu holdfast sleep || holdfast cat photos/first')).to.equal('kept\n')
  })

  it('does not hinder a good one, whose roll ends with the floating address held', async () => {
    await debian.run('holdfast address set 10.0.0.10')
    await debian.run('cd /opt/holdfast/releases; cp -al 1.0.0 1.1.0')
    await debian.run('holdfast upgrade --roll --yes; ip address show dev eth0 | grep 10.0.0.10/')
  })

  it('can be chosen by hand, and given up while the cluster is down', async () => {
    await addRelease('1.0.2', 'echo broken release; exit 1')
    await debian.run('holdfast upgrade --use 1.0.2; systemctl restart holdfast-server')
    await debian.run('journalctl -t holdfast-server | grep "broken release"', 30_000)
    expect(await debian.run('holdfast upgrade --use 1.0.0 2>&1')).to.include('the cluster does not answer')
    expect(await debian.run('holdfast cat photos/first', 120_000)).to.equal('kept\n')
  })
})
