/**
 * The manifest ids that authenticated callers get from OpenObject. A handle is `ID.MAC.BUCKET[@VERSION]/KEY`: it proves
 * that the manifest belonged to that object, so each page can be authorized for the object, even after it was
 * overwritten. A handle grants nothing by itself. Every meta node derives the same key, because any of them serves pages.
 */

import { toHex, utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { keyBytesMax } from '../../model/names.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import { type KeyRing, keyRingOf, type RingKey, sealingKey } from '../keys/ring.ts'
import type { MetaPoints } from '../state/queries.ts'

const handlePattern = /^([0-9a-f]{32})\.[0-9a-f]{32}\.([^/@]+)(?:@([^/]+))?\/(.+)$/s
const macBytes = 16
/** A foreign version id can have a slash, which in a handle begins the key. No id has a percent sign. */
const escapedSlash = '%2F'

export interface OpenedManifest {
  readonly id: string
  readonly bucket: string
  readonly key: string
  /** Empty for the current version. */
  readonly versionId: string
  /** Only the object's owner, ACL or tags allowed the read. The handle shows this in its MAC alone. */
  readonly isSharedByObject?: boolean
}

/** The parts of a handle, not verified. Undefined for any other text. */
export function parseHandle(text: string): OpenedManifest | undefined {
  const [, id, bucket, escaped = '', key] = handlePattern.exec(text) ?? []
  const versionId = escaped.replaceAll(escapedSlash, '/')
  return id === undefined || bucket === undefined || key === undefined ? undefined : { id, bucket, key, versionId }
}

function handleUnder(signer: RingKey, { id, bucket, key, versionId, isSharedByObject }: OpenedManifest): string {
  const name = `${bucket}${versionId === '' ? '' : `@${versionId.replaceAll('/', escapedSlash)}`}/${key}`
  const mac = signer.crypto.hmac(
    signer.derive('holdfast manifest handle'),
    utf8(`${isSharedByObject === true ? 'shared.' : ''}${id}.${name}`),
  )
  return `${id}.${toHex(mac.subarray(0, macBytes))}.${name}`
}

export type HandlePoints = Pick<MetaPoints, 'access' | 'bucket' | 'version'>

export class ManifestHandles {
  readonly #ring: KeyRing
  readonly #points: HandlePoints

  constructor(security: NodeSecurity, points: HandlePoints) {
    this.#ring = keyRingOf(security, points)
    this.#points = points
  }

  issue(opened: OpenedManifest): string {
    return handleUnder(this.#currentKey(), opened)
  }

  isGenuine(handle: string, parts: OpenedManifest): boolean {
    const { crypto } = this.#currentKey()
    return this.#ring.all().some((key) => crypto.equal(utf8(handle), utf8(handleUnder(key, parts))))
  }

  /** A download can outlive the key of its handle. While its object has that manifest, the state proves the same. */
  outlivesItsKey({ id, bucket: name, key, versionId }: OpenedManifest): boolean {
    const points = this.#points
    if (!points.access().ring?.retired.length || (versionId !== '' && !isVersionId(versionId))) return false
    const bucket = Math.max(name.length, key.length) > keyBytesMax ? undefined : points.bucket(name)
    return bucket !== undefined && points.version(bucket.number, key, versionId)?.object.manifest === id
  }

  #currentKey(): RingKey {
    const key = sealingKey(this.#ring)
    if (key !== undefined) return key
    throw new StoreError('UNAVAILABLE', 'this meta node has no master key: start it with --master-key-file', {
      outcome: 'definite',
    })
  }
}
