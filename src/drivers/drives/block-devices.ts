/** Finds the drives under a directory, and their serial numbers, in sysfs and udev's database. It needs no privileges. */

import { readdir, readFile, realpath, stat } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join } from 'node:path'
import type { Medium } from '../../model/drives/medium.ts'
import { ignoring } from '../fs/folder.ts'
import { isInMemory, isObjectStore, type Mount, mountOf, serverOf } from './mounts.ts'

export interface Drive {
  /** Such as `sda` or `nvme0n1`. */
  readonly name: string
  /** Tells drives apart that had the same name. `0` before Linux 5.15. */
  readonly sequence: string
  /** Empty if it is not known. */
  readonly serial: string
}

export interface Backing {
  /** Empty for a filesystem without a block device. */
  readonly drives: readonly Drive[]
  /** The pools of Btrfs and ZFS. They identify the storage where its drives are hidden. */
  readonly pools: readonly string[]
  /** False if further drives of this machine may be involved. */
  readonly isComplete: boolean
}

/** Layers such as a partition, RAID, encryption, LVM and a loop file. */
const layersMax = 16
const blockClass = 'sys/class/block'
const unknown: Backing = { drives: [], pools: [], isComplete: false }

function read(...parts: string[]): Promise<string> {
  return readFile(join(...parts), 'latin1').catch(() => '')
}

function printable(text = ''): string {
  return text.replaceAll(/[^ -~]/g, '').trim()
}

async function udevOf(root: string, device: string): Promise<string> {
  return read(root, 'run/udev/data', `b${printable(await read(device, 'dev'))}`)
}

async function serialOf(root: string, device: string): Promise<string> {
  const udev = await udevOf(root, device)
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

function list(...parts: string[]): Promise<string[]> {
  return readdir(join(...parts)).then(
    (names) => names.sort(),
    () => [],
  )
}

function combined(parts: readonly Backing[]): Backing {
  return {
    drives: [...new Map(parts.flatMap(({ drives }) => drives).map((drive) => [drive.name, drive])).values()],
    pools: [...new Set(parts.flatMap(({ pools }) => pools))],
    isComplete: parts.length > 0 && parts.every(({ isComplete }) => isComplete),
  }
}

function underEach(root: string, folder: string, names: readonly string[], layer: number): Promise<Backing> {
  return Promise.all(names.map((name) => underDevice(root, join(folder, name), layer + 1))).then(combined)
}

/** A container shows paths of its host. Those must not be looked up in its own mount table. */
async function underFile(root: string, path: string, layer: number): Promise<Backing> {
  const isVisible = isAbsolute(path) && (await stat(join(root, path)).catch(() => undefined)) !== undefined
  return isVisible ? underMount(root, await mountOf(root, path), layer + 1) : unknown
}

async function underDevice(root: string, link: string, layer: number): Promise<Backing> {
  const device = await realpath(link).catch(() => undefined)
  if (device === undefined || layer > layersMax) return unknown
  if ((await read(device, 'partition')) !== '') return underDevice(root, dirname(device), layer + 1)
  const lower = await list(device, 'slaves')
  if (lower.length > 0) return underEach(root, join(device, 'slaves'), lower, layer)
  const name = basename(device)
  const sequence = printable(await read(device, 'diskseq')) || '0'
  const own = { drives: [{ name, sequence, serial: await serialOf(root, device) }], pools: [], isComplete: true }
  if (!/^(loop|zd)\d+$/.test(name)) return own
  const file = (await readFile(join(device, 'loop/backing_file'), 'utf8').catch(() => '')).replace(/\n$/, '')
  const pool = /^S:zvol\/([^/]+)\//m.exec(await udevOf(root, device))?.[1]
  const below = await (pool === undefined ? underFile(root, file, layer) : underZfs(root, pool, layer))
  return below.drives.length > 0 ? below : combined([own, below])
}

/** A container or a unit may lack the links in /dev. */
async function deviceName(root: string, source: string): Promise<string> {
  const name = basename(await realpath(join(root, source)).catch(() => source))
  const all = await list(root, blockClass)
  if (all.includes(name)) return name
  for (const other of all) if (printable(await read(root, blockClass, other, 'dm/name')) === name) return other
  return name
}

/** The mount table names only one device of the pool. */
async function underBtrfs(root: string, { number, source }: Mount, layer: number): Promise<Backing> {
  const [name, pools] = [await deviceName(root, source), [`btrfs ${number}`]]
  for (const id of await list(root, 'sys/fs/btrfs')) {
    const names = await list(root, 'sys/fs/btrfs', id, 'devices')
    if (names.includes(name)) return { ...(await underEach(root, join(root, blockClass), names, layer)), pools }
  }
  return { ...(await underDevice(root, join(root, blockClass, name), layer + 1)), pools, isComplete: false }
}

/** sysfs does not show the members of a pool, but udev has read their labels. */
async function underZfs(root: string, pool: string, layer: number): Promise<Backing> {
  const members: string[] = []
  for (const name of await list(root, blockClass)) {
    const lines = (await udevOf(root, join(root, blockClass, name))).split('\n')
    if (lines.includes('E:ID_FS_TYPE=zfs_member') && lines.includes(`E:ID_FS_LABEL=${pool}`)) members.push(name)
  }
  return { ...(await underEach(root, join(root, blockClass), members, layer)), pools: [`zfs ${pool}`] }
}

async function underMount(root: string, mount: Mount | undefined, layer: number): Promise<Backing> {
  if (mount === undefined || layer > layersMax) return unknown
  const { number, type, source, options } = mount
  if (type === 'btrfs') return underBtrfs(root, mount, layer)
  if (type === 'zfs') return underZfs(root, source.replace(/[/@].*/, ''), layer)
  if (type === 'overlay') return underFile(root, options.get('upperdir') ?? '', layer)
  if (type === 'ecryptfs' || type === 'fuse.gocryptfs' || type === 'fuse.bindfs') return underFile(root, source, layer)
  if (isInMemory(mount) || serverOf(mount) !== undefined) return { ...unknown, isComplete: true }
  // bcachefs lists all its devices.
  const sources = source.startsWith('/dev/') ? source.split(/:(?=\/dev\/)/) : []
  const byNumber = await underDevice(root, join(root, 'sys/dev/block', number), layer + 1)
  if (byNumber.drives.length > 0 && sources.length < 2) return byNumber
  const names = await Promise.all(sources.map((one) => deviceName(root, one)))
  return underEach(root, join(root, blockClass), names, layer)
}

/** `root` is the directory that holds proc, sys, dev and run. */
export async function backingOf(root: string, path: string): Promise<Backing> {
  return underMount(root, await mountOf(root, path), 0)
}

/** What two paths must not have in common if they are to fail independently. */
export function failureDomainsOf({ drives, pools, isComplete }: Backing): string[] {
  return [...drives.map(({ name }) => name), ...(isComplete ? [] : pools)]
}

export async function mediumOf(root: string, path: string): Promise<Medium> {
  const mount = await mountOf(root, path)
  const backing = await underMount(root, mount, 0)
  const { isComplete } = backing
  if (mount === undefined) return { parts: [], isComplete }
  const server = serverOf(mount)
  return {
    parts: [`filesystem ${mount.number}`, ...failureDomainsOf(backing)],
    isComplete,
    ...(server !== undefined && { server }),
    ...(isInMemory(mount) && { isInMemory: true }),
    ...(isObjectStore(mount) && { isObjectStore: true }),
  }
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
