/**
 * Adds, replaces, removes and activates a disk for an operator (docs/RULES.md, disk changes).
 *
 * Invariants: a disk with the only copy of a chunk is given up only with `force`. A disk that works is drained instead. Each action
 * derives its next step from the current state, so a repeated request completes an interrupted one.
 */

import type { DiskAction, DiskChange, PathToOpen } from '../../../model/disks/changes.ts'
import { diskCommand, diskName } from '../../../model/disks/name.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { DiskView } from '../nodes/views.ts'
import { chunksText, type DiskParts, isInUse, NodeDisks, refusal } from './node-disks.ts'

interface DiskRequest {
  readonly action: DiskAction
  readonly node: string
  /** 0: the disk is named by its path. */
  readonly disk: number
  readonly path: string
  readonly newPath: string | undefined
  readonly force: boolean
  readonly sharedFilesystem: boolean
}

type Reply = holdfast.v1.DirectDiskReply.$Properties
type Opening = Pick<DiskChange, 'drop'> & { readonly open: PathToOpen }

/** What each leader's last removal gave up. A client repeats a slow request, and the repeat finds the disk gone. */
const lastLosses = new WeakMap<DiskParts['topology'], { readonly disk: number; readonly lostChunks: number }>()

class DiskOperation {
  readonly #parts: DiskParts
  readonly #disks: NodeDisks
  readonly #request: DiskRequest
  /** Undefined for a path without a known disk, and if an earlier attempt has removed the disk. */
  readonly #old: DiskView | undefined
  readonly #path: string

  constructor(parts: DiskParts, disks: NodeDisks, request: DiskRequest) {
    this.#parts = parts
    this.#disks = disks
    this.#request = request
    this.#old = disks.all.find(({ number }) => number === request.disk)
    this.#path = this.#old?.path ?? request.path
  }

  /** The path to give up. A request without a disk never takes the path of one. */
  get #ownPath(): string | undefined {
    if (this.#old !== undefined) return this.#disks.ownPath(this.#old)
    return this.#request.disk !== 0 || this.#isTaken(this.#path) ? undefined : this.#path
  }

  #isTaken(path: string): boolean {
    return this.#disks.all.some((disk) => disk.path === path && disk !== this.#old && !this.#disks.isReplaced(disk))
  }

  #toOpen(path: string): PathToOpen {
    if (path === '')
      throw refusal(`the path of disk ${this.#request.disk} is not known: name it as ${this.#disks.node.machine}:PATH`)
    const openIds = this.#disks.all.filter(isInUse).map(({ record }) => record.id)
    return { path, openIds, mayBeEmpty: !this.#isTaken(path), mayShare: this.#request.sharedFilesystem }
  }

  async #check(change: Omit<DiskChange, 'node'>, except?: DiskView): Promise<void> {
    const { restartsNode } = await this.#disks.ask({ ...change, checkOnly: true })
    if (restartsNode && !this.#request.force) await this.#disks.checkRestart(except)
  }

  /** Resolves to the number of the disk when it is in service. */
  async #open(change: Opening): Promise<number> {
    const { node } = this.#disks
    const { path } = change.open
    const { incarnation } = node.record
    const { diskId, restartsNode } = await this.#disks.ask(change)
    const find = (): DiskView | undefined => this.#disks.all.find(({ record }) => record.id === diskId)
    const disk = await this.#disks.until(() => {
      const found = find()
      const isBack = node.health === 'up' && (!restartsNode || node.record.incarnation !== incarnation)
      return isBack && found?.heard === true && !found.absent && found
    })
    if (disk?.record.live === true) return disk.number
    const reason =
      disk?.reason || node.faults.find((fault) => fault.path === path)?.reason || 'it is still being opened'
    throw new StoreError(
      'CONDITION_FAILED',
      `${node.machine}:${path} is not in service: ${reason}. See "holdfast disk ls"`,
    )
  }

  async #lostWith(disk: DiskView | undefined): Promise<number> {
    if (disk === undefined) {
      const last = lastLosses.get(this.#parts.topology)
      return last?.disk === this.#request.disk ? last.lostChunks : 0
    }
    const { lost } = await this.#disks.impact(disk)
    if (lost === 0 || this.#request.force) return lost
    const problem = `${diskName(disk)} has the only available copy of ${chunksText(lost)}, so keep the drive`
    const rescue = `Start any machine that is down. If the drive can be mounted again, run ${diskCommand('activate', disk.number)}`
    throw refusal(`${problem}. ${rescue}. To give up the objects that "holdfast fsck" names, add --yes`)
  }

  async #remove(disk: DiskView, lostChunks: number): Promise<void> {
    lastLosses.set(this.#parts.topology, { disk: disk.number, lostChunks })
    await this.#disks.remove(disk)
  }

  async add(): Promise<Reply> {
    const change = { open: this.#toOpen(this.#path) }
    await this.#check(change)
    return { disk: await this.#open(change) }
  }

  async activate(): Promise<Reply> {
    const old = this.#old
    if (old !== undefined && isInUse(old) && old.record.state !== 'read-only' && !old.restartRepairs) {
      await this.#disks.setDrain(old, undefined)
      return { disk: old.number }
    }
    const open = this.#toOpen(this.#path)
    const change = { open: { ...open, mayBeEmpty: false, openIds: open.openIds.filter((id) => id !== old?.record.id) } }
    const { diskId } = await this.#disks.ask({ ...change, checkOnly: true })
    if (old !== undefined && diskId !== old.record.id) {
      const add = `"holdfast disk add ${old.machine}:PATH"`
      throw refusal(`another disk is at the path of ${diskName(old)}: mount the old one elsewhere, and run ${add}`)
    }
    // The machine has found it writable. But files that were deleted under the node exist only while the node runs.
    if (!this.#request.force) await this.#disks.checkRestart(old?.holdsRemovedFiles === true ? undefined : old)
    if (old !== undefined) await this.#disks.setDrain(old, undefined)
    return { disk: await this.#open(change) }
  }

  async replace(): Promise<Reply> {
    const old = this.#old
    const open = { ...this.#toOpen(this.#request.newPath ?? this.#path), oldId: old?.record.id }
    const isElsewhere = open.path !== this.#path
    if (old !== undefined && isElsewhere && this.#disks.mayWork(old)) return this.#replaceWorking(old, { open })
    const change = { open, drop: isElsewhere ? this.#ownPath : undefined }
    await this.#check(change, old)
    const lostChunks = await this.#lostWith(old)
    const disk = await this.#open(change)
    // The new path may hold the old disk itself, or a rescued image of it.
    if (disk === old?.number) return { disk }
    if (old !== undefined) await this.#remove(old, lostChunks)
    return { disk, lostChunks }
  }

  async #dataBeside({ path }: DiskView): Promise<string> {
    if (this.#disks.server === undefined) return ''
    return (await this.#disks.ask({ leaving: path, checkOnly: true })).dataDirectory ?? ''
  }

  async #replaceWorking(old: DiskView, change: Opening): Promise<Reply> {
    const { drain } = old.record
    // Without a new disk, this is a removal, and the data may not fit.
    if (drain === undefined && this.#isTaken(change.open.path)) await this.#checkDrain(old)
    await this.#check(change)
    const dataDirectory = await this.#dataBeside(old)
    // The drain begins first. Otherwise a small cluster would count both disks, and permanently raise its number of replicas.
    await this.#disks.setDrain(old, drain ?? 'full')
    try {
      return { disk: await this.#open(change), draining: true, dataDirectory }
    } catch (error) {
      if (isStoreError(error) && error.code !== 'NOT_LEADER') await this.#disks.setDrain(old, drain)
      throw error
    }
  }

  async remove(): Promise<Reply> {
    const old = this.#old
    const { server, node } = this.#disks
    if (old !== undefined && this.#disks.mayWork(old) && (server !== undefined || isInUse(old))) {
      if (node.health === 'down')
        throw refusal(
          `node ${node.id} is down: start it. If its machine is lost, run "holdfast machine remove ${node.machine}"`,
        )
      const drain = this.#request.force ? 'partial' : (old.record.drain ?? 'full')
      if (drain !== old.record.drain) await this.#checkDrain(old)
      const dataDirectory = await this.#dataBeside(old)
      await this.#disks.setDrain(old, drain)
      return { draining: true, dataDirectory }
    }
    if (this.#request.disk === 0 && this.#isTaken(this.#path))
      throw refusal(`name the disk at ${this.#path} by its number`)
    const drop = server === undefined && old !== undefined ? undefined : this.#ownPath
    // This refusal comes first, because the next one advises --yes, which skips both.
    if (drop !== undefined) await this.#check({ drop })
    const lostChunks = await this.#lostWith(old)
    if (drop !== undefined) await this.#disks.drop(drop)
    if (old !== undefined) await this.#remove(old, lostChunks)
    return { lostChunks }
  }

  async #checkDrain(disk: DiskView): Promise<void> {
    const { topology } = this.#parts
    const beside = `mount a new drive and run ${diskCommand('replace', disk.number, '--with NEW_PATH')}`
    const others = [...topology.disks.values()].filter((one) => one !== disk && isInUse(one) && !one.record.drain)
    if (others.length === 0) throw refusal(`${diskName(disk)} is the last disk of the cluster: ${beside}`)
    if (this.#request.force) return
    const { stuck, lessSpread, fewerZones, moveBytes, roomBytes } = await this.#disks.impact(disk, 'drain')
    const problems = [
      stuck > 0 && `no other disk can take the replicas of ${chunksText(stuck)}`,
      roomBytes < moveBytes && `the other disks lack the space for ${showBytes(moveBytes - roomBytes)} of its data`,
      lessSpread + fewerZones > 0 && 'some chunks would be on fewer machines or zones',
      others.length < topology.limited(2) &&
        'puts would stop until you add a disk or run "holdfast defaults set --lower-replicas"',
    ].filter((problem) => problem !== false)
    if (problems.length === 0) return
    const force = `To go on with less redundancy, run ${diskCommand('remove', disk.number, '--yes')}, which keeps a copy of every chunk`
    throw refusal(`${diskName(disk)} stays, because ${problems.join(', and ')}: ${beside}. ${force}`)
  }
}

/** Throws NOT_FOUND, CONDITION_FAILED, or INCOMPATIBLE_VERSION for a drain below cluster version 5. */
export function directDisk(parts: DiskParts, request: DiskRequest): Promise<Reply> {
  return parts.nodeAdmin.exclusively(async () => {
    const node = parts.topology.nodes.get(request.node)
    const owner = parts.topology.disks.get(request.disk)?.record.node ?? request.node
    const { nextDisk = 0 } = (await parts.context.queries.cluster()) ?? {}
    if (node === undefined || owner !== node.id || request.disk >= nextDisk)
      throw new StoreError('NOT_FOUND', `node ${quote(request.node)} has no such disk: "holdfast disk ls" lists them`)
    const named = new NodeDisks(parts, node)
    const disks = request.action === 'add' ? await named.forPath(request.path) : named
    // A new leader learns from the first heartbeat which disks the node has.
    await disks.until(() => disks.node.health === 'down' || disks.all.every(({ heard, absent }) => heard || absent))
    return new DiskOperation(parts, disks, request)[request.action]()
  })
}
