/**
 * The gateway's view of keys, rights and bucket settings. It decides with the same function as the meta nodes, from
 * values that are at most a second old, and reloads them before it denies.
 */

import { merged } from '../../base/merged.ts'
import { parseStoredBucketPolicy } from '../../core/auth/bucket-policy.ts'
import { grantPolicy } from '../../core/auth/built-in.ts'
import { decide, isFromMinio, ownerOfNewBucket, reachesPartOf, usesBucket } from '../../core/auth/decide.ts'
import type { BucketRules } from '../../core/auth/ownership.ts'
import {
  type AccessRequest,
  allBucketsResource,
  bucketResource,
  clusterResource,
  type Context,
  isObjectAction,
  objectResource,
} from '../../core/auth/request.ts'
import { S3Error } from '../../core/s3/errors.ts'
import { type Grant, grantLevelsByStrength, isUserName } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import type { Clock } from '../../ports/clock.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Authorizer, Intent } from '../s3/call.ts'
import { listingContext, requestAliases, requestContext, type RequestFacts, writeContext } from './condition-keys.ts'
import { RecentValues } from './recent-values.ts'
import { type Signer, Signers } from './signers.ts'

export type { Signer }

interface KnownBucket {
  readonly details: BucketDetails
  readonly rules: BucketRules
}

export interface AuthorizerRequest extends RequestFacts {
  /** The key whose signature was verified. Undefined for an anonymous request. */
  readonly signer: Signer | undefined
}

export interface RequestAuthorizer extends Authorizer {
  /** The buckets that the caller owns or has rights on. Throws AccessDenied for an anonymous caller. */
  visibleBuckets(): Promise<Pick<BucketDetails, 'name' | 'createdMs' | 'owner'>[]>
}

/** One intent of a request, ready to be decided with the cached or the reloaded values. */
interface Question {
  /** Of the bucket. */
  readonly name: string
  readonly needsBucket: boolean
  readonly context: Context
  readonly decideBy: (signer: Signer | undefined, bucket: KnownBucket | undefined) => boolean
}

interface MissingGrant extends Grant {
  /** The user has rights on a part of the bucket, as it is meant to. */
  readonly isConfined: boolean
  /** The bucket has object lock. */
  readonly hasLocks: boolean
}

/** The caller lacks a right. */
export class Denied extends S3Error {
  readonly action: string
  /** Undefined if no grant would help. */
  readonly missing: MissingGrant | undefined

  constructor(signer: Signer | undefined, action: string, missing?: Denied['missing']) {
    const who = signer === undefined ? 'An anonymous caller' : `User ${signer.user.name}`
    const advice = missing?.level === 'lock' ? ' The grant "lock" allows it.' : ''
    super(
      'AccessDenied',
      `Access Denied. ${who} is not allowed ${action} here${signer?.scope ? ' with this scoped key' : ''}.${advice}`,
    )
    this.action = action
    this.missing = missing
  }
}

type AccessStore = Pick<Store, 'access' | 'buckets'>

/** Calls `forgetBucket` in the gateway's other processes, and resolves when none has the old settings. Never rejects. */
export type ShareChange = (bucket: string) => Promise<void>

export class GatewayAccess {
  readonly #store: AccessStore
  readonly #signers: Signers
  readonly #buckets: RecentValues<KnownBucket>
  readonly #shareChange: ShareChange | undefined

  constructor(store: AccessStore, clock: Clock, shareChange?: ShareChange) {
    this.#shareChange = shareChange
    this.#store = store
    this.#signers = new Signers(store.access.gateway, clock)
    this.#buckets = new RecentValues(clock, (name, earlier) => loadBucket(store, name, earlier))
  }

  findSigner(accessKeyId: string, sessionToken?: string): Promise<Signer> {
    return this.#signers.find(accessKeyId, sessionToken)
  }

  /** True if the bucket existed at its last lookup. */
  knowsBucket(name: string): boolean {
    return this.#buckets.has(name)
  }

  forgetKey(accessKeyId: string): void {
    this.#signers.forget(accessKeyId)
  }

  forgetBucket(name: string): void {
    this.#buckets.drop(name)
  }

  authorizer(request: AuthorizerRequest): RequestAuthorizer {
    const { signer, bucketName } = request
    let context: Context | undefined
    const questionOf = (intent: Intent): Question =>
      question(request, (context ??= requestContext(request, signer)), intent)
    const allows = (intent: Intent): true | Promise<boolean> => this.#allows(signer, questionOf(intent))
    return {
      user: signer?.user,
      bucket: async (name = bucketName) =>
        (this.#buckets.cached(name)?.value ?? (await this.#bucket(name, 'get'))).details,
      allows: async (intent) => allows(intent),
      authorize: async (intent) => {
        const answer = allows(intent)
        if (answer !== true && !(await answer))
          throw new Denied(signer, intent.action, this.#missingGrant(signer, questionOf(intent)))
      },
      usesBucket: async () => {
        const known = signer && isBucketName(bucketName) ? (await this.#buckets.reload(bucketName)).value : undefined
        return (
          known !== undefined && usesBucket(signer ?? nobody, bucketName, known.rules, requestContext(request, signer))
        )
      },
      ownerOfNewBucket: () => signer && ownerOfNewBucket(signer, bucketName, requestContext(request, signer)),
      bucketChanged: async () => {
        this.forgetBucket(bucketName)
        await this.#shareChange?.(bucketName)
      },
      findUser: async (name) => (isUserName(name) ? this.#store.access.users.find(name) : undefined),
      visibleBuckets: async () => {
        const action = 's3:ListAllMyBuckets'
        if (signer === undefined || !(await allows({ action, effect: { needsNoAllow: true } })))
          throw new Denied(signer, action)
        const isMinio = isFromMinio(signer)
        const client = { ...request, limitedKey: signer.limits && signer, context: isMinio ? textsOf(context) : {} }
        const buckets = (await this.#store.access.gateway.bucketsOf(signer.user, client).catch(missing)) ?? []
        if (isMinio && buckets.length === 0 && !(await allows({ action }))) throw new Denied(signer, action)
        return buckets
      },
    }
  }

  /** What the cached values allow needs no promise. */
  #allows(signer: Signer | undefined, { name, needsBucket, decideBy }: Question): true | Promise<boolean> {
    const cached = needsBucket ? this.#buckets.cached(name)?.value : undefined
    if (cached !== undefined && decideBy(signer, cached)) return true
    return this.#allowsAfterLookups(signer, needsBucket ? name : undefined, decideBy)
  }

  /** The lowest grant on the bucket with which the denied request would be allowed. */
  #missingGrant(signer: Signer | undefined, { name, needsBucket, context, decideBy }: Question): Denied['missing'] {
    if (signer === undefined || !isBucketName(name)) return undefined
    const known = needsBucket ? this.#buckets.cached(name)?.value : undefined
    const isConfined = reachesPartOf(signer.policies, name, context)
    const hasLocks = known?.details.config.objectLock !== undefined
    const grants = grantLevelsByStrength.map((level) => ({ level, bucket: name, prefix: '', isConfined, hasLocks }))
    return grants.find((grant) => decideBy({ ...signer, policies: [...signer.policies, grantPolicy(grant)] }, known))
  }

  async #allowsAfterLookups(
    signer: Signer | undefined,
    name: string | undefined,
    decideBy: Question['decideBy'],
  ): Promise<boolean> {
    const needsBucket = name !== undefined
    if (decideBy(signer, needsBucket ? await this.#bucket(name, 'get') : undefined)) return true
    const [current, bucket] = await Promise.all([
      signer && this.#signers.reload(signer),
      needsBucket ? this.#bucket(name, 'reload') : undefined,
    ])
    // The id may now belong to another key, which has not signed this request.
    const isSameKey = current?.secret === signer?.secret && current?.user.number === signer?.user.number
    return isSameKey && decideBy(current, bucket)
  }

  async #bucket(name: string, how: 'get' | 'reload'): Promise<KnownBucket> {
    const known = isBucketName(name) ? (await this.#buckets[how](name)).value : undefined
    if (known !== undefined) return known
    throw new S3Error('NoSuchBucket', 'The specified bucket does not exist.', { fields: { BucketName: name } })
  }
}

function question(request: AuthorizerRequest, shared: Context, intent: Intent): Question {
  const { action, bucket: name = request.bucketName, key = request.key } = intent
  const isListing = action.startsWith('s3:ListBucket')
  const ofAction = isListing ? listingContext(request) : action === 's3:PutObject' && writeContext(request)
  const context = ofAction || intent.context ? merged(shared, { ...ofAction, ...intent.context }) : shared
  const aliases = requestAliases(request)
  const effect = aliases ? { ...intent.effect, aliases: { ...aliases, ...intent.effect?.aliases } } : intent.effect
  const asked = { action, resource: intent.resource ?? resourceOf(action, name, key), context, effect, sent: request }
  const isOnServer = action === 's3:ListAllMyBuckets' || intent.resource === clusterResource
  const needsBucket = intent.isNewBucket !== true && action !== 's3:CreateBucket' && !isOnServer
  const decideBy = (signer: Signer | undefined, bucket: KnownBucket | undefined): boolean =>
    decide(signer ?? nobody, signer === request.signer ? asked : withGroupsOf(signer, asked), {
      bucket:
        intent.isNewBucket === true ? { owner: signer && ownerOfNewBucket(signer, name, context) } : bucket?.rules,
      object: () => intent.object,
    })
  return { name, needsBucket, context, decideBy }
}

const nobody = { user: undefined, policies: [] }

function textsOf(context: Context = {}): Record<string, string> {
  return Object.fromEntries(
    Object.entries(context).flatMap(([key, value]) => (typeof value === 'string' ? [[key, value]] : [])),
  )
}

/** Reloaded policies must not be mixed with the groups from before. */
function withGroupsOf(signer: Signer | undefined, asked: AccessRequest): AccessRequest {
  return { ...asked, context: { ...asked.context, 'aws:groups': signer?.groups } }
}

function resourceOf(action: string, bucket: string, key: string): string {
  if (action === 's3:ListAllMyBuckets') return allBucketsResource
  return isObjectAction(action) ? objectResource(bucket, key) : bucketResource(bucket)
}

export function isBucketName(name: string): boolean {
  try {
    checkBucketName(name)
    return true
  } catch {
    return false
  }
}

function missing(error: unknown): undefined {
  if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
  throw error
}

async function loadBucket(store: AccessStore, name: string, earlier?: KnownBucket): Promise<KnownBucket | undefined> {
  const details = await store.buckets.get(name).catch(missing)
  if (details === undefined) return undefined
  if (details.hidden !== undefined) {
    // Deciding without the bucket's policy would ignore its Deny statements.
    throw new S3Error('InternalError', 'The gateway may not read bucket settings. Give it a gateway certificate.')
  }
  const { policy: text, acl, ownership, publicAccessBlock, versioning } = details.config
  const isParsed = text === earlier?.details.config.policy
  const policy = text === undefined ? undefined : isParsed ? earlier?.rules.policy : parseStoredBucketPolicy(name, text)
  return { details, rules: { owner: details.owner, policy, acl, ownership, publicAccessBlock, versioning } }
}
