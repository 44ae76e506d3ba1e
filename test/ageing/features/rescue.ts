/** Rehearses exports while compaction moves chunks, deletes free them and backups are pruned. None of that may fail one. */

import type { Context, Feature } from '../types.ts'

export function rescue({ cluster, tally }: Context): Feature {
  async function rehearse(signal: AbortSignal): Promise<void> {
    const run = await cluster.store.admin.rescue.rehearse({ signal }).catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
    if (run === undefined) return
    if (run.outcome === 'failed') throw new Error(`on ${run.machine}: ${run.cause}`)
    tally.count(`export rehearsals ${run.outcome}`)
  }

  return {
    required: { 'export rehearsals passed': [1, 0.2] },
    loops: [{ pauseMs: 20_000, step: (signal) => cluster.attempt('rehearse an export', () => rehearse(signal)) }],
  }
}
