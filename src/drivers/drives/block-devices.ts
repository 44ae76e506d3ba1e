/** Finds the drives under a directory, and their serial numbers, in sysfs and udev's database. It needs no privileges. */

import { readdir, readFile, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { ignoring } from '../fs/folder.ts'

export interface Drive {
  /** Such as `sda` or `nvme0n1`. */
  readonly name: string
  /** Tells drives apart that had the same name. `0` before Linux 5.15. */
  readonly sequence: string
  /** Empty if it is not known. */
  readonly serial: string
}

/** Layers such as a partition, RAID, encryption and LVM. */
const layersMax = 8

function read(...parts: string[]): Promise<string> {
  return readFile(join(...parts), 'latin1').catch(() => '')
}

function printable(text = ''): string {
  return text.replaceAll(/[^ -~]/g, '').trim()
}

async function serialOf(root: string, device: string): Promise<string> {
  const udev = await read(root, 'run/udev/data', `b${printable(await read(device, 'dev'))}`)
  // For a SAS drive, ID_SERIAL_SHORT is the WWN and not the number on its label.
  const candidates = [
    /^E:ID_SCSI_SERIAL=(.*)/m.exec(udev)?.[1],
    /^E:ID_SERIAL_SHORT=(.*)/m.exec(udev)?.[1],
    await read(device, 'device/serial'),
    (await read(device, 'device/vpd_pg80')).slice(4),
    await read(device, 'serial'),
  ]
  return candidates.map((text) => printable(text)).find(Boolean) ?? ''
}

async function drivesUnder(root: string, link: string, layer = 0): Promise<Drive[]> {
  const device = await realpath(link).catch(() => undefined)
  if (device === undefined || layer > layersMax) return []
  if ((await read(device, 'partition')) !== '') return drivesUnder(root, dirname(device), layer + 1)
  const lower = (await readdir(join(device, 'slaves')).catch((): string[] => [])).sort()
  if (lower.length > 0)
    return (await Promise.all(lower.map((name) => drivesUnder(root, join(device, 'slaves', name), layer + 1)))).flat()
  const sequence = printable(await read(device, 'diskseq')) || '0'
  return [{ name: basename(device), sequence, serial: await serialOf(root, device) }]
}

/** The device number and the source of the mount that holds `path`, from a table in the format of proc_pid_mountinfo(5). */
function mountOf(table: string, path: string): { readonly number: string; readonly source: string } | undefined {
  const mounts = table.split('\n').flatMap((line) => {
    const [, number = '', escaped = '', source = ''] = /^\S+ \S+ (\S+) \S+ (\S+) .*? - \S+ (\S+)/.exec(line) ?? []
    const point = escaped.replaceAll(/\\([0-7]{3})/g, (_, code: string) =>
      String.fromCharCode(Number.parseInt(code, 8)),
    )
    return number !== '' && (point === '/' || `${path}/`.startsWith(`${point}/`)) ? [{ point, number, source }] : []
  })
  return mounts.sort((a, b) => a.point.length - b.point.length).at(-1)
}

/** Empty for a filesystem without a block device. `root` is the directory that holds proc, sys, dev and run. */
export async function drivesOf(root: string, path: string): Promise<Drive[]> {
  const table = await readFile(join(root, 'proc/self/mountinfo'), 'utf8').catch(() => '')
  const mount = mountOf(table, await realpath(path).catch(() => path))
  if (mount === undefined) return []
  let drives = await drivesUnder(root, join(root, 'sys/dev/block', mount.number))
  // btrfs has device numbers of its own.
  if (drives.length === 0 && mount.source.startsWith('/dev/')) {
    const source = await realpath(join(root, mount.source)).catch(() => mount.source)
    drives = await drivesUnder(root, join(root, 'sys/class/block', basename(source)))
  }
  return [...new Map(drives.map((drive) => [drive.name, drive])).values()]
}

/**
 * Where the filesystem is mounted that holds `path`, or would hold it. The mount table would also show the bind mounts that
 * systemd makes for a unit, so device numbers are compared instead.
 */
export async function mountPointOf(path: string): Promise<string> {
  let point = await ignoring('ENOENT', realpath(path))
  if (point === undefined) return mountPointOf(dirname(path))
  const { dev } = await stat(point)
  while (point !== '/' && (await stat(dirname(point))).dev === dev) point = dirname(point)
  return point
}
