/**
 * Images of the state that lists go on from: all pages of a list are of one index, whatever is put and deleted between them.
 *
 * Invariants: an open image keeps the store from giving space back, so at most `imagesMax` wait for a next page, each for `idleMs`
 * after its last one and none for longer than `lifeMs` after a list began with it, when the state was still the same; one that is being
 * read is not closed.
 */

import type { Clock, Timer } from '../../ports/clock.ts'
import type { MetaQueries, MetaSnapshot } from './queries.ts'

const imagesMax = 1024
const idleMs = 60_000
const lifeMs = 600_000

/** The state at one index, for one page. */
export interface ListImage {
  readonly queries: MetaQueries
  /** The page was read, or given up. `more`: another one may be asked for. */
  done(more: boolean): void
}

interface Kept {
  readonly index: number
  readonly image: MetaSnapshot
  /** Counts the stores: it ends with its own. */
  readonly store: number
  readers: number
  idle: Timer | undefined
  life: Timer | undefined
  isOver: boolean
}

export class ListImages {
  readonly #open: () => Promise<MetaSnapshot>
  readonly #clock: Pick<Clock, 'after'> | undefined
  /** By index; the one that was read last is the last. */
  readonly #kept = new Map<number, Kept>()
  #store = 0

  /** Without a clock images are kept until there are too many. */
  constructor(open: () => Promise<MetaSnapshot>, clock: Pick<Clock, 'after'> | undefined) {
    this.#open = open
    this.#clock = clock
  }

  /** The state at `index`; undefined when it is not kept, or not any more. Call `done` in any case. */
  kept(index: number): ListImage | undefined {
    const one = this.#kept.get(index)
    return one === undefined ? undefined : this.#read(one)
  }

  /** The state as it is now. */
  async newest(): Promise<ListImage> {
    const store = this.#store
    const image = await this.#open()
    const index = (await image.applied())?.index ?? 0
    return this.#read({ index, image, store, readers: 0, idle: undefined, life: undefined, isOver: false })
  }

  #read(one: Kept): ListImage {
    one.readers++
    one.idle?.cancel()
    return {
      queries: one.image,
      done: (more) => {
        one.readers--
        if (more) this.#keep(one)
        this.#rest(one)
      },
    }
  }

  #keep(one: Kept): void {
    if (one.isOver || one.store !== this.#store) return
    const known = this.#kept.get(one.index)
    // Of two lists that began at the same index one image is enough: it is there as long as the later one may need it.
    const kept = known ?? one
    if (known !== one) {
      kept.life?.cancel()
      kept.life = this.#clock?.after(lifeMs, () => this.#forget(kept))
    }
    this.#kept.delete(kept.index)
    this.#kept.set(kept.index, kept)
    if (kept !== one) this.#rest(kept)
    const [oldest] = this.#kept.values()
    if (oldest !== undefined && this.#kept.size > imagesMax) this.#forget(oldest)
  }

  /** Unless somebody reads it, it waits for the next page, or is closed when none can come. */
  #rest(one: Kept): void {
    if (one.readers > 0) return
    one.idle?.cancel()
    if (this.#kept.get(one.index) === one) one.idle = this.#clock?.after(idleMs, () => this.#forget(one))
    else close(one)
  }

  #forget(one: Kept): void {
    this.#kept.delete(one.index)
    one.isOver = true
    one.idle?.cancel()
    one.life?.cancel()
    if (one.readers === 0) close(one)
  }

  /** The store is about to be closed, or is another one from now on. */
  clear(): void {
    this.#store++
    for (const one of this.#kept.values()) this.#forget(one)
  }
}

function close({ image }: Kept): void {
  // It fails when the store is closed, and the image with it.
  image.close().catch(() => undefined)
}
