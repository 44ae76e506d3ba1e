/** What both stores get in the erasure benchmark, and the figures that both report. */

import type { PeerRepair } from '../peers/repair.ts'

/** One node more than a stripe needs, to rebuild on. */
export const layout = { scheme: { k: 4, m: 2 }, nodes: 7 } as const

/** Rates are in MB/s. */
export interface CodedFigures {
  /** Stored bytes for each byte of content. */
  readonly space: number
  readonly healthyRate: number
  /** With m of the remaining k + m nodes dead. */
  readonly degradedRate: number
  readonly rebuild: PeerRepair
}
