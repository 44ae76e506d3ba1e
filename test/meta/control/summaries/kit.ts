/** A simulated cluster whose leader uses the placement counts, however few chunks it has. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../src/config/types.ts'
import { auditSummaries } from '../../../../src/meta/control/summaries/audit.ts'
import type { StripeCluster, StripeClusterOptions } from '../../../support/stripes.ts'

/** A node with two disks for each letter, which names its machine. */
export function counted(letters: string, waitMs = 60_000, scannedChunksMax = 0): StripeClusterOptions {
  const config = (base: MetaConfig): MetaConfig => ({
    ...base,
    scannedChunksMax,
    repair: { ...base.repair, waitDegradedMs: waitMs, waitAtRiskMs: waitMs, stormMs: 0 },
  })
  return { nodes: letters.length, zones: 1, machines: letters.split(''), disksPerNode: 2, scrubs: false, config }
}

export async function putSmall(c: StripeCluster, prefix: string, count: number): Promise<void> {
  for (let at = 0; at < count; at += 50) {
    const length = Math.min(50, count - at)
    await Promise.all(Array.from({ length }, (_, i) => c.put(`${prefix}${at + i}`, 0.001, { write: 'all' })))
  }
}

export async function expectRight(c: StripeCluster): Promise<void> {
  const state = await c.leadership.context.snapshot()
  expect((await auditSummaries(state))?.mismatches).to.deep.equal([])
  await state.close()
}

export async function restartMeta(c: StripeCluster): Promise<void> {
  for (const meta of c.metas) meta.crash()
  for (const meta of c.metas) meta.start()
  await c.ready()
}
