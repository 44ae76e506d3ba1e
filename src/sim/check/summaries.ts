/** The summaries in a meta node's store equal a recount of its records (docs/RULES.md, scale rule 1). */

import { summariesKey } from '../../core/meta/summaries/schema.ts'
import { auditSummaries } from '../../meta/control/summaries/audit.ts'
import { createQueries, type KvReader } from '../../meta/state/queries.ts'
import type { MetaHost } from '../cluster/meta-host.ts'

/** It waits for no simulated event, so the store cannot change meanwhile. */
export async function checkSummaries({ host, kv, node }: MetaHost): Promise<void> {
  const [name, second] = kv.names.filter((one) => kv.peek(one, summariesKey) !== undefined)
  // A snapshot that is being installed is incomplete.
  if (name === undefined || second !== undefined || node?.peek(summariesKey) === undefined) return
  const reader: KvReader = {
    get: async (key) => kv.peek(name, key),
    async *iterate({ gte, lt, limit }) {
      yield* [...kv.entries(name, gte, lt)].slice(0, limit)
    },
  }
  const [mismatch] = (await auditSummaries(createQueries(() => reader)))?.mismatches ?? []
  if (mismatch !== undefined) throw new Error(`the summaries of ${host.id} are wrong: ${mismatch}`)
}
