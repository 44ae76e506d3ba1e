/** What a route of MinIO's admin API gets from its request. */

import { utf8 } from '../../base/bytes.ts'
import { clusterResource } from '../../core/auth/request.ts'
import type { credentialActions } from '../../core/auth/vocabulary.ts'
import type { RequestHead } from '../../core/s3/request/head.ts'
import type { ClusterAction } from '../../model/access/actions.ts'
import type { DeriveKey } from '../../ports/compute/key-derivation.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Signer } from '../access/signers.ts'
import type { S3Call, S3Response } from '../s3/call.ts'
import type { Call, CallerCluster } from './cluster.ts'
import { type EnvelopeKey, nonceBytes, open, readHeader, saltBytes, seal, usualSuite } from './envelope.ts'
import { type AdminCodes, refuse } from './errors.ts'
import { Fields } from './fields.ts'

export type Right = ClusterAction | Extract<(typeof credentialActions)[number], `admin:${string}`>

export interface Route {
  /** As in MinIO's audit log. */
  readonly name: string
  /** The caller needs one of them. */
  readonly needs: readonly [Right, ...Right[]]
  /** What the audit log shows if the caller lacks them. */
  readonly attempt: (request: AdminRequest) => Call
  readonly codes?: AdminCodes
  /** Undefined stands for an empty answer. */
  run(request: AdminRequest): Promise<S3Response | undefined>
}

/** By method and path, such as `PUT add-user`. A path of the KMS API starts with `/minio/kms/`. */
export type Routes = Readonly<Record<string, Route>>

export const toManage = ['holdfast:ManageAccess'] as const
export const toRead = ['holdfast:ReadAccess'] as const

export interface RequestParts {
  readonly deriveKey: DeriveKey
  readonly entropy: Entropy
}

export class AdminRequest {
  readonly call: S3Call
  readonly signer: Signer
  readonly cluster: CallerCluster
  readonly body: Uint8Array
  readonly entropy: Entropy
  readonly #deriveKey: DeriveKey
  readonly #pairs: RequestHead['pairs']
  #key: EnvelopeKey | undefined

  constructor(
    parts: RequestParts,
    call: S3Call,
    signer: Signer,
    cluster: CallerCluster,
    { pairs, body }: Pick<RequestHead, 'pairs'> & { body: Uint8Array },
  ) {
    this.#pairs = pairs
    this.call = call
    this.signer = signer
    this.cluster = cluster
    this.body = body
    this.entropy = parts.entropy
    this.#deriveKey = parts.deriveKey
  }

  parameter(name: string): string {
    return this.call.query.get(name) ?? ''
  }

  /** The values of a repeated parameter, sorted and without repeats. */
  parameters(name: string): string[] {
    return [...new Set(this.#pairs.flatMap(([one, value]) => (one === name && value !== '' ? [value] : [])))].toSorted()
  }

  /** The leader decides too. It checks nobody in a cluster that is not secured, where the S3 port still must. */
  async may(right: Right): Promise<boolean> {
    const { limits, scope } = this.signer
    const isOfOwnKeys = right.startsWith('admin:')
    if (limits?.isTemporary === true && this.call.method !== 'GET') return false
    // Identity rule 2.
    if ((limits?.isTemporary === true || scope !== undefined) && (isOfOwnKeys || right === 'holdfast:ManageAccess'))
      return false
    return this.call.allows({ action: right, resource: clusterResource, effect: { needsNoAllow: isOfOwnKeys } })
  }

  /** Throws AccessDenied unless the caller has one of the rights. */
  async require(rights: Route['needs'], attempt: Call): Promise<void> {
    for (const right of rights) if (await this.may(right)) return
    await this.cluster.attempt(attempt)
    const { user, limits, scope } = this.signer
    const how = limits?.isTemporary === true ? ' with a temporary key' : scope ? ' with this scoped key' : ''
    refuse('AccessDenied', `Access Denied. User ${user.name} is not allowed ${rights[0]}${how}.`)
  }

  async #derived({ suite, salt }: Omit<EnvelopeKey, 'key'>): Promise<EnvelopeKey> {
    return { suite, salt, key: await this.#deriveKey(suite.derivation, this.signer.secret, salt, this.call.signal) }
  }

  async decrypted(): Promise<Fields> {
    this.#key = await this.#derived(readHeader(this.body))
    return new Fields(open(this.#key, this.body))
  }

  /** It uses the key of the request with a new nonce, so that an answer cannot fail after its change was made. */
  async encrypted(value: unknown): Promise<S3Response> {
    const key = this.#key ?? (await this.#derived({ suite: usualSuite, salt: this.entropy.bytes(saltBytes) }))
    const body = seal(key, this.entropy.bytes(nonceBytes), utf8(JSON.stringify(value)))
    return { headers: { 'content-type': 'application/octet-stream' }, body }
  }
}
