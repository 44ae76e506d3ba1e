/** Plans the keys of one user: its own, and its service accounts. */

import { checkLabel, keyLimits } from '../../model/access/identity.ts'
import type { MinioServiceAccount } from '../../model/access/minio-archive.ts'
import { accessLimits, checkAccessKeyId, checkSecret, secretLengthMin, versionOfKey } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { KeyEntry } from '../api/access-types.ts'
import { type Existing, policyToStore, skipped, type Step, upgradeAdvice } from './plan.ts'

export type Key = Pick<MinioServiceAccount, 'accessKeyId' | 'secret' | 'policy' | 'disabled' | 'label' | 'expiresMs'>

/** The message of the check's refusal. */
function refusalOf(check: () => void): string | undefined {
  try {
    check()
    return undefined
  } catch (error) {
    if (isStoreError(error)) return error.message
    throw error
  }
}

export class KeyPlanner {
  readonly #existing: Existing
  readonly #allowsShort: boolean
  readonly #nowMs: number
  readonly #stored: ReadonlyMap<string, KeyEntry>
  readonly #planned = new Set<string>()
  /** The number of keys that each user gets. */
  readonly #added = new Map<string, number>()

  constructor(existing: Existing, allowsShort: boolean, nowMs: number) {
    this.#existing = existing
    this.#allowsShort = allowsShort
    this.#nowMs = nowMs
    const keys = [...existing.users.values()].flatMap((user) => user.keys)
    this.#stored = new Map(keys.map((key) => [key.accessKeyId, key]))
  }

  /** True if the user has this key with its secret, which shows that it is the archive's user and no namesake. */
  isHeldBy(user: string, { accessKeyId }: Key): boolean {
    return this.#stored.get(accessKeyId)?.user === user && this.#existing.sameSecrets.has(accessKeyId)
  }

  /** `formerUser` is given if the key had another user in MinIO. */
  plan(user: string, key: Key, formerUser?: string): Step {
    const { accessKeyId: id, secret, expiresMs, disabled } = key
    const options = { bytesMax: keyLimits.policyBytesMax, isOfKey: true, userName: formerUser }
    const scope = key.policy === undefined ? undefined : policyToStore(key.policy, options, this.#existing)
    const notes = (scope?.notes ?? []).map((note) => `its policy: ${note}`)
    const policy = scope?.document
    if (scope !== undefined && (policy === undefined || scope.isBroken))
      return skipped('key', id, ...notes, 'its policy would allow nothing')
    const stored = this.#stored.get(id)
    if (this.#has(user, key, policy)) return { kind: 'key', name: id, outcome: 'present', notes, calls: [] }
    const updated = scope?.rewritten !== undefined && this.#has(user, key, scope.rewritten)
    const obstacle = updated && !this.#hasExpired(key) ? undefined : this.#obstacle(user, key)
    if (obstacle !== undefined) return skipped('key', id, obstacle)
    const label = refusalOf(() => checkLabel(key.label)) === undefined ? key.label : ''
    if (label !== key.label) notes.push('its name and description are dropped, because they do not fit a label')
    this.#planned.add(id)
    if (!updated) this.#added.set(user, (this.#added.get(user) ?? 0) + 1)
    const added = { id, secret, expiresMs, allowShortSecret: this.#allowsShort || updated }
    const addKey = { user, key: added, label: stored?.label ?? label, ...(policy !== undefined && { policy }) }
    // The policy of a key cannot change, so the key is added again in the same batch.
    const revoke = updated ? [{ revokeKey: { id, keepChildren: true } }] : []
    const calls = [...revoke, { addKey }, ...(disabled ? [{ setKeyDisabled: { name: id, disabled } }] : [])]
    return { kind: 'key', name: id, outcome: 'created', ...(updated && { updated }), notes, calls }
  }

  #has(user: string, key: Key, policy: string | undefined): boolean {
    const { accessKeyId: id, expiresMs, disabled } = key
    const stored = this.#stored.get(id)
    const hasSameLimits =
      stored?.policy === policy && (stored?.expiresMs ?? 0) === expiresMs && (stored?.disabled ?? false) === disabled
    return this.isHeldBy(user, key) && hasSameLimits
  }

  #hasExpired({ expiresMs }: Key): boolean {
    return expiresMs !== 0 && expiresMs <= this.#nowMs
  }

  #obstacle(user: string, key: Key): string | undefined {
    const { accessKeyId, secret } = key
    if (this.#hasExpired(key)) return 'it has expired'
    if (this.#stored.has(accessKeyId))
      return 'the cluster has a key with this id and another user, secret, policy, expiry or state'
    const invalid = refusalOf(() => checkAccessKeyId(accessKeyId)) ?? refusalOf(() => checkSecret(secret, true))
    if (invalid !== undefined) return invalid
    const needed = versionOfKey(accessKeyId, secret)
    if (needed > this.#existing.clusterVersion)
      return `its id or its secret needs cluster version ${needed}: ${upgradeAdvice}`
    if (secret.length < secretLengthMin && !this.#allowsShort)
      return `its secret has fewer than ${secretLengthMin} characters: allow short secrets to import it`
    if (this.#planned.has(accessKeyId)) return 'the archive has another key with this id'
    const count = (this.#existing.users.get(user)?.keys.length ?? 0) + (this.#added.get(user) ?? 0)
    return count < accessLimits.keysOfUserMax ? undefined : `user ${user} has ${count} keys, which is the limit`
  }
}
