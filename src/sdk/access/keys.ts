/**
 * Implements `store.access.keys`. The client generates each secret, so that a retry registers the same key and no reply
 * carries a secret.
 */

import { checkLabel, keyText } from '../../model/access/identity.ts'
import {
  checkAccessKeyId,
  checkSecret,
  minioAccessVersion,
  userNotFound,
  versionOfKey,
} from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AddedKey, KeyEntry, KeyOptions, Keys, ScopedKeyOptions, Users } from '../api/access-types.ts'
import type { CallLimits } from '../api/call-limits.ts'
import { noneIfDenied } from '../buckets.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { afterUnknown, checkName, documentText, invalid } from './values.ts'

function checkId(id: unknown): void {
  checkText(id, 'the access key id')
  checkAccessKeyId(id)
}

function hasCode(error: unknown, ...codes: ErrorCode[]): boolean {
  return isStoreError(error) && codes.includes(error.code)
}

/** Only an imported key can have an id that looks like a secret. */
function mayBeSecret(id: string): boolean {
  return versionOfKey(id) >= minioAccessVersion
}

/** Rejects with INVALID_ARGUMENT instead of NOT_FOUND for a possible secret. */
async function withKey<T>(id: string, call: () => Promise<T>): Promise<T> {
  checkId(id)
  try {
    return await call()
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND') || !mayBeSecret(id)) throw error
    return invalid('the access key id is not valid: give an id that "holdfast key ls" lists, not a secret')
  }
}

/** The lengths are those of AWS keys. The id has 90 random bits and the secret 200. */
export function generateKey(entropy: Entropy): Credentials {
  const random = (length: number): string => keyText(entropy.bytes(length))
  return { accessKeyId: `HF${random(18)}`, secretAccessKey: random(40).toLowerCase() }
}

export function newKey(
  entropy: Entropy,
  options: KeyOptions,
): { id: string; secret: string; expiresMs: number; allowShortSecret: boolean } {
  const { accessKeyId: id, secretAccessKey: secret } = options.credentials ?? generateKey(entropy)
  checkId(id)
  checkText(secret, 'the secret access key')
  const allowShortSecret = options.allowShortSecret === true
  checkSecret(secret, allowShortSecret)
  const { expiresMs } = options
  if (expiresMs !== undefined && !(Number.isSafeInteger(expiresMs) && expiresMs > 0)) {
    invalid('expiresMs is not a time: give whole milliseconds since 1970, or omit it for a key that does not expire')
  }
  return { id, secret, expiresMs: expiresMs ?? 0, allowShortSecret }
}

export function keyOf(user: string, key: holdfast.v1.AccessKey.$Properties): KeyEntry {
  const { label, policy, disabled, parent, role } = key
  return {
    accessKeyId: key.id ?? '',
    user,
    createdMs: key.createdMs ?? 0,
    expiresMs: key.expiresMs || null,
    canSign: key.canSign === true,
    ...(label && { label }),
    ...(policy && { policy }),
    ...(disabled && { disabled }),
    ...(parent && { parent }),
    ...(role && { role }),
  }
}

/** An empty `user` is the caller. */
async function addKey(
  entropy: Entropy,
  meta: MetaCaller,
  user: string,
  options: ScopedKeyOptions & { readonly signal: AbortSignal },
): Promise<AddedKey> {
  const { label = '', signal } = options
  checkText(label, 'the label')
  checkLabel(label)
  if (user === '' && options.credentials !== undefined) invalid('only an administrator can import a key: name its user')
  const policy = options.policy === undefined ? null : documentText(options.policy)
  const key = newKey(entropy, options)
  // The older call also works before an upgrade.
  const reply =
    user !== '' && label === '' && policy === null
      ? { user, keys: [await meta.call('createKey', { user, key }, { signal })] }
      : await meta.call('addKey', { user, key, label, policy }, { signal })
  const { id, expiresMs } = reply.keys[0] ?? {}
  const added = { name: reply.user, accessKeyId: id || key.id, secretAccessKey: key.secret }
  return expiresMs && key.expiresMs === 0 ? { ...added, expiresMs } : added
}

function createListing({ clock }: Env, meta: MetaCaller, users: Users): Pick<Keys, 'list' | 'listOwn' | 'children'> {
  const listed = (request: holdfast.v1.ListKeysRequest.$Properties, options: CallLimits = {}): Promise<KeyEntry[]> =>
    within(clock, options, 'list keys', async (signal) => {
      const { user, keys } = await meta.call('listKeys', request, { signal })
      return keys.map((key) => keyOf(user, key))
    })
  const ofUsers = async (user: string | undefined, options?: CallLimits): Promise<KeyEntry[]> => {
    const found = (await users.list(options)).filter(({ name }) => user === undefined || name === user)
    if (user !== undefined && found.length === 0) throw userNotFound(user)
    return found.flatMap(({ keys }) => keys)
  }
  return {
    listOwn: (options) => listed({}, options),
    list: async (user, options) => {
      if (user !== undefined) checkName(user, 'user')
      try {
        return await (user === undefined ? ofUsers(user, options) : listed({ user }, options))
      } catch (error) {
        // An older leader lists only users, and a caller who may not list users has only its own keys.
        if (!hasCode(error, 'INCOMPATIBLE_VERSION', 'PERMISSION_DENIED')) throw error
        return user === undefined ? listed({}, options).catch(() => Promise.reject(error)) : ofUsers(user, options)
      }
    },
    children: (id, options) => withKey(id, () => listed({ childrenOf: id }, options)),
  }
}

export function createKeys(env: Env, meta: MetaCaller, users: Users): Keys {
  const { clock, entropy } = env
  const change = (id: string, signal: AbortSignal, call: () => Promise<unknown>): Promise<unknown> =>
    withKey(id, async () => {
      // Even a refused change is written to the Raft log, so a possible secret is looked up first.
      if (mayBeSecret(id)) await meta.call('listKeys', { childrenOf: id }, { signal }).catch(noneIfDenied)
      return call()
    })
  const setDisabled =
    (disabled: boolean): Keys['disable'] =>
    (id, options = {}) =>
      within(clock, options, `${disabled ? 'disable' : 'enable'} the key`, async (signal) => {
        await change(id, signal, () => meta.call('setKeyDisabled', { name: id, disabled }, { signal }))
      })
  return {
    ...createListing(env, meta, users),
    add: (user, options = {}) =>
      within(clock, options, 'add the key', async (signal) => {
        checkName(user, 'user')
        try {
          return await addKey(entropy, meta, user, { ...options, signal })
        } catch (error) {
          if (!hasCode(error, 'PERMISSION_DENIED') || options.credentials !== undefined) throw error
          if ((await meta.call('whoAmI', {}, { signal })).name !== user) throw error
          return addKey(entropy, meta, '', { ...options, signal })
        }
      }),
    addOwn: (options = {}) =>
      within(clock, options, 'add the key', (signal) => addKey(entropy, meta, '', { ...options, signal })),
    revoke: (id, options = {}) =>
      within(clock, options, 'revoke the key', async (signal) => {
        const keepChildren = options.keepChildren === true
        await change(id, signal, () => meta.call('revokeKey', { id, keepChildren }, { signal, afterUnknown }))
      }),
    disable: setDisabled(true),
    enable: setDisabled(false),
  }
}
