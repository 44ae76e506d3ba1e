/** What a front end tells the evaluator about a request: its resource and the values of its condition keys. */

import { formatDate } from './dates.ts'

/** Values of condition keys, spelt as in vocabulary.ts, such as `aws:SourceIp` and `s3:prefix`. */
export type Context = Readonly<Record<string, string | readonly string[] | undefined>>

export interface AccessRequest {
  /** Spelt as in vocabulary.ts. */
  readonly action: string
  readonly resource: string
  readonly context: Context
}

export const arnPrefix = 'arn:aws:s3:::'
/** The resource of every `holdfast:` action. */
export const clusterResource = '*'
/** The resource of `s3:ListAllMyBuckets`. */
export const allBucketsResource = `${arnPrefix}*`

export function bucketResource(bucket: string): string {
  return arnPrefix + bucket
}

export function objectResource(bucket: string, key: string): string {
  return `${arnPrefix}${bucket}/${key}`
}

export interface CallFacts {
  readonly user?: { readonly name: string; readonly number: number } | undefined
  /** The caller's IP address, without a port. */
  readonly sourceIp?: string | undefined
  readonly isTls: boolean
  readonly nowMs: number
}

/** The `aws:` keys that every request has. A listing adds `s3:prefix`, `s3:delimiter` and `s3:max-keys`. */
export function contextOf({ user, sourceIp, isTls, nowMs }: CallFacts): Context {
  return {
    'aws:username': user?.name,
    'aws:userid': user === undefined ? undefined : String(user.number),
    'aws:PrincipalType': user === undefined ? 'Anonymous' : 'User',
    'aws:SourceIp': sourceIp,
    'aws:SecureTransport': String(isTls),
    'aws:CurrentTime': formatDate(nowMs),
    'aws:EpochTime': String(Math.floor(nowMs / 1000)),
  }
}

/** The keys that describe a retention which a request sets. */
export function retentionContext(untilMs: number, nowMs: number): Context {
  return {
    's3:object-lock-retain-until-date': formatDate(Math.min(untilMs, lastDateMs)),
    's3:object-lock-remaining-retention-days': String(Math.ceil((untilMs - nowMs) / 86_400_000)),
  }
}

/** The last second that has a year of four digits. */
const lastDateMs = 253_402_300_799_000
