/**
 * Opaque ids of the running machine and of its filesystems. The leader compares them to find disks that share a filesystem.
 *
 * A device number is unique only within one running kernel, and cloned images share their host name, /etc/machine-id and filesystem
 * UUIDs. The kernel's boot id is random for each boot and is the same in all containers of a host, so it scopes the device number.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'
import { isMachineName } from '../../model/disks/machine.ts'

function digest(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}

/** Systems without a boot id are told apart by their network addresses. */
export function machineId(): string {
  try {
    return digest(readFileSync('/proc/sys/kernel/random/boot_id', 'utf8'))
  } catch {
    const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map((one) => one.mac + one.address))
    return digest([hostname(), ...addresses.sort()].join(' '))
  }
}

/** `device`: `st_dev` of a directory on that machine. */
export function filesystemId(machine: string, device: bigint): string {
  return digest(`${machine} ${device}`)
}

/** `names`: the kernel's names of the drives under a filesystem. Their ids are joined with `+`. Empty if there is none. */
export function driveId(machine: string, names: readonly string[]): string {
  return names
    .map((name) => digest(`${machine} drives ${name}`))
    .sort()
    .join('+')
}

/** The host name as a machine name. The kernel accepts any bytes in it. */
export function hostName(raw: string = hostname()): string {
  const name = raw.toLowerCase()
  return isMachineName(name) ? name : `host-${digest(name).slice(0, 8)}`
}
