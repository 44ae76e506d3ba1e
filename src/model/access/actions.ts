/** The actions that policies allow or deny. Data actions have the names that S3 uses, so that one policy serves both. */

/** Their resource is the cluster, which a policy names as `*`, or a webhook. The texts appear in the manual. */
export const clusterActions = {
  'holdfast:Monitor':
    'Read the status of the cluster, its nodes, repair, scrub, incidents, erasure coding, replication rules and webhooks',
  'holdfast:Operate':
    'Maintain, drain and remove storage nodes; control repair, scrub, balancing and leadership; mute alerts; run live drills',
  'holdfast:Quotas': 'List and set quotas, which shows bucket names; turn erasure coding on and off',
  'holdfast:CheckObjects': 'List damaged objects, which shows their names',
  'holdfast:Membership': 'Add and remove meta nodes, raise the cluster version and resume deletes',
  'holdfast:Backup': 'Download the metadata, which holds every name and the encrypted secrets',
  'holdfast:Chunks': 'Put, read and remove chunks by id, which can read the bytes of any object',
  'holdfast:Undo': 'List, read, restore and erase deleted objects, and set how long they are kept',
  'holdfast:ManageJobs':
    'Add, change and remove replication rules, webhooks and alert targets; read the secrets and notes of rules and webhooks',
  'holdfast:RunJobs': 'Run replication rules and webhooks as a replicator, which reads their secrets and notes',
  'holdfast:SubscribeWebhook': 'Subscribe a bucket to a webhook',
  'holdfast:ReadAccess': 'List users, keys, join tokens and policies, and check a policy',
  'holdfast:ManageAccess':
    'Change users, keys, join tokens, policies, the defaults and the security mode, which can grant any other right',
} as const

/** Any action of S3, spelt as in core/auth/vocabulary.ts. */
export type S3Action = `s3:${string}`
export type ClusterAction = keyof typeof clusterActions

/**
 * Who may make a call of the Meta service. An action needs that action. `per-object`: the request names what it needs,
 * such as each operation of a commit. `writer`: any caller who may put an object somewhere. `authenticated`: any user,
 * meta node or gateway. `gateway`: only a certificate of that role, except in mode `off`. `open`: anyone.
 */
export type MetaPermission = S3Action | ClusterAction | 'per-object' | 'writer' | 'authenticated' | 'gateway' | 'open'

/**
 * Who may make a call of any service. `capability`: the request carries one. `meta-node`, `storage-node`: a certificate
 * of that role. `machine`: a signature by a machine's key, which must be known or come with a token.
 */
export type Permission = MetaPermission | 'capability' | 'meta-node' | 'storage-node' | 'machine'
