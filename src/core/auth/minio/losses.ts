/** Names the rights that a policy gives in MinIO and not in Holdfast. */

import { type Policy, policyWarnings } from '../policy.ts'

export function lossesOf(policy: Policy): string[] {
  const { statements } = policy
  const allowed = statements.filter(({ effect }) => effect === 'Allow')
  const allows = (action: string): boolean => allowed.some(({ actions }) => actions.has(action))
  const keys = statements.flatMap(({ conditions }) => conditions.map(({ key }) => key))
  const splitsRetention = statements.some(
    ({ actions }) => actions.has('s3:PutObjectRetention') !== actions.has('s3:BypassGovernanceRetention'),
  )
  const losses = [
    allows('admin:ListServiceAccounts') &&
      'it gives no rights on the cluster: attach admin, operator or monitor for those',
    allows('s3:PutBucketNotification') &&
      'a new notification rule also needs holdfast:SubscribeWebhook, unless its webhook has the format minio',
    allows('s3:ListenBucketNotification') &&
      !allows('s3:PutBucketNotification') &&
      'listening for events needs the change feed: run "holdfast bucket feed BUCKET on"',
    splitsRetention &&
      'changing a retention needs s3:PutObjectRetention, and shortening it also s3:BypassGovernanceRetention: MinIO takes either',
    keys.some((key) => key.includes('ObjectTag')) &&
      "the tags that a read, a delete or a copy sends do not count as the existing object's tags",
  ]
  return [...policyWarnings(policy), ...losses.filter((one) => one !== false)]
}
