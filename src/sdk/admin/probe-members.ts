/**
 * `admin.survey`: probes each meta node directly, so that there is a result even without a leader.
 *
 * A follower proves that it is alive by answering NOT_LEADER. Each probe uses its own stream, because the client's
 * session follows the leader and may hang on one node. Invariant: the call never exceeds its timeout.
 */

import { asStoreError } from '../../model/errors.ts'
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
}

async function ask(env: Env, address: string, signal: AbortSignal): Promise<Answer> {
  // Only the leader knows ids, terms and versions.
  const unknown = { term: 0, applied: 0, versionMax: 0, lowSpace: false }
  const meta = { id: address, address, role: 'follower', ...unknown } as const
  const link = new Link(env, address)
  try {
    const { status } = await link.call({ status: {} }, signal)
    if (status === null || status === undefined) return { meta: { ...meta, reachable: true } }
    return { meta: { ...meta, role: 'leader', reachable: true }, status: statusOf(status) }
  } catch (error) {
    const { code, details } = asStoreError(error, 'survey')
    const reachable = link.answered || code === 'NOT_LEADER' || code === 'NO_QUORUM'
    return { meta: { ...meta, reachable }, namedLeader: details.leader?.[0] }
  } finally {
    link.destroy()
  }
}

/** Reports which of `addresses` answer, in their order. */
export async function probeMembers(
  env: Env,
  addresses: readonly string[],
  callLimits: CallLimits,
): Promise<MetaSurvey> {
  const { signal, timeoutMs } = callLimits
  const scope = new Scope(env.clock, { signal, timeoutMs: timeoutMs ?? probeTimeoutMs }, 'survey')
  try {
    const answers = await Promise.all([...new Set(addresses)].map((address) => ask(env, address, scope.signal)))
    const status = answers.find((answer) => answer.status !== undefined)?.status
    const meta = answers.map((answer) => answer.meta)
    if (status !== undefined) return { meta, status }
    const namedLeader = answers.find((answer) => answer.namedLeader !== undefined)?.namedLeader
    return namedLeader === undefined ? { meta } : { meta, namedLeader }
  } finally {
    scope.close()
  }
}
