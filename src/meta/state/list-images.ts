/**
 * Caches state snapshots for paginated lists, so that all pages of a list come from the same index.
 *
 * An open snapshot stops the store from reclaiming space. So at most `imagesMax` are kept, each until `idleMs` after
 * its last page or `lifeMs` after the last list that began at its index. A snapshot is never closed while it is read.
 */

import type { Clock, Timer } from '../../ports/clock.ts'
import type { MetaQueries, MetaSnapshot } from './queries.ts'

const imagesMax = 1024
/** Each generation of images keeps its own write buffers in memory. */
const generationsMax = 4
const idleMs = 60_000
const lifeMs = 600_000

/** The state at one index, for one page. */
export interface ListImage {
  readonly queries: MetaQueries
  /** Releases the image. `more`: another page may be requested. */
  done(more: boolean): void
}

interface Kept {
  readonly index: number
  readonly image: MetaSnapshot
  /** Generation of the store. The image is valid only for that store. */
  readonly store: number
  readers: number
  idle: Timer | undefined
  life: Timer | undefined
  isOver: boolean
}

export class ListImages {
  readonly #open: () => Promise<MetaSnapshot>
  readonly #clock: Pick<Clock, 'after'> | undefined
  /** By index, least recently used first. */
  readonly #kept = new Map<number, Kept>()
  #store = 0

  /** Without a clock images are kept until there are too many. */
  constructor(open: () => Promise<MetaSnapshot>, clock: Pick<Clock, 'after'> | undefined) {
    this.#open = open
    this.#clock = clock
  }

  /** The cached state at `index`, if any. Always call `done` on it. */
  kept(index: number): ListImage | undefined {
    const one = this.#kept.get(index)
    return one === undefined ? undefined : this.#read(one)
  }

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
        this.#release(one)
      },
    }
  }

  #keep(one: Kept): void {
    if (one.isOver || one.store !== this.#store) return
    const known = this.#kept.get(one.index)
    // Lists that began at the same index share one image. The later list restarts its lifetime.
    const kept = known ?? one
    if (known !== one) {
      kept.life?.cancel()
      kept.life = this.#clock?.after(lifeMs, () => this.#forget(kept))
    }
    this.#kept.delete(kept.index)
    this.#kept.set(kept.index, kept)
    if (kept !== one) this.#release(kept)
    const [oldest] = this.#kept.values()
    if (oldest !== undefined && this.#kept.size > imagesMax) this.#forget(oldest)
    if (known === undefined) this.#limitGenerations()
  }

  /** Keeps the generations that were read last. */
  #limitGenerations(): void {
    const generations = new Set<number | undefined>()
    for (const one of [...this.#kept.values()].reverse()) {
      if (generations.size < generationsMax) generations.add(one.image.generation)
      else if (!generations.has(one.image.generation)) this.#forget(one)
    }
  }

  /** Once an image has no readers, starts its idle timer, or closes it if it is not cached. */
  #release(one: Kept): void {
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

  /** Call before the store is closed or replaced. */
  clear(): void {
    this.#store++
    for (const one of this.#kept.values()) this.#forget(one)
  }
}

function close({ image }: Kept): void {
  // Fails only if the store, and so the image, is already closed.
  image.close().catch(() => undefined)
}
