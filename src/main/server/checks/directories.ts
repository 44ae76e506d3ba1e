/**
 * Checks the data directory and the disks of a machine before anything is started.
 *
 * Invariant: nothing here writes, so a refused start changes nothing.
 */

import { accessSync, constants, existsSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { createFiles } from '../../../drivers/fs/files.ts'
import { createNodeClock } from '../../../drivers/system/clock.ts'
import { createXxHasher } from '../../../drivers/system/hasher.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { readIdentity } from '../../../storage/engine/recovery/identity-file.ts'
import { rejectForeignFiles } from '../../node/disk-directory.ts'
import { missingMount, readMountTables } from './mounts.ts'
import type { ServerSettings } from '../settings.ts'

/** `new`: empty, or never used by a cluster. `failed`: it could not be read, or holds foreign files. */
export type Disk =
  | { readonly path: string; readonly state: 'new' }
  | { readonly path: string; readonly state: 'used'; readonly clusterId: string; readonly nodeId: string }
  | { readonly path: string; readonly state: 'failed'; readonly error: StoreError }

/** A hung disk must not keep the others from starting. */
const readMs = 5000
const namedMax = 3

function refusal(message: string): StoreError {
  return new StoreError('USAGE', message, { outcome: 'definite' })
}

/** Resolves the symbolic links of the part that exists. */
export function followLinks(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(followLinks(dirname(path)), basename(path))
  }
}

/** Throws USAGE unless this user can make `path` a directory on a mounted filesystem, and write to it. */
export function checkUsable(what: string, path: string): void {
  const tables = readMountTables()
  const point = tables && missingMount(path, tables.fstab, tables.mounts, followLinks)
  if (point !== undefined) throw refusal(`${what} ${path} is not mounted: /etc/fstab lists ${point}, so mount that`)
  let nearest = path
  while (!existsSync(nearest)) nearest = dirname(nearest)
  if (!statSync(nearest).isDirectory()) throw refusal(`${what} ${path} cannot be used: ${nearest} is a file`)
  try {
    accessSync(nearest, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (error) {
    const user = process.geteuid?.() ?? 0
    const isReadOnly = (error as NodeJS.ErrnoException).code === 'EROFS'
    const advice = isReadOnly ? 'its filesystem is read-only' : `create it, and run "chown ${user} ${path}"`
    throw refusal(`${what} ${path} is not writable for user ${user}: ${advice}`)
  }
}

/** Throws USAGE if the data directory holds anything but the disks and the names that `isOwn` accepts. */
export function checkEmpty({ dir, disks }: ServerSettings, isOwn: (name: string) => boolean): void {
  const isDisk = (name: string): boolean => disks.some((disk) => `${disk}/`.startsWith(`${join(dir, name)}/`))
  const names = existsSync(dir) ? readdirSync(dir).sort() : []
  const foreign = names.filter((name) => name !== 'lost+found' && !isDisk(name) && !isOwn(name))
  if (foreign.length === 0) return
  const more = foreign.length > namedMax ? ` and ${foreign.length - namedMax} more` : ''
  const named = foreign.slice(0, namedMax).map(quote).join(', ')
  throw refusal(`--init needs an empty data directory, but ${dir} holds ${named}${more}: give another --data`)
}

/** Reads the identity of each disk. Throws USAGE if two paths are one directory, or if a disk holds the data directory. */
export async function inspectDisks({ dir, disks }: Pick<ServerSettings, 'dir' | 'disks'>): Promise<Disk[]> {
  const hasher = await createXxHasher()
  const clock = createNodeClock()
  const read = async (path: string): Promise<Disk> => {
    const identity = await readIdentity(createFiles(path), path, (bytes, out, at) => hasher.sumInto(bytes, out, at))
    if (identity === undefined) await rejectForeignFiles(path)
    const { clusterId, nodeId } = identity ?? {}
    return clusterId && nodeId ? { path, state: 'used', clusterId, nodeId } : { path, state: 'new' }
  }
  const inspect = (path: string): Promise<Disk> =>
    new Promise((resolve) => {
      const fail = (error: unknown): void =>
        resolve({ path, state: 'failed', error: asStoreError(error, `read ${path}`) })
      const timer = clock.after(readMs, () => fail(new StoreError('DISK_FAILED', `disk ${path} does not answer`)))
      void read(path)
        .then(resolve, fail)
        .finally(() => timer.cancel())
    })
  const found = await Promise.all(disks.map(inspect))
  const paths = found.flatMap(({ path, state }) => (state === 'failed' ? [] : { path, real: `${followLinks(path)}/` }))
  for (const one of paths) {
    const outer = paths.find((other) => other !== one && one.real.startsWith(other.real))
    if (outer !== undefined)
      throw refusal(`the disks ${outer.path} and ${one.path} overlap: give each its own directory`)
    if (`${followLinks(dir)}/`.startsWith(one.real)) {
      throw refusal(`the data directory ${dir} is in the disk ${one.path}: give that disk as ${join(one.path, 'disk')}`)
    }
  }
  return found
}

/** The cluster and the storage nodes that the disks of a machine belong to. Throws unless all disks can be used. */
export function ownersOf(disks: readonly Disk[]): { clusterId: string | undefined; storageIds: string[] } {
  for (const disk of disks) {
    if (disk.state === 'failed') throw disk.error
    checkUsable('the disk', disk.path)
  }
  const used = disks.filter((disk) => disk.state === 'used')
  const [first] = used
  const other = used.find(({ clusterId }) => clusterId !== first?.clusterId)
  if (first !== undefined && other !== undefined) {
    throw new StoreError('WRONG_CLUSTER', `the disks ${first.path} and ${other.path} belong to different clusters`)
  }
  return { clusterId: first?.clusterId, storageIds: [...new Set(used.map(({ nodeId }) => nodeId))] }
}

/**
 * The disks of each storage node of a machine that has joined. `known` has the node of each disk that has held data. A
 * known disk that cannot be read is left to its node, which reports it as failed. Throws USAGE or WRONG_CLUSTER.
 */
export function assignDisks(
  disks: readonly Disk[],
  { clusterId, storageIds }: { readonly clusterId: string; readonly storageIds: readonly string[] },
  known: Readonly<Record<string, string>>,
  acceptsEmpty: boolean,
): Map<string, string[]> {
  const nodes = new Map<string, string[]>()
  // A disk may have moved to another path, so only their number shows that one is missing.
  const held = Object.keys(known).filter((path) => storageIds.includes(known[path] ?? ''))
  const given = disks.filter(({ path, state }) => state === 'used' || path in known)
  const absent = given.length < held.length ? held.find((path) => !disks.some((disk) => disk.path === path)) : undefined
  for (const disk of disks) {
    const { path } = disk
    const before = storageIds.find((id) => id === known[path])
    // The operator has removed its node.
    if (storageIds.length === 0 || (disk.state === 'used' && disk.nodeId === known[path] && before === undefined))
      continue
    if (disk.state === 'failed' && before === undefined) throw disk.error
    if (disk.state === 'new') {
      if (before !== undefined && !acceptsEmpty) {
        const ways = 'mount it, leave it out of --disk, or start once with --empty-disk accept if it was replaced'
        throw refusal(`the disk ${path} has held data and is empty now, so it may not be mounted: ${ways}`)
      }
      if (absent !== undefined && !acceptsEmpty) {
        const ways = 'check --disk, or start once with --empty-disk accept if it replaces that one'
        throw refusal(`the disk ${path} is empty, and the disk ${absent} with data is not given: ${ways}`)
      }
      checkUsable('the disk', path)
    }
    if (disk.state === 'used' && (disk.clusterId !== clusterId || !storageIds.includes(disk.nodeId))) {
      const owner = disk.clusterId === clusterId ? `node ${disk.nodeId} of another machine` : 'another cluster'
      throw new StoreError('WRONG_CLUSTER', `the disk ${path} belongs to ${owner}: leave it out of --disk, or empty it`)
    }
    const id = disk.state === 'used' ? disk.nodeId : (before ?? storageIds[0] ?? '')
    nodes.set(id, [...(nodes.get(id) ?? []), path])
  }
  return nodes
}
