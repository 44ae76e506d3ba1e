/**
 * In-memory facts about peers, outside Raft: supported version, low space, addresses and last contact. Holds at most
 * `peersMax` peers and evicts the oldest, non-members first.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import type { ReportedLocation } from '../../model/disks/machine.ts'
import { isAddress } from '../../model/address.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LogFault } from '../../model/members/log-faults.ts'

const peersMax = 64
const addressesMax = 8
/** A live peer sends at least two frames in this time. */
const livelyMs = 2000

export interface PeerInfo {
  readonly location?: ReportedLocation
  /** Highest cluster version that the peer supports. */
  readonly versionMax: number
  readonly lowSpace: boolean
  readonly logFault?: LogFault | undefined
  /** Wall time at which its previous process last ran; 0 after a clean shutdown or once a leader has settled. */
  readonly diedMs: number
  /** The last committed entry on its disk. */
  readonly storedIndex?: number | undefined
  readonly installing?: boolean
}

interface PeerEntry {
  news: PeerInfo
  heardMs: number | undefined
  /** The peer's wall time at our monotonic time 0; undefined if it does not report its clock. */
  epochMs: number | undefined
  /** The addresses that the peer advertised. */
  addresses: readonly string[]
  /** The address that worked last. */
  worked: string | undefined
}

export class PeerTable {
  readonly #clock: Clock
  readonly #isMember: (id: NodeId) => boolean
  readonly #entries = new Map<NodeId, PeerEntry>()

  constructor(clock: Clock, isMember: (id: NodeId) => boolean) {
    this.#clock = clock
    this.#isMember = isMember
  }

  #entry(id: NodeId): PeerEntry {
    const known = this.#entries.get(id)
    if (known !== undefined) return known
    if (this.#entries.size >= peersMax) {
      const ids = Array.from(this.#entries.keys())
      const forgotten = ids.find((other) => !this.#isMember(other)) ?? ids[0]
      if (forgotten !== undefined) this.#entries.delete(forgotten)
    }
    const news = { versionMax: 0, lowSpace: false, diedMs: 0 }
    const entry: PeerEntry = { news, heardMs: undefined, epochMs: undefined, addresses: [], worked: undefined }
    this.#entries.set(id, entry)
    return entry
  }

  infoOf(id: NodeId): PeerInfo | undefined {
    return this.#entries.get(id)?.news
  }

  /** `wallMs`: the peer's wall clock, or 0 if not reported. */
  heard(id: NodeId, news: PeerInfo, wallMs = 0): void {
    const entry = this.#entry(id)
    // The peer reports `diedMs` only until a leader has settled, so keep the old value.
    const diedMs = news.diedMs || entry.news.diedMs
    entry.news = diedMs === news.diedMs ? news : { ...news, diedMs }
    entry.heardMs = this.#clock.monotonicMs()
    entry.epochMs = wallMs === 0 ? undefined : wallMs - entry.heardMs
  }

  /** What the peer's wall clock shows now. Undefined unless it was heard from recently. */
  wallMsOf(id: NodeId): number | undefined {
    const epochMs = this.#entries.get(id)?.epochMs
    return epochMs !== undefined && this.lively(id) ? epochMs + this.#clock.monotonicMs() : undefined
  }

  heardVersion(id: NodeId, versionMax: number): void {
    const entry = this.#entry(id)
    entry.news = { ...entry.news, versionMax }
  }

  /** False for a peer that was heard from before but has gone silent. */
  lively(id: NodeId): boolean {
    return this.#entries.get(id)?.heardMs === undefined || this.hears(id, allowanceMs(this.#clock))
  }

  /** True if the peer was heard from recently. */
  hears(id: NodeId, extraMs = 0): boolean {
    const heardMs = this.#entries.get(id)?.heardMs
    return heardMs !== undefined && this.#clock.monotonicMs() - heardMs <= livelyMs + extraMs
  }

  learned(id: NodeId, addresses: readonly string[]): void {
    const usable = addresses.filter(isAddress)
    if (usable.length > 0) this.#entry(id).addresses = usable.slice(0, addressesMax)
  }

  worked(id: NodeId, address: string): void {
    this.#entry(id).worked = address
  }

  /** Addresses to try, best first: the last that worked, the `known` ones, then the advertised ones. */
  ordered(id: NodeId, known: readonly string[]): readonly string[] {
    const entry = this.#entries.get(id)
    if (entry === undefined) return known
    const worked = entry.worked === undefined ? [] : [entry.worked]
    return [...new Set([...worked, ...known, ...entry.addresses])]
  }
}
