/** What `volume export --skip-damaged` could not read. It lists each loss on stderr, because stdout may carry the image. */

import { StoreError } from '../../model/errors.ts'
import { type Surroundings, warn } from '../context.ts'
import { plural, showBytes } from '../format.ts'

const gapsKeptMax = 10_000

interface Gap {
  readonly offset: number
  length: number
}

export class ExportLosses {
  /** `gaps` has the first ones. */
  readonly fields: { gaps: Gap[]; gapCount: number; gapBytes: number; lostFlushes: number } = {
    gaps: [],
    gapCount: 0,
    gapBytes: 0,
    lostFlushes: 0,
  }
  readonly #surroundings: Surroundings
  /** It may still grow. */
  #last: Gap | undefined

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings
  }

  readonly addGap = (offset: number, length: number): void => {
    if (this.#last !== undefined && this.#last.offset + this.#last.length < offset) this.end()
    this.#last ??= { offset, length: 0 }
    this.#last.length += length
  }

  readonly addFlush = (bytes: number): void => {
    this.fields.lostFlushes++
    warn(this.#surroundings, `lost flush: about ${bytes} bytes at unknown offsets, which keep their older content`)
  }

  /** Lists the last gap. */
  end(): void {
    const gap = this.#last
    if (gap === undefined) return
    this.#last = undefined
    if (this.fields.gapCount++ < gapsKeptMax) this.fields.gaps.push(gap)
    this.fields.gapBytes += gap.length
    warn(this.#surroundings, `gap: ${gap.length} bytes at offset ${gap.offset}`)
  }

  /** Throws DATA_LOST, so that no script takes the image for whole. */
  requireNone(): void {
    const { gapCount, gapBytes, lostFlushes } = this.fields
    const losses = [
      ...(gapCount === 0 ? [] : [`has zeros in ${plural(gapCount, 'gap')} of ${showBytes(gapBytes)}`]),
      ...(lostFlushes === 0 ? [] : ['lacks some flushed writes']),
    ]
    if (losses.length === 0) return
    throw new StoreError(
      'DATA_LOST',
      `the image is written, but ${losses.join(', and ')}: check a copy of its filesystem`,
    )
  }
}
