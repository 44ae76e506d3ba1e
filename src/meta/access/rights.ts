/** What a call needs, and whether its caller has that right (core/auth decides). */

import {
  decide,
  isFromMinio,
  type ObjectFacts,
  ownerOfNewBucket,
  preparesObject,
  readsObject,
  seesBucket,
  type Subject,
} from '../../core/auth/decide.ts'
import type { SettingsInForce } from '../../core/auth/deny/setting-effects.ts'
import { mayActUnder, namedPrefixes, namesBucket } from '../../core/auth/identity/folders.ts'
import type { BucketRules } from '../../core/auth/ownership.ts'
import { mayCreateBucket, mayPutAnywhere } from '../../core/auth/reach.ts'
import {
  allBucketsResource,
  arnPrefix,
  bucketResource,
  clusterResource,
  type Context,
  type Effect,
  objectResource,
} from '../../core/auth/request.ts'
import type { credentialActions } from '../../core/auth/vocabulary.ts'
import { versionIdOf } from '../../core/meta/objects/versions.ts'
import type { ObjectRecord } from '../../core/meta/schema/records.ts'
import { isSameUser } from '../../model/access/acl.ts'
import type { ClusterAction, S3Action } from '../../model/access/actions.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { Owner, StoredEncryption } from '../../model/objects/attributes.ts'
import type { KmsKey } from '../../model/objects/kms.ts'
import { isBarred, type NodePrincipal, type UserPrincipal } from './principal.ts'
import { isKeptId } from '../../model/objects/undo.ts'

type CredentialAction = (typeof credentialActions)[number]

export interface Need {
  /** `gateway`: a certificate of that role, which no policy can replace. */
  readonly action: S3Action | ClusterAction | CredentialAction | 'gateway'
  readonly resource: string
  /** The bucket whose owner, policy and ACL apply. */
  readonly bucket?: string
  /** The bucket is being created, so the caller counts as its owner. */
  readonly isNewBucket?: boolean
  /** The existing object whose owner, ACL and tags apply. */
  readonly object?: { readonly key: string; readonly versionId: string } | undefined
  /** Replaces the lookup of `object`. */
  readonly facts?: ObjectFacts
  /** Condition keys that belong to this request. */
  readonly context?: Context
  readonly effect?: Effect | undefined
  /** With `gateway`: this user needs no certificate. */
  readonly unlessUser?: Owner
  /** A right that is needed too. */
  readonly also?: Need | undefined
  /** A right that is enough too. */
  readonly otherwise?: Need | undefined
}

/** The first entry of the log makes no object. */
export const noVersion = 1

export const asGateway: Need = { action: 'gateway', resource: clusterResource }

/** The list shows only the caller's buckets, so only a Deny forbids it. */
export const toListBuckets: Need = {
  action: 's3:ListAllMyBuckets',
  resource: allBucketsResource,
  effect: { needsNoAllow: true },
}

export function onCluster(action: ClusterAction): Need {
  return { action, resource: clusterResource }
}

/** No right on a bucket reaches what was deleted from it (docs/RULES.md, undo rule 5). */
export const toUndo: Need = onCluster('holdfast:Undo')

/** For a user's own keys and sessions, which only a Deny forbids. */
export function selfService(action: CredentialAction): Need {
  return { action, resource: clusterResource, effect: { needsNoAllow: true } }
}

export function onBucket(action: S3Action, bucket: string): Need {
  return { action, resource: bucketResource(bucket), bucket }
}

/** For an action that does not depend on an existing object, such as a put. */
export function onKey(action: S3Action, bucket: string, key: string): Need {
  return { action, resource: objectResource(bucket, key), bucket }
}

/** An empty `versionId` names the current version. */
export function onObject(action: S3Action, bucket: string, key: string, versionId = ''): Need {
  const need = { action, resource: objectResource(bucket, key), bucket, object: { key, versionId } }
  if (versionId === '') return need
  return { ...need, context: { 's3:VersionId': versionId }, ...(isKeptId(versionId) && { also: toUndo }) }
}

/** `limit` 0: the largest page. */
export function onListing(bucket: string, prefix: string, delimiter = '', limit = 0): Need {
  const context = {
    's3:prefix': prefix,
    's3:delimiter': delimiter,
    's3:max-keys': String(limit === 0 ? limits.listPageMax : limit),
  }
  return { action: 's3:ListBucket', resource: bucketResource(bucket), bucket, context }
}

/** What buckets and objects say about access, read from the current state. */
export interface SharedRights {
  bucketRules(bucket: string): BucketRules
  /** Undefined for a delete marker too. */
  object(bucket: string, key: string, versionId: string): ObjectRecord | undefined
  /** True if the owner, policy or ACL of some bucket may allow this user to put. */
  isBucketWriter(user: string): boolean
  /** True if the version exists, and is a delete marker or not the current one. */
  isOldVersion(bucket: string, key: string, versionId: string): boolean
  settingsInForce(bucket: string): SettingsInForce
  kmsKeyOf(bucket: string): KmsKey | undefined
  /** Of the open upload, or else of the key's object, which a repeated completion has made. */
  encryptionOfUpload(bucket: string, key: string, id: string): StoredEncryption | undefined
  userOfKey(id: string): string | undefined
  kindOfJob(number: number): string | undefined
}

export class Rights {
  readonly #caller: UserPrincipal | NodePrincipal
  readonly #subject: Subject
  readonly #isGateway: boolean
  /** A right must hold in each. There are two if a console names a browser without proof. */
  readonly #contexts: readonly [Context, ...Context[]]
  readonly shared: SharedRights
  #mayWrite = false
  /** True once a decision has depended on an object's owner, ACL or tags. */
  hasReadObjects = false

  constructor(
    caller: UserPrincipal | NodePrincipal,
    subject: Subject,
    contexts: readonly [Context, ...Context[]],
    shared: SharedRights,
  ) {
    this.#caller = caller
    this.#subject = subject
    this.#isGateway = caller.kind === 'node' && caller.role === 'gateway'
    this.#contexts = contexts
    this.shared = shared
  }

  get user(): Owner | undefined {
    return this.#subject.user
  }

  ownsKey(id: string): boolean {
    return this.user !== undefined && this.shared.userOfKey(id) === this.user.name
  }

  allows(need: Need): boolean {
    if (need.also !== undefined && !this.allows(need.also)) return false
    if (this.#contexts.every((context) => this.#allowsIn(context, need))) return true
    return need.otherwise !== undefined && this.allows(need.otherwise)
  }

  #allowsIn(connection: Context, need: Need): boolean {
    const { action, resource, context: own, bucket, object, effect } = need
    const { user } = this.#subject
    if (action === 'gateway') return this.#isGateway || isSameUser(user, need.unlessUser)
    if (isBarred(this.#caller, action)) return false
    const context = own === undefined ? connection : { ...connection, ...own }
    const request = { action, resource, context, effect }
    // Bucket policies do not bind nodes: a gateway applies them to its own clients.
    if (bucket === undefined || user === undefined) return decide(this.#subject, request, {})
    if (need.isNewBucket === true)
      return decide(this.#subject, request, { bucket: { owner: this.ownerOfNewBucket(bucket) } })
    const rules = this.shared.bucketRules(bucket)
    const find = (): ObjectFacts | undefined => {
      this.hasReadObjects = true
      if (need.facts !== undefined) return need.facts
      const record = this.objectOf(need)
      return record && { ...record.attributes, versionId: rules.versioning && versionIdOf(record) }
    }
    return decide(this.#subject, request, { bucket: rules, object: object && find })
  }

  ownerOfNewBucket(name: string): Owner | undefined {
    return this.#contexts.every((context) => ownerOfNewBucket(this.#subject, name, context)) ? this.user : undefined
  }

  /** The caller and the bucket's owner. A grant to one of them shares nothing. */
  ownersIn(bucket: string): (Owner | undefined)[] {
    return [this.#subject.user, this.shared.bucketRules(bucket).owner]
  }

  /** The existing object that the need names. */
  objectOf({ bucket, object }: Need): ObjectRecord | undefined {
    return bucket === undefined ? undefined : object && this.shared.object(bucket, object.key, object.versionId)
  }

  /**
   * For an allowed need whose decision may depend on the object's owner, ACL or tags: the native version of that object.
   * It may change before the command is applied, so the command must name this version.
   */
  allowingVersion(need: Need): number | undefined {
    if (!this.hasReadObjects) return undefined
    const bucket = need.bucket === undefined ? undefined : this.shared.bucketRules(need.bucket)
    // An object without tags passes a Deny that a later tag would fail.
    if (!readsObject(this.#subject, bucket) && this.allows({ ...need, facts: {} })) return undefined
    return this.objectOf(need)?.version ?? noVersion
  }

  /** True if the caller may take a lease and write chunks. A new bucket can make it true without a new epoch. */
  mayWrite(): boolean {
    this.#mayWrite ||=
      this.#contexts.every((context) => this.#mayPut(context)) || this.allows(onCluster('holdfast:Chunks'))
    return this.#mayWrite
  }

  #mayPut(context: Context): boolean {
    const { user, policies, scope } = this.#subject
    if (scope !== undefined && !mayPutAnywhere([scope], context)) return false
    return mayPutAnywhere(policies, context) || (user !== undefined && this.shared.isBucketWriter(user.name))
  }

  /** True if the caller may put some object into the bucket. The second question covers grants to everyone, and ACLs. */
  mayPutInto(bucket: string): boolean {
    const action = 's3:PutObject'
    return (
      this.mayActUnder(action, bucket, '') || this.allows({ ...onKey(action, bucket, ''), context: preparesObject })
    )
  }

  mayCreateBucket(): boolean {
    const { policies, scope } = this.#subject
    return this.#contexts.every(
      (context) => mayCreateBucket(policies, context) && (scope === undefined || mayCreateBucket([scope], context)),
    )
  }

  /** True if `action` may reach some key under the prefix. */
  mayActUnder(action: S3Action, bucket: string, prefix: string): boolean {
    const rules = this.shared.bucketRules(bucket)
    return this.#contexts.every((context) =>
      mayActUnder(this.#subject, action, objectResource(bucket, prefix), rules, context),
    )
  }

  /** The prefixes of the bucket that the caller's policies, or the bucket's policy, name for it. */
  namedPrefixes(bucket: string): string[] {
    return namedPrefixes(this.#subject, bucket, this.shared.bucketRules(bucket), this.#contexts[0])
  }

  namesBucket(bucket: string): boolean {
    return this.#contexts.every((context) => namesBucket(this.#subject, bucket, context))
  }

  /** MinIO lists no bucket for a user who has only a folder in it. That user must still find the folder. */
  seesFolders(bucket: string): boolean {
    return this.seesBucket(bucket) || (isFromMinio(this.#subject) && this.namesBucket(bucket))
  }

  /** True if lists and hints may show the bucket's name. */
  seesBucket(name: string): boolean {
    return this.#contexts.every((context) => seesBucket(this.#subject, name, this.shared.bucketRules(name), context))
  }
}

/** The message repeats only what the caller sent. */
export function denial(principal: UserPrincipal | NodePrincipal, need: Need): StoreError {
  const { action, resource, context } = need
  if (action === 'gateway') {
    const what = need.unlessUser === undefined ? 'make this call' : 'name another user as the owner'
    return new StoreError('PERMISSION_DENIED', `only a gateway, with its certificate, may ${what}`)
  }
  const prefix = context?.['s3:prefix']
  const name = resource.replace(arnPrefix, '') + (typeof prefix === 'string' && prefix !== '' ? `/${prefix}` : '')
  const own = resource === clusterResource || name === '*' ? action : `${action} on ${quote(name)}`
  const what = need.also === undefined ? own : `${need.also.action} with ${own}`
  if (isBarred(principal, action)) {
    return new StoreError(
      'PERMISSION_DENIED',
      `a scoped or temporary key is never allowed ${action}: use a stored key without a policy`,
    )
  }
  const isScoped = principal.kind === 'user' && principal.scope !== undefined
  const grant = action === 's3:PutObjectRetention' || action === 's3:DeleteObjectVersion' ? 'the grant lock' : 'a grant'
  const advice = `${isScoped ? "check this key's policy, or " : ''}ask an administrator for ${grant} or a policy`
  return new StoreError(
    'PERMISSION_DENIED',
    principal.kind === 'user'
      ? `user ${quote(principal.name)} is not allowed ${what}: ${advice}`
      : `the certificate of ${principal.role} node ${principal.node} does not allow ${what}: use an access key`,
  )
}
