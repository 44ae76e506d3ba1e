/** Matches a browser's request against the CORS rules of a bucket. The first matching rule decides. */

import type { CorsRule } from '../../../model/objects/bucket-config.ts'
import { matches as matchesPattern, parsePattern } from '../../auth/pattern.ts'
import { present } from './fields.ts'

/** Keeps a cache from giving one origin's answer to another. */
export const corsVary = { vary: 'Origin, Access-Control-Request-Headers, Access-Control-Request-Method' }

export interface CorsRequest {
  readonly origin: string
  readonly method: string
  /** The value of Access-Control-Request-Headers. */
  readonly headers?: string | undefined
}

/** A pattern has at most one `*`. */
function matches(pattern: string, text: string): boolean {
  const at = pattern.indexOf('*')
  if (at === -1) return pattern === text
  const [start, end] = [pattern.slice(0, at), pattern.slice(at + 1)]
  return text.length >= start.length + end.length && text.startsWith(start) && text.endsWith(end)
}

/** A test for the patterns of MinIO's setting. Each may have any number of `*` and `?`. */
export function minioOriginTest(patterns: readonly string[]): (origin: string) => boolean {
  const parsed = patterns.map((text) =>
    parsePattern(
      text.replaceAll('$', () => `\${$}`),
      'an origin',
    ),
  )
  return (origin) => parsed.some((pattern) => matchesPattern(pattern, origin, {}))
}

function joined(values: readonly string[]): string | undefined {
  return values.length === 0 ? undefined : values.join(', ')
}

/** The headers that allow the request. Undefined if no rule does. */
export function allowingHeaders(rules: readonly CorsRule[], request: CorsRequest): Record<string, string> | undefined {
  const names = (request.headers ?? '').split(',').map((name) => name.trim().toLowerCase())
  const asked = names.filter((name) => name !== '')
  const rule = rules.find(
    ({ origins, methods, headers }) =>
      methods.includes(request.method) &&
      origins.some((pattern) => matches(pattern, request.origin)) &&
      asked.every((name) => headers.some((pattern) => matches(pattern.toLowerCase(), name))),
  )
  if (rule === undefined) return undefined
  // As in S3, only an origin that the rule names may send credentials.
  const isNamed = rule.origins.some((pattern) => pattern !== '*' && matches(pattern, request.origin))
  return present({
    'access-control-allow-origin': isNamed ? request.origin : '*',
    'access-control-allow-credentials': isNamed ? 'true' : undefined,
    'access-control-allow-methods': joined(rule.methods),
    'access-control-allow-headers': joined(asked),
    'access-control-expose-headers': joined(rule.exposeHeaders),
    'access-control-max-age': rule.maxAgeSeconds?.toString(),
    ...corsVary,
  })
}
