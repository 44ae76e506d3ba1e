/** What a server finds out about its networks and its own certificate. */

import type { X509Certificate } from 'node:crypto'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { connect as connectTls } from 'node:tls'

/** Long enough for a second ARP request. */
const probeMs = 1500

export function ownNetworks(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
  return all.flatMap(({ internal, cidr }) => (internal || cidr === null || cidr.startsWith('fe80:') ? [] : cidr))
}

/** A host whose firewall drops the connection is not noticed. */
export function hostAnswers(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, timeout: probeMs })
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true)).once('timeout', () => resolve(false))
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
  }).finally(() => socket.destroy())
}

/** For a port of this machine. The certificate is not verified, because nothing is sent. */
export function servedCertificate(host: string, port: number): Promise<X509Certificate | undefined> {
  const socket = connectTls({ host, port, timeout: probeMs, rejectUnauthorized: false })
  return new Promise<X509Certificate | undefined>((resolve) => {
    socket.once('secureConnect', () => resolve(socket.getPeerX509Certificate()))
    for (const event of ['timeout', 'error', 'close']) socket.on(event, () => resolve(undefined))
  }).finally(() => socket.destroy())
}
