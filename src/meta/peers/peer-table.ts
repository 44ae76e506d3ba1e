/**
 * In-memory facts about peers, outside Raft: supported version, low space, addresses and last contact. Holds at most
 * `peersMax` peers and evicts the oldest, non-members first.
 */

import { isAddress } from '../../model/address.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'

const peersMax = 64
const addressesMax = 8
/** A live peer sends at least two frames in this time. */
const livelyMs = 2000
/** Tolerance for clock skew and message delay. */
const clocksApartMs = 5000

export interface PeerNews {
  /** Highest cluster version that the peer supports. */
  readonly versionMax: number
  readonly lowSpace: boolean
  /** Wall time at which its previous process last ran; 0 after a clean shutdown or once a leader has settled. */
  readonly diedMs: number
}

interface Page {
  news: PeerNews
  heardMs: number | undefined
  /** The peer's wall time at our monotonic time 0; undefined if it does not report its clock. */
  epochMs: number | undefined
  /** The addresses that the peer advertised. */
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

  /** `wallMs`: the peer's wall clock, or 0 if not reported. */
  heard(id: NodeId, news: PeerNews, wallMs = 0): void {
    const page = this.#page(id)
    // The peer reports `diedMs` only until a leader has settled, so keep the old value.
    page.news = { ...news, diedMs: news.diedMs || page.news.diedMs }
    page.heardMs = this.#clock.monotonicMs()
    page.epochMs = wallMs === 0 ? undefined : wallMs - page.heardMs
  }

  /**
   * The local wall time, or the median of all clocks if the local one is far ahead. Committed time never decreases, so
   * one entry stamped next year would disrupt expiry and space reclamation long afterwards.
   */
  wallMs(): number {
    const wallMs = this.#clock.wallMs()
    const nowMs = this.#clock.monotonicMs()
    // Fast path: every commit calls this, and clocks are rarely that far apart.
    if (!this.#isAheadOfAny(wallMs - nowMs)) return wallMs
    const epochs = [wallMs - nowMs]
    for (const { epochMs, heardMs } of this.#pages.values()) {
      if (epochMs !== undefined && nowMs - (heardMs ?? 0) <= livelyMs) epochs.push(epochMs)
    }
    // Two clocks cannot outvote each other.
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

  /** False for a peer that was heard from before but has gone silent. */
  lively(id: NodeId): boolean {
    return this.#pages.get(id)?.heardMs === undefined || this.hears(id)
  }

  /** True if the peer was heard from recently. */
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

  /** Addresses to try, best first: the last that worked, the `known` ones, then the advertised ones. */
  ordered(id: NodeId, known: readonly string[]): readonly string[] {
    const page = this.#pages.get(id)
    if (page === undefined) return known
    const worked = page.worked === undefined ? [] : [page.worked]
    return [...new Set([...worked, ...known, ...page.addresses])]
  }
}
