/** The calls for stored keys, which an administrator makes for anyone and a user for itself. */

import { utf8 } from '../../base/bytes.ts'
import { descendantsOf } from '../../core/meta/access/access-keys.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { checkLabel, identityVersion, keyLimits, keyText, serviceAccountsVersion } from '../../model/access/identity.ts'
import {
  accessLimits,
  checkAccessKeyId,
  checkAccessName,
  isUserName,
  keyNotFound,
  userNotFound,
} from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type Principal, requireUser } from '../access/principal.ts'
import { onCluster } from '../access/rights.ts'
import { admitOrThrow, type Rate, RateLimit } from '../common/rate-limit.ts'
import type { Caller } from '../rpc/callers.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo } from '../rpc/propose.ts'
import { type AccessDeps, addedKey, cryptographyOf, keysOf, newKey } from './new-key.ts'
import { checkedScope } from './scope.ts'

type KeyCalls = Pick<MetaCalls, 'createKey' | 'addKey' | 'listKeys' | 'revokeKey' | 'setKeyDisabled'>
type AddKey = Extract<Command, { kind: 'addKey' }>
type ChangeKey = Extract<Command, { kind: 'changeKey' }>

/**
 * How fast a user may add and enable its own keys: as many as it can have, then one in 5 seconds. Ending a key makes every
 * client and gateway renew its rights, and each end needs such a call before it. So ending a key has no limit, and a thief
 * cannot delay it.
 */
const selfServiceRate: Rate = { burst: 100, refillMs: 100 * 5_000, keysMax: accessLimits.usersMax }

function storedKeyOf(principal: Principal): string | undefined {
  return principal.kind === 'user' && principal.session === undefined ? principal.keyId : undefined
}

/** The id depends on the user, so it collides with no other user's. A retry gets the same id. */
function withDerivedId(deps: AccessDeps, user: number, key: holdfast.v1.AddKeyRequest['key']): typeof key {
  checkAccessKeyId(key?.id ?? '')
  const hash = cryptographyOf(deps).security.crypto.sha256(utf8(`${user}\n${key?.id}`))
  return {
    id: `HF${keyText(hash.subarray(0, 18))}`,
    secret: key?.secret ?? '',
    expiresMs: key?.expiresMs ?? 0,
    allowShortSecret: false,
  }
}

function toAddKey(
  deps: AccessDeps,
  request: Pick<holdfast.v1.AddKeyRequest, 'user' | 'key' | 'label' | 'policy' | 'keepId'>,
  maker: Principal,
): AddKey {
  checkLabel(request.label)
  const details = {
    label: request.label || undefined,
    scope: checkedScope(request.policy, keyLimits.policyBytesMax, deps.machine.cluster()?.version),
  }
  const base = { kind: 'addKey', nowMs: deps.env.clock.wallMs() } as const
  // A login has its rights from its role, so its own keys end with the role, also if it is an administrator.
  const isOfLogin = maker.kind === 'user' && maker.login !== undefined && maker.name === request.user
  if (request.user !== '' && !isOfLogin) {
    checkAccessName(request.user, 'user')
    return { ...base, user: request.user, byUser: 0, key: newKey(deps, request.key, maker), details }
  }
  const { name, number, login } = requireUser(maker)
  const key = newKey(
    deps,
    isOfLogin || request.keepId ? request.key : withDerivedId(deps, number, request.key),
    maker,
    true,
  )
  if (request.keepId) requireVersion(serviceAccountsVersion, deps.machine.cluster()?.version)
  return { ...base, user: name, byUser: number, key, details: { ...details, parent: storedKeyOf(maker), login } }
}

function toChangeKey(
  deps: AccessDeps,
  id: string,
  change: ChangeKey['change'],
  { principal, rights }: Caller,
): ChangeKey {
  checkAccessKeyId(id)
  const isAdministrator = rights?.allows(onCluster('holdfast:ManageAccess')) ?? true
  const byUser = isAdministrator ? 0 : requireUser(principal).number
  return { kind: 'changeKey', nowMs: deps.env.clock.wallMs(), id, change, byUser, byKey: storedKeyOf(principal) ?? '' }
}

export function createKeyCalls(deps: AccessDeps, beforeRead: (caller: Caller) => Promise<void>): KeyCalls {
  const { points } = deps.machine
  const limit = new RateLimit(deps.env.clock, selfServiceRate)
  const admit = (user: number): void =>
    admitOrThrow('you add or enable keys too often: wait a few seconds, or use temporary keys', [limit, user])
  return {
    createKey: async ({ user, key: given }, ticket, caller) => {
      checkAccessName(user, 'user')
      const command = toAddKey(deps, { user, key: given, label: '', policy: null, keepId: false }, caller.principal)
      if (command.byUser !== 0) admit(command.byUser)
      await proposeTo(deps, command.byUser === 0 ? { ...command, kind: 'createKey' } : command, ticket, caller)
      return addedKey(deps, command.key)
    },
    addKey: async (request, ticket, caller) => {
      const command = toAddKey(deps, request, caller.principal)
      if (command.byUser !== 0) admit(command.byUser)
      const { id } = command.key
      // MinIO's clients take the key with a user's name for that user.
      if (request.keepId && isUserName(id) && points.user(id) !== undefined)
        throw new StoreError('ALREADY_EXISTS', `access key ${id} would have the name of a user: use another id`)
      await proposeTo(deps, command, ticket, caller)
      return { user: command.user, keys: [addedKey(deps, command.key)] }
    },
    revokeKey: async ({ id, keepChildren }, ticket, caller) => {
      const command = toChangeKey(deps, id, keepChildren ? 'revoke-alone' : 'revoke', caller)
      const isEarlier = command.byUser === 0 && (deps.machine.cluster()?.version ?? 0) < identityVersion
      return finish(proposeTo(deps, isEarlier ? { ...command, kind: 'revokeKey' } : command, ticket, caller))
    },
    setKeyDisabled: async ({ name, disabled, keepChildren }, ticket, caller) => {
      const disable = keepChildren ? 'disable-alone' : 'disable'
      const command = toChangeKey(deps, name, disabled ? disable : 'enable', caller)
      if (command.byUser !== 0 && !disabled) admit(command.byUser)
      return finish(proposeTo(deps, command, ticket, caller))
    },
    listKeys: async ({ user: named, childrenOf }, _ticket, caller) => {
      await beforeRead(caller)
      const user = childrenOf === '' ? named || requireUser(caller.principal).name : points.accessKey(childrenOf)?.user
      if (user === undefined) throw keyNotFound()
      checkAccessName(user, 'user')
      const all = points.user(user)?.keys
      if (all === undefined) throw userNotFound(user)
      const spared = storedKeyOf(caller.principal) ?? ''
      const ids = childrenOf === '' ? all : descendantsOf(childrenOf, spared, all, (id) => points.accessKey(id))
      return { user, keys: keysOf(points, user, ids) }
    },
  }
}
