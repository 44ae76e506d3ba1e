/**
 * `volume attach` on two packaged machines under a real systemd: a server, and a machine with a saved key. Debian's libvirt
 * runs a guest on them. They have no NBD module, so attach-device.test.ts has the devices. The tests build on each other.
 */

import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { VolumeEntry } from '../../../src/sdk/api/volume-types.ts'
import { systemPrograms } from '../../support/nbd-programs/gateways.ts'
import {
  addPrograms,
  findGuestFiles,
  type GuestFiles,
  guestNeeds,
  kernelArguments,
  makeInitrd,
} from '../../support/nbd-programs/guest.ts'
import {
  expectFiles,
  makeFilesystem,
  syncedFiles,
  untilMoreSynced,
  writeFiles,
} from '../../support/nbd-programs/synced-files.ts'
import { type Debian, DebianNetwork, debianNeeds } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'

const manual = readFileSync('docs/VOLUMES.md', 'utf8')
const gatewayPid = 'systemctl show --property MainPID --value holdfast-volumes'
const libvirtPrograms = ['libvirtd', 'virsh', 'qemu-system-x86_64']
const plugins = ['libvirt/connection-driver/libvirt_driver_qemu.so', 'qemu/accel-tcg-x86_64.so'].map(
  (name) => `/usr/lib/x86_64-linux-gnu/${name}`,
)
const files = await findGuestFiles()
let server: Debian
let other: Debian
let folder: string

async function expectRefused(debian: Debian, script: string, message: string): Promise<void> {
  const { code, output } = await debian.attempt(script)
  expect(output).to.include(message)
  expect(code).not.to.equal(0)
}

async function machineWith(volume: string): Promise<string | undefined> {
  const { attachment } = JSON.parse(await server.run(`holdfast volume info ${volume} --json`)) as VolumeEntry
  return attachment?.session?.machine
}

/** Two machines cannot share the host's libvirt, so each gets a copy. It listens only on the test's switch. */
async function startLibvirt(debian: Debian, initrd: string): Promise<void> {
  await addPrograms(debian.path('/'), { programs: libvirtPrograms, librariesOf: plugins })
  for (const path of [...plugins, '/usr/share/libvirt', '/usr/share/qemu', '/usr/share/seabios'])
    cpSync(path, debian.path(path), { recursive: true, verbatimSymlinks: true })
  cpSync((files as GuestFiles).kernel, debian.path('/srv/kernel'))
  cpSync(initrd, debian.path('/srv/initrd'))
  await debian.run(`
    useradd --system --user-group libvirt-qemu; mkdir -p /etc/libvirt; install -o libvirt-qemu /dev/null /srv/serial
    printf '%s\\n' 'listen_tls = 0' 'listen_tcp = 1' 'auth_tcp = "none"' 'auth_unix_rw = "none"' \\
      'host_uuid_source = "machine-id"' >/etc/libvirt/libvirtd.conf
    printf '%s\\n' 'security_driver = "none"' 'cgroup_controllers = []' 'namespaces = []' 'stdio_handler = "file"' \\
      'remember_owner = 0' 'migration_host = "${debian.address}"' >/etc/libvirt/qemu.conf
    ${manual.match(/^sudo install .*libvirt\/hooks.*$/m)?.[0]}
    systemd-run --unit libvirtd --setenv LIBVIRT_LOG_OUTPUTS=3:stderr libvirtd --listen`)
  await debian.run('virsh list', 60_000)
}

function domain(): string {
  return `<domain type='qemu'><name>guest</name><memory unit='MiB'>160</memory>
    <os><type arch='x86_64' machine='pc'>hvm</type><kernel>/srv/kernel</kernel><initrd>/srv/initrd</initrd>
      <cmdline>${kernelArguments}</cmdline></os><features><acpi/></features>
    <devices><emulator>/usr/bin/qemu-system-x86_64</emulator>${/<disk .*<\/disk>/s.exec(manual)?.[0]}
      <serial type='file'><source path='/srv/serial' append='on'/></serial>
      <controller type='usb' model='none'/><memballoon model='none'/></devices></domain>`
}

const programs = systemPrograms(...libvirtPrograms, 'qemu-nbd', 'qemu-io', 'mke2fs', 'e2fsck', 'debugfs')
requires(...debianNeeds, programs, guestNeeds(files)).describe('volume attach on packaged machines', () => {
  let network: DebianNetwork | undefined
  const serial = {
    output: () => [server, other].map((one) => readFileSync(one.path('/srv/serial'), 'utf8')).join('\n'),
  }
  const migrate = (to: Debian): string => `virsh migrate --live guest qemu+tcp://${to.address}/system`

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-attach-'))
    const deb = await testPackage({ version: '1.0.0' })
    network = await DebianNetwork.start()
    server = await network.boot('alpha', '10.0.0.1')
    other = await network.boot('beta', '10.0.0.2')
    await makeFilesystem(join(folder, 'empty'))
    await Promise.all([server.install(deb), other.install(deb)])
    await server.run(`mkdir -p /etc/holdfast; echo HOLDFAST_CORES=2 >/etc/holdfast/server.env
      holdfast server --init --systemd; holdfast volume import ${await server.upload(join(folder, 'empty'))} vm1
      holdfast volume create data --size 64MiB; holdfast user add hv1 --volumes --save hv1`)
    cpSync(server.path('/root/hv1'), other.path('/root/hv1'), { recursive: true })
  })

  after(async () => {
    await network?.stop()
    await rm(folder, { recursive: true, force: true })
  })

  it('names what a machine lacks', async () => {
    await expectRefused(other, 'sudo -u nobody holdfast volume attach data', 'run the command with sudo')
    await expectRefused(other, 'holdfast volume attach data --key hv1', 'run "sudo apt install qemu-utils"')
    for (const one of [server, other]) await addPrograms(one.path('/'), { programs: ['qemu-nbd', 'qemu-io'] })
    await expectRefused(other, 'holdfast volume attach data --key hv1', 'sudo apt install --reinstall linux-image-')
    await expectRefused(other, 'holdfast volume attach data --no-device', 'user add NAME --volumes --save DIR')
    await expectRefused(other, 'holdfast volume attach absent --no-device --key hv1', 'absent')
    await expectRefused(server, 'holdfast volume attach data', 'sudo holdfast volume attach data --no-device')
    await other.run('[ ! -e /etc/holdfast-volumes ]')
  })

  it('gives a URI to one machine at a time, and fences the last with --force', async () => {
    const uri = await server.run('holdfast volume attach data --no-device')
    expect(await server.run('holdfast volume attach data --no-device')).to.equal(uri)
    await server.run(`qemu-io -f raw -c 'write -P 7 0 1M' '${uri.trim()}'`)
    await expectRefused(other, 'holdfast volume attach data --no-device --key hv1', 'alpha')
    await other.run(`qemu-io -f raw -c 'read -P 7 0 1M' "$(holdfast volume attach data --no-device --force)"`)
    await expectRefused(server, `qemu-io -f raw -c 'write -P 8 0 1M' -c flush '${uri.trim()}'`, 'Input/output error')
    await server.attempt('holdfast volume detach data')
    // --force also ends a migration, on the machine that waits.
    await server.run('holdfast volume attach data --no-device --incoming')
    await server.run('holdfast volume attach data --no-device --force')
    expect(await machineWith('data')).to.equal('alpha')
    await other.run('holdfast volume attach data --no-device --force')
    await server.attempt('holdfast volume detach data')
    expect(await machineWith('data')).to.equal('beta')
    await expectRefused(other, 'apt-get remove -y holdfast', 'attached volumes: data')
    await other.run('holdfast volume detach data; [ -z "$(ls /run/holdfast-attached)" ]')
    expect(await machineWith('data')).to.equal(undefined)
  })

  it('lets no second user in after --incoming, and serves a snapshot whose name has a time', async () => {
    await server.run('holdfast volume attach data --no-device')
    await other.run('holdfast volume attach data --no-device --incoming')
    await expectRefused(other, 'holdfast volume attach data --no-device', 'a migration shares it with "alpha"')
    await other.run('holdfast volume attach data --no-device --force; holdfast volume detach data')
    await server.attempt('holdfast volume detach data')
    const done = await server.run('holdfast volume snapshot data now >&2; holdfast volume rollback data@now')
    const saved = /data@before-\S+Z/.exec(done)?.[0]
    await server.run(`qemu-io -r -f raw -c 'read -P 7 0 1M' "$(holdfast volume attach ${saved} --socket-for root)"
      holdfast volume detach ${saved}`)
  })

  it('pauses a writer whose key is refused, until a new key is given', async () => {
    const uri = (await other.run('holdfast volume attach data --no-device')).trim()
    const image = `'json:{"driver":"nbd","path":"${uri.split('socket=')[1]}","export":"${/data\/\w+/.exec(uri)?.[0]}","reconnect-delay":600}'`
    const hasWaited = (): Promise<string> =>
      other.run('journalctl -u holdfast-volumes | grep "waits for the cluster"', 30_000)
    await server.run('holdfast user add hv2 --volumes --save hv2; holdfast user disable hv1')
    cpSync(server.path('/root/hv2'), other.path('/root/hv2'), { recursive: true })
    await hasWaited()
    const writing = other.attempt(`qemu-io -c 'write -P 9 0 1M' -c flush -c 'read -P 9 0 1M' ${image}`)
    await other.run('grep -q " 03 .*/nbd.sock" /proc/net/unix', 30_000)
    expect(await other.run('holdfast volume attach data --no-device --key hv2')).to.include(uri)
    expect(await writing).to.include({ code: 0 })
    await other.run('holdfast volume detach data')
  })

  it('attaches a guest of libvirt at its start, and refuses a second one', async () => {
    const script = `mount -t ext4 -o errors=remount-ro /dev/vda /mnt\n${writeFiles}`
    const initrd = await makeInitrd(files as GuestFiles, folder, { script })
    await Promise.all([startLibvirt(server, initrd), startLibvirt(other, initrd)])
    for (const one of [server, other]) writeFileSync(one.path('/root/guest.xml'), domain())
    await server.run('chmod 700 /run/holdfast-attached; virsh create guest.xml')
    await expectRefused(other, 'virsh create guest.xml', 'alpha')
    await expectRefused(server, 'sed s/guest/twin/ guest.xml >twin.xml; virsh create twin.xml', 'is connected')
    await untilMoreSynced(serial, 3)
  })

  it('migrates the writing guest there and back, and after a cancelled migration', async () => {
    await server.run(`virsh migrate-setspeed guest 1; ${migrate(other)} & migration=$!
      until virsh domjobinfo guest | grep -q 'Data processed: *[1-9]'; do kill -0 $migration; sleep 0.2; done
      virsh domjobabort guest; if wait $migration; then exit 1; fi; virsh migrate-setspeed guest 1000`)
    await other.run('[ -z "$(ls /run/holdfast-attached)" ]', 30_000)
    for (const [from, to] of [[server, other] as const, [other, server] as const]) {
      await untilMoreSynced(serial, 2)
      await from.run(migrate(to))
      await untilMoreSynced(serial, 2)
      expect(await machineWith('vm1')).to.equal(to.machine.name)
      await from.run('[ -z "$(ls /run/holdfast-attached)" ]')
    }
  })

  it('only pauses the guest at a crash of the gateway, and at a roll, which changes its release', async () => {
    const releaseOf = `readlink /proc/$(${gatewayPid})/exe`
    await server.run(`kill -9 $(${gatewayPid})`)
    await untilMoreSynced(serial, 3)
    const deb = await testPackage({ version: '1.1.0' })
    await Promise.all([server.install(deb), other.install(deb)])
    await other.run(`${releaseOf} | grep /1.1.0/`, 30_000)
    await server.run(`${releaseOf} | grep /1.0.0/; holdfast upgrade --roll --yes`)
    await server.run(`${releaseOf} | grep /1.1.0/`, 30_000)
    await untilMoreSynced(serial, 3)
  })

  it('detaches when the guest ends, and has every synced file', async () => {
    await server.run('virsh destroy guest; holdfast volume export vm1 vm1.raw')
    cpSync(server.path('/root/vm1.raw'), join(folder, 'vm1.raw'))
    await expectFiles(join(folder, 'vm1.raw'), syncedFiles(serial))
  })

  it('gives no new socket to a guest that was cut off, and detaches after an outage in which it has ended', async () => {
    // A running guest would power off at its first error.
    await other.run('virsh create --paused guest.xml')
    await other.attempt('holdfast volume detach vm1 --force')
    await expectRefused(other, 'holdfast volume attach vm1 --socket-for root', 'would connect again')
    await other.run('virsh destroy guest; virsh create guest.xml')
    await server.run('systemctl stop holdfast-server')
    await other.run('virsh destroy guest; systemctl is-active holdfast-detach@vm1')
    await other.attempt('holdfast volume attach vm1 --socket-for root --timeout 8s')
    await other.run(`[ $(systemctl is-active holdfast-detach@vm1) != active ]
      grep '<source protocol' guest.xml | grep -o '<host [^>]*>' | /etc/libvirt/hooks/qemu.d/holdfast guest release end`)
    await server.run('systemctl start holdfast-server')
    await other.run('[ -z "$(ls /run/holdfast-attached)" ]', 60_000)
    expect(await machineWith('vm1')).to.equal(undefined)
  })

  it('frees a volume at a shutdown', async () => {
    await other.run('holdfast volume attach data --no-device')
    await other.shutDown()
    expect(await machineWith('data')).to.equal(undefined)
  })
})
