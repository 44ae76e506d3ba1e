/** The part of a dry run that shows what a bucket's new lifecycle rules would delete. */

import { expiresVersions } from '../../core/object/expiry.ts'
import type { S3Action } from '../../model/access/actions.ts'
import { checkBucketName } from '../../model/names.ts'
import type { LifecycleRule } from '../../model/objects/bucket-config.ts'
import { denial, type Need, onBucket, onKey, onListing } from '../access/rights.ts'
import type { Preview } from '../control/lifecycle/preview.ts'
import type { Caller } from '../rpc/callers.ts'
import { bucketNotFound } from '../rpc/data/suggest.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import type { Draft } from './draft.ts'

/** A preview shows names and sizes as a listing does, and a filter on tags shows the tags. */
function needsOf(bucket: string, rule: LifecycleRule, isVersioned: boolean): Need[] {
  const { prefix = '', tags = {} } = rule.filter
  const listings: S3Action[] = []
  if (expiresVersions(rule)) listings.push(isVersioned ? 's3:ListBucketVersions' : 's3:ListBucket')
  if (rule.abortUploadDays !== undefined) listings.push('s3:ListBucketMultipartUploads')
  const needs: Need[] = listings.map((action) => ({
    ...onListing(bucket, prefix),
    action,
    effect: { listsKeys: true },
  }))
  if (Object.keys(tags).length === 0) return needs
  const reads: S3Action[] = ['s3:GetObjectTagging', ...(isVersioned ? (['s3:GetObjectVersionTagging'] as const) : [])]
  // A Deny anywhere under the prefix fails the first need. The right to one object's tags fails the second.
  const ofTags = reads.map((action) => ({ ...onKey(action, bucket, prefix), effect: { isPrefix: true } }))
  return [...needs, ...ofTags, ...reads.map((action) => onKey(action, bucket, `${prefix}*`))]
}

function requireAll({ rights, principal }: Caller, needs: readonly Need[]): void {
  const lacking = needs.find((need) => rights?.allows(need) === false)
  if (lacking !== undefined && principal.kind !== 'anonymous') throw denial(principal, lacking)
}

export async function expiryOfDraft(deps: HandlerDeps, draft: Draft, bucket: string, caller: Caller): Promise<Preview> {
  checkBucketName(bucket)
  requireAll(caller, [onBucket('s3:GetLifecycleConfiguration', bucket)])
  const { points, queries } = deps.machine
  const stored = JSON.parse(draft.machine.points.bucketDocument('lifecycle', bucket) ?? '[]') as LifecycleRule[]
  const rules = stored.filter(({ enabled }) => enabled)
  const isVersioned = points.bucketSettings(bucket).versioning !== undefined
  for (const rule of rules) requireAll(caller, needsOf(bucket, rule, isVersioned))
  const record = points.bucket(bucket)
  if (record === undefined) throw await bucketNotFound(queries, bucket)
  const { lifecycle } = await caller.wait(deps.control.loadedLeader())
  return lifecycle.preview(bucket, record.number, rules, () => caller.check())
}
