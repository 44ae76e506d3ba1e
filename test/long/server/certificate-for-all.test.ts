/** `holdfast cert install --all` on two real servers. In order. */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { testAuthority } from '../../support/certificates.ts'
import { testMachines } from '../../support/server/machines.ts'

describe('a certificate for all servers', () => {
  const machine = testMachines()
  const installedOn = (name: string): string =>
    readFileSync(`${machine(name).dir}/security/installed-certificate`, 'utf8')
  const install = (): string => `cert install --all ${machine.path('bundle')}`

  async function issue(): Promise<string> {
    const { cert, key } = await (await testAuthority()).issue('gateway', 'web', { hosts: ['s3.example'] })
    writeFileSync(machine.path('bundle'), cert + key)
    return cert.trim()
  }

  before(async () => {
    await machine('a').start(['--init'])
    await machine('b').start(machine('a').joinFlags())
  })

  it('reaches the other server, which checks it again', async () => {
    const cert = await issue()
    expect(await machine('a').ok(install())).to.include('on 2 running servers')
    const sent = await machine('a').withStore(({ admin }) => admin.endpoint.installCertificate(cert))
    expect(sent.machines).to.deep.equal([])
    expect(sent.failures.join()).to.include('key')
    for (const name of ['a', 'b']) expect(installedOn(name)).to.include(cert).and.include('PRIVATE KEY')
  })

  it('fails if a server is missed, but is installed on this one', async () => {
    await machine('b').stop()
    const cert = await issue()
    expect((await machine('a').cli(install())).code).to.equal(5)
    expect(installedOn('a')).to.include(cert)
  })
})
