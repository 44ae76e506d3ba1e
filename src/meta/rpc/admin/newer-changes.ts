/** Explains why a server has no leader although its witness runs: the other server has committed with the witness alone. */

import { formatDate } from '../../../core/auth/dates.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NetClient } from '../../../ports/net.ts'
import { raftMethods } from '../../../wire/methods.ts'
import type { HandlerDeps } from '../deps.ts'

/** Well below the time that `status` waits for a meta node. */
const helloTimeoutMs = 700

type Deps = Pick<HandlerDeps, 'replicator' | 'machine'>

/** Throws NOT_LEADER with the reason `newer-changes` if the witness has no leader, and refuses this node's log. */
export async function checkNotBehindWitness({ replicator, machine }: Deps, net: NetClient | undefined): Promise<void> {
  const { id, leader, peers, lastEntry } = replicator.status()
  const witness = peers.find(({ role }) => role === 'witness')
  if (leader !== undefined || witness === undefined || lastEntry === undefined) return
  const nameOf = (member: string): string | undefined =>
    machine.points.machines().find((one) => one.member?.id === member)?.name
  if (nameOf(witness.id) === undefined) return
  const [address = ''] = witness.addresses
  const hello = await net
    ?.call(address, raftMethods.hello, { from: id }, { timeoutMs: helloTimeoutMs })
    .catch(() => undefined)
  const log = hello?.node === witness.id ? hello.witnessLog : undefined
  if (!log || log.hearsLeader || (log.lastTerm - lastEntry.term || log.lastIndex - lastEntry.index) <= 0) return
  const others = peers.flatMap((peer) => (peer.id === id || peer === witness ? [] : (nameOf(peer.id) ?? peer.id)))
  const other = others.join(' or ') || 'another server'
  const choice = `start ${other}, or restore on ${nameOf(id) ?? id} and lose all since ${formatDate(machine.applied().timeMs)}`
  const lost = `If ${other} has lost only its metadata, restore there, because its disks have those changes`
  throw new StoreError('NOT_LEADER', `${other} has newer changes: ${choice}. ${lost}`, {
    details: { reason: 'newer-changes' },
  })
}
