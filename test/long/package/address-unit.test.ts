/** The unit holdfast-address of the package, in its sandbox under a real systemd. The test plays the server. */

import { expect } from 'chai'
import { hasAddress } from '../../support/address/unit.ts'
import { type Debian, DebianNetwork, debianNeeds } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const address = '10.0.0.10'
/** Takes the address, pauses it, and keeps its connection. */
const server = `
  $| = 1; $unit = IO::Socket::UNIX->new("/run/holdfast-address/socket") or die $!;
  print $unit "probe ${address}\\n";
  while (<$unit>) {
    print;
    print $unit "want 7480 ${address} 10.0.0.1\\nlease 99000 100 0\\n" if /free/;
    print $unit "lease 99000 100 1\\n" if /state 1 0/;
  }`

requires(...debianNeeds).describe('holdfast-address.service', () => {
  let network: DebianNetwork
  let debian: Debian
  const as = (user: string): string => `setpriv --reuid ${user} --regid ${user} --clear-groups`
  const connect = (user: string): string => `${as(user)} perl -MIO::Socket::UNIX -e '${server}'`

  before(async () => {
    network = await DebianNetwork.start()
    debian = await network.boot('m1', '10.0.0.1')
    await debian.install(await testPackage())
  })
  after(() => network?.stop())

  for (const command of ['stop', 'kill --signal=KILL']) {
    it(`serves only the user holdfast, and leaves nothing after "systemctl ${command}"`, async () => {
      await debian.run('systemctl start holdfast-address; test -S /run/holdfast-address/socket', 20_000)
      expect((await debian.attempt(connect('daemon'))).output).to.contain('Permission denied')
      await debian.run(`: >answers; ${connect('holdfast')} >answers 2>&1 &`)
      await debian.run('grep "state 1 1 ok" answers', 20_000)
      expect(await hasAddress(debian.machine, address)).to.equal(true)
      const writable = await debian.run(`cd /run/holdfast-address; ${as('holdfast')} find -writable`)
      expect(writable).to.equal('./socket\n')
      await debian.run(`systemctl ${command} holdfast-address`)
      const isClean = async (): Promise<boolean> =>
        !(await hasAddress(debian.machine, address)) && (await debian.run('nft list tables')) === ''
      await until('the address and the rule are gone', isClean, 20_000)
      expect(await debian.run('journalctl -u holdfast-address -o cat')).not.to.match(/not permitted|denied|read-only/i)
    })
  }
})
