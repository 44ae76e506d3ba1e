/**
 * Decides whether a running machine may use a path as a disk.
 *
 * Invariants: nothing here writes. Only an empty directory becomes a new disk, and never one that looks like a bare mount point.
 */

import type { PathToOpen } from '../../model/disks/changes.ts'
import { diskCommand } from '../../model/disks/name.ts'
import { StoreError } from '../../model/errors.ts'
import { readIdentity } from '../../storage/engine/recovery/identity-file.ts'
import type { DiskOwner } from '../start/await-disk.ts'
import { askDisk, type DisksEnv, inspectDisks } from '../start/inspect-disks.ts'

export interface PathEnv extends DisksEnv {
  /** Where the filesystem is mounted that holds `path`, or would hold it. */
  mountPointOf(path: string): Promise<string>
}

export interface PathFacts {
  readonly machine: string
  readonly dir: string
  readonly owner: DiskOwner
  /** The paths of the machine's disks. */
  readonly paths: readonly string[]
  /** The mount point of each when it last worked. */
  readonly mountPoints: Readonly<Record<string, string>>
}

export function changeRefused(message: string): StoreError {
  return new StoreError('CONDITION_FAILED', message, { outcome: 'definite' })
}

/** Why the directory may lack its mount. */
async function sharing(
  env: PathEnv,
  { dir, paths, mountPoints }: PathFacts,
  path: string,
): Promise<string | undefined> {
  const [now, before] = [await askDisk(env, path, env.mountPointOf(path)), mountPoints[path]]
  if (now === before) return undefined
  if (before?.startsWith(now)) return `is on the filesystem of ${now}, but its last disk was mounted at ${before}`
  if (now === '/') return 'is on the root filesystem'
  if (now === (await env.mountPointOf(dir))) return `is on the filesystem of the data directory ${dir}`
  const other = paths.find((one) => mountPoints[one] === now)
  return other && `is on the filesystem of the disk ${other}`
}

async function checkEmpty(env: PathEnv, facts: PathFacts, { path, mayBeEmpty, mayShare }: PathToOpen): Promise<void> {
  const { machine } = facts
  if (!mayBeEmpty) {
    const replace = diskCommand('replace', { machine, path })
    throw changeRefused(`${machine}:${path} is empty: mount its disk there. If this is a new drive, run ${replace}`)
  }
  const shared = mayShare ? undefined : await sharing(env, facts, path)
  if (shared === undefined) return
  const mount = 'mount the new drive there, and repeat the command. A container sees a new mount only after a restart'
  throw changeRefused(
    `${machine}:${path} ${shared}: ${mount}. To fill that filesystem on purpose, add --shared-filesystem`,
  )
}

function checkId({ machine, paths }: PathFacts, { path, oldId, openIds }: PathToOpen, diskId: string): void {
  const place = { machine, path }
  if (diskId === oldId && paths.includes(path)) {
    if (openIds.includes(diskId)) {
      const advice =
        'To replace a working disk, mount the new drive at another path and add --with PATH, or see "holdfast help disks/replacing-a-disk"'
      throw changeRefused(
        `the disk at ${machine}:${path} is in service. If you have just replaced it, nothing is left to do. ${advice}`,
      )
    }
    const advice = `unmount it, mount the new drive there, and repeat the command. If the old one works again, run ${diskCommand('activate', place)}`
    throw changeRefused(`${machine}:${path} still holds the old disk: ${advice}`)
  }
  if (openIds.includes(diskId) && !paths.includes(path))
    throw changeRefused(`${machine}:${path} holds a copy of a disk that is in use: give an empty directory`)
}

function idAt(env: PathEnv, path: string): Promise<string | undefined> {
  const read = readIdentity(env.paths.files(path), path, (bytes, out, at) => env.hasher.sumInto(bytes, out, at))
  return askDisk(env, path, read).then((identity) => identity?.diskId)
}

/** The id of the node's disk at the path, or undefined if it may become a new disk. Throws CONDITION_FAILED or USAGE. */
export async function checkPath(env: PathEnv, facts: PathFacts, open: PathToOpen): Promise<string | undefined> {
  const { machine, dir, owner } = facts
  const { path } = open
  const paths = facts.paths.filter((one) => one !== path)
  const [disk, ...others] = await inspectDisks(env, { dir, disks: [path, ...paths] })
  if (disk === undefined || disk.state === 'failed') {
    const advice = 'Nothing was changed. Mount a working drive there, and repeat the command'
    throw changeRefused(`on machine ${machine}, ${disk?.error.message}. ${advice}`)
  }
  // This comes before the advice to make the directory writable, which would be wrong for a bare mount point.
  if (disk.state === 'new') await checkEmpty(env, facts, open)
  else if (disk.clusterId !== owner.clusterId || disk.nodeId !== owner.nodeId) {
    const other = disk.clusterId === owner.clusterId ? `node ${disk.nodeId}` : 'another cluster'
    throw changeRefused(`${machine}:${path} holds a disk of ${other}, which may need its data: mount an empty drive`)
  }
  if (disk.problem !== undefined)
    throw changeRefused(`on machine ${machine}, ${path} ${disk.problem}. Then repeat the command`)
  if (disk.state === 'new') return undefined
  const diskId = await idAt(env, path)
  if (diskId === undefined) throw changeRefused(`${machine}:${path} was unmounted just now: mount it`)
  checkId(facts, open, diskId)
  // A node does not start with one disk at two paths.
  for (const other of others) {
    if (other.state === 'used' && (await idAt(env, other.path)) === diskId)
      throw changeRefused(`${machine}:${path} and ${other.path} hold copies of one disk: unmount one of them`)
  }
  return diskId
}
