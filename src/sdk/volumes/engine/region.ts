/** The state of one region: its layers, the frozen tables that are about to become layers, and the table that takes writes. */

import { Mutex } from '../../../base/async/mutex.ts'
import type { LayerUse } from '../../../core/volume/cleaning.ts'
import type { MemoryTable } from '../../../core/volume/memory-table.ts'
import { totalSize } from '../fence.ts'
import type { Layer } from './layers.ts'

export interface FrozenTable {
  readonly table: MemoryTable
  /** The sequence of its layer. It was taken when the table stopped taking writes. */
  readonly sequence: number
}

export class Region {
  readonly number: number
  /** Committed layers, from the oldest. The list is replaced and never modified, so a read can keep it. */
  layers: readonly Layer[] = []
  /** From the oldest. */
  readonly frozen: FrozenTable[] = []
  active: MemoryTable | undefined
  /** Makes spills commit in order. Otherwise a replay would skip records for data that no layer has. */
  readonly spilling: Mutex = new Mutex()
  /** Code that needs both locks takes `spilling` first. */
  readonly merging: Mutex = new Mutex()
  /** A lower bound of the size that a rewrite would give. It saves loading the indexes after each spill. */
  liveBytes = 0
  /** The total length of the trims that this client has spilled. */
  trimmedBytes = 0
  /** This client has added a layer. */
  isChanged = false
  /** The last measurement. It holds for as long as the list of layers is the same. */
  measured: { readonly layers: readonly Layer[]; readonly uses: readonly LayerUse[] } | undefined
  /** Set when space ran out. Until all tables are stored, a spill leaves out what newer tables have trimmed. */
  trimsGoFirst = false
  spillRequests = 0
  /** A refusal takes seconds, so it answers all requests that were waiting when its spill began. */
  refusal: { readonly error: Error; readonly requests: number } | undefined

  constructor(number: number) {
    this.number = number
  }

  get storedBytes(): number {
    return totalSize(this.layers)
  }

  /** From the newest. */
  get tables(): MemoryTable[] {
    const frozen = this.frozen.map(({ table }) => table).reverse()
    return this.active === undefined ? frozen : [this.active, ...frozen]
  }

  get hasTrims(): boolean {
    return this.tables.some(({ trims }) => trims.length > 0)
  }

  get isEmpty(): boolean {
    return this.layers.length === 0 && this.frozen.length === 0 && this.active === undefined
  }
}
