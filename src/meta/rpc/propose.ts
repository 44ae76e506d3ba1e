/**
 * Proposes a call's command and converts the reply. A command from a client session carries its sequence number, so
 * that it is applied exactly once (docs/RULES.md, rule 14).
 */

import { type Command, encodeCommand, isCommit, type Reply } from '../../core/meta/schema/commands.ts'
import { isStoreError, reasonDetails, StoreError } from '../../model/errors.ts'
import { hexId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from './callers.ts'
import type { HandlerDeps, Ticket } from './deps.ts'
import { checkProposal } from './proposals.ts'
import type { MetaQueries } from '../state/queries.ts'
import { bucketNotFound } from './data/suggest.ts'
import type { Replicator } from '../common/types.ts'
import { agrees } from '../../core/time/agreement.ts'

export type Accepted = Extract<Reply, { ok: true }>

export type WriteDeps = Pick<HandlerDeps, 'replicator' | 'machine' | 'control' | 'time'>

/** The ticket of a request on the Session stream; undefined when it has none. */
export function ticketOf(request: holdfast.v1.MetaRequest): Ticket | undefined {
  if (request.session === '') return undefined
  return {
    session: hexId(request.session, 'session'),
    sequence: safeCounter(request.sequence, 'sequence'),
    lowest: safeCounter(request.lowest, 'lowest'),
  }
}

/** Throws NOT_LEADER unless this node is the leader. */
export function requireLeader(deps: Pick<WriteDeps, 'replicator' | 'control'>): void {
  if (deps.control.current !== undefined) return
  const status = deps.replicator.status()
  if (status.role !== 'leader') throw notLeader(status.leaderAddresses)
}

function notLeader(leader: readonly string[]): StoreError {
  const where = leader.length > 0 ? `ask ${leader[0]}` : 'no leader is known yet; try again'
  return new StoreError('NOT_LEADER', `this meta node is not the leader: ${where}`, { details: { leader } })
}

/** Adds the current leader's addresses to a NOT_LEADER error that has none. */
export function withLeader(replicator: Pick<Replicator, 'status'>, error: unknown): unknown {
  if (!isStoreError(error) || error.code !== 'NOT_LEADER' || error.details.leader?.length) return error
  return notLeader(replicator.status().leaderAddresses)
}

/**
 * Proposes a command and resolves with its reply, or rejects if it is refused. The command is dropped if `caller`
 * leaves before it is submitted to the log.
 */
export async function proposeTo(
  deps: WriteDeps,
  command: Command,
  ticket?: Ticket,
  caller?: Caller,
  freesSpace = false,
): Promise<Accepted> {
  requireLeader(deps)
  if (deps.time?.isDecided === false) await deps.time.decided()
  // Cluster time may have stepped since the call made its command.
  const nowMs = deps.time?.clock.wallMs() ?? command.nowMs
  const cluster = deps.machine.cluster()
  const rules = {
    version: cluster?.version,
    lowSpace: deps.replicator.refusesGrowth(),
    freesSpace,
    told: cluster?.incarnation ?? 1,
    own: deps.replicator.clusterIncarnation(),
  }
  checkProposal(command, rules)
  let logged = agrees(nowMs, command.nowMs) ? command : { ...command, nowMs }
  if (ticket !== undefined) {
    // The timestamp and the addresses go on the wrapper, so that a retry has an identical body.
    const { sourceIps, ...call } = { sourceIps: undefined, ...command, nowMs: 0 }
    logged = { kind: 'inSession', nowMs, ...ticket, body: encodeCommand(call), sourceIps }
    checkProposal(logged, rules)
  }
  let reply: Reply
  try {
    reply = await deps.replicator.propose(encodeCommand(logged), caller)
  } catch (error) {
    throw withLeader(deps.replicator, error)
  }
  if (reply.ok) return reply
  // The source of a copy may be a kept version of a removed bucket.
  if (reply.code === 'NOT_FOUND' && reply.reason !== 'no-version')
    await suggestBucket(deps.machine.queries, changesOf(command))
  // The outcome of an expired session's calls is unknown.
  if (reply.code === 'SESSION_EXPIRED') throw new StoreError(reply.code, reply.message)
  const details = reasonDetails({ reason: reply.reason ?? '', versionId: reply.versionId ?? '' })
  throw new StoreError(reply.code, reply.message, { outcome: 'definite', details })
}

type Named = { readonly bucket: string; readonly fromBucket?: string }

/** If one of the buckets does not exist, throws NOT_FOUND with a suggested name. */
export async function suggestBucket(queries: MetaQueries, changes: readonly Named[]): Promise<void> {
  const names = changes.flatMap(({ bucket, fromBucket }) =>
    fromBucket === undefined ? [bucket] : [fromBucket, bucket],
  )
  for (const name of new Set(names)) {
    if ((await queries.bucket(name)) === undefined) throw await bucketNotFound(queries, name)
  }
}

/** The parts of the command that name buckets. */
function changesOf(command: Command): readonly Named[] {
  if (command.kind === 'deleteBucket' || command.kind === 'configureBucket') return [{ bucket: command.name }]
  if (command.kind === 'setQuota' || command.kind === 'removeObjects') return [command]
  if (command.kind === 'changePairing' || command.kind === 'importChange') return [command]
  if (command.kind === 'updateObject') return [command.update]
  return isCommit(command) ? command.operations : []
}

export async function finish(written: Promise<Accepted>): Promise<holdfast.v1.Empty.$Properties> {
  await written
  return {}
}

export function unexpected(reply: Accepted): StoreError {
  return new StoreError('INTERNAL', `a command answered ${reply.kind}: this is a bug`)
}
