/** Runs the listing and the reads of a restore with the rule's key, and stores nothing. */

import type { SourceEntry } from '../../core/migration/versions.ts'
import { compareKeys } from '../../core/s3/client/listing.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { isStoreError } from '../../model/errors.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import { migrationLimits } from '../../model/replication/migration.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { SourceObject } from '../../sdk/api/replication/replica-types.ts'
import type { Difference } from '../admin/verify.ts'
import type { Site } from '../copy/types.ts'
import { KeyQueue } from '../flow/key-queue.ts'
import { findRestore } from '../migration/admin/restore.ts'
import { attempt } from '../migration/pass/attempts.ts'
import { type Pool, withPool } from '../migration/pass/pool.ts'
import { Source, SourceError, type SourceParts } from '../migration/source.ts'
import { isCopyOf } from './compare.ts'
import type { Destination } from './destination.ts'
import { currentVersions } from './synchronize.ts'
import { type Extent, readForTrial, Sample } from './trial-read.ts'

/** Each batch costs another listing. */
const unlistedMax = 10_000
const repair = 'add --repair to send it again'
const contradicted = `the store lists another current version than it serves: ${repair}`
const hidden =
  'the store does not list it as the current version, as when MinIO has any version of an object with the name of its folder: rename it, or see "holdfast help off-site/hidden-keys"'

export interface Trial {
  readonly site: Site
  readonly destination: Destination
  /** Reads all bytes. */
  readonly deep: boolean
  readonly signal: AbortSignal
  /** `isRepairable`: sending the object again may help. */
  readonly onDifference: (difference: Difference, isRepairable: boolean) => Promise<void> | void
}

function isOf(entry: SourceEntry, { versionId, modifiedMs, s3Etag }: ReplicaVersion): boolean {
  return entry.versionId === versionId && entry.modifiedMs === modifiedMs && entry.s3Etag === s3Etag
}

/** Tells one write of a key from another. */
function stampOf({ versionId, etag, modifiedMs }: ObjectHead): string {
  return `${versionId}/${etag}/${modifiedMs}`
}

class TrialRun {
  readonly #trial: Trial
  readonly #pool: Pool
  readonly #parts: SourceParts
  readonly #source: Source
  readonly #lookups = new KeyQueue(undefined, migrationLimits.concurrencyDefault)
  /** By key, the copies that exist although the listing lacked them. They may have arrived after it. */
  readonly #unlisted = new Map<string, { readonly version: ReplicaVersion; readonly head: ObjectHead }>()

  constructor(trial: Trial, pool: Pool, parts: SourceParts) {
    this.#trial = trial
    this.#pool = pool
    this.#parts = parts
    this.#source = new Source(parts)
  }

  async run(): Promise<void> {
    const { site, destination, deep } = this.#trial
    const originals = currentVersions(site, { prefix: destination.within, signal: this.#pool.signal })
    const sample = new Sample()
    let next = await originals.next()
    for await (const entry of this.#source.entries()) {
      let isCurrent = false
      for (; !next.done && compareKeys(next.value.key, entry.key) <= 0; next = await originals.next()) {
        isCurrent = next.value.key === entry.key
        if (!isCurrent || !isOf(entry, next.value)) await this.#noteUnlisted(next.value)
      }
      if (entry.isContradicted) {
        await this.#trial.onDifference(
          { kind: 'unrestorable', key: entry.key, versionId: entry.versionId, reason: contradicted },
          true,
        )
      }
      if (entry.isDeleteMarker) continue
      const extent = deep ? 'all' : sample.extentOf(entry)
      await this.#pool.add(() => this.#read(entry, extent, isCurrent))
    }
    for (; !next.done; next = await originals.next()) await this.#noteUnlisted(next.value)
    await this.#confirmUnlisted()
  }

  async #originalOf(entry: SourceEntry): Promise<SourceObject | undefined> {
    const { store, bucket } = this.#trial.site
    const object = await store.replica.current(bucket, entry.key, { signal: this.#pool.signal })
    return object && isOf(entry, object.attributes.version) ? object : undefined
  }

  async #read(entry: SourceEntry, extent: Extent, isCurrent: boolean): Promise<void> {
    const { destination, onDifference } = this.#trial
    const { env } = destination
    const { key, versionId, remote } = entry
    const parts = { env, crypto: env.crypto, source: this.#source, signal: this.#pool.signal }
    const original = isCurrent ? await this.#originalOf(entry) : undefined
    const work = (): Promise<string | undefined> => readForTrial(parts, entry, extent, original)
    let read = await attempt(parts, entry, work)
    // A copy whose original is still current has no reason to change.
    if (read.kind === 'changed' && original && (await this.#originalOf(entry)))
      read = await attempt(parts, undefined, work)
    if (read.kind === 'failed') {
      const advice = isCurrent
        ? repair
        : `a restore needs --skip-parked until the store's version ${remote.versionId ?? nullVersionId} is readable or deleted`
      await onDifference({ kind: 'unrestorable', key, versionId, reason: `${read.reason}; ${advice}` }, isCurrent)
    } else if (read.kind === 'done' && read.value !== undefined && (await this.#originalOf(entry)) !== undefined) {
      await onDifference({ kind: 'content', key, versionId, reason: `${read.value}: ${repair}` }, true)
    }
  }

  /** The comparison by key reports a copy that is missing, outdated or refused. */
  async #copyOf(version: ReplicaVersion): Promise<ObjectHead | undefined> {
    const { destination } = this.#trial
    const head = await destination.head(version.key, this.#pool).catch((error: unknown) => {
      if (!isStoreError(error)) throw error
      return destination.check(this.#pool).then(() => undefined)
    })
    return head && isCopyOf(version, head, destination) ? head : undefined
  }

  async #noteUnlisted(version: ReplicaVersion): Promise<void> {
    if (this.#unlisted.size >= unlistedMax) await this.#confirmUnlisted()
    await this.#lookups.add(version.key, async () => {
      const head = await this.#copyOf(version)
      if (head !== undefined) this.#unlisted.set(version.key, { version, head })
    })
  }

  /** A listing of the key alone may show what that of the whole copy hides. */
  async #confirmUnlisted(): Promise<void> {
    await this.#lookups.drain()
    const unlisted = this.#unlisted
    if (unlisted.size === 0) return
    let last: string | undefined
    for await (const { key, isDeleteMarker, remote } of new Source({
      ...this.#parts,
      isOffSiteCopy: false,
    }).entries()) {
      const id = unlisted.get(key)?.head.versionId
      if (key !== last && !isDeleteMarker && (!id || !remote.versionId || id === remote.versionId)) unlisted.delete(key)
      if (unlisted.size === 0) return
      last = key
    }
    for (const [key, { version, head }] of unlisted) {
      const now = await this.#copyOf(version)
      if (now === undefined || stampOf(now) !== stampOf(head)) continue
      await this.#trial.onDifference({ kind: 'unrestorable', key, versionId: version.versionId, reason: hidden }, false)
    }
    unlisted.clear()
  }
}

export async function tryRestore(trial: Trial): Promise<void> {
  const { destination, signal, onDifference } = trial
  try {
    await withPool(destination.env.clock, { size: migrationLimits.concurrencyDefault, signal }, async (pool) => {
      const parts = { reader: destination.rootedReader, bucket: destination.spec.bucket, signal: pool.signal }
      const restore = await findRestore((one) => new Source({ ...parts, restore: one }), true)
      await new TrialRun(trial, pool, { ...parts, restore, isDeclaredCopy: true, hasDirectoryOrder: true }).run()
    })
  } catch (error) {
    if (!(error instanceof SourceError) || error.retryable) throw error
    const reason = `the copy cannot be listed: ${error.message}`
    await onDifference({ kind: 'unrestorable', key: destination.within, versionId: nullVersionId, reason }, false)
  }
}
