/** Records the disk states that heartbeats report, with one proposal at a time for each disk. */

import type { LeaderContext } from '../runtime/leader-context.ts'
import type { HeartbeatFacts } from './heartbeat.ts'
import type { Topology } from './topology.ts'

export class DiskStates {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #proposing = new Set<number>()

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
  }

  reported(disk: HeartbeatFacts['disks'][number]): void {
    const { number, generation, state } = disk
    const record = this.#topology.disks.get(number)?.record
    if (record === undefined || record.generation !== generation || record.state === state) return
    if (this.#proposing.has(number)) return
    this.#proposing.add(number)
    this.#context.log.warn('disk state changed', {
      disk: number,
      node: record.node,
      from: record.state,
      to: state,
      reason: disk.reason,
    })
    this.#context.run('note the state of a disk', async () => {
      try {
        await this.#context.propose({ kind: 'diskState', disk: number, generation, state })
      } finally {
        this.#proposing.delete(number)
      }
    })
  }
}
