/**
 * Checks that the old cluster is gone before a recovery or restore. Storage nodes follow the new incarnation as soon as
 * they see it, so a live old cluster would lose them.
 *
 * The kernel accepts connections for a busy or paused process. Such a node counts as present, because it could resume.
 */

import { connect } from 'node:net'
import { addressOf, adminPortOffset, splitAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NetClient } from '../../ports/net.ts'
import type { Presence } from '../../meta/recovery/recover.ts'
import { raftMethods } from '../../wire/methods.ts'
import { clusterServed } from '../local/node-http.ts'

const connectMs = 1500
const answerMs = 3000

function acceptsConnections(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ ...splitAddress(address), timeout: connectMs })
    const end = (taken: boolean): void => {
      socket.destroy()
      resolve(taken)
    }
    socket.once('connect', () => end(true))
    socket.once('error', () => end(false))
    socket.once('timeout', () => end(false))
  })
}

/** Probes the address of a meta node. Undefined if nothing listens there, or a node of another cluster does. */
export async function presenceAt(
  net: Pick<NetClient, 'call'>,
  address: string,
  clusterId: string,
): Promise<Presence | undefined> {
  if (!(await acceptsConnections(address))) return undefined
  const nobody = { from: '', incarnation: '', clusterId: '', clusterIncarnation: 0, peers: [], addresses: [] }
  try {
    const hello = await net.call(address, raftMethods.hello, nobody, { timeoutMs: answerMs })
    return hello.clusterId === clusterId ? 'runs' : undefined
  } catch (error) {
    const { code } = asStoreError(error, 'ask a meta node')
    // Such a node names its cluster only to another meta node, so it may be a member.
    if (code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED') return 'answers and requires a certificate'
    return code === 'TIMEOUT' ? 'does not answer' : undefined
  }
}

/**
 * Throws if a storage node is in contact with a leader of the cluster. This catches meta nodes that have moved since
 * the backup or the directory was written. A storage node of another cluster is ignored and reported through `tell`.
 */
export async function checkNoLiveLeader(
  doing: string,
  storage: readonly string[],
  clusterId: string,
  tell: (line: string) => void,
): Promise<void> {
  const found = await Promise.all(
    storage.map(async (address) => {
      const { host, port } = splitAddress(address)
      const served = await clusterServed(addressOf(host, port + adminPortOffset))
      return served === undefined ? [] : [{ address, served }]
    }),
  )
  const others = found.flat().filter(({ served }) => served !== '' && served !== clusterId)
  for (const { address, served } of others) {
    tell(`the storage node at ${address} is ignored: it belongs to another cluster, ${served}`)
  }
  const own = found.flat().find((one) => !others.includes(one))
  if (own === undefined) return
  throw new StoreError(
    'CONDITION_FAILED',
    `${doing}: the storage node at ${own.address} has contact with a meta leader, so its cluster is still running on other meta nodes: find them with "holdfast meta ls"`,
  )
}
