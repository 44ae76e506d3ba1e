/**
 * The calls for users, access keys and policies. The leader answers all of them. It validates a policy and protects a
 * secret before it proposes the command, and the state machine checks everything that depends on the state.
 */

import { utf8Length } from '../../../base/bytes.ts'
import { builtInDocument } from '../../../core/auth/built-in.ts'
import { parseCheck } from '../../../core/auth/check.ts'
import { evaluate } from '../../../core/auth/evaluate.ts'
import { namesWebhooks, parsePolicy } from '../../../core/auth/policy.ts'
import { contextOf, nativeTransport } from '../../../core/auth/request.ts'
import type { KeyRecord, UserRecord } from '../../../core/meta/schema/access-records.ts'
import type { AccessCommand, NewKey } from '../../../core/meta/schema/commands.ts'
import {
  accessLimits,
  builtInPolicyNames,
  checkAccessKeyId,
  checkAccessName,
  checkGrantLevel,
  checkGrantPlace,
  checkSecret,
  isBuiltInPolicy,
  policyNotFound,
  userNotFound,
} from '../../../model/access/rules.ts'
import { StoreError } from '../../../model/errors.ts'
import { securityVersion } from '../../../model/access/security.ts'
import type { Env } from '../../../ports/env.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaPoints } from '../../state/queries.ts'
import { protectSecret } from '../../state/secrets.ts'
import type { Caller } from '../callers.ts'
import type { Handler, HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { finish, proposeTo, requireLeader, withLeader } from '../propose.ts'

/** A simulated node may have no security, and then cannot store keys. */
type AccessDeps = HandlerDeps & { readonly env: Pick<Env, 'clock' | 'security'> & Partial<Pick<Env, 'entropy'>> }

const webhookRightsVersion = 4
const pageUsersMax = 256
/** A page ends after the user whose grants exceed this, which keeps it far below the size of a message. */
const pageBytesMax = 512 * 1024
/** The end of the year 9999, which every front end can show. */
const expiresMaxMs = 253_402_300_799_999

export function createAccessCalls(deps: AccessDeps) {
  const { points, queries } = deps.machine
  const now = (): number => deps.env.clock.wallMs()
  const change =
    <Request>(toCommand: (request: Request) => AccessCommand): Handler<Request, holdfast.v1.Empty.$Properties> =>
    async (request, ticket, caller) =>
      finish(proposeTo(deps, toCommand(request), ticket, caller))
  /** The key may be revoked before the reply is built. */
  const added = (key: NewKey): holdfast.v1.AccessKey.$Properties =>
    keyOf(points, key.id, points.accessKey(key.id) ?? { ...key, createdMs: now() })
  return {
    createUser: async ({ name, key: given, policies }, ticket, caller) => {
      checkAccessName(name, 'user')
      checkPolicyNames(policies)
      const key = newKey(deps, given)
      await proposeTo(deps, { kind: 'createUser', nowMs: now(), name, key, policies }, ticket, caller)
      return added(key)
    },
    createKey: async ({ user, key: given }, ticket, caller) => {
      checkAccessName(user, 'user')
      const key = newKey(deps, given)
      await proposeTo(deps, { kind: 'createKey', nowMs: now(), user, key }, ticket, caller)
      return added(key)
    },
    deleteUser: change(({ name }) => {
      checkAccessName(name, 'user')
      return { kind: 'deleteUser', nowMs: now(), name }
    }),
    revokeKey: change(({ id }) => {
      checkAccessKeyId(id)
      return { kind: 'revokeKey', nowMs: now(), id }
    }),
    putPolicy: change(({ name, document }) => {
      checkAccessName(name, 'policy')
      const policy = parsePolicy(name, document)
      if (namesWebhooks(policy)) {
        requireLeader(deps)
        requireVersion(webhookRightsVersion, deps.machine.cluster()?.version)
      }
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
    checkPolicy: (request, _ticket, caller) => checkPolicy(deps, request, caller),
  } satisfies Partial<MetaCalls>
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

function newKey(deps: AccessDeps, given: holdfast.v1.NewAccessKey.$Properties | null | undefined): NewKey {
  const [id, secret] = [given?.id ?? '', given?.secret ?? '']
  checkAccessKeyId(id)
  checkSecret(secret, given?.allowShortSecret === true)
  const expiresMs = safeCounter(given?.expiresMs ?? 0, 'expires_ms')
  if (expiresMs > expiresMaxMs) {
    throw new StoreError('INVALID_ARGUMENT', 'the key would expire after the year 9999: give milliseconds since 1970')
  }
  // A follower's version may lag, so it redirects instead.
  requireLeader(deps)
  requireVersion(securityVersion, deps.machine.cluster()?.version)
  const { security, entropy } = deps.env
  if (security === undefined || entropy === undefined) {
    throw new StoreError('INCOMPATIBLE_VERSION', 'this meta node has no cryptography, so it cannot store an access key')
  }
  return { id, expiresMs, ...protectSecret(security, entropy, { accessKeyId: id, secretAccessKey: secret }) }
}

function toSetGrant({ user, grant }: holdfast.v1.SetGrantRequest, nowMs: number): AccessCommand {
  const [level, bucket, prefix] = [grant?.level ?? '', grant?.bucket ?? '', grant?.prefix ?? '']
  checkAccessName(user, 'user')
  checkGrantLevel(level)
  checkGrantPlace(bucket, prefix)
  return { kind: 'setGrant', nowMs, user, level: level === 'none' ? [] : [level], bucket, prefix }
}

function keyOf(
  points: MetaPoints,
  id: string,
  { createdMs, expiresMs, masterKeyCheck }: Omit<KeyRecord, 'user'>,
): holdfast.v1.AccessKey.$Properties {
  const canSign = masterKeyCheck !== '' && masterKeyCheck === points.access().masterKeyCheck
  return { id, createdMs, expiresMs, canSign }
}

function userOf(points: MetaPoints, name: string, user: UserRecord): holdfast.v1.User.$Properties {
  const keys = user.keys.flatMap((id) => {
    const key = points.accessKey(id)
    return key?.user === name ? [keyOf(points, id, key)] : []
  })
  return { name, createdMs: user.createdMs, policies: [...user.policies], grants: [...user.grants], keys }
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
  for (const { name, record } of await queries.users(`${after}\0`, pageUsersMax + 1)) {
    if (users.length === pageUsersMax || bytes > pageBytesMax) return { users, next: users.at(-1)?.name ?? '' }
    users.push(userOf(points, name, record))
    for (const { bucket, prefix } of record.grants) bytes += bucket.length + utf8Length(prefix)
  }
  return { users }
}

async function checkPolicy(
  deps: HandlerDeps,
  { user: name, action, resource, context }: holdfast.v1.CheckPolicyRequest,
  caller: Caller,
): Promise<holdfast.v1.CheckPolicyReply.$Properties> {
  checkAccessName(name, 'user')
  const request = parseCheck(action, resource, context)
  await beforeRead(deps, caller)
  const { points } = deps.machine
  const user = points.user(name)
  if (user === undefined) throw userNotFound(name)
  const usual = contextOf({ user: { name, number: user.number }, ...nativeTransport, nowMs: deps.env.clock.wallMs() })
  const decision = evaluate(points.policiesOf(user), { ...request, context: { ...usual, ...request.context } })
  if (decision.reason === 'no-match') return decision
  return { reason: decision.reason, policy: decision.policy, statement: JSON.stringify(decision.statement.source) }
}
