/**
 * S3 lets no writer choose an object's time, version id or ETag, so a copy in another store carries them in one
 * metadata entry. Copies outlive releases: add fields at the end, and change none.
 */

import type { Tags } from '../../../model/objects/attributes.ts'
import { textOfEncodedWords } from '../objects/header-text.ts'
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
  /** Only if the store does not keep them as tags. */
  readonly tags?: Tags | undefined
  /** Of the bytes. Only if the ETag looks like an MD5 and is none, as with a composite object from GCS. */
  readonly md5?: string | undefined
  /** Its type is `application/octet-stream`, for which SeaweedFS serves one that it guesses from the key. */
  readonly isBinary?: boolean | undefined
  /** Only if the header is not a standard date, such as `0`. Stores drop or refuse such a header. */
  readonly expires?: string | undefined
}

type Metadata = Readonly<Record<string, string>>

/** With this entry, a store unpacks the object into its bucket instead of storing it. */
function isInstruction(name: string): boolean {
  return name.toLowerCase() === 'snowball-auto-extract'
}

/** R2 returns a value beyond ASCII as encoded words. The field `u` says that the object itself has no such word. */
function namedFields(metadata: Metadata, { tags = {}, md5, isBinary, expires }: Origin): string[] {
  const values = Object.values(metadata).join(' ')
  const fields = Object.entries(tags).map(([name, value]) => `t:${uriEncode(name)}:${uriEncode(value)}`)
  if (md5 !== undefined) fields.push(`m:${md5}`)
  for (const [name, value] of Object.entries(metadata)) {
    // SeaweedFS drops an entry with an empty value.
    if (value === '' || isInstruction(name)) fields.push(`n:${uriEncode(name.toLowerCase())}:${uriEncode(value)}`)
  }
  if (isBinary === true) fields.push('b')
  if (expires !== undefined) fields.push(`x:${uriEncode(expires)}`)
  if (/[^\t -~]/.test(values) && !/=\?utf-8\?/i.test(values)) fields.push('u')
  return fields
}

function withNamedFields(text: string, origin: Origin, served: Metadata): { origin: Origin; metadata: Metadata } {
  const fields = text.split('/').map((field) => field.split(':'))
  const pairsOf = (wanted: string): [string, string][] =>
    fields.flatMap(([kind, name = '', value = '']) =>
      kind === wanted ? [[decodeURIComponent(name), decodeURIComponent(value)]] : [],
    )
  const tags = pairsOf('t')
  const metadata = { ...Object.fromEntries(pairsOf('n')), ...served }
  const md5 = fields.find(([kind]) => kind === 'm')?.[1]
  const expires = fields.find(([kind]) => kind === 'x')?.[1]
  const decoded = ([name, value]: [string, string]) => [name, textOfEncodedWords(value)] as const
  return {
    origin: {
      ...origin,
      ...(tags.length > 0 && { tags: Object.fromEntries(tags) }),
      ...(md5 && { md5 }),
      ...(fields.some(([kind]) => kind === 'b') && { isBinary: true }),
      ...(expires && { expires: decodeURIComponent(expires) }),
    },
    metadata: fields.some(([kind]) => kind === 'u')
      ? Object.fromEntries(Object.entries(metadata).map(decoded))
      : metadata,
  }
}

/** Replaces an entry that the object already has. */
export function withOrigin(metadata: Metadata, origin: Origin): Metadata {
  const { modifiedMs, size, versionId, etag, storageClass, isEncrypted } = origin
  const encryption = isEncrypted === undefined ? undefined : isEncrypted ? 'e' : 'p'
  const fields = [1, modifiedMs, size, uriEncode(versionId), uriEncode(etag), storageClass, encryption]
  fields.push(...namedFields(metadata, origin))
  const sent = Object.entries(metadata).filter(([name]) => !isInstruction(name))
  return { ...Object.fromEntries(sent), [originEntry]: fields.filter((field) => field !== undefined).join('/') }
}

/**
 * Separates the origin from the object's own metadata. An entry that is malformed, or that a program has carried over to
 * an object of another size, gives no origin and stays in the metadata.
 */
export function splitOrigin(all: Metadata, size: number): { origin: Origin | undefined; metadata: Metadata } {
  const at = /^1\/(\d{1,15})\/(\d{1,15})\/([^/]+)\/([^/]+)(?:\/([A-Z_]+))?(?:\/([ep]))?(?:\/|$)/.exec(
    all[originEntry] ?? '',
  )
  if (at === null || Number(at[2]) !== size) return { origin: undefined, metadata: all }
  try {
    const [versionId, etag] = [decodeURIComponent(at[3] as string), decodeURIComponent(at[4] as string)]
    const metadata = Object.fromEntries(Object.entries(all).filter(([name]) => name !== originEntry))
    const labels = { ...(at[5] && { storageClass: at[5] }), ...(at[6] && { isEncrypted: at[6] === 'e' }) }
    const origin = { modifiedMs: Number(at[1]), size, versionId, etag, ...labels }
    return withNamedFields(at.input.slice(at[0].length), origin, metadata)
  } catch {
    return { origin: undefined, metadata: all }
  }
}
