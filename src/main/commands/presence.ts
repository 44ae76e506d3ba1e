/**
 * Whether a meta node is still there: asked before its cluster's metadata is recovered or restored without it. Storage nodes
 * follow the new cluster as soon as they hear of it, and the old one would be left without them.
 *
 * The system takes connections for a process that is busy or paused, too. Such a one is there, and would go on; a machine that is gone
 * takes none.
 */

import { connect } from 'node:net'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NetClient } from '../../ports/net.ts'
import type { Presence } from '../../meta/recovery/recover.ts'
import { raftMethods } from '../../wire/methods.ts'
import { adminPortOffset } from '../node/listen.ts'
import { clusterServed } from '../local/node-pages.ts'

/** A machine that is there takes connections within this time. */
const connectMs = 1500
/** Who takes connections has so long to say who it is. */
const answerMs = 3000

function takesConnections(address: string): Promise<boolean> {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(address.slice(colon + 1)), timeout: connectMs })
    const end = (taken: boolean): void => {
      socket.destroy()
      resolve(taken)
    }
    socket.once('connect', () => end(true))
    socket.once('error', () => end(false))
    socket.once('timeout', () => end(false))
  })
}

/** What is at the address of a meta node; undefined when that is gone, or of another cluster. */
export async function presenceAt(
  net: Pick<NetClient, 'call'>,
  address: string,
  clusterId: string,
): Promise<Presence | undefined> {
  if (!(await takesConnections(address))) return undefined
  const nobody = { from: '', incarnation: '', clusterId: '', clusterIncarnation: 0, peers: [], addresses: [] }
  try {
    const hello = await net.call(address, raftMethods.hello, nobody, { timeoutMs: answerMs })
    return hello.clusterId === clusterId ? 'runs' : undefined
  } catch (error) {
    return asStoreError(error, 'ask a meta node').code === 'TIMEOUT' ? 'does not answer' : undefined
  }
}

/**
 * Refuses while one of the storage nodes has contact with a leader of the cluster. Its members may have moved since a backup was made or
 * a directory was left, and then nobody is where they were. So may its storage nodes: what serves another cluster at an address of theirs
 * is no concern of this one, and `tell` says so.
 */
export async function refuseServed(
  doing: string,
  storage: readonly string[],
  clusterId: string,
  tell: (line: string) => void,
): Promise<void> {
  const found = await Promise.all(
    storage.map(async (address) => {
      const colon = address.lastIndexOf(':')
      const served = await clusterServed(
        `${address.slice(0, colon)}:${Number(address.slice(colon + 1)) + adminPortOffset}`,
      )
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
    `${doing}: the storage node at ${own.address} has contact with a meta leader, so its cluster runs, with other meta nodes than are known here: find them with "holdfast meta ls"`,
  )
}
