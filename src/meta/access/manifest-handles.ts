/**
 * The manifest ids that authenticated callers get from OpenObject. A handle is `ID.MAC.BUCKET[@VERSION]/KEY`: it proves
 * that the manifest belonged to that object, so each page can be authorized for the object, even after it was
 * overwritten. A handle grants nothing by itself. Every meta node derives the same key, because any of them serves pages.
 */

import { toHex, utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'

const handlePattern = /^([0-9a-f]{32})\.[0-9a-f]{32}\.([^/@]+)(?:@([^/]+))?\/(.+)$/s
const macBytes = 16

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
  const [, id, bucket, versionId = '', key] = handlePattern.exec(text) ?? []
  return id === undefined || bucket === undefined || key === undefined ? undefined : { id, bucket, key, versionId }
}

export class ManifestHandles {
  readonly #security: Pick<NodeSecurity, 'crypto' | 'masterKey'>
  #key: Uint8Array | undefined

  constructor(security: Pick<NodeSecurity, 'crypto' | 'masterKey'>) {
    this.#security = security
  }

  issue({ id, bucket, key, versionId, isSharedByObject }: OpenedManifest): string {
    const name = `${bucket}${versionId === '' ? '' : `@${versionId}`}/${key}`
    const mac = this.#security.crypto.hmac(
      this.#macKey(),
      utf8(`${isSharedByObject === true ? 'shared.' : ''}${id}.${name}`),
    )
    return `${id}.${toHex(mac.subarray(0, macBytes))}.${name}`
  }

  isGenuine(handle: string, parts: OpenedManifest): boolean {
    return this.#security.crypto.equal(utf8(handle), utf8(this.issue(parts)))
  }

  #macKey(): Uint8Array {
    const { crypto, masterKey } = this.#security
    if (masterKey === undefined) {
      throw new StoreError('UNAVAILABLE', 'this meta node has no master key: start it with --master-key-file', {
        outcome: 'definite',
      })
    }
    return (this.#key ??= crypto.deriveKey(masterKey, 'holdfast manifest handle'))
  }
}
