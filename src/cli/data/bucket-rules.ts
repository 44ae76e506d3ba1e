/** Adds one common rule to the CORS or lifecycle rules that a bucket has. */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isOrigin, ruleAllowing } from '../../model/objects/origins.ts'
import type { BucketConfig, CorsRule, LifecycleRule } from '../../sdk/api/bucket-types.ts'

const originsId = 'allowed-origins'
const uploadsId = 'abort-uploads'

/** A browser sends neither a final slash nor the port of the scheme. Throws USAGE. */
export function parseOrigin(text: string): string {
  const origin = text
    .toLowerCase()
    .replace(/\/$/, '')
    .replace(/^(https:.*):443$|^(http:.*):80$/, '$1$2')
  if (origin === '*' || isOrigin(origin.replace('://*.', '://'))) return origin
  throw new StoreError(
    'USAGE',
    `--allow ${quote(text)} is not an origin: write for example https://app.example.com, or '*'`,
  )
}

/** The first rule that matches decides, so the others keep their answers. Those that name an origin get its ETag. */
export function withOrigins({ cors = [] }: BucketConfig, origins: readonly string[]): CorsRule[] {
  const earlier = cors.find(({ id }) => id === originsId)?.origins ?? []
  const rule = { id: originsId, ...ruleAllowing([...new Set([...earlier, ...origins])]) }
  const withEtag = (one: CorsRule): CorsRule =>
    one.origins.some((origin) => origin === '*' || origins.includes(origin)) &&
    !one.exposeHeaders.some((name) => /^etag$/i.test(name))
      ? { ...one, exposeHeaders: [...one.exposeHeaders, 'ETag'] }
      : one
  return [...cors.filter(({ id }) => id !== originsId).map(withEtag), rule]
}

/** Throws USAGE. */
export function parseDays(text: string): number {
  if (/^[1-9]\d{0,4}d?$/.test(text)) return Number.parseInt(text, 10)
  throw new StoreError('USAGE', `--abort-uploads ${quote(text)} is not a number of days: write for example 7`)
}

export function withUploadRule({ lifecycle = [] }: BucketConfig, abortUploadDays: number): LifecycleRule[] {
  return [
    ...lifecycle.filter(({ id }) => id !== uploadsId),
    { id: uploadsId, enabled: true, filter: {}, abortUploadDays },
  ]
}
