/** What the job of a migration stores: the operator's settings and the replicator's state (docs/design/migration.md). */

import type { ErrorCode } from '../errors.ts'
import type { S3Endpoint } from './s3-address.ts'

/**
 * How an off-site copy is restored: with all its `versions`, or only its `current` objects if the key may not read versions.
 * With `no`, the source is an ordinary bucket whatever it holds.
 */
export type Restore = 'versions' | 'current' | 'no'

export interface MigrationSource extends S3Endpoint {
  readonly bucket: string
  /** Only the keys with this prefix move, and they lose it. */
  readonly prefix?: string | undefined
  /** Undefined: it is an ordinary bucket, unless a pass finds a copy in it. */
  readonly restore?: Restore | undefined
  /** The operator has said that it is an off-site copy. Otherwise the objects that no rule wrote keep their locks. */
  readonly isDeclaredCopy?: boolean | undefined
}

export interface MigrationRequest {
  /** Rises with each request. Only a pass that began after the request answers it. */
  readonly number: number
  readonly kind: 'pass' | 'finish'
  /** With `finish`: the operator gives up the parked versions. */
  readonly skipParked?: boolean | undefined
  /** With `finish`: the source may count more than it lists. */
  readonly ignoreCount?: boolean | undefined
}

export interface MigrationSpec {
  readonly pairId: string
  readonly source: MigrationSource
  /** The versions that are copied at once. */
  readonly concurrency: number
  /** The pause between two passes. */
  readonly intervalMs: number
  readonly request: MigrationRequest
  /** The bucket had a change feed before its pairing switched one on. */
  readonly hadFeed: boolean
  /** It was started with `--all`, so the operator expects every bucket of the source to move. */
  readonly isOfAll?: boolean | undefined
  /** Set once both sides were proven equal. The job is then paused, and `finish` only has to release the bucket. */
  readonly proof?: EndedPass | undefined
}

/** What a pass has seen and done. */
export interface Tally {
  /** Versions and delete markers that the source listed. */
  readonly versions: number
  readonly markers: number
  readonly keys: number
  /** Versions that the source's listing left out, and that another request showed. */
  readonly recovered: number
  readonly bytes: number
  readonly copied: number
  readonly copiedBytes: number
  /** Copied versions whose ETag is no MD5, and which were checked by a second read instead. */
  readonly reread: number
  readonly removed: number
  /** Versions whose tags or lock changed here. */
  readonly updated: number
  /** Versions with a retention or a legal hold. Only a proof counts them. */
  readonly locked: number
  /** Versions that changed at the source between its listing and their read. */
  readonly unsettled: number
  readonly parked: number
}

/** A place in the listings of both sides. Everything up to it is durable or parked. */
export interface PassCursor {
  readonly key: string
  /** Only inside a key with very many versions: the last one that is done, and its sequence here. */
  readonly within?: { readonly versionId: string; readonly sequence: number } | undefined
}

export interface Pass {
  readonly number: number
  /** `copy` compares the listings. `proof` also reads each version's attributes, and applies its tags and lock. */
  readonly kind: 'copy' | 'proof'
  /** The request that was current when the pass began. */
  readonly request: number
  /** The proofs that this request has had before. */
  readonly proofs: number
  readonly startedMs: number
  readonly cursor?: PassCursor | undefined
  /** Up to the cursor. */
  readonly tally: Tally
}

/** The source's own count against its listings. */
export interface CountCheck {
  /** `versions` are without delete markers. */
  readonly unit: 'keys' | 'versions'
  readonly counted: number
  readonly listed: number
  /** `outdated`: it is higher, but it lags, or the source changed during the listing. Only `higher` fails a command. */
  readonly verdict: 'equal' | 'lower' | 'outdated' | 'higher'
}

/** What is known about keys that the source has but does not list. */
export interface Evidence {
  readonly canHideKeys: boolean
  /** It has objects with keys below them, which MinIO lists only in part. Absent in a pass of release 0.6. */
  readonly hasCoveredKeys?: boolean | undefined
  /** Null if the source offers none. */
  readonly count: CountCheck | null
  readonly warnings: readonly string[]
}

export function countsMore(evidence: Evidence | null | undefined): boolean {
  return evidence?.count?.verdict === 'higher'
}

export interface EndedPass extends Omit<Pass, 'cursor'> {
  readonly endedMs: number
  /** Only a pass that has cross-checked the listing has it. */
  readonly evidence?: Evidence | undefined
}

export interface Amount {
  readonly versions: number
  readonly bytes: number
}

/** What a pass may find out about its source. Each changes how the listing is read. */
export interface SourceTraits {
  /** It is an off-site copy of a Holdfast bucket, whose metadata carries times and version ids. */
  readonly isOffSiteCopy?: boolean | undefined
  /** It lists in the order of its directories, and may then leave versions out. */
  readonly hasDirectoryOrder?: boolean | undefined
}

export interface MigrationState extends SourceTraits {
  /** Absent between two passes. */
  readonly pass?: Pass | undefined
  readonly last?: EndedPass | undefined
  /** The highest request that is answered, and the pass that did it. */
  readonly answer?: EndedPass | undefined
  /** The size of the source, once a listing has reached its end. */
  readonly total?: Amount | undefined
  /** How far the pass has come, including work beyond its cursor, and how fast. */
  readonly progress?: { readonly done: Amount; readonly perSecond: Amount } | undefined
  /** What all ended passes have copied. */
  readonly copied: Amount
  /** Why the last run ended, if waiting cannot help. */
  readonly failure?: { readonly request: number; readonly code: ErrorCode; readonly message: string } | undefined
}

/** Something of the source that does not arrive, or arrives changed. */
export interface Loss {
  readonly what: string
  readonly why: string
  /** It only informs: Holdfast has an equivalent, or the source is not known to have it. */
  readonly isNotice?: true | undefined
}

export const migrationLimits = {
  concurrencyDefault: 32,
  concurrencyMax: 256,
  intervalMsDefault: 60_000,
  /** One applies the locks, one may repair a late write, and one must find nothing. */
  proofsMax: 3,
} as const

export const emptyTally: Tally = {
  versions: 0,
  markers: 0,
  keys: 0,
  recovered: 0,
  bytes: 0,
  copied: 0,
  copiedBytes: 0,
  reread: 0,
  removed: 0,
  updated: 0,
  locked: 0,
  unsettled: 0,
  parked: 0,
}

const tallyNames = Object.keys(emptyTally) as (keyof Tally)[]

export function addTally(tally: Tally, more: Partial<Tally>): Tally {
  const sum = { ...tally }
  for (const name of tallyNames) sum[name] += more[name] ?? 0
  return sum
}

/** Parked versions are counted apart, because an operator may give them up. */
export function differencesOf({ copied, removed, updated, unsettled }: Tally): number {
  return copied + removed + updated + unsettled
}
