/** The JSON of the routes for objects and bucket settings. Names are user input: render them as text. */

import type { WebhookEntry } from '../../replication/webhook/manage.ts'
import type { RewindStep } from '../../sdk/rewind/types.ts'
import type { ExpiryPreview } from '../../sdk/api/bucket-types.ts'
import type { Tags } from '../../sdk/api/object-types.ts'
import type { BucketUndo, UndoChanged, UndoList } from '../../sdk/undo/types.ts'

export type { UndoChanged, WebhookEntry }

/** The most objects and folders that one selection names. */
export const selectedMax = 1000

/** An object's key can end in "/" too, so the two lists are apart. */
export interface Selection {
  readonly bucket: string
  readonly key: readonly string[]
  /** Prefixes. Each stands for every key that starts with it. */
  readonly folder: readonly string[]
}

export interface SelectionCount {
  readonly objects: number
  /** The count stopped at its limit. */
  readonly isPartial: boolean
}

export interface ArchiveOffer {
  /** The parameter of `GET /api/archive`. */
  readonly id: string
  readonly objects: number
  readonly bytes: number
  /** Objects that are left out, because the user may not read them. */
  readonly denied: number
  /** Objects whose key is no safe file name, or collides with another one. */
  readonly renamed: number
}

export interface KeptObject {
  readonly key: string
  readonly versionId?: string | undefined
  readonly cause: 'denied' | 'locked' | 'failed'
  readonly message: string
}

/** The outcome of one step of a delete. */
export interface RemovalStep {
  readonly deleted: number
  readonly kept: readonly KeptObject[]
  /** The parameters of the next step. Absent after the last one. */
  readonly next?: { readonly after: string; readonly afterVersionId: string; readonly currentVersionId: string }
}

export type Preview =
  | { readonly kind: 'image' }
  | { readonly kind: 'text'; readonly text: string; readonly shownBytes: number; readonly isPartial: boolean }
  | { readonly kind: 'none'; readonly reason: string }

export interface TagsPage {
  readonly tags: Tags
  /** A change must name it. */
  readonly version: number
}

export interface Sharing {
  /** False if the console knows no S3 gateway. */
  readonly isAvailable: boolean
  /** The console has no key to sign with, so the request must bring one. */
  readonly needsKey: boolean
}

export type EditedSetting = 'policy' | 'lifecycle' | 'cors' | 'objectLock'

/** What a change of a bucket's setting would do. */
export interface SettingReview {
  readonly warnings: readonly string[]
  /** Consequences that the user must confirm. */
  readonly dangers: readonly string[]
  /** For lifecycle rules, unless a danger says why there is none. */
  readonly expiry?: ExpiryPreview
}

export type UndoSetting = BucketUndo & Pick<UndoList, 'defaultPeriodMs'>

export interface AddedWebhook {
  /** No later answer has it. */
  readonly signingSecret: string
}

/** A folder has only a key. */
export interface DeletedRow {
  readonly key: string
  readonly deletedMs?: number
  /** These are set if the page uses undo. They describe the version that a restore brings back. */
  readonly versionId?: string
  readonly size?: number
  readonly isOverwritten?: boolean
}

/** A page can be empty and still have a `next`. */
export interface DeletedPage {
  readonly entries: readonly DeletedRow[]
  readonly next?: string | undefined
  /** False: it has only what versioning keeps. */
  readonly usesUndo: boolean
}

export interface RemovedBuckets {
  /** The last to be removed comes first. */
  readonly buckets: readonly BucketUndo[]
  readonly total: number
}

export interface RewindAnswer extends RewindStep {
  /** In the last step, if it has a loss: where the archive has those objects. */
  readonly archive?: string
  /** In a step of undo: what the user cannot see, and what does not come back. */
  readonly warnings?: readonly string[]
}
