/**
 * Knows what each key of a bucket may hold, and checks reads and listings against it. Pure.
 *
 * A key has a sequence of states that it may still go through: the last known one, the result of a request without an
 * answer, and the result of a lifecycle rule. A read may move it forward, but never back. Requests on one key must not
 * overlap in time.
 */

/** The ETags of a key's versions, newest first, with `deleteMarker` for a marker. Empty if the key does not exist. */
export type Versions = readonly string[]
export const deleteMarker = 'marker'

/** A request without an answer may take effect for this long. */
export const lateMs = 120_000
/** A run with more findings has failed anyway. */
const findingsMax = 100

export interface Interval {
  readonly startMs: number
  readonly endMs: number
}

/** What a lifecycle rule must leave of a key, and the earliest time at which it may do so. */
export interface Expiry {
  readonly versions: Versions
  readonly notBeforeMs: number
}

interface Entry {
  versions: Versions
  unanswered?:
    | { readonly versions: Versions; readonly untilMs: number; readonly expiry: Expiry | undefined }
    | undefined
  expiry?: Expiry | undefined
}

function isSame(one: Versions, other: Versions): boolean {
  return one.join() === other.join()
}

function hasExpired(expiry: Expiry | undefined, found: Versions, { endMs }: Interval): boolean {
  return expiry !== undefined && endMs >= expiry.notBeforeMs && isSame(expiry.versions, found)
}

export class ObjectModel {
  readonly findings: string[] = []
  /** The expiries that a read has confirmed. */
  expired = 0
  /** A key without an entry must not exist. */
  readonly #entries = new Map<string, Entry>()

  /** The keys that a lifecycle rule has yet to change. */
  get expiring(): string[] {
    return [...this.#entries].filter(([, { expiry }]) => expiry !== undefined).map(([key]) => key)
  }

  /** Undefined while an unanswered request or a lifecycle rule may change the key. It takes no request then. */
  settled(key: string): Versions | undefined {
    const { versions = [], unanswered, expiry } = this.#entries.get(key) ?? {}
    return unanswered === undefined && expiry === undefined ? versions : undefined
  }

  /** Call it before a request that leaves `versions` is sent, and `acknowledged` after a successful reply. */
  change(key: string, versions: Versions, nowMs: number, expiry?: Expiry): { acknowledged(): void } {
    const before = this.settled(key)
    if (before === undefined) throw new Error(`${key} is not settled`)
    this.#set(key, { versions: before, unanswered: { versions, untilMs: nowMs + lateMs, expiry } })
    return { acknowledged: () => this.#set(key, { versions, expiry }) }
  }

  observe(key: string, found: Versions, read: Interval): void {
    const { versions = [], unanswered, expiry } = this.#entries.get(key) ?? {}
    if (isSame(versions, found)) {
      if (unanswered !== undefined && read.startMs > unanswered.untilMs) this.#set(key, { versions })
      return
    }
    if (unanswered !== undefined && isSame(unanswered.versions, found))
      return this.#set(key, { versions: found, expiry: unanswered.expiry })
    if (hasExpired(expiry ?? unanswered?.expiry, found, read)) this.expired++
    else if (this.findings.length < findingsMax) {
      const allowed = [versions, ...(unanswered ? [unanswered.versions] : [])].map((one) => `[${one.join()}]`)
      const time = new Date(read.endMs).toISOString()
      this.findings.push(`${key} holds [${found.join()}] instead of ${allowed.join(' or ')} at ${time}`)
    }
    this.#set(key, { versions: found })
  }

  /** `listing` has all keys that start with `prefix`. */
  observeAll(prefix: string, listing: ReadonlyMap<string, Versions>, read: Interval): void {
    const known = [...this.#entries.keys()].filter((key) => key.startsWith(prefix))
    for (const key of new Set([...known, ...listing.keys()])) this.observe(key, listing.get(key) ?? [], read)
  }

  #set(key: string, entry: Entry): void {
    if (entry.versions.length === 0 && entry.unanswered === undefined) this.#entries.delete(key)
    else this.#entries.set(key, entry)
  }
}
