/**
 * Explains a refused request to the operator, because applications hide S3's errors.
 *
 * Invariant: a command has only names that were checked, and quotes them. No command makes data public, or lets a key
 * end a lock.
 */

import { shellWord } from '../../base/shell-word.ts'
import type { S3Error } from '../../core/s3/errors.ts'
import { virtualHostCommand } from '../../model/endpoint/names.ts'
import { isOrigin, minioOriginsVariable } from '../../model/objects/origins.ts'
import type { RefusalGroup } from '../../model/usage/refusals.ts'
import { Denied, type GatewayAccess, isBucketName } from '../access/gateway-access.ts'
import { Throttled } from '../access/request-limits.ts'
import type { Progress } from './calls.ts'

type Cause = Pick<RefusalGroup, 'subject' | 'reason' | 'command'>
type Names = Pick<RefusalGroup, 'key' | 'user' | 'bucket'>
type Buckets = Pick<GatewayAccess, 'knowsBucket'>

/** A client that has swapped its id and its secret must not show the secret to the operator. */
const unknownKeyChars = 4
/** The other statuses report the state of an object, or a failure of the cluster. */
const refusingStatuses: ReadonlySet<number> = new Set([400, 403, 405, 411, 501])
/** `mc alias set` tests its key on a bucket that cannot exist. */
const mcProbe = /^probe-b(ucket-)?sign-/
/** The client has left or stalled. */
const ofConnection: ReadonlySet<string> = new Set(['IncompleteBody', 'RequestTimeout'])

function line(words: readonly string[]): string {
  return words.includes('') ? '' : words.map(shellWord).join(' ')
}

function causeOfDenial({ action, missing }: Denied, { key, user, bucket }: Names, access: Buckets): Cause {
  const cause = (reason: string, command: string): Cause => ({ subject: action, reason, command })
  if (user === '') {
    const reason = `a request without a key needs ${action}. A bucket policy can allow that to everyone, so check what it publishes`
    return cause(reason, line(['holdfast', 'bucket', 'policy', bucket, 'FILE']))
  }
  if (missing === undefined) {
    const command = line(['holdfast', 'policy', 'check', user, action, bucket, '--key', key])
    return cause(`a Deny or the key's own policy forbids ${action}`, command)
  }
  if (action === 's3:CreateBucket') {
    const grant = line(['holdfast', 'grant', user, 'write', bucket])
    if (access.knowsBucket(bucket)) return cause('the bucket exists, and this key has no right to its objects', grant)
    return cause('the user may not create this bucket', bucket && `${line(['holdfast', 'mb', bucket])} && ${grant}`)
  }
  const { level, isConfined, hasLocks } = missing
  const lack = `the user lacks ${action} in bucket ${missing.bucket}`
  if (level === 'full' && action.startsWith('s3:Get')) return cause(`${lack}. Most clients work without it`, '')
  if (level === 'full' && hasLocks) {
    const why = 'The only grant that allows it would also let this key end locks'
    return cause(`${lack}. ${why}: use an administrator's key, or a policy with this one action`, '')
  }
  if (isConfined) {
    const command = line(['holdfast', 'grant', user, level, `${missing.bucket}/PREFIX`])
    return cause(`${lack}, where it has rights on some keys only`, command)
  }
  const more = level === 'full' ? '. That grant also lets it publish, configure and delete the bucket' : ''
  return cause(lack + more, line(['holdfast', 'grant', user, level, missing.bucket]))
}

/** The client has sent BUCKET.NAME, and the gateway has taken a part of the key for the bucket. */
function hasBucketInHost({ head }: Progress, access: Buckets): boolean {
  const [, label = ''] = /^([^.]+)\.[a-z]/.exec(head?.headers['host'] ?? '') ?? []
  return head?.isVirtualHost === false && access.knowsBucket(label) && !access.knowsBucket(head.bucket)
}

function causeOf(failure: S3Error, names: Names, progress: Progress, access: Buckets): Cause {
  const { claimed, operation } = progress
  if (names.user !== '' && hasBucketInHost(progress, access)) {
    const reason =
      'the client seems to call BUCKET.NAME. Set it to path style, or make NAME the public name and run this'
    return { subject: 'host', reason, command: virtualHostCommand }
  }
  if (failure instanceof Denied) return causeOfDenial(failure, names, access)
  const { user, bucket } = names
  const cause = (command: string, reason = failure.message): Cause => ({ subject: '', reason, command })
  if (failure instanceof Throttled) return cause(line(['holdfast', 'user', 'limit', user, 'none']))
  switch (failure.code) {
    case 'InvalidAccessKeyId':
      return cause(line(['holdfast', 'key', 'add', 'USER']))
    case 'SignatureDoesNotMatch':
      return cause(
        line(['holdfast', 'key', 'add', claimed?.user ?? '']),
        'the secret is wrong, or a proxy changes the Host header or the path',
      )
    case 'RequestTimeTooSkewed':
      return cause(
        line(['holdfast', 'clock', 'status']),
        "the client's clock differs from the cluster's: correct the wrong one",
      )
    case 'NoSuchBucket':
      return cause(line(['holdfast', 'mb', bucket]))
    case 'AccessControlListNotSupported':
      return cause(
        line(['holdfast', 'bucket', 'minio-compatible', bucket, 'on']),
        'the request has an ACL, and the bucket takes none. That setting also allows forced deletes, and pages of every origin',
      )
    case 'QuotaExceeded':
      return cause(line(['holdfast', 'quota', 'set', bucket, '--bytes', 'SIZE']))
    default:
      return { ...cause(''), subject: operation?.name ?? '' }
  }
}

function callerOf({ head, request, key, claimed }: Progress, access: Buckets) {
  const [user, name] = [key?.user.name ?? '', head?.bucket ?? '']
  // Anyone can make up bucket names.
  const bucket = (user === '' ? access.knowsBucket(name) : isBucketName(name)) ? name : ''
  const id = claimed?.accessKeyId ?? ''
  const shown = claimed === undefined || claimed.user !== undefined ? id : `${id.slice(0, unknownKeyChars)}...`
  return { key: shown, user, bucket, from: head?.sourceIp ?? request.from, count: 1 }
}

/** Undefined unless the failure is a refusal, and the request has a key or names a bucket that exists. */
export function refusalOf(progress: Progress, failure: S3Error, access: Buckets): RefusalGroup | undefined {
  const { code, status } = failure
  const isRefusal = refusingStatuses.has(status) || code === 'NoSuchBucket' || failure instanceof Throttled
  // `corsRefusalOf` explains a preflight request.
  if (!isRefusal || ofConnection.has(code) || progress.request.method === 'OPTIONS') return undefined
  const caller = callerOf(progress, access)
  if ((caller.key === '' && caller.bucket === '') || (code === 'NoSuchBucket' && mcProbe.test(caller.bucket)))
    return undefined
  return { ...caller, code, ...causeOf(failure, caller, progress, access) }
}

/** For a request with an `Origin` whose answer does not allow it. Undefined unless a browser blocks that answer. */
export function corsRefusalOf(progress: Progress, access: Buckets, isByVariable: boolean): RefusalGroup | undefined {
  const { origin = '', 'sec-fetch-mode': mode, 'sec-fetch-site': site } = progress.head?.headers ?? {}
  const isBlocked = progress.request.method === 'OPTIONS' || (mode === 'cors' && site !== 'same-origin')
  const caller = callerOf(progress, access)
  if (!isBlocked || !isOrigin(origin) || !access.knowsBucket(caller.bucket)) return undefined
  if (isByVariable) {
    // A rule for this origin would replace the variable's origins in the bucket.
    const reason = `${minioOriginsVariable} does not allow a page at ${origin}: add it there, and restart the server`
    return { ...caller, code: 'Cors', subject: origin, reason, command: '' }
  }
  const reason = `the bucket's CORS rules do not allow this request of a page at ${origin}`
  const command = line(['holdfast', 'bucket', 'cors', caller.bucket, '--allow', origin])
  return { ...caller, code: 'Cors', subject: origin, reason, command }
}
