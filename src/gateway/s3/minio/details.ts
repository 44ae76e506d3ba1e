/**
 * The metadata and tags that MinIO adds to listings and events.
 *
 * Invariant: a caller sees only what HeadObject and GetObjectTagging would show it.
 */

import { metadataOf } from '../../../core/s3/objects/event-records.ts'
import { describingHeaders } from '../../../core/s3/objects/metadata.ts'
import { element, readableElement, type Xml } from '../../../core/s3/xml.ts'
import type { Tags } from '../../../sdk/api/object-types.ts'
import type { S3Call } from '../call.ts'
import { encryptionHeaders } from '../objects/shared/encryption.ts'
import { headIfPresent, intentOf } from '../objects/shared/existing-object.ts'

export interface Details {
  /** By header name. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  readonly tags?: Tags | undefined
}

interface Version {
  readonly key: string
  readonly versionId?: string | undefined
  readonly isDeleteMarker?: boolean
}

const lookupsAtOnce = 64

async function lookUp(call: S3Call, { key, versionId, isDeleteMarker }: Version): Promise<Details> {
  const name = { bucket: call.bucketName, key, versionId }
  const head = isDeleteMarker ? undefined : await headIfPresent(call, name)
  if (head === undefined) return {}
  const may = (action: string): Promise<boolean> => call.allows(intentOf({ ...name, action }, head))
  // HeadObject needs the customer's key.
  const described = head.encryption === 'customer' ? {} : describingHeaders(head)
  const headers = { ...described, ...(await encryptionHeaders({ headers: {}, bucket: () => call.bucket() }, head)) }
  return {
    metadata: (await may('s3:GetObject')) ? metadataOf(headers) : undefined,
    tags: head.tags !== undefined && (await may('s3:GetObjectTagging')) ? head.tags : undefined,
  }
}

/** In the order of `versions`. */
export async function detailsOf(call: S3Call, versions: readonly Version[]): Promise<Details[]> {
  const details: Details[] = []
  for (let at = 0; at < versions.length; at += lookupsAtOnce) {
    details.push(...(await Promise.all(versions.slice(at, at + lookupsAtOnce).map((one) => lookUp(call, one)))))
  }
  return details
}

/** A metadata name becomes an element, so one that XML does not allow is left out. */
export function detailsXml({ metadata, tags }: Details): Xml[] {
  const named = metadata && Object.entries(metadata).filter(([name]) => /^[a-z][\w.-]*$/i.test(name))
  return [
    element(
      'UserMetadata',
      named?.map(([name, value]) => readableElement(name, value)),
    ),
    element('UserTags', tags && new URLSearchParams(tags).toString()),
  ]
}
