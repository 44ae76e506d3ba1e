/**
 * S3 lets no writer choose an object's time, version id or ETag, so a copy in another store carries them in one
 * metadata entry. Copies outlive releases: add fields at the end, and change none.
 */

import { uriEncode } from '../request/uri.ts'

/** The name of the entry, without `x-amz-meta-`. */
export const originEntry = 'holdfast-origin'

export interface Origin {
  readonly modifiedMs: number
  readonly size: number
  /** `null` for an object that was written without versioning. */
  readonly versionId: string
  /** The S3 ETag, without quotes. The copy's own differs if it was sent in other parts, or is encrypted. */
  readonly etag: string
  /** The object's label. Absent for STANDARD. The copy's own class is the store's choice. */
  readonly storageClass?: string | undefined
  /** The store may encrypt all copies, or none. Release 0.4 did not record it. */
  readonly isEncrypted?: boolean | undefined
}

type Metadata = Readonly<Record<string, string>>

/** Replaces an entry that the object already has. */
export function withOrigin(metadata: Metadata, origin: Origin): Metadata {
  const { modifiedMs, size, versionId, etag, storageClass, isEncrypted } = origin
  const encryption = isEncrypted === undefined ? undefined : isEncrypted ? 'e' : 'p'
  const fields = [1, modifiedMs, size, uriEncode(versionId), uriEncode(etag), storageClass, encryption]
  return { ...metadata, [originEntry]: fields.filter((field) => field !== undefined).join('/') }
}

/**
 * Separates the origin from the object's own metadata. An entry that is malformed, or that a program has carried over to
 * an object of another size, gives no origin and stays in the metadata.
 */
export function splitOrigin(all: Metadata, size: number): { origin: Origin | undefined; metadata: Metadata } {
  const at = /^1\/(\d{1,15})\/(\d{1,15})\/([^/]+)\/([^/]+)(?:\/([A-Z_]+))?(?:\/([ep]))?(?:\/|$)/.exec(all[originEntry] ?? '')
  if (at === null || Number(at[2]) !== size) return { origin: undefined, metadata: all }
  try {
    const [versionId, etag] = [decodeURIComponent(at[3] as string), decodeURIComponent(at[4] as string)]
    const metadata = Object.fromEntries(Object.entries(all).filter(([name]) => name !== originEntry))
    return {
      origin: { modifiedMs: Number(at[1]), size, versionId, etag, ...(at[5] && { storageClass: at[5] }), ...(at[6] && { isEncrypted: at[6] === 'e' }) },
      metadata,
    }
  } catch {
    return { origin: undefined, metadata: all }
  }
}
