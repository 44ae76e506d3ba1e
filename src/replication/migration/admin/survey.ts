/** Lists a source for a command, and collects the evidence on whether that listing was complete. */

import { EvidenceCollector } from '../../../core/migration/evidence.ts'
import { addTally, emptyTally, type Evidence } from '../../../model/replication/migration.ts'
import type { Entries } from '../listing/streams.ts'
import type { Source } from '../source.ts'

export class Survey {
  /** Null until `entries` has ended. */
  evidence: Evidence | null = null

  async *entries(source: Source): Entries {
    const [collector, before] = [new EvidenceCollector(), await source.count()]
    let tally = emptyTally
    for await (const entry of source.entries()) {
      tally = addTally(tally, collector.add(entry))
      yield entry
    }
    this.evidence = collector.judge(tally, await source.report(), { isStopped: false, before })
  }
}
