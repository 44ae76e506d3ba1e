/** What a call needs, and whether a caller's policies allow it (core/auth decides). */

import { evaluate } from '../../core/auth/evaluate.ts'
import type { Policy } from '../../core/auth/policy.ts'
import { mayPutAnywhere, maySeeBucket } from '../../core/auth/reach.ts'
import { arnPrefix, bucketResource, clusterResource, type Context, objectResource } from '../../core/auth/request.ts'
import type { ClusterAction, DataAction } from '../../model/access/actions.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { NodePrincipal, UserPrincipal } from './principal.ts'

export interface Need {
  readonly action: DataAction | ClusterAction
  readonly resource: string
  /** Condition keys that belong to this request. */
  readonly context?: Context
  /** A right that is enough too. */
  readonly otherwise?: Need
}

export function onCluster(action: ClusterAction): Need {
  return { action, resource: clusterResource }
}

export function onBucket(action: DataAction, bucket: string): Need {
  return { action, resource: bucketResource(bucket) }
}

export function onObject(action: DataAction, bucket: string, key: string): Need {
  return { action, resource: objectResource(bucket, key) }
}

/** `limit` 0: the largest page. */
export function onListing(bucket: string, prefix: string, delimiter = '', limit = 0): Need {
  const context = {
    's3:prefix': prefix,
    's3:delimiter': delimiter,
    's3:max-keys': String(limit === 0 ? limits.listPageMax : limit),
  }
  return { action: 's3:ListBucket', resource: bucketResource(bucket), context }
}

export class Rights {
  readonly #policies: readonly Policy[]
  readonly #context: Context
  #mayWrite: boolean | undefined

  constructor(policies: readonly Policy[], context: Context) {
    this.#policies = policies
    this.#context = context
  }

  allows({ action, resource, context: own, otherwise }: Need): boolean {
    const context = own === undefined ? this.#context : { ...this.#context, ...own }
    if (evaluate(this.#policies, { action, resource, context }).reason === 'allowed') return true
    return otherwise !== undefined && this.allows(otherwise)
  }

  /** True if the caller may take a lease and write chunks. */
  mayWrite(): boolean {
    this.#mayWrite ??= mayPutAnywhere(this.#policies, this.#context) || this.allows(onCluster('holdfast:Chunks'))
    return this.#mayWrite
  }

  /** True if lists and hints may show the bucket's name. */
  seesBucket(name: string): boolean {
    return maySeeBucket(this.#policies, name, this.#context)
  }
}

/** The message repeats only what the caller sent. */
export function denial(principal: UserPrincipal | NodePrincipal, { action, resource, context }: Need): StoreError {
  const prefix = context?.['s3:prefix']
  const name = resource.slice(arnPrefix.length) + (typeof prefix === 'string' && prefix !== '' ? `/${prefix}` : '')
  const what = resource === clusterResource ? action : `${action} on ${quote(name)}`
  return new StoreError(
    'PERMISSION_DENIED',
    principal.kind === 'user'
      ? `user ${quote(principal.name)} is not allowed ${what}: ask an administrator for a grant or a policy`
      : `the certificate of ${principal.role} node ${principal.node} does not allow ${what}: use an access key`,
  )
}
