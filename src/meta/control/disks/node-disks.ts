/** The steps that change the disks of one storage node, for an operator's command and for the end of a drain. */

import type { DiskChange, DiskChanged } from '../../../model/disks/changes.ts'
import { diskCommand, diskName } from '../../../model/disks/name.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView, NodeView } from '../nodes/views.ts'
import type { Impact, NodeAdmin } from '../placement/node-actions.ts'
import type { LeaderContext, Proposal } from '../runtime/leader-context.ts'
import type { LongWork } from '../work/long-work.ts'

export interface DiskParts {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly nodeAdmin: NodeAdmin
  readonly work: Pick<LongWork, 'isMoving'>
}

/** Covers the stop of a storage node, and several looks at a hung disk. */
const changeMs = 45_000
const registerMs = 30_000
const pollMs = 50

export function refusal(message: string): StoreError {
  return new StoreError('CONDITION_FAILED', message, { outcome: 'definite' })
}

export function chunksText(count: number): string {
  return `${count} chunk${count === 1 ? '' : 's'}`
}

/** The name of the machine, if the node runs under `holdfast server`. */
export function serverOf(context: LeaderContext, node: NodeId): string | undefined {
  return context.points.machines().find(({ storageIds }) => storageIds.includes(node))?.name
}

export function isInUse({ record, absent }: DiskView): boolean {
  return record.live && !absent
}

export class NodeDisks {
  readonly #parts: DiskParts
  readonly node: NodeView
  readonly server: string | undefined

  constructor(parts: DiskParts, node: NodeView) {
    this.#parts = parts
    this.node = node
    this.server = serverOf(parts.context, node.id)
  }

  /** Without the removed ones. */
  get all(): DiskView[] {
    const disks = this.node.record.disks.flatMap((number) => this.#parts.topology.disks.get(number) ?? [])
    return disks.filter(({ record }) => !record.removed)
  }

  /** True if another disk has taken its path. */
  isReplaced(disk: DiskView): boolean {
    const isLater = (other: DiskView): boolean => isInUse(other) || (!isInUse(disk) && other.number > disk.number)
    return disk.absent && disk.path !== '' && this.all.some((other) => other.path === disk.path && isLater(other))
  }

  /** Also true while its node restarts, or is still opening it. */
  mayWork(disk: DiskView): boolean {
    const isFault = this.node.faults.some(({ path }) => path === disk.path || disk.path === '')
    return disk.record.state !== 'failed' && !(disk.absent && (disk.gone || isFault || this.isReplaced(disk)))
  }

  /** The path that the machine gives up together with the disk. */
  ownPath(disk: DiskView): string | undefined {
    return this.isReplaced(disk) || disk.path === '' ? undefined : disk.path
  }

  impact({ number }: DiskView, action: 'drain' | 'remove' = 'remove'): Promise<Impact> {
    return this.#parts.nodeAdmin.impact([this.node], action, number)
  }

  ask(change: Omit<DiskChange, 'node'>): Promise<DiskChanged> {
    const { id: node } = this.node
    const requests = this.#parts.context.machineRequests?.()
    if (this.server === undefined || requests === undefined) {
      const advice = 'restart it with the right --disk, as "holdfast help processes/disks" describes'
      throw refusal(`node ${node} does not run under holdfast server: ${advice}`)
    }
    return requests.ask(this.server, 'changeDisks', { ...change, node }, change.checkOnly ? undefined : changeMs)
  }

  /** The path may hold a disk of another node of the same machine, which only that node can open. */
  async forPath(path: string): Promise<NodeDisks> {
    const { context, topology } = this.#parts
    const ids = context.points.machines().find(({ name }) => name === this.server)?.storageIds ?? []
    if (ids.length < 2) return this
    const { owner = '' } = await this.ask({ ownerOf: path, checkOnly: true })
    const node = ids.includes(owner) ? topology.nodes.get(owner) : undefined
    return node === undefined ? this : new NodeDisks(this.#parts, node)
  }

  /** A read-only disk serves reads only until its node stops. Throws CONDITION_FAILED if it has last replicas. */
  async checkRestart(except?: DiskView): Promise<void> {
    for (const disk of this.all) {
      if (disk === except || !isInUse(disk) || disk.record.state !== 'read-only') continue
      const { lost } = await this.impact(disk)
      if (lost === 0) continue
      const problem = `${diskName(disk)} is read-only, has the only copy of ${chunksText(lost)}, and may not open again`
      const advice = `first move its data to other disks with ${diskCommand('remove', disk.number)}, or download the objects`
      throw refusal(`the storage node would have to restart, but ${problem}: ${advice}. --yes restarts it anyway`)
    }
  }

  /** Undefined if the node has not shown the result in time. */
  async until<T>(find: () => T | undefined | false): Promise<T | undefined> {
    const { context } = this.#parts
    for (const endMs = context.nowMs() + registerMs; context.nowMs() < endMs; await context.sleep(pollMs)) {
      const found = find()
      if (found) return found
    }
    return undefined
  }

  async setDrain(disk: DiskView, drain: DiskView['record']['drain']): Promise<void> {
    if (disk.record.drain === drain) return
    await this.#propose({ kind: 'drainDisk', disk: disk.number, drain: drain === undefined ? [] : [drain] })
    await this.until(() => disk.record.drain === drain)
  }

  /** For a disk that the machine no longer opens. Its last replicas stay recorded, and count again if it returns. */
  async remove(disk: DiskView): Promise<void> {
    // Until the restarted node reports, the leader still shows its old disks and faults.
    await this.until(() => !disk.record.live)
    await this.#propose({ kind: 'remove', node: this.node.id, disk: disk.number })
    await this.until(() => !this.all.includes(disk))
    this.#parts.context.log.info('disk removed', { disk: disk.number, node: this.node.id, path: disk.path })
  }

  /** Makes the machine close the path, and waits until the node runs without it. */
  async drop(path: string): Promise<void> {
    const { incarnation } = this.node.record
    if (!(await this.ask({ drop: path })).restartsNode) return
    const isReported = (): boolean => this.node.faults.some((fault) => fault.path === path)
    await this.until(() => this.node.record.incarnation !== incarnation && !isReported())
  }

  async #propose(command: Proposal): Promise<void> {
    const reply = await this.#parts.context.propose(command)
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
  }
}
