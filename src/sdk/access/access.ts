/**
 * Implements `store.access`. The client generates each key, so that a retry registers the same one and no reply ever
 * carries a secret.
 */

import {
  checkAccessKeyId,
  checkAccessName,
  checkGrantLevel,
  checkGrantPlace,
  checkPolicySize,
  checkSecret,
  type GrantLevel,
  userNotFound,
} from '../../model/access/rules.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Credentials, SecurityMode } from '../../model/access/security.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Env } from '../../ports/env.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import { withVersionErrors } from '../admin/admin.ts'
import type {
  Access,
  CallerIdentity,
  KeyOptions,
  Keys,
  Policies,
  PolicyDecision,
  UserEntry,
  Users,
} from '../api/access-types.ts'
import { userIdOf } from '../buckets.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { createGatewayCalls } from './gateway.ts'
import { createSecurity } from './security.ts'

export function createAccess(env: Env, caller: MetaCaller): Access {
  const meta = withVersionErrors(caller)
  const users = createUsers(env, meta)
  return {
    users,
    keys: createKeys(env, meta, users),
    policies: createPolicies(env, meta, users),
    security: createSecurity(env, meta),
    gateway: createGatewayCalls(env, meta),
    grant: (user, level, place, options = {}) =>
      within(env.clock, options, 'grant', async (signal) => {
        checkName(user, 'user')
        checkText(level, 'the level')
        checkGrantLevel(level)
        checkText(place, 'the bucket')
        const [bucket = '', ...segments] = place.split('/')
        const prefix = segments.join('/')
        checkGrantPlace(bucket, prefix)
        const removal = level === 'none' ? { afterUnknown } : {}
        await meta.call('setGrant', { user, grant: { level, bucket, prefix } }, { signal, ...removal })
      }),
    whoAmI: (options = {}) =>
      within(env.clock, options, 'identify the caller', async (signal) => {
        const { kind, name, mode, actions } = await meta.call('whoAmI', {}, { signal })
        return { kind: kind as CallerIdentity['kind'], name, mode: mode as SecurityMode, actions }
      }),
  }
}

/** An earlier attempt of a removal may have succeeded. */
function afterUnknown(error: StoreError): holdfast.v1.Empty | undefined {
  return error.code === 'NOT_FOUND' ? new v1.Empty() : undefined
}

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function checkName(name: unknown, of: 'user' | 'policy'): void {
  checkText(name, `the ${of} name`)
  checkAccessName(name, of)
}

/** 32 symbols, so that each random byte selects one without bias. Shells, URLs and YAML need no quotes for them. */
const symbols = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'

/** The lengths are those of AWS keys. The id has 90 random bits and the secret 200. */
export function generateKey(entropy: Entropy): Credentials {
  const random = (length: number): string =>
    Array.from(entropy.bytes(length), (byte) => symbols[byte % symbols.length]).join('')
  return { accessKeyId: `HF${random(18)}`, secretAccessKey: random(40).toLowerCase() }
}

function newKey(
  entropy: Entropy,
  options: KeyOptions,
): { id: string; secret: string; expiresMs: number; allowShortSecret: boolean } {
  const { accessKeyId: id, secretAccessKey: secret } = options.credentials ?? generateKey(entropy)
  checkText(id, 'the access key id')
  checkAccessKeyId(id)
  checkText(secret, 'the secret access key')
  const allowShortSecret = options.allowShortSecret === true
  checkSecret(secret, allowShortSecret)
  const { expiresMs } = options
  if (expiresMs !== undefined && !(Number.isSafeInteger(expiresMs) && expiresMs > 0)) {
    invalid('expiresMs is not a time: give whole milliseconds since 1970, or omit it for a key that does not expire')
  }
  return { id, secret, expiresMs: expiresMs ?? 0, allowShortSecret }
}

function userOf({ name, createdMs, policies, grants, keys }: holdfast.v1.User.$Properties): UserEntry {
  const user = name ?? ''
  return {
    name: user,
    createdMs: createdMs ?? 0,
    policies: policies ?? [],
    grants: (grants ?? []).map((grant) => ({
      level: grant.level as GrantLevel,
      bucket: grant.bucket ?? '',
      prefix: grant.prefix ?? '',
    })),
    keys: (keys ?? []).map((key) => ({
      accessKeyId: key.id ?? '',
      user,
      createdMs: key.createdMs ?? 0,
      expiresMs: key.expiresMs || null,
      canSign: key.canSign === true,
    })),
  }
}

function createUsers({ clock, entropy }: Env, meta: MetaCaller): Users {
  return {
    add: (name, options = {}) =>
      within(clock, options, 'add the user', async (signal) => {
        checkName(name, 'user')
        const { policies = [] } = options
        if (!Array.isArray(policies)) invalid('policies is not a list: give a list of policy names')
        for (const policy of policies) checkName(policy, 'policy')
        const key = newKey(entropy, options)
        await meta.call('createUser', { name, key, policies: [...policies] }, { signal })
        return { name, accessKeyId: key.id, secretAccessKey: key.secret }
      }),
    find: (name, options = {}) =>
      within(clock, options, 'find the user', async (signal) => {
        checkName(name, 'user')
        return meta.call('findUser', { name }, { signal }).then(userIdOf, (error: unknown) => {
          if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
          throw error
        })
      }),
    list: (options = {}) =>
      within(clock, options, 'list users', async (signal) => {
        const users: UserEntry[] = []
        let after = ''
        do {
          const page = await meta.call('listUsers', { after }, { signal })
          users.push(...page.users.map(userOf))
          after = page.next
        } while (after !== '')
        return users
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the user', async (signal) => {
        checkName(name, 'user')
        await meta.call('deleteUser', { name }, { signal, afterUnknown })
      }),
  }
}

function createKeys({ clock, entropy }: Env, meta: MetaCaller, users: Users): Keys {
  return {
    add: (user, options = {}) =>
      within(clock, options, 'add the key', async (signal) => {
        checkName(user, 'user')
        const key = newKey(entropy, options)
        await meta.call('createKey', { user, key }, { signal })
        return { name: user, accessKeyId: key.id, secretAccessKey: key.secret }
      }),
    list: async (user, options) => {
      if (user !== undefined) checkName(user, 'user')
      const found = (await users.list(options)).filter(({ name }) => user === undefined || name === user)
      if (user !== undefined && found.length === 0) throw userNotFound(user)
      return found.flatMap(({ keys }) => keys)
    },
    revoke: (id, options = {}) =>
      within(clock, options, 'revoke the key', async (signal) => {
        checkText(id, 'the access key id')
        checkAccessKeyId(id)
        await meta.call('revokeKey', { id }, { signal, afterUnknown })
      }),
  }
}

function documentText(document: string | object): string {
  let text: unknown = document
  try {
    if (typeof document === 'object') text = JSON.stringify(document)
  } catch {
    invalid('the policy cannot be written as JSON: give JSON text or a plain object')
  }
  checkText(text, 'the policy')
  checkPolicySize(text)
  return text
}

function createPolicies({ clock }: Env, meta: MetaCaller, users: Users): Policies {
  const attach =
    (detach: boolean): Policies['attach'] =>
    (policy, user, options = {}) =>
      within(clock, options, `${detach ? 'detach' : 'attach'} the policy`, async (signal) => {
        checkName(policy, 'policy')
        checkName(user, 'user')
        await meta.call('attachPolicy', { policy, user, detach }, { signal, ...(detach ? { afterUnknown } : {}) })
      })
  return {
    put: (name, document, options = {}) =>
      within(clock, options, 'put the policy', async (signal) => {
        checkName(name, 'policy')
        await meta.call('putPolicy', { name, document: documentText(document) }, { signal })
      }),
    get: (name, options = {}) =>
      within(clock, options, 'get the policy', async (signal) => {
        checkName(name, 'policy')
        return (await meta.call('getPolicy', { name }, { signal })).document
      }),
    list: (options = {}) =>
      within(clock, options, 'list policies', async (signal) => {
        const { policies } = await meta.call('listPolicies', {}, { signal })
        return policies.map(({ name, builtIn }) => ({ name: name ?? '', builtIn: builtIn === true }))
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the policy', async (signal) => {
        checkName(name, 'policy')
        await meta.call('deletePolicy', { name }, { signal, afterUnknown })
      }),
    review: (options = {}) =>
      within(clock, options, 'review the policies', async (signal) => {
        // Most clients never need the policy parser.
        const { reviewPolicies } = await import('./review.ts')
        return reviewPolicies(meta, users, signal)
      }),
    attach: attach(false),
    detach: attach(true),
    check: (user, action, resource, options = {}) =>
      within(clock, options, 'check the policies', async (signal) => {
        checkName(user, 'user')
        checkText(action, 'the action')
        checkText(resource, 'the resource')
        const context = { ...options.context }
        for (const value of Object.values(context)) checkText(value, 'the value of a condition key')
        const reply = await meta.call('checkPolicy', { user, action, resource, context }, { signal })
        const reason = reply.reason as PolicyDecision['reason']
        return {
          allowed: reason === 'allowed',
          reason,
          policy: reply.policy || null,
          statement: reply.statement || null,
        }
      }),
  }
}
