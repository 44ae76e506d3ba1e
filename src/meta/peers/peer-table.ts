/**
 * What a meta node has heard of its peers beside Raft's messages: the version their program supports, whether their disk
 * is almost full, where they are reached, and when they were heard last. Never stored.
 *
 * Invariant: bounded; beyond `peersMax` ids the one that was heard of first is forgotten, strangers before members.
 */

import { isAddress } from '../../model/address.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'

const peersMax = 64
const addressesMax = 8
/** A peer that speaks at all speaks at least twice in this time. */
const livelyMs = 2000
/** As far as clocks that are kept may be apart, and what peers say be late. */
const clocksApartMs = 5000

export interface PeerNews {
  /** Highest version of commands and formats that its program supports. */
  readonly versionMax: number
  readonly lowSpace: boolean
  /** Wall time at which it last ran before its start; 0 when it was stopped in order, or there was a leader by then. */
  readonly diedMs: number
}

interface Page {
  news: PeerNews
  heardMs: number | undefined
  /** Its wall clock when our monotonic one was at 0; undefined when it does not tell. */
  epochMs: number | undefined
  /** Where it said that it is reached. */
  addresses: readonly string[]
  /** The address that worked last. */
  worked: string | undefined
}

export class PeerBook {
  readonly #clock: Clock
  readonly #isMember: (id: NodeId) => boolean
  readonly #pages = new Map<NodeId, Page>()

  constructor(clock: Clock, isMember: (id: NodeId) => boolean) {
    this.#clock = clock
    this.#isMember = isMember
  }

  #page(id: NodeId): Page {
    const known = this.#pages.get(id)
    if (known !== undefined) return known
    if (this.#pages.size >= peersMax) {
      const ids = Array.from(this.#pages.keys())
      const forgotten = ids.find((other) => !this.#isMember(other)) ?? ids[0]
      if (forgotten !== undefined) this.#pages.delete(forgotten)
    }
    const news = { versionMax: 0, lowSpace: false, diedMs: 0 }
    const page: Page = { news, heardMs: undefined, epochMs: undefined, addresses: [], worked: undefined }
    this.#pages.set(id, page)
    return page
  }

  newsOf(id: NodeId): PeerNews | undefined {
    return this.#pages.get(id)?.news
  }

  /** `wallMs`: its wall clock, 0 when it does not tell. */
  heard(id: NodeId, news: PeerNews, wallMs = 0): void {
    const page = this.#page(id)
    // Told only until it knows of a leader.
    page.news = { ...news, diedMs: news.diedMs || page.news.diedMs }
    page.heardMs = this.#clock.monotonicMs()
    page.epochMs = wallMs === 0 ? undefined : wallMs - page.heardMs
  }

  /**
   * The wall time that this node goes by: its own, unless that is ahead of what most clocks say. Committed time never goes
   * back: one entry from next year, and nothing would expire and no space be given back for a year.
   */
  wallMs(): number {
    const wallMs = this.#clock.wallMs()
    const nowMs = this.#clock.monotonicMs()
    // Each commit asks, and hardly ever is a clock behind ours by so much.
    if (!this.#isAheadOfAny(wallMs - nowMs)) return wallMs
    const epochs = [wallMs - nowMs]
    for (const { epochMs, heardMs } of this.#pages.values()) {
      if (epochMs !== undefined && nowMs - (heardMs ?? 0) <= livelyMs) epochs.push(epochMs)
    }
    // Of two clocks nobody knows which is right.
    if (epochs.length < 3) return wallMs
    epochs.sort((a, b) => a - b)
    const agreedMs = Math.floor(nowMs + (epochs[(epochs.length - 1) >> 1] as number))
    return wallMs - agreedMs > clocksApartMs ? agreedMs : wallMs
  }

  #isAheadOfAny(ownEpochMs: number): boolean {
    for (const { epochMs } of this.#pages.values()) {
      if (epochMs !== undefined && ownEpochMs - epochMs > clocksApartMs) return true
    }
    return false
  }

  heardVersion(id: NodeId, versionMax: number): void {
    const page = this.#page(id)
    page.news = { ...page.news, versionMax }
  }

  /** False for a peer that used to speak and is silent. */
  lively(id: NodeId): boolean {
    return this.#pages.get(id)?.heardMs === undefined || this.hears(id)
  }

  /** True for a peer that speaks now. */
  hears(id: NodeId): boolean {
    const heardMs = this.#pages.get(id)?.heardMs
    return heardMs !== undefined && this.#clock.monotonicMs() - heardMs <= livelyMs
  }

  learned(id: NodeId, addresses: readonly string[]): void {
    const usable = addresses.filter(isAddress)
    if (usable.length > 0) this.#page(id).addresses = usable.slice(0, addressesMax)
  }

  worked(id: NodeId, address: string): void {
    this.#page(id).worked = address
  }

  /** Where to try `id`, best first: what worked last, what is `known`, what it said itself. */
  ordered(id: NodeId, known: readonly string[]): readonly string[] {
    const page = this.#pages.get(id)
    if (page === undefined) return known
    const worked = page.worked === undefined ? [] : [page.worked]
    return [...new Set([...worked, ...known, ...page.addresses])]
  }
}
