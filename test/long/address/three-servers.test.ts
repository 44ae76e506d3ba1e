/** The floating address on three default servers, with the real keepalived. bench/address.ts measures the outages. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { addressFaults, runFault } from '../../support/address/faults.ts'
import { AddressSite, clientHost, floating } from '../../support/address/site.ts'
import { addressNeeds, startUnit } from '../../support/address/unit.ts'
import type { Machine } from '../../support/endpoint/network.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

/** 3 s on a quiet host. Timeouts and the start of a leader take longer on an overloaded one. */
function outageMaxMs(): number {
  return 3000 * Math.min(3, Math.max(1, loadavg()[0]! / availableParallelism()))
}

async function withFirewall(machine: Machine, rule: string, test: () => Promise<unknown>): Promise<void> {
  await machine.run(`nft 'table inet own { chain input { type filter hook input priority 0; ${rule}; }; }'`)
  try {
    await test()
  } finally {
    await machine.run('nft delete table inet own')
  }
}

requires(...addressNeeds()).describe('the floating address of three servers', () => {
  const site = new AddressSite()
  let root = ''
  before(() => site.start((root = mkdtempSync(join(tmpdir(), 'holdfast-address-')))))
  afterEach(function () {
    if (this.currentTest?.state === 'failed') process.stdout.write(site.logs)
  })
  after(async () => {
    await site.stop()
    rmSync(root, { recursive: true, force: true })
  })

  it('refuses the address of a host whose firewall drops everything', () =>
    withFirewall(site.client, 'drop', async () => {
      expect(await site.first.cli(`address set ${clientHost}`)).to.match(/already answers.*exit code/s)
      expect(await site.first.cli('address show')).to.contain('no address is set')
    }))

  it('says what each machine lacks, and takes the address once that is repaired', async () => {
    const { first } = site
    await first.machine.run('mkdir /run/bin; for name in ip nft setpriv; do ln -s $(command -v $name) /run/bin; done')
    first.unit = startUnit(first.machine, '/run/bin')
    expect(await first.cli(`address set ${floating} --name s3.example.com`))
      .to.match(/alpha: keepalived is not installed/)
      .and.to.match(/beta, gamma: the service holdfast-address does not run/)
      .and.to.contain('exit code')
    await first.machine.run('ln -s $(command -v keepalived) /run/bin')
    site.startUnits()
    const holder = await site.untilSettled()
    expect(await first.cli(`address set ${floating}`))
      .to.contain(`held by machine ${holder.machine.name}`)
      .and.not.to.match(/warning|exit code/)
  })

  for (const name of ['stop', 'maintenance', 'silent-machine', 'hang-gateway', 'kill-gateway']) {
    it(`serves every client again after the fault ${name} of the holder and leader`, async () => {
      const { failures, lost, outageMs } = await runFault(site, name)
      process.stdout.write(`      ${name}: ${Math.round(outageMs)} ms, ${failures.length} failed requests\n`)
      expect(lost).to.eql([])
      expect(outageMs).to.be.below(outageMaxMs())
      if (addressFaults[name]!.isPlanned) expect(failures).to.eql([])
    })
  }

  it('resets a connection that the kernel has accepted for a hung server', async () => {
    const holder = await site.untilSettled()
    const script = `$| = 1; print "ready"; <STDIN>; $s = IO::Socket::INET->new("${floating}:7480") or die; sysread $s, $_, 1; print $!`
    const client = site.client.spawn(['perl', '-MIO::Socket::INET', '-e', script], ['pipe', 'pipe', 'pipe'])
    await until('the client is ready', () => client.output.includes('ready'))
    const fault = addressFaults['hang-server']!
    fault.begin(holder, site)
    try {
      client.child.stdin!.end('\n')
      await until('the client ends', () => !client.isRunning, 20_000)
      expect(client.output).to.include('Connection reset')
    } finally {
      await fault.end!(holder, site)
    }
  })

  it('reports a firewall that drops VRRP', async () => {
    const holder = await site.untilSettled()
    const { machine } = site.servers.find((one) => one !== holder)!
    // With packets in one direction, one of the two would yield.
    const rule = 'meta l4proto 112 drop'
    const isReported = async (): Promise<boolean> => (await holder.cli('doctor')).includes('ADDRESS_SEVERAL_HOLDERS')
    await withFirewall(machine, rule, () => withFirewall(holder.machine, rule, () => until('the finding', isReported)))
    await site.untilSettled()
  })

  it('is given up without a quorum, and returns with it', async () => {
    const holder = await site.untilSettled()
    const others = site.servers.filter((one) => one !== holder)
    await Promise.all(others.map((one) => one.stop('KILL')))
    await until('no machine has it', async () => (await site.holders()).length === 0)
    await Promise.all(others.map((one) => one.start()))
    await site.untilSettled()
  })

  it('is handed over as an IPv6 address between gateways with workers', async () => {
    for (const [at, { machine }] of [...site.servers, { machine: site.client }].entries())
      await machine.run(`ip address add fd74::${at + 1}/64 nodad dev eth0`)
    await Promise.all(site.servers.map((one) => one.stop()))
    await Promise.all(site.servers.map((one) => one.start('--listen', '::', '--gateway-workers', '2')))
    expect(await site.first.cli('address set fd74::10')).to.contain('held by machine ')
    expect(await site.holders()).to.have.length(0)
    site.address = 'fd74::10'
    expect(await runFault(site, 'stop')).to.deep.include({ failures: [], lost: [] })
  })

  it('is never taken for the address of a machine, and disappears with the setting', async () => {
    for (const { dir } of site.servers) expect(readFileSync(join(dir, 'server.json'), 'utf8')).not.to.contain(floating)
    await site.first.cli('address rm')
    await until('no machine has it', async () => (await site.holders()).length === 0)
  })
})
