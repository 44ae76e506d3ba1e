/**
 * Keeps the ids of authenticated callers apart, so that an id of one caller means nothing to another.
 *
 * Commit ids, which also name uploads, and session ids are hashed together with their owner. A manifest is opened only
 * through a handle (manifest-handles.ts). A list continues from a kept snapshot only for the caller that began it.
 */

import { toHex, utf8 } from '../../base/bytes.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { clusterRecord } from '../../core/meta/schema/records.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { hexId } from '../../wire/checks.ts'
import type { MetaPoints } from '../state/queries.ts'
import { type HandlePoints, ManifestHandles, type OpenedManifest, parseHandle } from './manifest-handles.ts'
import type { Rights } from './rights.ts'
import { isKeptId } from '../../model/objects/undo.ts'

const idBytes = 16
/** A list whose cursor is dropped continues from the current state, as after a change of leader. */
const cursorsMax = 16_384
/** Older meta nodes would reject a handle with `isSharedByObject`. */
const sharedHandlesVersion = 4

interface Listing {
  readonly bucket: string
  readonly prefix: string
}

/** True if the data of a deleted object would still be readable without undo. */
export type IsStillRead = (manifest: string, deletedMs: number) => boolean

/** What the scopes of all callers on one node share. */
export class Scopes {
  readonly crypto: NodeSecurity['crypto']
  readonly points: Pick<MetaPoints, 'manifest' | 'records'>
  readonly handles: ManifestHandles
  readonly isStillRead: IsStillRead | undefined
  /** The least recently used first. */
  readonly cursors: Set<string> = new Set<string>()

  constructor(
    security: NodeSecurity,
    points: Pick<MetaPoints, 'manifest' | 'records'> & HandlePoints,
    isStillRead?: IsStillRead,
  ) {
    this.isStillRead = isStillRead
    this.crypto = security.crypto
    this.points = points
    this.handles = new ManifestHandles(security, points)
  }
}

export class CallerScope {
  readonly rights: Rights
  readonly #shared: Scopes
  readonly #owner: string

  constructor(shared: Scopes, owner: string, rights: Rights) {
    this.#shared = shared
    this.#owner = owner
    this.rights = rights
  }

  /** The id under which the state keeps a commit id or session id of this caller. */
  id(given: string, field: string): string {
    return this.#hash(hexId(given, field))
  }

  #hash(text: string): string {
    return toHex(this.#shared.crypto.sha256(utf8(`${this.#owner}\n${text}`)).subarray(0, idBytes))
  }

  handleOf(opened: OpenedManifest): string {
    const { handles, points } = this.#shared
    const isSharedByObject =
      opened.isSharedByObject === true &&
      (points.records.get(keys.cluster(), clusterRecord)?.version ?? 0) >= sharedHandlesVersion
    return handles.issue({ ...opened, isSharedByObject })
  }

  /** Undefined unless a meta node issued this handle. */
  openedBy(handle: string): OpenedManifest | undefined {
    const opened = parseHandle(handle)
    if (opened === undefined) return undefined
    const { handles } = this.#shared
    const signed = [opened, { ...opened, isSharedByObject: true }].find((one) => handles.isGenuine(handle, one))
    return signed ?? (handles.outlivesItsKey(opened) ? opened : undefined)
  }

  /** A handle never expires, so one from before the delete must not reach what only undo keeps (undo rule 5). */
  isGone({ id, versionId }: OpenedManifest): boolean {
    const { points, isStillRead } = this.#shared
    const manifest = points.manifest(id)
    return manifest?.state === 'kept' && !isKeptId(versionId) && isStillRead?.(id, manifest.trashedMs) !== true
  }

  /** The manifest that a handle stands for, or else the caller's upload with this commit id. */
  manifestOf(given: string): string {
    const opened = parseHandle(given)
    if (opened === undefined) return this.id(given, 'manifest')
    if (this.openedBy(given) === undefined) {
      throw new StoreError('PERMISSION_DENIED', 'the manifest id was not issued for this object: open the object again')
    }
    if (this.isGone(opened)) throw new StoreError('CHANGED', 'the object was replaced or removed: open it again')
    return opened.id
  }

  /** Throws CHANGED unless the upload is still staging. After its commit, reading it needs `s3:GetObject`. */
  requireUpload(commitId: string): void {
    if (this.#shared.points.manifest(this.id(commitId, 'manifest'))?.state === 'staging') return
    throw new StoreError('CHANGED', `upload ${commitId} is not staging any more: open the object to read it`)
  }

  /** An older snapshot may hold names that were deleted before the caller got its rights. */
  ownsCursor(listing: Listing, index: number): boolean {
    return index === 0 || this.#shared.cursors.has(this.#cursor(listing, index))
  }

  keepCursor(listing: Listing, index: number): void {
    const { cursors } = this.#shared
    const cursor = this.#cursor(listing, index)
    cursors.delete(cursor)
    cursors.add(cursor)
    const [oldest] = cursors
    if (oldest !== undefined && cursors.size > cursorsMax) cursors.delete(oldest)
  }

  #cursor({ bucket, prefix }: Listing, index: number): string {
    return this.#hash(`${index} ${bucket}/${prefix}`)
  }
}
