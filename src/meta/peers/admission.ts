/**
 * Checks that a node can work as a member before the leader adds it.
 *
 * The leader's Hello tests only one direction. The node therefore calls the leader back, which shows a revoked
 * certificate or a firewall. Such a node would otherwise stay a learner that never catches up.
 */

import { hostOf, isAddress, withoutBrackets } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import { isDenial } from '../security/node-guard.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'

/** Shorter than the timeout of the leader's Hello, which waits for it. */
const callBackTimeoutMs = 1500
const callsMax = 8

function keyCheckOf({ security }: Env): string {
  return security?.masterKey === undefined ? '' : masterKeyCheck(security.crypto, security.masterKey)
}

function storedChecksOf({ security }: Env): string[] {
  try {
    return security?.masterKeyFiles?.read().map((key) => masterKeyCheck(security.crypto, key)) ?? []
  } catch {
    // The key from the node's start still counts.
    return []
  }
}

/** On the new node `from`: calls the leader at its `addresses`. Never rejects. */
export async function reportAdmission(
  env: Env,
  from: NodeId,
  addresses: readonly string[],
): Promise<holdfast.v1.AdmissionReport.$Properties> {
  const calls = addresses.filter(isAddress).slice(0, callsMax)
  const report = { masterKeyCheck: keyCheckOf(env), masterKeyChecks: storedChecksOf(env) }
  try {
    const call = (address: string) =>
      env.net.call(address, raftMethods.hello, { from }, { timeoutMs: callBackTimeoutMs })
    await Promise.any(calls.map(call))
    return report
  } catch (error) {
    const { errors } = error as AggregateError
    const denial = errors.find(isDenial)
    return { ...report, problem: (denial ?? asStoreError(errors[0], 'hello')).message, denied: denial !== undefined }
  }
}

/** Why the node must not be added. `isFinal` is false if asking again may help. A node of release 0.3 reports nothing. */
export function admissionProblem(
  env: Env,
  { admission, witness }: holdfast.v1.HelloReply,
  [own = keyCheckOf(env), next]: readonly string[] = [],
): { readonly why: string; readonly isFinal: boolean } | undefined {
  if (!admission) return undefined
  const theirs = admission.masterKeyCheck
  const held = [theirs, ...admission.masterKeyChecks]
  if (next !== undefined && !witness && !held.includes(next)) {
    const advice = 'add it to its --master-key-file, or run "holdfast master-key cancel"'
    return { why: `it lacks the new master key with the check value ${next}: ${advice}`, isFinal: false }
  }
  if (own !== '' && theirs !== '' && !held.includes(own)) {
    const advice = "restart it with the cluster's key in --master-key-file"
    return {
      why: `its master key has the check value ${theirs}, and the cluster's has ${own}: ${advice}`,
      isFinal: true,
    }
  }
  if (admission.problem === '') return undefined
  if (admission.denied) return { why: `its call to the leader is refused: ${admission.problem}`, isFinal: true }
  return { why: `it cannot reach the leader: check its firewall and routes (${admission.problem})`, isFinal: false }
}

/** The error for a Hello to the new node that TLS or the node refused. */
export function refusedHello(doing: string, id: NodeId, address: string, cause: StoreError): StoreError {
  const host = withoutBrackets(hostOf(address))
  const advice = `for a new certificate, run "holdfast cert issue meta ${id} --host ${host} --force"`
  return new StoreError('CONDITION_FAILED', `${doing}: ${cause.message}; ${advice}`, { cause })
}
