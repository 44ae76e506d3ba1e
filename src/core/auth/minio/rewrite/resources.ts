/**
 * The resources of a MinIO statement, as patterns without the ARN's prefix. MinIO matches a request on a bucket as `BUCKET/`,
 * and Holdfast as `BUCKET`. So `photos/*` names the bucket only in MinIO, and `*-logs` names buckets only in Holdfast.
 */

/** The patterns that match the names of the same buckets in Holdfast. */
export function bucketPatterns(pattern: string): string[] {
  const stem = pattern.replace(/(?<!\*)\*+$/, '')
  const isLiteral = !/[*?]/.test(pattern)
  const found = [
    ...(/[/?]$/.test(stem) ? [stem.slice(0, -1)] : []),
    ...(isLiteral || stem !== pattern ? [pattern] : []),
  ]
  return found.filter((one) => one !== '' && !one.includes('/'))
}

/** True if `BUCKETS/*` matches only the objects of those buckets. An inner wildcard could also match a part of a key. */
export function isExactForObjects(buckets: string): boolean {
  return /^[^*?/]*\*?$/.test(buckets)
}

/** True if the pattern names whole buckets with all their objects, alone or with another pattern of its statement. */
export function namesWholeBuckets(pattern: string, all: readonly string[]): boolean {
  if (pattern.endsWith('/*')) return isExactForObjects(pattern.slice(0, -2))
  return isExactForObjects(pattern) && (pattern.endsWith('*') || all.includes(`${pattern}/*`))
}

/** Holdfast refuses a pattern that no bucket's name can match. */
export function canMatch(pattern: string): boolean {
  return /^(?:[a-z0-9.-]+(?:$|\/)|[a-z0-9.-]*(?:[*?]|\$\{))/.test(pattern)
}
