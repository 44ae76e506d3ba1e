/** Raises the finding about a failed proof of parity for a client that reports no tasks, such as the command line. */

import { peerIpOf } from '../../../model/address.ts'
import { wrongParity } from '../../../model/erasure/wrong-parity.ts'
import { taskOf } from '../../../ports/tasks.ts'
import type { Leadership } from '../../control/leadership.ts'
import type { Caller } from '../callers.ts'

/** The finding reaches the operator's mail, so the client supplies none of its text. */
export function noteWrongParity({ context, topology }: Leadership, disks: readonly number[], caller: Caller): void {
  const { peer, principal } = caller
  const nodes = disks.flatMap((disk) => topology.locationOf(disk)?.node ?? [])
  const client = `the client at ${peerIpOf(peer)}${principal.kind === 'user' ? ` (user ${principal.name})` : ''}`
  taskOf(context.env, wrongParity.task, { instance: 'for clients', failsForMs: wrongParity.failsForMs }).failed(
    wrongParity.describe(`the machine of ${client}`, nodes),
  )
}
