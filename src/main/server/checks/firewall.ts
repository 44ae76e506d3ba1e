/**
 * Finds a firewall that admits only some of a machine's storage ports. The leader checks the ports of each machine that
 * joins, but no other machine exists when the first one chooses its storage processes.
 */

import { connect } from 'node:net'
import { peerTimeout } from '../../../drivers/system/clock.ts'
import { splitAddress } from '../../../model/address.ts'
import type { StatusNode } from '../../../sdk/api/admin-types.ts'

const connectMs = 3000

function accepts(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(splitAddress(address))
    const timer = peerTimeout(connectMs, () => socket.destroy())
    let isConnected = false
    socket.once('connect', () => {
      isConnected = true
      socket.destroy()
    })
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      timer.cancel()
      resolve(isConnected)
    })
  })
}

/** Resolves to a warning, unless this machine reaches every running node of the machines that have several. */
export async function firewallWarning(
  nodes: readonly Pick<StatusNode, 'machine' | 'address' | 'health' | 'mode'>[],
): Promise<string | undefined> {
  const running = nodes.filter(({ health, mode }) => health === 'up' && mode === 'active')
  const asked = running.filter((node) => running.some((other) => other !== node && other.machine === node.machine))
  const answers = await Promise.all(asked.map(({ address }) => accepts(address)))
  const closed = asked.filter((_, at) => !answers[at]).map(({ address, machine }) => `${address} on ${machine}`)
  if (closed.length === 0) return undefined
  return `this machine cannot reach a running storage node: open ${closed.join(' and ')} in the firewall`
}
