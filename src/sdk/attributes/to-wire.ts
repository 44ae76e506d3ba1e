/** Converts checked attributes to protobuf messages. */

import { attributesToWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AttributeOptions, Digests } from '../api/object-types.ts'

export type WireEncryption = holdfast.v1.ObjectEncryption.$Properties

export function hasAttributes(options: AttributeOptions): boolean {
  const { headers, tags, owner, writer, acl, retention, legalHold, encryption } = options
  return (headers ?? tags ?? owner ?? writer ?? acl ?? retention ?? legalHold ?? encryption) !== undefined
}

/** What is undefined is left out. */
export function wireAttributes(
  { headers, tags, owner, writer, acl, retention, legalHold }: Omit<AttributeOptions, 'encryption'>,
  { s3Etag, checksum }: Digests = {},
  encryption?: WireEncryption,
): holdfast.v1.ObjectAttributes.$Properties {
  const attributes = attributesToWire({ headers, tags, owner, acl, retention, legalHold, s3Etag, checksum })
  if (encryption !== undefined) attributes.encryption = encryption
  if (writer !== undefined) attributes.writer = writer
  return attributes
}
