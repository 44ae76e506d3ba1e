/** What an ETag says about the bytes that were read. An import stores any ETag unchecked, so this is the only check. */

/** The number of parts that the ETag names. 0 if it is not that of a multipart upload. */
export function partsOfEtag(etag: string): number {
  return Number(/^[0-9a-f]{32}-([1-9]\d{0,4})$/i.exec(etag)?.[1] ?? 0)
}

export interface ReadBytes {
  readonly etag: string
  /** The ETag that S3 gives to these bytes in plain text. */
  readonly computed: string
  /** The source has encrypted the version, or has said in another way that its ETag is no digest. */
  readonly isOpaque: boolean
}

/** `unknown`: the ETag need not be a digest of the content, so only a second read can confirm the first. */
export function judgeBytes({ etag, computed, isOpaque }: ReadBytes): 'intact' | 'damaged' | 'unknown' {
  if (etag.toLowerCase() === computed) return 'intact'
  const isDigest = /^[0-9a-f]{32}(-\d+)?$/i.test(etag) && partsOfEtag(etag) === partsOfEtag(computed)
  // Stores mark an ETag that is no MD5 with "-1".
  return isDigest && !isOpaque && partsOfEtag(etag) !== 1 ? 'damaged' : 'unknown'
}
