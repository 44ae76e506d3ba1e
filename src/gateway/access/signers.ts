/**
 * The keys that sign requests to a gateway, with their rights. One lookup of the access epoch confirms all cached keys,
 * so the load on the meta nodes does not grow with the number of active keys.
 */

import { ParsedPolicies } from '../../core/auth/identity/parsed-policies.ts'
import type { Policy } from '../../core/auth/policy.ts'
import { S3Error } from '../../core/s3/errors.ts'
import { sessionLimits } from '../../model/access/identity.ts'
import { isAccessKeyId } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { Clock } from '../../ports/clock.ts'
import type { GatewayCalls, SigningKey } from '../../sdk/api/access-types.ts'
import { RecentValues } from './recent-values.ts'

/** An access key that can sign, with its user and the user's rights. */
export interface Signer {
  readonly accessKeyId: string
  readonly sessionToken: string | undefined
  readonly secret: string
  readonly user: Owner
  /** The user's request limit, if it has one. */
  readonly requestsPerSecond: number | undefined
  readonly expiresMs: number
  readonly policies: readonly Policy[]
  readonly scope: Policy | undefined
  readonly groups: SigningKey['groups']
  readonly claims: SigningKey['claims']
  readonly limits: SigningKey['limits']
  readonly epoch: SigningKey['epoch']
}

type Lookups = Pick<GatewayCalls, 'signingKey' | 'limitedKey' | 'accessEpoch'>

/** Plain keys, or temporary keys with a short token. */
const capacity = 32_768

/** A user can make any number of sessions, each with its own large scope. */
function weightOf({ sessionToken = '', limits, policies }: Signer): number {
  return 1 + ((sessionToken.length + (limits?.policy?.length ?? 0) + 2 * policies.length) >> 9)
}

/** With the token, so that a request without it, or with another one, never finds the key. No id has a space. */
function nameOf(id: string, token: string | undefined): string {
  return token ? `${id}\n${token}` : id
}

function unknown(token: string | undefined): S3Error {
  return token
    ? new S3Error('InvalidToken', 'The provided token is malformed or otherwise invalid.')
    : new S3Error('InvalidAccessKeyId', 'The access key is unknown or revoked.')
}

function expired(token: string | undefined): S3Error {
  return token
    ? new S3Error('ExpiredToken', 'The provided token has expired.')
    : new S3Error('InvalidAccessKeyId', 'The access key has expired.')
}

export class Signers {
  readonly #lookups: Lookups
  readonly #clock: Clock
  readonly #parsed = new ParsedPolicies()
  readonly #known: RecentValues<Signer>
  /** Holds one value, under the empty name. */
  readonly #epoch: RecentValues<string>

  constructor(lookups: Lookups, clock: Clock) {
    this.#lookups = lookups
    this.#clock = clock
    this.#epoch = new RecentValues(clock, () => lookups.accessEpoch())
    const isCurrent = ({ epoch }: Signer): boolean => epoch !== undefined && epoch === this.#epoch.withoutWaiting('')
    this.#known = new RecentValues(clock, (name, earlier) => this.#load(name, earlier), {
      capacity,
      weightOf,
      isCurrent,
    })
  }

  /** Throws InvalidAccessKeyId, InvalidToken or ExpiredToken for a key that is unknown, expired or unable to sign. */
  async find(id: string, token: string | undefined): Promise<Signer> {
    const name = nameOf(id, token)
    let signer = this.#known.cached(name)?.value
    if (signer === undefined && isAccessKeyId(id) && (token?.length ?? 0) <= sessionLimits.tokenLengthMax) {
      signer = (await this.#known.get(name)).value
    }
    if (signer?.accessKeyId !== id) throw unknown(token)
    if (this.#clock.wallMs() >= signer.expiresMs) throw expired(token)
    return signer
  }

  /** Makes the next use of a stored key look it up. */
  forget(id: string): void {
    this.#known.drop(id)
    // An unchanged epoch would confirm the old key.
    this.#epoch.drop('')
  }

  async reload({ accessKeyId, sessionToken }: Signer): Promise<Signer | undefined> {
    return (await this.#known.reload(nameOf(accessKeyId, sessionToken))).value
  }

  async #load(name: string, earlier: Signer | undefined): Promise<Signer | undefined> {
    const [accessKeyId = ''] = name.split('\n', 1)
    const sessionToken = name.slice(accessKeyId.length + 1) || undefined
    const key = await this.#fetch(
      accessKeyId,
      sessionToken,
      sessionToken !== undefined || earlier?.limits !== undefined,
    )
    if (key === undefined) return undefined
    const { secretAccessKey: secret, user, requestsPerSecond, groups, claims, limits, epoch } = key
    const policies = [
      ...key.policies.map((policy) => this.#parsed.named(policy.name, policy.document)),
      ...key.grants.map((grant) => this.#parsed.grant(grant)),
    ]
    const scope = this.#parsed.scope(limits?.policy ?? undefined)
    const expiresMs = key.expiresMs ?? Number.POSITIVE_INFINITY
    return {
      accessKeyId,
      sessionToken,
      secret,
      user,
      requestsPerSecond,
      expiresMs,
      policies,
      scope,
      groups,
      claims,
      limits,
      epoch,
    }
  }

  /** Older meta nodes know only the call for plain keys. */
  async #fetch(
    accessKeyId: string,
    sessionToken: string | undefined,
    hasLimits: boolean,
  ): Promise<SigningKey | undefined> {
    try {
      return await (hasLimits
        ? this.#lookups.limitedKey({ accessKeyId, sessionToken })
        : this.#lookups.signingKey(accessKeyId))
    } catch (error) {
      if (!isStoreError(error)) throw error
      const { code, details, message } = error
      if (details.reason === 'limited-key' && !hasLimits) return this.#fetch(accessKeyId, sessionToken, true)
      if (details.reason === 'expired-token') throw expired(sessionToken)
      if (code === 'NOT_FOUND' || (hasLimits && code === 'INCOMPATIBLE_VERSION')) return undefined
      throw code === 'CONDITION_FAILED' ? new S3Error('InvalidAccessKeyId', message) : error
    }
  }
}
