/** What a front end tells the evaluator about a request: its resource and the values of its condition keys. */

import { withLastResult } from '../../base/memo/last-result.ts'
import { arnOf } from '../../model/replication/webhooks.ts'
import { formatDate } from './dates.ts'
import { policyClaims } from './vocabulary.ts'

/** Values of condition keys, spelt as in vocabulary.ts, such as `aws:SourceIp` and `s3:prefix`. */
export type Context = Readonly<Record<string, string | readonly string[] | undefined>>

export interface AccessRequest {
  /** Spelt as in vocabulary.ts. */
  readonly action: string
  readonly resource: string
  readonly context: Context
  readonly effect?: Effect | undefined
  /** Undefined for a native call. Only MinIO's dialect reads it. */
  readonly sent?: Sent | undefined
}

/** An S3 request as the client sent it. The names of headers are in lower case. */
export interface Sent {
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly query: ReadonlyMap<string, string>
}

/** What a request does beyond its action and context, so that a Deny holds on every route (deny/forbids.ts). */
export interface Effect {
  /** Further actions that it amounts to, each in its form without a version. */
  readonly actions?: readonly string[]
  /** Other values with which a request could have asked for the same. */
  readonly aliases?: Context | undefined
  /** The version that it deletes is known not to be the current object. */
  readonly removesOldVersion?: boolean
  /** The version that it reads, changes or destroys, even if it names none. */
  readonly versionId?: string | undefined
  /** It shows the keys under `s3:prefix`, and so those under longer prefixes too. */
  readonly listsKeys?: boolean
  /** It acts on all objects whose resource starts with the request's. */
  readonly isPrefix?: boolean
  /** Another right permits it, so it passes unless a Deny applies. */
  readonly needsNoAllow?: boolean
  /** It sets up a background job. The bucket's policy does not forbid that to those who may replace the policy. */
  readonly isDelegated?: boolean
  /** The check that MinIO makes in place of this one, such as `s3:PutObject` for the tags of a put. */
  readonly partOf?:
    | { readonly action: string; readonly resource?: string; readonly actions?: readonly string[] | undefined }
    | undefined
}

export const arnPrefix = 'arn:aws:s3:::'
/** The resource of the `holdfast:` actions on the cluster. */
export const clusterResource = '*'
/** The resource of `s3:ListAllMyBuckets`. */
export const allBucketsResource = `${arnPrefix}*`

/** A webhook's name follows it in the resource of `holdfast:SubscribeWebhook`. */
export const webhookArnPrefix: string = arnOf('')

/** True for the actions on an object, as opposed to those on its bucket. */
export function isObjectAction(action: string): boolean {
  return /^s3:((Get|Put|Delete|Restore|Update)?Object|Replicate|Initiate|Abort|ListMultipartUploadParts|Bypass)/.test(
    action,
  )
}

export function bucketResource(bucket: string): string {
  return arnPrefix + bucket
}

export function objectResource(bucket: string, key: string): string {
  return `${arnPrefix}${bucket}/${key}`
}

export interface CallFacts {
  readonly user?: { readonly name: string; readonly number: number } | undefined
  readonly accessKeyId?: string | undefined
  /** The claims of a role's session, by their names in the token. */
  readonly claims?: Context | undefined
  /** The names of the caller's groups. */
  readonly groups?: readonly string[] | undefined
  /** The caller's IP address, without a port. */
  readonly sourceIp?: string | undefined
  readonly isTls: boolean
  /** Such as `1.3`. Undefined for plain text, and behind a proxy that does not name it. */
  readonly tlsVersion?: string | undefined
  readonly nowMs: number
}

/** Nodes accept a key only over this transport. */
export const nativeTransport = { isTls: true, tlsVersion: '1.3' } as const

/** Among a session's claims and in a context: the condition keys whose values are unknown. No policy can name it. */
export const omittedKeys = 'omitted'

/** In a context: the key's id is its user's name, so MinIO would not call it a service account. No policy can name it. */
export const ownKey = 'ownKey'

const claimKeys: ReadonlyMap<string, string> = new Map([
  ...policyClaims.map((claim) => [claim, `jwt:${claim}`] as const),
  [omittedKeys, omittedKeys],
])

/** The keys that every request has. A listing adds `s3:prefix`, `s3:delimiter` and `s3:max-keys`. */
export function contextOf({
  user,
  accessKeyId,
  claims,
  groups,
  sourceIp,
  isTls,
  tlsVersion,
  nowMs,
}: CallFacts): Context {
  const context: Record<string, Context[string]> = {
    'aws:username': user?.name,
    'aws:userid': user === undefined ? undefined : String(user.number),
    'aws:PrincipalType': user === undefined ? 'Anonymous' : 'User',
    'aws:SourceIp': sourceIp,
    'aws:SecureTransport': String(isTls),
    's3:TlsVersion': tlsVersion,
    'aws:CurrentTime': formatSecond(Math.floor(nowMs / 1000)),
    'aws:EpochTime': String(Math.floor(nowMs / 1000)),
  }
  if (groups !== undefined && groups.length > 0) context['aws:groups'] = groups
  if (user !== undefined && user.name === accessKeyId) context[ownKey] = 'true'
  if (claims === undefined) return context
  for (const claim in claims) {
    const key = claimKeys.get(claim)
    if (key !== undefined) context[key] = claims[claim]
  }
  return context
}

const formatSecond = withLastResult((second: number) => formatDate(second * 1000))

/** The keys that describe a retention which a request sets. */
export function retentionContext(untilMs: number, nowMs: number): Context {
  return {
    's3:object-lock-retain-until-date': formatDate(Math.min(untilMs, lastDateMs)),
    's3:object-lock-remaining-retention-days': String(Math.ceil((untilMs - nowMs) / 86_400_000)),
  }
}

/** The last second that has a year of four digits. */
const lastDateMs = 253_402_300_799_000
