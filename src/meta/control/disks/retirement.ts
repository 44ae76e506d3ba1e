/**
 * Removes the disks that have been drained, and those that a restart of `holdfast server` has replaced or left out.
 *
 * Invariants: a disk with the only copy of a chunk stays. So does one that its machine still waits for. While deletes are held, a
 * disk that was merely left out stays too, because it may hold chunks that the metadata does not know.
 */

import type { DiskView, NodeView } from '../nodes/views.ts'
import { Alarm, Worker } from '../runtime/leader-context.ts'
import { type DiskParts, NodeDisks, serverOf } from './node-disks.ts'

const pollMs = 1000
/** A pass scans the chunks of each such disk, so the pause after it is this many times as long. */
const pauseFactor = 20

export class DiskRetirement {
  readonly #parts: DiskParts
  readonly #alarm: Alarm
  #nextMs = 0

  constructor(parts: DiskParts) {
    this.#parts = parts
    const worker: Worker = new Worker(parts.context, 'remove drained and replaced disks', () =>
      parts.context.scans.during(worker, () => this.#pass()),
    )
    this.#alarm = new Alarm(parts.context, () => worker.kick())
  }

  /** Call it after each heartbeat. */
  heard(node: string): void {
    const { context, topology } = this.#parts
    if (topology.nodes.get(node)?.record.disks.some((number) => this.#mayLeave(topology.disks.get(number))) === true)
      this.#alarm.setEarlier(Math.max(this.#nextMs, context.nowMs() + pollMs))
  }

  #mayLeave(disk: DiskView | undefined): boolean {
    if (disk === undefined || disk.record.removed) return false
    const { drain, node, live } = disk.record
    return drain !== undefined || (disk.absent && !live && serverOf(this.#parts.context, node) !== undefined)
  }

  async #pass(): Promise<void> {
    const { context, topology, nodeAdmin } = this.#parts
    let scanMs = 0
    this.#nextMs = Number.POSITIVE_INFINITY
    try {
      for (const disk of topology.disks.values()) {
        const node = topology.nodeOf(disk.number)
        if (node === undefined || !this.#mayLeave(disk)) continue
        const disks = new NodeDisks(this.#parts, node)
        const startMs = context.nowMs()
        const isDone = await this.#isDone(disks, disk)
        scanMs += context.nowMs() - startMs
        // An operator may have changed something during the scan.
        if (isDone)
          await nodeAdmin.exclusively(async () => (await this.#isDone(disks, disk)) && this.#retire(disks, disk))
      }
    } finally {
      this.#nextMs = context.nowMs() + pauseFactor * scanMs
    }
  }

  async #isDone(disks: NodeDisks, disk: DiskView): Promise<boolean> {
    const { context } = this.#parts
    const { drain } = disk.record
    if (disks.node.health !== 'up' || !this.#mayLeave(disk) || !(disk.heard || disk.absent)) return false
    const isLeftOut = drain === undefined && !disks.isReplaced(disk)
    if (isLeftOut && (!disk.gone || (await context.queries.cluster())?.deletesHeld !== false)) return false
    const works = !disk.absent && disk.record.state !== 'failed'
    if (works && (disks.server === undefined || !disk.record.reconciled)) return false
    if (works && this.#parts.work.isMoving([disk.number])) return false
    const { lost, chunks, stuck, examples } = await disks.impact(disk)
    if (lost > 0) return false
    if (!works) return !isLeftOut || examples.length === 0
    return chunks === 0 || (drain === 'partial' && chunks <= stuck)
  }

  /** This restart is unattended, so it waits until every other node serves. */
  #maySpare(node: NodeView): boolean {
    const isAway = ({ health, record: { mode } }: NodeView): boolean =>
      mode !== 'decommissioned' && (health !== 'up' || mode === 'maintenance')
    return ![...this.#parts.topology.nodes.values()].some((other) => other !== node && isAway(other))
  }

  async #retire(disks: NodeDisks, disk: DiskView): Promise<void> {
    const { node, server } = disks
    const path = disk.record.drain === undefined || server === undefined ? undefined : disks.ownPath(disk)
    const isClosed = async (): Promise<boolean> => !(await disks.ask({ drop: path, checkOnly: true })).restartsNode
    const isOpening = disk.absent && disks.mayWork(disk)
    if (server === undefined && isOpening) return
    if (path === undefined || (disk.absent && (await isClosed()))) return disks.remove(disk)
    if (isOpening || !this.#maySpare(node)) return
    await disks.checkRestart(disk)
    // A put that was placed before the drain may still arrive, so the next pass checks again before it removes the disk.
    await disks.drop(path)
  }
}
