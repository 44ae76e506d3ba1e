/** Runs the commands that the manual and the output give for an archive, a restore and a second machine. The tests run in order. */

import { expect } from 'chai'
import { type Debian, debianNeeds, DebianNetwork } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'
import { Page } from '../first-year/manual.ts'

const data = '/var/lib/holdfast'
const clientFlags = '--s3-tls off --s3-port 9000 --s3-name s3.example.com'

function found(output: string, pattern: RegExp): string {
  return pattern.exec(output)?.[1] ?? expect.fail(`no ${pattern} in:\n${output}`)
}

requires(...debianNeeds, 'curl').describe('printed steps on a packaged machine', () => {
  let net: DebianNetwork
  let first: Debian
  let second: Debian
  let restored = ''

  before(async () => {
    net = await DebianNetwork.start()
    const deb = await testPackage()
    const boot = async (number: number): Promise<Debian> => {
      const machine = await net.boot(`machine${number}`, `10.0.0.${number}`)
      await machine.install(deb)
      await machine.run('mkdir -p /disks/a /mnt/nas /mnt/usb; mount -t tmpfs -o mode=755 nas /mnt/nas')
      return machine
    }
    ;[first, second] = await Promise.all([boot(1), boot(2)])
    await first.run(`
      holdfast server --init --systemd --single ${clientFlags} --public-url http://files.example.com
      holdfast mb photos; echo first | holdfast put - photos/a; holdfast master-key export master.key`)
  })
  after(() => net?.stop())

  const wipe = (machine: Debian, ...paths: string[]): Promise<string> =>
    machine.run(`systemctl disable --now holdfast-server; find ${paths.join(' ')} -mindepth 1 -delete`)

  async function refusal(machine: Debian, script: string): Promise<string> {
    const { code, output } = await machine.attempt(script)
    expect(code, output).not.to.equal(0)
    return output
  }

  /** An anonymous request shows the scheme and the port. */
  async function expectPlainS3({ machine, address }: Debian): Promise<void> {
    expect(await machine.run(`curl -sS --max-time 10 http://${address}:9000/photos/a`)).to.include('AccessDenied')
  }

  /** Follows `status` to the steps for a further machine. `holdfast` is the command on the cluster. */
  async function joinSteps(machine: Debian, holdfast: string): Promise<{ token: string; steps: string }> {
    const { stdout: status } = await machine.attempt(`${holdfast} status --summary`)
    const words = found(status.replace(/\s+/g, ' '), /add 2 more: "holdfast ([^"]+)"/)
    const { stdout, output } = await machine.attempt(`${holdfast} ${words}`)
    return { token: stdout.trim(), steps: output }
  }

  async function join(machine: Debian, token: string, steps: string): Promise<void> {
    const command = found(steps, /^ +(holdfast server --join .*)/m)
    await machine.run(
      `echo ${token} | ${command.replace('--token-file FILE --data DIR --disk DIR', '--systemd --disk /disks/a')}`,
    )
    await expectPlainS3(machine)
    expect(await machine.run('holdfast cat photos/a', 30_000)).to.equal('first\n')
  }

  it("cures the README's archive directory if it is missing, closed or root's", async () => {
    const add = new Page('../../README').command('archive add --to /mnt/nas/holdfast')
    const cure = async (): Promise<string> => first.run(found(await refusal(first, add), /run "([^"]+)"/))
    await cure()
    expect(await first.run('stat -c %U /mnt/nas/holdfast')).to.equal('holdfast\n')
    await first.run('chown root: /mnt/nas/holdfast; chmod 700 /mnt/nas')
    await cure()
    await cure()
    await first.run(`${add}\nholdfast archive run --wait`)
    const inHome = 'mkdir /root/backup; holdfast archive add --name home --to /root/backup --shared-filesystem'
    expect(await refusal(first, inHome)).to.include('unit cannot keep files in /root')
  })

  it('restores with the commands of the page, and serves the clients as before', async () => {
    await wipe(first, data)
    await first.run('mount --bind /mnt/nas/holdfast /mnt/usb')
    restored = await first.run(new Page('archive-directory').block('--restore --from'))
    await first.run('test ! -e /root/.holdfast')
    await first.run(found(restored, /Start this machine:\n +(.*)/))
    await expectPlainS3(first)
    expect(await first.run('holdfast cat photos/a', 30_000)).to.equal('first\n')
    const { options } = JSON.parse(await first.run(`cat ${data}/server.json`)) as { options: object }
    expect(options)
      .to.deep.include({ single: 'on', 's3-name': ['s3.example.com'] })
      .and.not.have.property('public-url')
    await first.run(found(restored, /Check it:\n +(.*)/).replace(' status', ' ls photos'))
  })

  it("takes the original's public URL with the second printed start", async () => {
    await first.run(found(restored, /start with them:\n +(.*)/))
    expect(await first.run('holdfast env')).to.include('http://files.example.com')
    // The time of a directory confirms nothing, so that step may be left.
    const { output } = await first.attempt(found(restored, /^ +(.* takeover --yes.*)/m))
    expect(output).to.match(/done +archive main/)
  })

  it('restores the metadata from the disk into the directory of the unit', async () => {
    await wipe(first, data)
    expect(await refusal(first, 'holdfast server --systemd --disk /disks/a'))
      .to.include('--restore')
      .and.not.include('--init')
    const output = await first.run('sudo holdfast server --restore --master-key-file master.key --disk /disks/a')
    expect(await first.run(`find ${data} /disks/a ! -user holdfast`)).to.equal('')
    await first.run(found(output, /Start this machine:\n +(.*)/))
    await expectPlainS3(first)
    expect(output).to.include('--systemd --public-url http://files.example.com')
  })

  it('restores the metadata from a disk that belongs to the user of an earlier installation', async () => {
    await wipe(first, data)
    await first.run('chown -R 12345:12345 /disks/a')
    const output = await first.run('sudo holdfast server --restore --master-key-file master.key --disk /disks/a')
    for (const step of [/owner of the disks:\n +(.*)/, /Start this machine:\n +(.*)/])
      await first.run(found(output, step))
    expect(await first.run('holdfast cat photos/a', 30_000)).to.equal('first\n')
  })

  it('adds a machine to a single server under systemd', async () => {
    const { token, steps } = await joinSteps(first, 'sudo holdfast')
    await first.run(found(steps, /other options:\n +(.*)/))
    await expectPlainS3(first)
    await join(second, token, steps)
  })

  it('leads --systemd to a cluster that was restored into a home directory', async () => {
    await Promise.all([first, second].map((machine) => wipe(machine, data, '/disks/a')))
    await first.run('holdfast server --restore --from /mnt/usb --master-key-file master.key --data .holdfast')
    const output = await refusal(first, 'cd /; sudo holdfast server --systemd')
    expect(output).not.to.include('--init')
    await first.run(found(output, /run "([^"]+)"/))
    expect(await first.run('holdfast cat photos/a', 30_000)).to.equal('first\n')
  })

  // The machine stands in for a container on the host's network, with the image's user, directory and command.
  for (const [place, dir, step] of [
    ['a container', '/data', /this command:\n +(.*)/],
    ['a terminal', '/srv/own', /other options:\n +(.*)/],
  ] as const) {
    it(`adds a machine to a single server in ${place}`, async () => {
      await wipe(first, data, '/disks/a')
      await second.run(`touch /.dockerenv; id node || useradd --uid 1000 node; install -d -o node ${dir}`)
      const holdfast = 'sudo -u node holdfast'
      const start = async (command: string): Promise<void> => {
        await second.run(
          `systemd-run --collect --unit by-hand --uid node ${command.replace(/^server/, 'holdfast server')}`,
        )
        await second.run(`${holdfast} ls`, 60_000)
      }
      await start(`server --init --single --data ${dir} ${clientFlags}`)
      await second.run(`${holdfast} mb photos; echo first | ${holdfast} put - photos/a`)
      const { token, steps: printed } = await joinSteps(second, holdfast)
      const steps = place === 'a container' ? printed.replaceAll('HOST', second.address) : printed
      await second.run('systemctl stop by-hand')
      await start(found(steps, step))
      await join(first, token, steps)
      await expectPlainS3(second)
      await second.run('systemctl stop by-hand')
    })
  }
})
