/** Plans the keys of one user: its own, and its service accounts. */

import type { Json } from '../../core/auth/json.ts'
import { translatePolicy } from '../../core/auth/minio/translate.ts'
import { checkLabel, keyLimits } from '../../model/access/identity.ts'
import type { MinioServiceAccount } from '../../model/access/minio-archive.ts'
import { accessLimits, checkAccessKeyId, checkSecret, secretLengthMin } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { KeyEntry } from '../api/access-types.ts'
import { type Existing, skipped, type Step } from './plan.ts'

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
    const scope = key.policy === undefined ? undefined : translatePolicy(key.policy as Json, options)
    const notes = (scope?.notes ?? []).map((note) => `its policy: ${note}`)
    const policy = scope?.document
    if (scope !== undefined && (policy === undefined || scope.isBroken))
      return skipped('key', id, ...notes, 'its policy would allow nothing')
    if (this.#stored.has(id)) return this.#compare(user, key, policy, notes)
    const obstacle = this.#obstacle(user, key)
    if (obstacle !== undefined) return skipped('key', id, obstacle)
    const label = refusalOf(() => checkLabel(key.label)) === undefined ? key.label : ''
    if (label !== key.label) notes.push('its name and description are dropped, because they do not fit a label')
    this.#planned.add(id)
    this.#added.set(user, (this.#added.get(user) ?? 0) + 1)
    const added = { id, secret, expiresMs, allowShortSecret: this.#allowsShort }
    const addKey = { user, key: added, label, ...(policy !== undefined && { policy }) }
    const calls = [{ addKey }, ...(disabled ? [{ setKeyDisabled: { name: id, disabled } }] : [])]
    return { kind: 'key', name: id, outcome: 'created', notes, calls }
  }

  #compare(user: string, key: Key, policy: string | undefined, notes: readonly string[]): Step {
    const { accessKeyId: id, expiresMs, disabled } = key
    const stored = this.#stored.get(id)
    const hasSameLimits =
      stored?.policy === policy && (stored?.expiresMs ?? 0) === expiresMs && (stored?.disabled ?? false) === disabled
    if (this.isHeldBy(user, key) && hasSameLimits)
      return { kind: 'key', name: id, outcome: 'present', notes, calls: [] }
    return skipped('key', id, 'the cluster has a key with this id and another user, secret, policy, expiry or state')
  }

  #obstacle(user: string, { accessKeyId, secret, expiresMs }: Key): string | undefined {
    const invalid = refusalOf(() => checkAccessKeyId(accessKeyId)) ?? refusalOf(() => checkSecret(secret, true))
    if (invalid !== undefined) return invalid
    if (secret.length < secretLengthMin && !this.#allowsShort)
      return `its secret has fewer than ${secretLengthMin} characters: allow short secrets to import it`
    if (expiresMs !== 0 && expiresMs <= this.#nowMs) return 'it has expired'
    if (this.#planned.has(accessKeyId)) return 'the archive has another key with this id'
    const count = (this.#existing.users.get(user)?.keys.length ?? 0) + (this.#added.get(user) ?? 0)
    return count < accessLimits.keysOfUserMax ? undefined : `user ${user} has ${count} keys, which is the limit`
  }
}
