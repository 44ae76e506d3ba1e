/**
 * A restore overrules the witness, which has refused this machine's shorter log (docs/RULES.md, pair rule 8).
 *
 * Invariant: a witness that answers either hears a leader, and the restore is refused, or never votes again under its id.
 * The other server can then lead no second cluster, however soon it returns.
 */

import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { NetClient } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { raftMethods } from '../../wire/methods.ts'
import { doing } from './survey.ts'

const answerMs = 5000
/** The name in the certificate of a restore. */
export const restoreNodeId = 'restore'

type Witnesses = Assignment['members']

/** Resolves to the witnesses that have not answered. Throws CONDITION_FAILED if one hears a leader. */
export async function askWitnesses(
  net: NetClient | undefined,
  clusterId: string,
  witnesses: Witnesses,
  overrules: boolean,
): Promise<Witnesses> {
  const request = { from: restoreNodeId, clusterId, overrules }
  const ask = async (address: string): Promise<holdfast.v1.WitnessLog.$Properties | undefined> => {
    const hello = await net?.call(address, raftMethods.hello, request, { timeoutMs: answerMs }).catch(() => undefined)
    return (hello?.clusterId === clusterId && hello.witnessLog) || undefined
  }
  const logs = await Promise.all(witnesses.map(({ address }) => ask(address)))
  const following = witnesses.find((_, at) => logs[at]?.hearsLeader === true)
  if (following !== undefined) {
    const problem = `witness ${following.id} hears a leader, so the other server is running and takes writes`
    const advice = 'This cluster needs no restore: repair the network between the servers'
    throw new StoreError('CONDITION_FAILED', `${doing}: ${problem}. ${advice}`)
  }
  return witnesses.filter((_, at) => logs[at] === undefined)
}

export function silentWitnessWarning({ id, address }: Witnesses[number]): string {
  const risk = 'If it runs out of reach of this machine, the other server can lead a second cluster with it'
  return `witness ${id} at ${address} could not be asked. ${risk}: keep that server stopped until the witness has followed this restore`
}
