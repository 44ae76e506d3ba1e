/**
 * The oracle of undo. It remembers the ordinary listings of one bucket, and demands that each one from the reported
 * horizon on lists, reads and reverts as it was. The ageing test uses it too.
 *
 * Only lifecycle rules may change the bucket during a call. A violation is a plain Error, and an outage a StoreError.
 */

import { crc32c } from '../../base/crc32c.ts'
import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import type { RewindPoint } from '../../sdk/rewind/types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { judgeResult } from '../claims/result.ts'
import { versionsIn } from '../migration/oracle.ts'

/** Only keys with this prefix may have a lifecycle rule. */
export const expiringPrefix = 'tmp/'
/** A leap of the clocks can end a session while the outcome of its call is unknown. */
export const outageCodes: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'NO_QUORUM',
  'TIMEOUT',
  'SHUTTING_DOWN',
  'SESSION_EXPIRED',
]
const momentsMax = 200

/** The content type of each key. */
type Listing = Map<string, string>

export interface Moment {
  readonly atMs: number
  readonly listing: Listing
}

/** Every put must use it, so that a listing names the bytes. */
export function contentTypeOf(bytes: Uint8Array): string {
  return `bytes/${bytes.length}-${crc32c(bytes)}`
}

function difference(found: Listing, wanted: Listing): string | undefined {
  const key = [...found.keys(), ...wanted.keys()].find((one) => found.get(one) !== wanted.get(one))
  return key && `${key} is ${found.get(key) ?? 'absent'}, not ${wanted.get(key) ?? 'absent'}`
}

async function listingOf(store: Store, bucket: string): Promise<Listing> {
  const listing: Listing = new Map()
  for await (const { key, contentType } of store.list(bucket)) listing.set(key, contentType)
  return listing
}

/** What the bytes of each object are, whatever the listing says. */
export async function contentsOf(store: Store, bucket: string): Promise<Listing> {
  const contents: Listing = new Map()
  for (const key of (await listingOf(store, bucket)).keys()) {
    try {
      contents.set(key, contentTypeOf(await (await store.get(bucket, key)).bytes()))
    } catch (error) {
      if (!key.startsWith(expiringPrefix) || !isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    }
  }
  return contents
}

interface Reverted {
  /** The keys that it could not return, with the reason. */
  readonly left: Map<string, string>
  /** The command would exit with 0. */
  readonly isComplete: boolean
}

export async function revertTo(store: Store, point: RewindPoint): Promise<Reverted> {
  const left = new Map<string, string>()
  let isComplete = true
  let after: string | undefined
  do {
    // Short pages end among the versions of a key.
    const { outcomes, next, ...step } = await store.rewind.step(point, { deleteNewer: true, after, limit: 7 })
    for (const { key, action, code } of outcomes)
      if (action !== 'restore' && action !== 'delete') left.set(key, code ?? action)
    isComplete &&= step.isComplete
    after = next
  } while (after !== undefined)
  return { left, isComplete }
}

/** Runs a comparison. It may repeat one that has failed with DATA_LOST. */
export type Comparing = <T>(compare: () => Promise<T>) => Promise<T>

export class Past {
  readonly bucket: string
  comparing: Comparing = (compare) => compare()
  /** Oldest first. */
  readonly moments: Moment[] = []

  constructor(bucket: string) {
    this.bucket = bucket
  }

  /** Remembers the present, unless the bucket changes meanwhile. Later changes have later dates. */
  async note(store: Store): Promise<void> {
    const listing = await listingOf(store, this.bucket)
    const nowMs = async (): Promise<number> => (await store.admin.undo.get(this.bucket)).timeMs
    const atMs = await nowMs()
    for (let laterMs = atMs; laterMs <= atMs;) laterMs = await nowMs()
    if (difference(await listingOf(store, this.bucket), listing) !== undefined) return
    if (this.moments.push({ atMs, listing }) > momentsMax) this.moments.shift()
  }

  /** The key must be absent at every time. */
  erased(key: string): void {
    for (const { listing } of this.moments) listing.delete(key)
  }

  async horizonMs(store: Store): Promise<number> {
    const { buckets } = await store.admin.undo.get(this.bucket)
    return buckets[0]?.horizonMs ?? Number.POSITIVE_INFINITY
  }

  async reachable(store: Store): Promise<Moment[]> {
    const horizonMs = await this.horizonMs(store)
    return this.moments.filter(({ atMs }) => atMs >= horizonMs)
  }

  /** Resolves to false if that proved nothing. */
  async read(store: Store, moment: Moment): Promise<boolean> {
    const { bucket } = this
    const versions = async (): Promise<string> =>
      JSON.stringify((await versionsIn(store, bucket)).map(({ key, versionId }) => [key, versionId]))
    const before = await versions()
    const problem = await this.#problemOf(store, moment, async () => {
      const found: Listing = new Map()
      const point = await store.rewind.begin(bucket, { at: moment.atMs, readOnly: true })
      for await (const entry of store.rewind.list(point)) {
        if (entry.kind !== 'object' || found.has(entry.key)) return `it lists ${JSON.stringify(entry)}`
        const bytes = await (await store.get(bucket, entry.key, { versionId: entry.versionId })).bytes()
        if (contentTypeOf(bytes) !== entry.contentType) return `${entry.key} has wrong bytes`
        found.set(entry.key, entry.contentType)
      }
      return difference(found, moment.listing)
    })
    // A version that expires after the listing gets another id. It may be a noncurrent one.
    if (problem && (await versions()) !== before) return false
    return this.#judge('a read', moment, problem)
  }

  /** Resolves to false if that proved nothing. `into`: the new name of a removed bucket. */
  async revert(store: Store, moment: Moment, into?: string): Promise<boolean> {
    const problem = await this.#problemOf(store, moment, async () => {
      const { left, isComplete } = await revertTo(
        store,
        await store.rewind.begin(this.bucket, { at: moment.atMs, into }),
      )
      const failure = [...left].find(([key]) => !key.startsWith(expiringPrefix))
      if (failure?.[1] === 'DATA_LOST') throw new StoreError('DATA_LOST', `${failure[0]} was not restored`)
      if (failure !== undefined) return failure.join(' is ')
      const found = await contentsOf(store, into ?? this.bucket)
      const wanted = [...moment.listing].filter(([key]) => found.has(key) || !key.startsWith(expiringPrefix))
      const wrong = difference(found, new Map(wanted))
      // The horizon excuses a loss, but not a report of success.
      if (isComplete)
        await judgeResult({ command: `a revert of ${this.bucket}`, failure, difference: async () => wrong })
      return wrong
    })
    return this.#judge('a revert', moment, problem)
  }

  /** False if the horizon has passed the moment, which excuses a problem. */
  async #problemOf(
    store: Store,
    { atMs }: Moment,
    compare: () => Promise<string | undefined>,
  ): Promise<string | false | undefined> {
    const problem = await this.comparing(compare).catch((error: unknown) => {
      if (!isStoreError(error) || outageCodes.includes(error.code) || error.code === 'INTERNAL') throw error
      return `${error.code} ${error.message}`
    })
    return problem && atMs >= (await this.horizonMs(store)) && problem
  }

  #judge(what: string, { atMs }: Moment, problem: string | false | undefined): boolean {
    if (problem) throw new Error(`${what} of ${this.bucket} at ${atMs}, which undo claims to reach: ${problem}`)
    return problem === undefined
  }
}
