/** Stores the path and the serial number of each disk, which a dead drive can no longer report. */

import { versionOf } from '../../../core/meta/schema/commands.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView } from '../nodes/views.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'

function isStored({ record, path, serial }: DiskView): boolean {
  return record.removed || (path === (record.path ?? '') && serial === (record.serial ?? ''))
}

export class DiskLabels {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #worker: Worker

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
    this.#worker = new Worker(context, 'record the names of disks', () => this.#store())
  }

  heard(number: DiskNumber): void {
    const disk = this.#topology.disks.get(number)
    if (disk === undefined || isStored(disk)) return
    if (this.#context.version >= versionOf('labelDisk', false)) this.#worker.kick()
  }

  async #store(): Promise<void> {
    for (const disk of this.#topology.disks.values()) {
      const { number, path, serial } = disk
      if (!isStored(disk)) await this.#context.propose({ kind: 'labelDisk', disk: number, path, serial })
    }
  }
}
