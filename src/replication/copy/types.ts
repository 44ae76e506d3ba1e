/** What the functions that copy and compare versions work on. */

import type { Imported, ReplicaVersion } from '../../model/replication/pairing.ts'
import type { ImportedObject, ImportOptions, ImportSession } from '../../sdk/api/replication/replica-types.ts'
import type { Store } from '../../sdk/api/types.ts'

/** A bucket in one of the two clusters. */
export interface Site {
  readonly store: Store
  readonly bucket: string
}

/** One direction of a rule. */
export interface Link {
  readonly source: Site
  readonly destination: Site
  readonly session: ImportSession
  /** Called for each piece of an object's content. The piece is imported when the call has finished. */
  onContent(bytes: number): Promise<void> | void
  readonly signal: AbortSignal
  /** Called before a changed version is imported. A result replaces that import (unstamped.ts). */
  merge?: (object: ImportedObject) => Promise<Imported | undefined>
}

export interface CopyOptions extends Pick<ImportOptions, 'replace'> {
  /** Changes the attributes of a version that the destination has, and creates none. */
  readonly updateOnly?: boolean | undefined
  /** A version that turns out to be a delete marker is not copied, and gives `gone`. */
  readonly skipMarkers?: boolean | undefined
  /** An earlier copy was refused. The destination is asked first, so that a lasting conflict costs no transfer. */
  readonly isRetry?: boolean | undefined
}

/** `gone`: the source no longer has the version. */
export type Copied = { readonly outcome: 'gone' } | (Imported & { readonly version: ReplicaVersion })

/**
 * `missing`: only the source has the version id. `extra`: only the destination has it. `content`: both have it, with
 * another sequence, size or checksum. `attributes`: only `updated` differs. `equal`: nothing differs.
 */
export type Comparison =
  | { readonly kind: 'missing'; readonly source: ReplicaVersion; readonly destination?: undefined }
  | { readonly kind: 'extra'; readonly source?: undefined; readonly destination: ReplicaVersion }
  | {
      readonly kind: 'content' | 'attributes' | 'equal'
      readonly source: ReplicaVersion
      readonly destination: ReplicaVersion
    }
