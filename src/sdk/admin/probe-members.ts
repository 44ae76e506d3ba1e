/**
 * `admin.survey`: probes each meta node directly, so that there is a result even without a leader.
 *
 * A follower proves that it is alive by answering NOT_LEADER. Each probe uses its own stream, because the client's
 * session follows the leader and may hang on one node. Invariant: the call never exceeds its timeout.
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { statusOf } from '../entries.ts'
import { Link } from '../meta/link.ts'
import { Scope } from '../call/scope.ts'
import type { ClusterStatus, MetaSurvey, StatusMeta } from '../api/admin-types.ts'
import type { CallLimits } from '../api/types.ts'

const probeTimeoutMs = 1_500

/** One node's reply. `status` is set if it is the leader. */
interface Answer {
  readonly meta: StatusMeta
  readonly status?: ClusterStatus
  readonly namedLeader?: string | undefined
  /** From a reply that was an error. */
  readonly clusterId?: string
  readonly error?: StoreError
}

async function ask(env: Env, address: string, signal: AbortSignal): Promise<Answer> {
  // Only the leader knows ids, terms and versions.
  const unknown = { term: 0, applied: 0, versionMax: 0, lowSpace: false }
  const meta = { id: address, address, role: 'follower', ...unknown } as const
  let clusterId = ''
  const link = new Link(env, address, undefined, (id) => (clusterId = id))
  try {
    const { status } = await link.call({ status: {} }, signal)
    if (status === null || status === undefined) return { meta: { ...meta, reachable: true } }
    return { meta: { ...meta, role: 'leader', reachable: true }, status: statusOf(status) }
  } catch (error) {
    const failure = asStoreError(error, 'survey')
    const { code, details } = failure
    const reachable = link.answered || code === 'NOT_LEADER' || code === 'NO_QUORUM'
    return { meta: { ...meta, reachable }, namedLeader: details.leader?.[0], clusterId, error: failure }
  } finally {
    link.destroy()
  }
}

async function askAll(env: Env, addresses: readonly string[], limits: CallLimits): Promise<Answer[]> {
  const { signal, timeoutMs, adaptiveTimeout = timeoutMs === undefined } = limits
  const scope = new Scope(env.clock, { signal, timeoutMs: timeoutMs ?? probeTimeoutMs, adaptiveTimeout }, 'survey')
  try {
    return await Promise.all([...new Set(addresses)].map((address) => ask(env, address, scope.signal)))
  } finally {
    scope.close()
  }
}

/** The cluster id, which even a refusal carries. Undefined if no node replies. */
export async function probeClusterId(
  env: Env,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const answers = await askAll(env, addresses, { signal })
  return answers.map(({ status, clusterId }) => status?.clusterId ?? clusterId).find(Boolean)
}

/** Reports which of `addresses` answer, in their order. Rejects if the caller is refused or trusts no node. */
export async function probeMembers(
  env: Env,
  addresses: readonly string[],
  callLimits: CallLimits,
): Promise<MetaSurvey> {
  const answers = await askAll(env, addresses, callLimits)
  const status = answers.find((answer) => answer.status !== undefined)?.status
  const meta = answers.map((answer) => answer.meta)
  if (status !== undefined) return { meta, status }
  const isBlocking = ({ code }: StoreError): boolean =>
    code === 'UNAUTHENTICATED' ||
    code === 'PERMISSION_DENIED' ||
    (code === 'TLS_FAILED' && !meta.some((node) => node.reachable))
  const blocking = answers.flatMap(({ error }) => error ?? []).find(isBlocking)
  if (blocking !== undefined) throw blocking
  const namedLeader = answers.find((answer) => answer.namedLeader !== undefined)?.namedLeader
  if (namedLeader !== undefined) return { meta, namedLeader }
  const newerChanges = answers.find(({ error }) => error?.details.reason === 'newer-changes')?.error?.message
  return newerChanges === undefined ? { meta } : { meta, newerChanges }
}
