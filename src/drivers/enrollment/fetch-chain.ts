/** Reads the certificates that a TLS server presents, without trusting them. Nothing is sent after the handshake. */

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect, type DetailedPeerCertificate } from 'node:tls'
import { peerTimeout } from '../system/clock.ts'
import { splitAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { errorOfDial } from '../grpc/status.ts'

const timeoutMs = 5000
const chainLengthMax = 8

/** The leaf first. A node also sends the CA that signed it. Rejects with UNAVAILABLE or TLS_FAILED. */
export async function fetchChain(address: string, signal: AbortSignal): Promise<X509Certificate[]> {
  const socket = connect({ ...splitAddress(address), minVersion: 'TLSv1.3', ca: [], rejectUnauthorized: false })
  socket.on('error', () => undefined)
  const timer = peerTimeout(timeoutMs, () => socket.destroy(Object.assign(new Error('timeout'), { code: 'ETIMEDOUT' })))
  try {
    await once(socket, 'secureConnect', { signal })
    const chain: X509Certificate[] = []
    let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
    while (next?.raw !== undefined && chain.length < chainLengthMax) {
      chain.push(new X509Certificate(next.raw))
      next = next.issuerCertificate === next ? undefined : next.issuerCertificate
    }
    return chain
  } catch (cause) {
    if (!/SSL routines/.test(String(cause))) throw errorOfDial(cause as NodeJS.ErrnoException, address)
    throw new StoreError('TLS_FAILED', `${address} does not speak TLS: name a machine of a secure cluster`, { cause })
  } finally {
    timer.cancel()
    socket.destroy()
  }
}
