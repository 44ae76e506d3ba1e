/**
 * Decides which storage node gets each disk of a machine.
 *
 * Invariant: a known path, which is one that has held data, never stops a start. Its node waits for the disk there
 * (await-disk.ts). Any other path was just typed by an operator, so a fault in it is refused.
 */

import { shellWord } from '../../base/shell-word.ts'
import { StoreError } from '../../model/errors.ts'
import { absenceOf } from './await-disk.ts'
import { type Disk, refusal } from './inspect-disks.ts'
import type { ServerState } from './state-file.ts'

export interface Owner {
  readonly clusterId: string
  readonly storageIds: readonly string[]
}

export interface DiskPlan {
  /** The disks of each storage node. */
  readonly nodes: ReadonlyMap<string, readonly string[]>
  /** The empty directories that this start makes into disks. */
  readonly fresh: readonly string[]
  readonly warnings: readonly string[]
}

interface Start {
  readonly dir: string
  readonly acceptsEmpty: boolean
}

type Known = ServerState['disks']

export function isOwnDisk(disk: Disk, { clusterId, storageIds }: Owner): disk is Extract<Disk, { state: 'used' }> {
  return disk.state === 'used' && disk.clusterId === clusterId && storageIds.includes(disk.nodeId)
}

function checkUsable(disk: Disk): void {
  if (disk.state === 'failed') throw disk.error
  if (disk.problem !== undefined) throw refusal(`the disk ${disk.path} ${disk.problem}`)
}

/** The cluster and the storage nodes that the disks of a machine belong to, for a join. */
export function ownersOf(
  disks: readonly Disk[],
  known: Known,
): { clusterId: string | undefined; storageIds: string[] } {
  for (const disk of disks) if (!(disk.path in known)) checkUsable(disk)
  const used = disks.filter((disk) => disk.state === 'used')
  const [first] = used
  const other = used.find(({ clusterId }) => clusterId !== first?.clusterId)
  if (first !== undefined && other !== undefined) {
    throw new StoreError('WRONG_CLUSTER', `the disks ${first.path} and ${other.path} belong to different clusters`)
  }
  return { clusterId: first?.clusterId, storageIds: [...new Set(used.map(({ nodeId }) => nodeId))] }
}

/** The command that restarts the machine with these disks. */
export function restartCommand(dir: string, disks: readonly string[]): string {
  const words = disks.length === 0 ? [dir] : [dir, '--disk', ...disks]
  return `holdfast server --data ${words.map(shellWord).join(' ')}`
}

/** The known disks that are no longer given. A disk may have moved to another path, so only their number shows that. */
function leftOut(disks: readonly Disk[], held: readonly string[]): string[] {
  const given = disks.filter(({ path, state }) => state === 'used' || held.includes(path))
  return given.length < held.length ? held.filter((path) => !disks.some((disk) => disk.path === path)) : []
}

/** Throws unless the disk at a path that is not known can become a new disk. */
function checkNew(disk: Disk, clusterId: string, replaced: string | undefined, restart: string): void {
  const { path } = disk
  const asBefore = `To start with the disks of the last start, run "${restart}"`
  if (disk.state === 'used') {
    const owner = disk.clusterId === clusterId ? `node ${disk.nodeId} of another machine` : 'another cluster'
    throw new StoreError('WRONG_CLUSTER', `the disk ${path} belongs to ${owner}, which may need its data. ${asBefore}`)
  }
  checkUsable(disk)
  if (replaced === undefined) return
  const problem = `the disk ${path} is empty, and the disk ${replaced} with data is not given`
  throw refusal(`${problem}. ${asBefore}. If it replaces that one, start once with --empty-disk accept`)
}

function withFewestDisks(storageIds: readonly string[], owners: readonly (string | undefined)[]): string | undefined {
  const disksOf = (id: string): number => owners.filter((owner) => owner === id).length
  return storageIds.toSorted((a, b) => disksOf(a) - disksOf(b))[0]
}

/** For a machine that has joined. Throws USAGE, IO or WRONG_CLUSTER. */
export function assignDisks(disks: readonly Disk[], owner: Owner, known: Known, start: Start): DiskPlan {
  const { clusterId, storageIds } = owner
  const { dir, acceptsEmpty } = start
  const plan = { nodes: new Map<string, string[]>(), fresh: [] as string[], warnings: [] as string[] }
  const paths = disks.map(({ path }) => path)
  const held = Object.keys(known).filter((path) => storageIds.includes(known[path] ?? ''))
  const absent = leftOut(disks, held)
  const owners = disks.map((disk) => {
    if (isOwnDisk(disk, owner)) return disk.nodeId
    return held.includes(disk.path) ? known[disk.path] : undefined
  })
  // A replacement thus goes to the node that has lost a disk.
  const works = disks.map(
    (disk, at) => owners[at] === undefined || isOwnDisk(disk, owner) || (acceptsEmpty && disk.state === 'new'),
  )
  for (const [at, disk] of disks.entries()) {
    const { path } = disk
    const nodeId =
      owners[at] ??
      withFewestDisks(
        storageIds,
        owners.filter((_, one) => works[one]),
      )
    const isEmpty = disk.state === 'new' && disk.problem === undefined
    const isAdded = owners[at] === undefined
    // The operator has removed its node.
    if (nodeId === undefined || (isAdded && path in known && !isEmpty)) continue
    if (isAdded) checkNew(disk, clusterId, acceptsEmpty ? undefined : absent[0], restartCommand(dir, held))
    owners[at] = nodeId
    plan.nodes.set(nodeId, [...(plan.nodes.get(nodeId) ?? []), path])
    const absence = absenceOf(disk, { clusterId, nodeId }, `"${restartCommand(dir, paths)} --empty-disk accept"`)
    if (isAdded || (isEmpty && acceptsEmpty)) plan.fresh.push(path)
    else if (absence !== undefined) plan.warnings.push(`this machine starts without the disk ${path}: ${absence}`)
  }
  if (absent.length > 0 && !acceptsEmpty) {
    const advice = `To use it again, restart with "${restartCommand(dir, [...paths, ...absent])}"`
    plan.warnings.push(`--disk leaves out ${absent.join(' and ')}, which has held data. ${advice}`)
  }
  return plan
}
