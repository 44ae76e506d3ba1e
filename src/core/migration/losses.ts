/** Finds and counts the versions that a migration would park, or keep in another form. */

import { utf8Length } from '../../base/bytes.ts'
import { limits } from '../../model/limits.ts'
import { keyBytesMax } from '../../model/names.ts'
import { attributeLimits, isVersionId } from '../../model/objects/attributes.ts'
import { declareAdvice, isDeclared } from '../../model/objects/kms.ts'
import { storageClasses } from '../../model/objects/storage-class.ts'
import type { Loss } from '../../model/replication/migration.ts'
import { remoteText } from '../s3/client/document.ts'
import type { ObjectHead } from '../s3/client/object-head.ts'
import { kmsKeyOf, type SourceEntry } from './versions.ts'

export interface VersionLoss extends Loss {
  readonly versions: number
  /** The first few keys. */
  readonly examples: readonly string[]
}

/** No S3 request shows these, or Holdfast has nothing to map them to. */
export const lossesOfAll: readonly Loss[] = [
  { what: 'owners and ACLs of objects', why: "they name the source's users, so the bucket's owner owns every version" },
  { what: 'unfinished multipart uploads', why: 'their clients must start them again' },
  { what: 'the quota of the bucket', why: 'S3 does not show it: set it with "holdfast quota set BUCKET --bytes SIZE"' },
]

const examplesMax = 3
/** A source chooses the names of its storage classes. */
const kindsMax = 64

function parked(what: string): Loss {
  return { what, why: 'they are parked' }
}

export function lossesOfEntry({ key, versionId, storageClass = 'STANDARD' }: SourceEntry): Loss[] {
  const losses: Loss[] = []
  if (utf8Length(key) > keyBytesMax || key.includes('\0')) losses.push(parked('keys above 1,024 bytes or with a NUL'))
  if (!isVersionId(versionId)) losses.push(parked('version ids that do not have 16 to 120 plain characters'))
  if (!storageClasses.some((name) => name === storageClass)) {
    const why = 'they become STANDARD, and are parked while the source has them in an archive'
    losses.push({ what: `versions of the storage class ${remoteText(storageClass, 64)}`, why })
  }
  return losses
}

function bytesOf(map: Readonly<Record<string, string>> = {}): number {
  return Object.entries(map).reduce((sum, [name, value]) => sum + utf8Length(name) + utf8Length(value), 0)
}

/** `kmsKeys` are the declared names. */
export function lossesOfHead(head: ObjectHead, kmsKeys: readonly string[]): Loss[] {
  const { encryption, metadata, headers, missingMetadata, tagCount = 0 } = head
  const losses: Loss[] = []
  const keyId = kmsKeyOf(head)?.keyId
  if (keyId !== undefined && !isDeclared(keyId, kmsKeys)) {
    losses.push({
      what: `versions with the KMS key ${keyId}`,
      why: `they become SSE-S3: to keep the name, ${declareAdvice(keyId)}`,
    })
  } else if (keyId === undefined && encryption?.startsWith('aws:kms') === true) {
    losses.push({ what: 'KMS keys of versions', why: "the cluster's master key takes their place (SSE-S3)" })
  }
  if (bytesOf(metadata) > limits.userMetadataBytesMax || bytesOf(headers) > attributeLimits.headerBytesMax) {
    losses.push(parked('versions with more than 8 KiB of metadata'))
  }
  if (missingMetadata > 0) losses.push(parked('versions with metadata that the source cannot send'))
  if (tagCount > attributeLimits.tagsMax) losses.push(parked('versions with more than 10 tags'))
  return losses
}

export class LossCounter {
  readonly #kinds = new Map<string, Loss & { versions: number; examples: string[] }>()

  add(key: string, losses: readonly Loss[]): void {
    for (const loss of losses) {
      const what = this.#kinds.size < kindsMax || this.#kinds.has(loss.what) ? loss.what : 'other versions'
      const kind = this.#kinds.get(what) ?? { ...loss, what, versions: 0, examples: [] }
      this.#kinds.set(what, kind)
      kind.versions++
      if (kind.examples.length < examplesMax && !kind.examples.includes(key)) kind.examples.push(key)
    }
  }

  addUnreadable(key: string, reason: string): void {
    this.add(key, [{ what: 'versions that cannot be read', why: `they are parked; the first: ${reason}` }])
  }

  get losses(): VersionLoss[] {
    return [...this.#kinds.values()]
  }
}
