/**
 * The kernel's NBD devices: which is free, who uses one, and its name below /dev/holdfast.
 *
 * Invariant: a device that anybody still has open is never given to another session.
 */

import { closeSync, constants, existsSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { chmodSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { runProgram } from '../../server/systemd/system.ts'

/** With systemd's prefix, a rule comes before 99-systemd.rules, which announces the link to fstab's mounts. */
const ruleOf = (device: string): string => `/run/udev/rules.d/60-holdfast-${device}.rules`
const hasUdev = (): boolean => existsSync('/run/udev/control')

export function linkOf(volume: string): string {
  return `/dev/holdfast/${volume}`
}

/** For /proc and /sys, whose entries come and go. */
export function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}

/** Other users must reach what is in it, whatever root's umask is. */
export function makeOpenFolder(path: string): void {
  mkdirSync(path, { recursive: true })
  chmodSync(path, 0o755)
}

export function processIds(): string[] {
  return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
}

export function processName(pid: string): string {
  return orElse(() => readFileSync(`/proc/${pid}/comm`, 'utf8').trim(), '')
}

/** A QEMU that has this socket among its arguments. */
export function guestOf(socket: string): string | undefined {
  const isGuest = (pid: string): boolean =>
    /qemu|kvm/.test(processName(pid)) && orElse(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'), '').includes(socket)
  const pid = processIds().find(isGuest)
  return pid && `${processName(pid)} (pid ${pid})`
}

/** The highest first, because people and their scripts start at nbd0. */
export function nbdDevices(): string[] {
  return orElse(() => readdirSync('/sys/block'), [])
    .filter((name) => /^nbd\d+$/.test(name) && existsSync(`/dev/${name}`))
    .sort((a, b) => Number(b.slice(3)) - Number(a.slice(3)))
}

export function isConnected(device: string): boolean {
  return existsSync(`/sys/block/${device}/pid`)
}

function isDeviceOrPartition(path: string, device: string): boolean {
  return path === `/dev/${device}` || path.startsWith(`/dev/${device}p`)
}

/** The mount points in this mount namespace, the latest first. */
export function mountsOf(device: string): string[] {
  return readFileSync('/proc/self/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .filter(([source = '']) => isDeviceOrPartition(source, device))
    .map(([, path = '']) => path.replace(/\\(\d{3})/g, (_, code: string) => String.fromCodePoint(parseInt(code, 8))))
    .reverse()
}

/** A mount in any namespace, LUKS and LVM hold a device exclusively. */
function isHeld(device: string): boolean {
  try {
    closeSync(openSync(`/dev/${device}`, constants.O_RDONLY | constants.O_EXCL))
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBUSY'
  }
}

/** Describes one user of the device. `serverPid` is its own qemu-nbd. */
export function userOf(device: string, serverPid = 0): string | undefined {
  const [mount] = mountsOf(device)
  if (mount !== undefined) return `it is mounted at ${mount}`
  if (isHeld(device)) return 'a container, LUKS or LVM holds it'
  const hasOpen = (pid: string): boolean =>
    orElse(() => readdirSync(`/proc/${pid}/fd`), []).some((fd) =>
      orElse(() => isDeviceOrPartition(readlinkSync(`/proc/${pid}/fd/${fd}`), device), false),
    )
  const pid = processIds().find((one) => Number(one) !== serverPid && hasOpen(one))
  return pid && `${processName(pid)} (pid ${pid}) has it open`
}

/** Caps the device's dirty pages, so that they cannot take the memory that the gateway needs to store them. */
export function capDirtyPages(device: string, isCapped: boolean): void {
  const bdi = `/sys/block/${device}/bdi`
  writeFileSync(`${bdi}/max_ratio`, isCapped ? '1' : '100')
  // Before Linux 6.2, the cap applies only once the whole machine has many dirty pages.
  if (existsSync(`${bdi}/strict_limit`)) writeFileSync(`${bdi}/strict_limit`, isCapped ? '1' : '0')
}

export async function addLink(volume: string, device: string): Promise<void> {
  makeOpenFolder('/dev/holdfast')
  rmSync(linkOf(volume), { force: true })
  symlinkSync(`../${device}`, linkOf(volume))
  if (!hasUdev()) return
  // systemd mounts an entry of fstab only when udev has announced its path.
  mkdirSync('/run/udev/rules.d', { recursive: true })
  writeFileSync(ruleOf(device), `KERNEL=="${device}", SYMLINK+="holdfast/${volume}"\n`)
  await runProgram('udevadm', 'control', '--reload')
  writeFileSync(`/sys/block/${device}/uevent`, 'change')
}

export async function removeLink(volume: string, device: string): Promise<void> {
  if (existsSync(ruleOf(device))) {
    rmSync(ruleOf(device))
    // At a shutdown, udev may have stopped.
    await runProgram('udevadm', 'control', '--reload').catch(() => undefined)
    writeFileSync(`/sys/block/${device}/uevent`, 'change')
  }
  rmSync(linkOf(volume), { force: true })
}
