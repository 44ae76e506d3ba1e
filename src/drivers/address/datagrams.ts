/** A UDP socket for heartbeats. Both sides use their listening port, so a stateful firewall takes them for answers. */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { isIP, isIPv4, isIPv6 } from 'node:net'

const resolveEveryMs = 30_000
const namesMax = 64
const unsentMax = 16_384
/** For the burst of a long list of connections. The kernel may grant less. */
const recvBufferSize = 4 * 1024 * 1024

interface Target {
  readonly host: string
  readonly port: number
}

export function listenDatagrams(
  own: Target,
  onDatagram: (datagram: Uint8Array) => void,
  onError: (reason: string) => void,
): { send(to: Target, datagram: Uint8Array): void; close(): void } {
  const isVersion6 = isIPv6(own.host)
  const socket = createSocket({ type: isVersion6 ? 'udp6' : 'udp4', recvBufferSize })
  const names = new Map<string, { address?: string | undefined; readonly atMs: number }>()
  let state: 'binding' | 'open' | 'closed' = 'binding'
  const close = (): void => {
    if (state !== 'closed') socket.close()
    state = 'closed'
  }
  // A heartbeat must not wait for a name server.
  const resolve = (host: string): string | undefined => {
    const known = names.get(host)
    if (known !== undefined && performance.now() - known.atMs < resolveEveryMs) return known.address
    if (names.size > namesMax) names.clear()
    const entry = { address: known?.address, atMs: performance.now() }
    names.set(host, entry)
    lookup(host, isVersion6 ? 0 : 4).then(
      ({ address }) => void (entry.address = address),
      () => undefined,
    )
    return entry.address
  }
  socket.on('message', onDatagram).on('error', ({ code }: NodeJS.ErrnoException) => {
    close()
    onError(`it cannot use UDP port ${own.port} (${code})`)
  })
  socket.bind(own.port, own.host, () => void (state = 'open'))
  return {
    close,
    send: ({ host, port }, datagram) => {
      const address = isIP(host) === 0 ? resolve(host) : host
      if (state !== 'open' || address === undefined || socket.getSendQueueCount() > unsentMax) return
      socket.send(datagram, port, isVersion6 && isIPv4(address) ? `::ffff:${address}` : address, () => undefined)
    },
  }
}
