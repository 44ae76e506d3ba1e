/**
 * The calls behind `holdfast apply`. Each call of a batch passes its usual guard and handler, but proposes to a draft of
 * the state. If all succeed, their commands are proposed as one entry.
 *
 * Invariants: a call is authorized by the rights from before the batch. The audit log shows a change only if it was
 * proposed.
 */

import { assert } from '../../base/assert.ts'
import { TurnEnd } from '../../base/async/turn-end.ts'
import { batchRevision, checkBatchRevision, startFiles } from '../../core/meta/batch/execute.ts'
import type { ClusterAction } from '../../model/access/actions.ts'
import { userNotFound } from '../../model/access/rules.ts'
import {
  batchCallNames,
  batchCallsMax,
  batchVersion,
  clusterCallNames,
  clusterCallsVersion,
} from '../../model/apply/batch.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { parseBucketChange } from '../../model/objects/check-settings.ts'
import type { AuditEntry, AuditLog } from '../../ports/security/node-security.ts'
import { hexId } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaCalls } from '../../wire/methods.ts'
import { type CallRule, callRules } from '../access/call-rules.ts'
import type { ConnectionGuard } from '../access/guard.ts'
import { onCluster } from '../access/rights.ts'
import { shareKeyRing } from '../keys/ring.ts'
import type { Caller } from '../rpc/callers.ts'
import type { Handler, HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { proposeTo, requireLeader } from '../rpc/propose.ts'
import { boundedCount } from '../rpc/requests.ts'
import type { MetaPoints } from '../state/queries.ts'
import { hashOfSecret } from '../state/secrets.ts'
import { warningsOfLoss } from '../undo/calls.ts'
import { Draft } from './draft.ts'
import { expiryOfDraft } from './expiry.ts'

/** How long a batch is checked before Raft and other calls get their turn. */
const sliceMs = 5

/** What a caller needs to undo a batch. */
const keptActions: readonly ClusterAction[] = ['holdfast:ManageAccess', 'holdfast:ReadAccess']

/** The guard of each batch's connection. Only a simulated node has none. */
export const batchGuards: WeakMap<Caller, ConnectionGuard> = new WeakMap()

type CallsOf = (deps: HandlerDeps) => MetaCalls

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createBatchCalls(
  deps: HandlerDeps,
  barrier: (caller: Caller) => Promise<void>,
  callsOf: CallsOf,
): Pick<MetaCalls, 'batch' | 'compareSecrets'> {
  const { points } = deps.machine
  return {
    batch: async (request, _ticket, caller) => {
      boundedCount(request.calls, 'calls', 0, batchCallsMax)
      requireLeader(deps)
      await barrier(caller)
      requireVersion(batchVersion, deps.machine.cluster()?.version)
      if (request.startFile) hexId(request.startFile, 'start_file')
      if (request.calls.length > 0 || request.startFile) return runBatch(deps, callsOf, request, caller)
      // A digest covers the secrets of its file.
      const isShown = caller.rights?.allows(onCluster('holdfast:ManageAccess')) !== false
      return { revision: batchRevision(points.records), startFiles: isShown ? [...startFiles(points.records)] : [] }
    },
    compareSecrets: async ({ keys }, _ticket, caller) => {
      boundedCount(keys, 'keys', 0, batchCallsMax)
      await barrier(caller)
      const crypto = deps.env.security?.crypto
      const matches = keys.map(({ id, secret }) => {
        const stored = points.accessKey(id ?? '')?.secretHash
        return stored !== undefined && crypto?.equal(hashOfSecret(crypto, secret ?? ''), stored) === true
      })
      return { matches }
    },
  }
}

function proposingTo(draft: Draft, deps: HandlerDeps): HandlerDeps {
  const real = deps.replicator
  const refuse = (): never => {
    throw new StoreError('INTERNAL', 'a batch cannot change the meta members: this is a bug')
  }
  const replicator: HandlerDeps['replicator'] = {
    propose: async (encoded) => draft.apply(encoded),
    barrier: () => Promise.resolve(),
    status: () => real.status(),
    refusesGrowth: () => real.refusesGrowth(),
    clusterIncarnation: () => real.clusterIncarnation(),
    addMember: refuse,
    removeMember: refuse,
    transfer: refuse,
  }
  return { ...deps, machine: draft.machine, replicator }
}

async function runBatch(
  deps: HandlerDeps,
  callsOf: CallsOf,
  { calls, revision, dryRun, startFile, previewBucket }: holdfast.v1.BatchRequest,
  caller: Caller,
): Promise<holdfast.v1.BatchReply.$Properties> {
  const { clock, security } = deps.env
  const draft = new Draft(deps.machine)
  shareKeyRing(security, deps.machine.points, draft.machine.points)
  const handlers = callsOf(proposingTo(draft, deps))
  const held: AuditEntry[] = []
  const audit: AuditLog = {
    recordsData: false,
    record: (entry, coalesce) =>
      entry.result === 'ok' ? void held.push(entry) : security?.audit.record(entry, coalesce),
  }
  const guard = batchGuards.get(caller)?.fork(security ? { security: { ...security, audit } } : {})
  assert(guard !== undefined || caller.rights === undefined, 'a checked caller has a guard')
  const guardAfter = guard?.fork({ machine: draft.machine })
  const turns = new TurnEnd(clock)
  let yieldMs = 0
  const kept = keptActions.filter((action) => caller.rights?.allows(onCluster(action)))
  const warnings: holdfast.v1.BatchNote.$Properties[] = []
  let refusal: holdfast.v1.BatchNote.$Properties | undefined
  for (const [at, call] of calls.entries()) {
    if (clock.monotonicMs() >= yieldMs) {
      await turns.wait()
      yieldMs = clock.monotonicMs() + sliceMs
    }
    caller.check()
    try {
      const reply = await runCall(handlers, guard, call as holdfast.v1.MetaRequest, draft.machine, caller)
      for (const message of reply.warnings ?? []) warnings.push({ at, message })
    } catch (error) {
      const { code, message, retryable } = asStoreError(error, 'check a change')
      if (retryable && code !== 'OVERLOADED') throw error
      refusal = { at, code, message: message.toWellFormed() }
      break
    }
    // A later call may give back what this one takes.
    const message = caller.rights && guardAfter && lockOut(guardAfter, kept)
    refusal = message === undefined ? undefined : (refusal ?? { at, code: 'CONDITION_FAILED', message })
  }
  // The draft reads through to the state, so another batch can be the cause of a refusal.
  checkBatchRevision(deps.machine.points.records, revision)
  if (refusal !== undefined) return { refusal }
  if (dryRun && previewBucket) return { warnings, expiry: await expiryOfDraft(deps, draft, previewBucket, caller) }
  if (dryRun) return { warnings }
  let result: AuditEntry['result'] = 'ok'
  try {
    await proposeTo(
      deps,
      { kind: 'batch', nowMs: clock.wallMs(), revision, commands: draft.commands, startFile: startFile || undefined },
      undefined,
      caller,
    )
    return { warnings }
  } catch (error) {
    result = asStoreError(error, 'apply the changes').code
    throw error
  } finally {
    for (const entry of held) security?.audit.record({ ...entry, result }, false)
  }
}

type Answer = { readonly warnings?: readonly string[] }

function runCall(
  handlers: MetaCalls,
  guard: ConnectionGuard | undefined,
  call: holdfast.v1.MetaRequest,
  machine: HandlerDeps['machine'],
  caller: Caller,
): Promise<Answer> {
  const { points } = machine
  const { body, configureBucket: changed, createConfiguredBucket: created } = call
  const name = batchCallNames.find((known) => known === body)
  if (name === undefined) throw new StoreError('INVALID_ARGUMENT', `a batch cannot hold ${body ?? 'an unknown call'}`)
  if (clusterCallNames.some((one) => one === name)) requireVersion(clusterCallsVersion, machine.cluster()?.version)
  if (changed) changed.change = withGrantees(changed.change ?? '', points, caller)
  if (created) created.config = withGrantees(created.config ?? '', points, caller)
  const run = async (request: unknown): Promise<Answer> => {
    const reply = await (handlers[name] as Handler<unknown, object>)(request, undefined, caller)
    return name === 'setUndo' ? { warnings: warningsOfLoss(reply) } : reply
  }
  if (guard === undefined) return run(call[name])
  const rule = callRules[name] as CallRule<unknown, Answer>
  return guard.run({ method: metaCalls[name], rule, request: call[name], ticket: undefined, caller, trace: 0 }, run)
}

/** Gives the users of an ACL their numbers, which the client cannot know if the batch creates them. */
function withGrantees(json: string, points: MetaPoints, { rights }: Caller): string {
  const change = parseBucketChange(json)
  // A lookup shows whether a user exists.
  if (!change.acl || rights?.allows(onCluster('holdfast:ReadAccess')) === false) return json
  const acl = change.acl.map(({ grantee, permission }) => {
    if (typeof grantee === 'string') return { grantee, permission }
    const user = points.user(grantee.name)
    if (user === undefined) throw userNotFound(grantee.name)
    return { grantee: { name: grantee.name, number: user.number }, permission }
  })
  return JSON.stringify({ ...change, acl })
}

function lockOut(guard: ConnectionGuard, kept: readonly ClusterAction[]): string | undefined {
  const after = guard.identify()
  const lost = isStoreError(after)
    ? 'the key that you are using'
    : kept.find((one) => !after.rights.allows(onCluster(one)))
  return lost && `this would lock you out, because you would lose ${lost}: apply it with another administrator's key`
}
