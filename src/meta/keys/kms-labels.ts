/** Settles the KMS key that a write names, before the leader proposes it. `apply` checks that the name is declared. */

import { defaultKmsName, type KmsKey, kmsVersion } from '../../model/objects/kms.ts'
import { kmsToWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import type { MetaPoints } from '../state/queries.ts'

interface Write {
  readonly bucket: string
  readonly attributes?: { readonly encryption?: holdfast.v1.ObjectEncryption.$Properties | null } | null
  readonly imported?: object | null
}

export function bucketKmsKey(points: MetaPoints, bucket: string): KmsKey | undefined {
  const { kms } = points.bucketSettings(bucket)
  if (kms === undefined) return undefined
  return { keyId: kms.keyId ?? defaultKmsName, bucketKey: points.bucketDocument('bucketKey', bucket) !== undefined }
}

/** Changes the request. Below `kmsVersion` an import loses its name, because replication to such a site must go on. */
export function settleKmsKey({ machine }: HandlerDeps, write: Write | null | undefined): void {
  const encryption = write?.attributes?.encryption
  if (!write || encryption?.kind !== 'cluster') return
  if (encryption.isDefault === true) {
    const kms = bucketKmsKey(machine.points, write.bucket)
    if (kms === undefined) delete encryption.kms
    else encryption.kms = kmsToWire(kms)
  }
  const version = machine.cluster()?.version ?? 0
  if (!encryption.kms || version >= kmsVersion) return
  if (write.imported) delete encryption.kms
  else requireVersion(kmsVersion, version)
}
