/**
 * Reads the status on the leader. Scans of the state wait for its drive. While that hangs, their last results stand in,
 * so that a leader without a successor can still say what is wrong.
 */

import { StoreError } from '../../../model/errors.ts'
import { logFaults } from '../../../model/members/log-faults.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Replicator } from '../../common/types.ts'
import type { Leadership } from '../../control/leadership.ts'
import { erasureTotals } from '../../control/status/erasure-totals.ts'
import type { MetaMachine } from '../../state/machine.ts'
import { composeStatus, type StatusSources } from './status.ts'
import type { Rights } from '../../access/rights.ts'
import type { StallWatch } from '../../volumes/stall-watch.ts'

const hungWaitMs = 500

type Sources = StatusSources & {
  readonly machine: Pick<MetaMachine, 'queries'>
  readonly replicator: Pick<Replicator, 'barrier'>
  readonly control: { readonly stalls?: Pick<StallWatch, 'findings'> }
}

interface Scanned {
  readonly control: Parameters<typeof composeStatus>[1]
  readonly totals: Pick<holdfast.v1.StatusReply.$Properties, 'erasure'>
}

export class StatusReader {
  readonly #sources: Sources
  #last: Scanned | undefined

  constructor(sources: Sources) {
    this.#sources = sources
  }

  async read(leader: Leadership, rights?: Rights): Promise<holdfast.v1.StatusReply.$Properties> {
    const { id, peers } = this.#sources.replicator.status()
    const fault = peers.find((peer) => peer.id === id)?.logFault
    // A leader that was frozen would call the loss of a machine protected, although its successor writes alone.
    if (fault === undefined && leader.topology.pair.hasWitness) await this.#sources.replicator.barrier()
    const scan = this.#scan(leader)
    await (fault === undefined ? scan : leader.context.within(hungWaitMs, scan).catch(() => leader.context.check()))
    if (this.#last === undefined) {
      throw new StoreError('IO', `meta ${id} cannot append to its log, because ${logFaults[fault ?? 'failing']}`)
    }
    const status = composeStatus(this.#sources, this.#last.control)
    // Added here, because the names depend on the reader. The leader's checks for a roll or a drill do not see them.
    const volumes = this.#sources.control.stalls?.findings(rights) ?? { codes: [], notices: [] }
    const [stalled] = volumes.codes
    const degraded = stalled &&
      status.verdict === 'healthy' && { verdict: 'degraded', summary: `degraded: ${stalled.summary}` }
    const notices = [
      ...leader.massDeletes.notices(rights, this.#last.control.jobs?.archives ?? []),
      ...(status.notices ?? []),
      ...volumes.notices,
    ]
    return { ...status, ...degraded, codes: [...(status.codes ?? []), ...volumes.codes], notices, ...this.#last.totals }
  }

  async #scan(leader: Leadership): Promise<void> {
    const control = await leader.status.run()
    const buckets = await this.#sources.machine.queries.erasureBuckets()
    this.#last = {
      control,
      totals: buckets.length === 0 ? {} : { erasure: erasureTotals(buckets.map(({ record }) => record)) },
    }
  }
}
