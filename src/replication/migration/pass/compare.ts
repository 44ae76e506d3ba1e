/**
 * Merges the source's listing with that of the bucket, and says what each version needs. It holds one page of each side,
 * however many versions a key has.
 *
 * A version is only ever written behind the bucket's listing, so copies in flight do not show up in it.
 */

import { sequenceBetween } from '../../../core/migration/order.ts'
import { isSameVersion, type SourceEntry } from '../../../core/migration/versions.ts'
import { compareKeys } from '../../../core/s3/client/listing.ts'
import { isVersionId } from '../../../model/objects/attributes.ts'
import type { PassCursor } from '../../../model/replication/migration.ts'
import type { ReplicaVersion } from '../../../model/replication/pairing.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Site } from '../../copy/types.ts'

export interface Missing {
  readonly kind: 'missing'
  readonly entry: SourceEntry
  readonly sequence: number
  /** What the bucket has under this id: other content, or the same at the wrong place. */
  readonly outdated: ReplicaVersion | undefined
}

export interface Present {
  readonly kind: 'present'
  readonly entry: SourceEntry
  readonly copy: ReplicaVersion
}

/** The source did not list it. That alone does not prove that it is gone. */
export interface Unlisted {
  readonly kind: 'unlisted'
  readonly copy: ReplicaVersion
  readonly isSourceEmpty: boolean
  /** The listing is still inside its key, and may show it further down. */
  readonly mayHaveMoved: boolean
}

export type Step = Missing | Present | Unlisted

/** All steps up to the cursor were given. */
interface Mark {
  readonly kind: 'mark'
  readonly cursor: PassCursor
}

export interface Sides {
  /** Keys in byte order, and the newest version of a key first. It starts after the cursor. */
  readonly entries: AsyncIterable<SourceEntry>
  readonly destination: Site
  readonly cursor: PassCursor | undefined
  readonly clock: Pick<Clock, 'wallMs'>
  readonly signal: AbortSignal
}

/** A restart repeats at most about this many comparisons, besides those behind a slow copy. */
const markSteps = 64
/** A cursor inside a key costs a request at a restart, and is void once its version is deleted. */
const markWithinSteps = 1000

class Merge {
  readonly #sides: Sides
  readonly #copies: AsyncGenerator<ReplicaVersion, void, void>
  #head: ReplicaVersion | undefined
  #key: string | undefined
  /** The sequence of the key's last listed version. */
  #newer: number | undefined
  /** Versions of this key were passed over, so a later entry may still find one. */
  #hasSkipped = false
  #steps = 0

  constructor(sides: Sides) {
    const { destination, cursor, signal } = sides
    const from = { after: cursor?.key, afterSequence: cursor?.within?.sequence }
    this.#sides = sides
    this.#copies = destination.store.replica.versions(destination.bucket, { ...from, signal })
    this.#key = cursor?.key
    this.#newer = cursor?.within?.sequence
    this.#hasSkipped = cursor?.within !== undefined
  }

  async *steps(): AsyncGenerator<Step | Mark, void, void> {
    await this.#advance()
    for await (const entry of this.#sides.entries) {
      if (entry.key !== this.#key) yield* this.#enter(entry.key)
      const { key, remote } = entry
      const head = this.#head
      let sequence: number
      if (head?.key === key && isSameVersion(entry, head)) {
        yield { kind: 'present', entry, copy: head }
        sequence = head.sequence
        await this.#advance()
      } else sequence = yield* this.#place(entry)
      this.#newer = sequence
      if (++this.#steps < markWithinSteps || remote.versionId !== entry.versionId) continue
      yield this.#mark({ key, within: { versionId: entry.versionId, sequence } })
    }
    while (this.#head !== undefined) yield await this.#skip()
  }

  #mark(cursor: PassCursor): Mark {
    this.#steps = 0
    return { kind: 'mark', cursor }
  }

  async #advance(): Promise<void> {
    this.#head = (await this.#copies.next()).value ?? undefined
  }

  async #skip(mayHaveMoved = false): Promise<Unlisted> {
    const copy = this.#head as ReplicaVersion
    this.#hasSkipped = true
    await this.#advance()
    return { kind: 'unlisted', copy, isSourceEmpty: this.#key === undefined, mayHaveMoved }
  }

  /** Passes over what the bucket has before `key`. */
  async *#enter(key: string): AsyncGenerator<Step | Mark, void, void> {
    const before = this.#key
    this.#key = key
    while (this.#head !== undefined && compareKeys(this.#head.key, key) < 0) yield await this.#skip()
    if (before !== undefined && this.#steps >= markSteps) yield this.#mark({ key: before })
    this.#newer = undefined
    this.#hasSkipped = false
  }

  /** The sequence of the bucket's next version, if that belongs to the current key. */
  get #older(): number {
    return this.#head !== undefined && this.#head.key === this.#key ? this.#head.sequence : 0
  }

  async #lookUp({ key, versionId }: SourceEntry): Promise<ReplicaVersion | undefined> {
    const { destination, signal } = this.#sides
    if (this.#head?.key === key && this.#head.versionId === versionId) return this.#head
    if ((this.#older === 0 && !this.#hasSkipped) || !isVersionId(versionId)) return undefined
    return destination.store.replica.version(destination.bucket, { key, versionId }, { signal })
  }

  /** For an entry that is not the bucket's next version. Returns the sequence that it has, or gets. */
  async *#place(entry: SourceEntry): AsyncGenerator<Step, number, void> {
    const found = await this.#lookUp(entry)
    if (found !== undefined && found.sequence <= this.#older && isSameVersion(entry, found)) {
      while (this.#older > found.sequence) yield await this.#skip(true)
      if (this.#older === found.sequence) await this.#advance()
      yield { kind: 'present', entry, copy: found }
      return found.sequence
    }
    if (found !== undefined && found === this.#head) await this.#advance()
    for (;;) {
      const older = this.#older
      const sequence = sequenceBetween({ newer: this.#newer, older }, this.#sides.clock.wallMs())
      if (sequence !== undefined || older === 0) {
        yield { kind: 'missing', entry, sequence: sequence ?? 0, outdated: found }
        return sequence ?? 0
      }
      // The source still lists the skipped version. It is then found above its place, and copied again.
      this.#newer = older
      yield await this.#skip(true)
    }
  }
}

export function compareListings(sides: Sides): AsyncGenerator<Step | Mark, void, void> {
  return new Merge(sides).steps()
}
