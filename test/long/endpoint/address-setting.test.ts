/** The floating address as a setting, on a default server in a network of its own. No unit takes the address. In order. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { hasNamespaces, type Machine, Network, type Program } from '../../support/endpoint/network.ts'
import { cliPath, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

requires('curl', { namespaces: hasNamespaces() }).describe('long: the setting of the floating address', () => {
  const holdfast = `${process.execPath} ${cliPath}`
  const curl = 'curl --silent --show-error --fail --connect-to ::10.0.0.1:'
  let root: string
  let network: Network
  let first: Machine
  let other: Machine
  let server: Program

  const dirOf = ({ name }: Machine): string => join(root, name)
  const on = (machine: Machine, args: string): Promise<string> =>
    machine.run(`${holdfast} ${args} --dir ${dirOf(machine)} 2>&1 || true`)
  const show = async (machine: Machine): Promise<unknown> => JSON.parse(await on(machine, 'address show --json'))

  async function start(machine: Machine, ...flags: string[]): Promise<void> {
    server = machine.spawn([process.execPath, cliPath, 'server', '--data', dirOf(machine), ...flags])
    await until('the server is ready', () => server.output.includes('is ready') || !server.isRunning)
    expect(server.output).to.include('is ready')
  }

  async function stop(machine: Machine): Promise<void> {
    await machine.run(`kill $(${process.execPath} -p 'require("${dirOf(machine)}/cluster.json").pid')`)
    await server.ended
  }

  async function restore(machine: Machine): Promise<void> {
    const dir = dirOf(machine)
    await machine.run(`${holdfast} server --restore --data ${dir} --disk ${dir}-disk --master-key-file ${root}/key`)
    await start(machine)
  }

  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-address-'))
    network = await Network.start()
    first = await network.add('first', ['10.0.0.1'])
    other = await network.add('other', ['10.0.0.2'])
    await start(first, '--init', '--disk', `${dirOf(first)}-disk`)
  })
  after(async () => {
    await network.stop()
    rmSync(root, { recursive: true, force: true })
  })

  it('is not needed to open the console under a DNS name', async () => {
    expect(
      await until('the console listens', () => other.run(`${curl} --insecure https://nas.example:7490/`)),
    ).to.include('<title>')
  })

  it('leaves a console without a certificate closed to other names, with a page that has the command', async () => {
    first.spawn([process.execPath, cliPath, 'console', '--dir', dirOf(first), '--port', '7491'])
    const open =
      "curl --silent --include --connect-to ::127.0.0.1: --header 'accept: text/html' http://nas.example:7491/"
    expect(await until('it listens', () => first.run(open))).to.match(/ 403 .*text\/plain.*console --name nas.example/s)
  })

  it('refuses an address that the servers cannot use', async () => {
    const reasons = {
      '10.0.0.1': 'address of machine',
      '10.0.0.2': 'already answers',
      '10.0.0.255': 'broadcast',
      '10.0.1.9': 'outside its networks',
      'fd00::9': '--listen ::',
      "''": 'is empty',
    }
    for (const [address, reason] of Object.entries(reasons))
      expect(await on(first, `address set ${address}`)).to.include(reason)
    expect(await on(first, 'address show')).to.include('no address is set')
  })

  it('has the same checks and warnings in "holdfast apply"', async () => {
    const apply = (address: string, flags = ''): Promise<string> => {
      writeFileSync(join(root, 'file.yaml'), `address: ${address}`)
      return on(first, `apply ${root}/file.yaml ${flags}`)
    }
    expect(await apply('10.0.0.2', '--dry-run')).to.match(/line 1: address: .*already answers/)
    expect(await apply('10.0.0.2', '--dry-run --force')).to.include('would apply 1 change')
    expect(await apply('10.0.0.11')).to.match(/applied 1 change.*no machine has taken the address/s)
    expect(await apply('none')).to.include('clients can no longer use 10.0.0.11')
    expect(await on(first, 'address show')).to.include('no address is set')
  })

  it('puts the address and the name into both certificates, and says that no machine holds it', async () => {
    expect(await on(first, 'address set 10.0.0.10 --name s3.example')).to.include('10.0.0.10, held by no machine')
    const urls = ['10.0.0.10', 's3.example'].map(
      (host) => `https://${host}:7480/minio/health/live https://${host}:7490/`,
    )
    await other.run(`${curl} --fail-early --cacert ${dirOf(first)}/security/certs/ca.pem ${urls.join(' ')}`)
  })

  it('admits no machine at that address', async () => {
    const third = await network.add('third', ['10.0.0.10'])
    const flags = `--join 10.0.0.1 --token-file ${dirOf(first)}/join-token --machine third --data ${dirOf(third)}`
    expect(await third.run(`timeout 30 ${holdfast} server ${flags} 2>&1 || true`)).to.include('floating address')
    await third.stop()
  })

  it('stays in use after a restore in place', async () => {
    await on(first, `master-key export ${root}/key`)
    await stop(first)
    await first.run(`cp -a ${dirOf(first)}-disk ${dirOf(other)}-disk; rm -r ${dirOf(first)}`)
    await restore(first)
    expect(await show(first)).to.include({ isSuspended: false, url: 'https://s3.example:7480' })
    await stop(first)
  })

  it('is suspended in a copy on another machine, and not inherited when that gets a name', async () => {
    await restore(other)
    expect(await on(other, 'status')).to.match(/ADDRESS_SUSPENDED.*holdfast address set 10.0.0.10 --name s3.example/)
    expect(await on(other, 'env')).to.include('https://10.0.0.2:7480')
    expect(await other.run(`cat ${dirOf(other)}/security/machine.json`)).to.not.include('10.0.0.10')
    await on(other, 'address set --name copy.example')
    expect(await show(other)).to.nested.include({
      isSuspended: false,
      'setting.address': '',
      url: 'https://copy.example:7480',
    })
  })
})
