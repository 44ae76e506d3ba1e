/**
 * Turns the versions of an off-site copy into those of the restored bucket.
 *
 * Older versions arrive too, because they are the only good ones after the original was overwritten or deleted.
 */

import { utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { ObjectHead } from '../s3/client/object-head.ts'
import { splitOrigin } from '../s3/client/origin.ts'
import type { SourceEntry } from './versions.ts'

/** Further versions of one key get new ids, and are not checked for duplicates. */
const rememberedMax = 100_000

/** Every pass gives a version the same id. */
function withNewId(entry: SourceEntry, storedMs: number): SourceEntry {
  const hash = crc32c(utf8(entry.remote.versionId ?? ''))
  return { ...entry, versionId: `restored-${storedMs}-${hash.toString(16).padStart(8, '0')}`, hasNewId: true }
}

/** The versions of one key, from the newest on. */
export class RestoredKey {
  readonly key: string
  readonly #ids = new Set<string>()
  readonly #copies = new Set<string>()
  /** A marker arrives only with a version that it covers. */
  #marker: SourceEntry | undefined

  constructor(key: string) {
    this.key = key
  }

  /** Returns the entries that arrive. `head` is undefined for a marker, and for a version that cannot be read. */
  take(entry: SourceEntry, head: ObjectHead | undefined): SourceEntry[] {
    const marker = this.#marker
    this.#marker = entry.isDeleteMarker ? entry : undefined
    if (entry.isDeleteMarker) return []
    const origin = head && splitOrigin(head.metadata, head.size).origin
    const isOwnObject = head !== undefined && origin === undefined
    const above =
      marker && (isOwnObject ? this.#named(marker, marker.modifiedMs) : withNewId(marker, marker.modifiedMs))
    let version = entry
    if (head !== undefined && origin !== undefined) {
      const { versionId, modifiedMs, size, etag } = origin
      // A repair or a repeated request sends a version again.
      const copy = [versionId, modifiedMs, etag, head.etag].join('/')
      if (this.#copies.has(copy)) return []
      if (this.#copies.size < rememberedMax) this.#copies.add(copy)
      version = {
        ...entry,
        versionId,
        modifiedMs,
        size,
        s3Etag: etag,
        remote: { ...entry.remote, etag: head.etag },
        isIdentified: true,
      }
    }
    version = this.#named(version, entry.modifiedMs)
    // It may have arrived under this id in an earlier pass, and an older copy would then overwrite it.
    if (head === undefined) this.#ids.add(nullVersionId)
    return above ? [above, version] : [version]
  }

  /** An id names one version, but all copies from a bucket without versioning carry the id `null`. */
  #named(entry: SourceEntry, storedMs: number): SourceEntry {
    if (this.#ids.has(entry.versionId) || this.#ids.size >= rememberedMax) return withNewId(entry, storedMs)
    this.#ids.add(entry.versionId)
    return entry
  }
}
