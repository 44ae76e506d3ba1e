/**
 * The calls for users, access keys and policies. The leader answers all of them. It validates a policy and protects a
 * secret before it proposes the command, and the state machine checks everything that depends on the state.
 */

import { utf8Length } from '../../../base/bytes.ts'
import { builtInDocument } from '../../../core/auth/built-in.ts'
import { identityOf } from '../../../core/meta/roles/identities.ts'
import { parseCheck } from '../../../core/auth/check.ts'
import { needsVersionFour, parsePolicy } from '../../../core/auth/policy.ts'
import type { UserRecord } from '../../../core/meta/schema/access-records.ts'
import type { AccessCommand } from '../../../core/meta/schema/commands.ts'
import {
  accessLimits,
  builtInPolicyNames,
  checkAccessName,
  checkNewName,
  isBuiltInPolicy,
  minioAccessVersion,
  policyNotFound,
} from '../../../model/access/rules.ts'
import { StoreError } from '../../../model/errors.ts'
import { securityVersion } from '../../../model/access/security.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { revokingTokensOf } from '../../enrollment/token-creators.ts'
import { createAssumeRole } from '../../identity/assume-role.ts'
import { requireRightsVersion } from '../../identity/scope.ts'
import { checkPolicy } from '../../identity/check-policy.ts'
import { checkNames, createGroupCalls, page, toGrantChange } from '../../identity/group-calls.ts'
import { createKeyCalls } from '../../identity/key-calls.ts'
import { type AccessDeps, addedKey, keysOf, newKey } from '../../identity/new-key.ts'
import { checkOwnRights } from '../../identity/own-rights.ts'
import type { MetaPoints } from '../../state/queries.ts'
import type { Caller } from '../callers.ts'
import type { Handler, HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { finish, proposeTo, requireLeader, withLeader } from '../propose.ts'

const extendedPolicyVersion = 4

export function createAccessCalls(deps: AccessDeps) {
  const { points, queries } = deps.machine
  const now = (): number => deps.env.clock.wallMs()
  const change =
    <Request>(toCommand: (request: Request) => AccessCommand): Handler<Request, holdfast.v1.Empty.$Properties> =>
    async (request, ticket, caller) =>
      finish(proposeTo(deps, toCommand(request), ticket, caller))
  const read = (caller: Caller): Promise<void> => beforeRead(deps, caller)
  return {
    ...createUserCalls(deps),
    ...createKeyCalls(deps, read),
    ...createGroupCalls(deps, read),
    assumeRole: createAssumeRole(deps, read),
    deleteUser: async ({ name }, ticket, caller) => {
      checkAccessName(name, 'user')
      const command = { kind: 'deleteUser', nowMs: now(), name } as const
      return finish(revokingTokensOf(deps, name, () => proposeTo(deps, command, ticket, caller)))
    },
    putPolicy: change(({ name, document }) => {
      checkAccessName(name, 'policy')
      const policy = parsePolicy(name, document)
      if (needsVersionFour(policy)) {
        requireLeader(deps)
        requireVersion(
          policy.isMinio === true ? minioAccessVersion : extendedPolicyVersion,
          deps.machine.cluster()?.version,
        )
      }
      requireRightsVersion(policy, deps.machine.cluster()?.version)
      return { kind: 'putPolicy', nowMs: now(), name, document }
    }),
    deletePolicy: change(({ name }) => {
      checkAccessName(name, 'policy')
      return { kind: 'deletePolicy', nowMs: now(), name }
    }),
    attachPolicy: change(({ policy, user, detach }) => {
      checkAccessName(policy, 'policy')
      checkAccessName(user, 'user')
      return { kind: detach ? 'detachPolicy' : 'attachPolicy', nowMs: now(), policy, user }
    }),
    setGrant: change((request) => toSetGrant(request, now())),
    listUsers: ({ after }, _ticket, caller) => listUsers(deps, after, caller),
    getPolicy: async ({ name }, _ticket, caller) => {
      checkAccessName(name, 'policy')
      await beforeRead(deps, caller)
      if (isBuiltInPolicy(name))
        return { name, document: JSON.stringify(builtInDocument(name), null, 2), builtIn: true }
      const policy = points.policy(name)
      if (policy === undefined) throw policyNotFound(name)
      return { name, document: policy.document }
    },
    listPolicies: async (_request, _ticket, caller) => {
      await beforeRead(deps, caller)
      const names = [...builtInPolicyNames, ...(await queries.policyNames())].sort()
      return { policies: names.map((name) => ({ name, builtIn: isBuiltInPolicy(name) })) }
    },
    checkPolicy: async (request, _ticket, caller) => {
      if (request.own) {
        await read(caller)
        return checkOwnRights(queries, request.own, caller)
      }
      checkAccessName(request.user, 'user')
      const asked = parseCheck(request.action, request.resource, request.context)
      await read(caller)
      return checkPolicy(points, request, asked, now())
    },
  } satisfies Partial<MetaCalls>
}

function createUserCalls(deps: AccessDeps): Pick<MetaCalls, 'createUser' | 'addUser' | 'setUserDisabled'> {
  const now = (): number => deps.env.clock.wallMs()
  return {
    createUser: async ({ name, key: given, policies }, ticket, caller) => {
      checkNewName(name, 'user')
      checkPolicyNames(policies)
      const key = newKey(deps, given, caller.principal)
      await proposeTo(deps, { kind: 'createUser', nowMs: now(), name, key, policies }, ticket, caller)
      return addedKey(deps, key)
    },
    addUser: async ({ name, key: given, policies, groups }, ticket, caller) => {
      checkAccessName(name, 'user')
      checkPolicyNames(policies)
      checkNames(groups, 'group', accessLimits.groupsOfUserMax)
      const key = given ? [newKey(deps, given, caller.principal)] : []
      return finish(proposeTo(deps, { kind: 'addUser', nowMs: now(), name, key, policies, groups }, ticket, caller))
    },
    setUserDisabled: async ({ name, disabled }, ticket, caller) => {
      checkAccessName(name, 'user')
      if (disabled && caller.principal.kind === 'user' && caller.principal.name === name) {
        throw new StoreError(
          'CONDITION_FAILED',
          'you would lock yourself out: disable this user as another administrator',
        )
      }
      const propose = (): Promise<holdfast.v1.Empty.$Properties> =>
        finish(proposeTo(deps, { kind: 'setUserDisabled', nowMs: now(), name, disabled }, ticket, caller))
      return disabled ? revokingTokensOf(deps, name, propose) : propose()
    },
  }
}

async function beforeRead(deps: HandlerDeps, caller: Caller): Promise<void> {
  requireLeader(deps)
  try {
    await caller.wait(deps.replicator.barrier())
  } catch (error) {
    throw withLeader(deps.replicator, error)
  }
  requireVersion(securityVersion, deps.machine.cluster()?.version)
}

function checkPolicyNames(names: readonly string[]): void {
  const { policiesOfUserMax: max } = accessLimits
  if (names.length > max) {
    throw new StoreError('INVALID_ARGUMENT', `a user has at most ${max} policies, not ${names.length}: merge some`)
  }
  for (const name of names) checkAccessName(name, 'policy')
}

function toSetGrant({ user, grant }: holdfast.v1.SetGrantRequest, nowMs: number): AccessCommand {
  checkAccessName(user, 'user')
  return { kind: 'setGrant', nowMs, user, ...toGrantChange(grant) }
}

function userOf(points: MetaPoints, name: string, user: UserRecord): holdfast.v1.User.$Properties {
  const { createdMs, policies, grants, groups = [], disabled = false } = user
  const keys = keysOf(points, name, user.keys)
  const identity = identityOf(points.records, name)
  return {
    name,
    createdMs,
    policies: [...policies],
    grants: [...grants],
    keys,
    groups: [...groups],
    disabled,
    ...(identity && { identity }),
  }
}

async function listUsers(
  deps: HandlerDeps,
  after: string,
  caller: Caller,
): Promise<holdfast.v1.ListUsersReply.$Properties> {
  if (after !== '') checkAccessName(after, 'user')
  await beforeRead(deps, caller)
  const { points, queries } = deps.machine
  const users: holdfast.v1.User.$Properties[] = []
  let bytes = 0
  for (const { name, record } of await queries.users(`${after}\0`, page.entriesMax + 1)) {
    if (users.length === page.entriesMax || bytes > page.bytesMax) return { users, next: users.at(-1)?.name ?? '' }
    users.push(userOf(points, name, record))
    bytes += utf8Length(JSON.stringify(users.at(-1)))
  }
  return { users }
}
