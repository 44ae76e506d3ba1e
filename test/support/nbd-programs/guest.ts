/**
 * A Linux guest in QEMU, without KVM. It has the kernel's NBD client, ext4, virtio disks, and chosen programs of the host.
 * It runs one busybox script, which reports on the serial console.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { copyFile, mkdir, truncate, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Running, spawnProgram } from '../processes.ts'
import type { Requirement } from '../requires.ts'
import { attempt, run } from './gateways.ts'

export interface GuestFiles {
  readonly kernel: string
  readonly modules: readonly string[]
  readonly busybox: string
}

/** In the order of their dependencies. A kernel may have some of them built in. */
const virtio = ['virtio_ring', 'virtio', 'virtio_pci_modern_dev', 'virtio_pci_legacy_dev', 'virtio_pci']
const drivers = [...virtio, 'virtio_blk', 'failover', 'net_failover', 'virtio_net', 'nbd']
/** Kernel messages would break the script's lines. The timer check can fail on a busy host. */
export const kernelArguments = 'console=ttyS0 loglevel=1 panic=-1 no_timer_check cryptomgr.notests mitigations=off'
/** Sends 127.0.0.0/8 to QEMU's user network, which connects to the host's loopback. The guest has no other route. */
export const reachHost = `
ip address flush dev lo
ip address replace 10.0.2.15/24 dev eth0
ip link set eth0 up
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
ip route replace 127.0.0.0/8 via 10.0.2.2
`

/** Needs ext4 built in, as in Debian's cloud kernel. */
function findKernel(root: string): Omit<GuestFiles, 'busybox'> | undefined {
  const boot = join(root, 'boot')
  const version = (existsSync(boot) ? readdirSync(boot) : [])
    .filter((name) => name.startsWith('config-'))
    .find((name) => /^CONFIG_X86_64=y$.*^CONFIG_EXT4_FS=y$/ms.test(readFileSync(join(boot, name), 'utf8')))
    ?.slice('config-'.length)
  if (version === undefined) return undefined
  const tree = ['lib', 'usr/lib'].map((lib) => join(root, lib, 'modules', version)).find((path) => existsSync(path))
  if (tree === undefined) return undefined
  const all = readdirSync(tree, { recursive: true, encoding: 'utf8' })
  const modules = drivers.flatMap((name) => all.filter((path) => basename(path).startsWith(`${name}.ko`)))
  return { kernel: join(boot, `vmlinuz-${version}`), modules: modules.map((path) => join(tree, path)) }
}

async function findStaticBusybox(roots: readonly string[]): Promise<string | undefined> {
  for (const path of roots.flatMap((root) => [join(root, 'bin/busybox'), join(root, 'usr/bin/busybox')])) {
    if (existsSync(path) && (await attempt('ldd', path)).code !== 0) return path
  }
  return undefined
}

/** Looks in the unpacked packages of TEST_GUEST_ROOT, then in the system. */
export async function findGuestFiles(): Promise<GuestFiles | undefined> {
  const roots = [process.env['TEST_GUEST_ROOT'] ?? '/', '/']
  const kernel = roots.map(findKernel).find((found) => found !== undefined)
  const busybox = await findStaticBusybox(roots)
  return kernel === undefined || busybox === undefined ? undefined : { ...kernel, busybox }
}

export function guestNeeds(files: GuestFiles | undefined): Requirement {
  return { 'busybox-static and a kernel with ext4 built in': files !== undefined }
}

export interface GuestPlan {
  /** Runs with `sh -e`. The guest then prints `guest: done` or `guest: failed`, and powers off. */
  readonly script: string
  /** Programs of the host, by name or path. They go into /usr/bin, and their libraries keep their paths. */
  readonly programs?: readonly string[]
  /** Programs on a disk, which need only the host's libraries. */
  readonly librariesOf?: readonly string[]
  /** QEMU's `-drive` options for /dev/vda, /dev/vdb and so on. */
  readonly disks?: readonly string[]
  readonly memoryMiB?: number
  /** The guest's loopback addresses are then those of the host. */
  readonly hasNetwork?: boolean
}

async function copyInto(root: string, from: string, to: string): Promise<void> {
  await mkdir(dirname(join(root, to)), { recursive: true })
  await copyFile(from, join(root, to))
}

/** Copies programs of the host below `root`, and the system's libraries that they or `librariesOf` need. */
export async function addPrograms(
  root: string,
  { programs = [], librariesOf = [] }: Pick<GuestPlan, 'programs' | 'librariesOf'>,
): Promise<void> {
  const find = async (name: string): Promise<string> => (await run('sh', '-c', 'command -v "$0"', name)).trim()
  const paths = await Promise.all(programs.map(find))
  for (const path of paths) await copyInto(root, path, `usr/bin/${basename(path)}`)
  // ldd fails for a script.
  const { output } = await attempt('ldd', ...paths, ...librariesOf)
  for (const library of new Set(output.match(/(?<=\s)\/(usr\/)?lib\S+(?= \()/g)))
    if (!existsSync(join(root, library))) await copyInto(root, library, library)
}

/** Makes a sparse ext4 image, with the files of `tree` if that is given. Returns its entry for `disks`. */
export async function makeDisk(image: string, sizeGiB: number, tree?: string): Promise<string> {
  await writeFile(image, '')
  await truncate(image, sizeGiB * 2 ** 30)
  await run('mke2fs', '-q', '-t', 'ext4', '-E', 'lazy_journal_init=1', ...(tree ? ['-d', tree] : []), image)
  return `file=${image},cache=unsafe`
}

export async function makeInitrd(files: GuestFiles, directory: string, plan: GuestPlan): Promise<string> {
  const root = join(directory, 'root')
  for (const name of ['bin', 'dev', 'mnt', 'proc', 'run', 'sys', 'tmp', 'var/lock'])
    await mkdir(join(root, name), { recursive: true })
  await copyFile(files.busybox, join(root, 'bin/busybox'))
  for (const path of files.modules) await copyFile(path, join(root, basename(path)))
  await addPrograms(root, plan)
  await writeFile(join(root, 'job'), plan.script)
  // A job that names a system in /next-root hands the machine to it.
  const init = `#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox --install -s /bin
export PATH=/usr/bin:/bin
mount -t devtmpfs dev /dev
mount -t sysfs sys /sys
${files.modules.map((path) => `insmod /${basename(path)}`).join('\n')}
${plan.hasNetwork ? reachHost : ''}
if sh -e /job; then
  [ ! -e /next-root ] || exec switch_root "$(cat /next-root)" /lib/systemd/systemd --show-status=no
  echo 'guest: done'
else echo 'guest: failed'; fi
dmesg | grep -E 'EXT4|JBD2|I/O error' | head -n 20
echo 'guest: end'
poweroff -n -f
`
  await writeFile(join(root, 'init'), init, { mode: 0o755 })
  await run('sh', '-ec', 'cd "$0"; find . | bin/busybox cpio -o -H newc >../initrd', root)
  return join(directory, 'initrd')
}

/** The process is QEMU, so SIGKILL is a power cut. */
export async function startGuest(files: GuestFiles, directory: string, plan: GuestPlan): Promise<Running> {
  const { disks = [], memoryMiB = 256, hasNetwork } = plan
  const initrd = await makeInitrd(files, directory, plan)
  // QEMU drops serial output when a pipe is full, so it goes to a file.
  const serial = join(directory, 'serial')
  await writeFile(serial, '')
  const flags = [
    ['-accel', 'tcg', '-m', String(memoryMiB), '-nodefaults', '-no-user-config', '-no-reboot'],
    ['-nic', hasNetwork ? 'user,ipv6=off,model=virtio-net-pci' : 'none'],
    ['-display', 'none', '-serial', `file:${serial}`, '-kernel', files.kernel, '-initrd', initrd],
    ['-append', kernelArguments],
    ...disks.flatMap((disk, i) => [
      ['-drive', `${disk},format=raw,if=none,id=disk${i},discard=unmap,werror=report`],
      // Not NVMe: that device of QEMU 7.2 does not pass FUA on, so the last journal commit would not be durable.
      ['-device', `virtio-blk-pci,drive=disk${i}`],
    ]),
  ]
  const qemu = spawnProgram('qemu-system-x86_64', flags.flat())
  return { ...qemu, output: () => readFileSync(serial, 'utf8') + qemu.output() }
}

/** Boots a guest that has the export as a virtio disk, mounts it at /mnt, and runs `script` there. */
export async function bootGuest(files: GuestFiles, directory: string, uri: string, script: string): Promise<Running> {
  return await startGuest(files, directory, {
    script: `mount -t ext4 -o discard,errors=remount-ro /dev/vda /mnt\ncd /mnt\n${script}`,
    disks: [`file=${uri},cache=writeback`],
  })
}
