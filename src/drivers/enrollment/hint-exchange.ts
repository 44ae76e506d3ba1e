/** Exchanges one short JSON text in each direction over plain TCP. Each side ends its half of the connection. */

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { peerTimeout } from '../system/clock.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { splitAddress } from '../../model/address.ts'

const timeoutMs = 3000
const lengthMax = 16_384
const connectionsMax = 64

/** Undefined after any failure. */
function readText(socket: Socket): Promise<string | undefined> {
  return new Promise((resolve) => {
    const timer = peerTimeout(timeoutMs, () => socket.destroy())
    let text = ''
    socket.setEncoding('utf8').on('error', () => undefined)
    socket.on('data', (more: string) => {
      text += more
      // A client that expects a meta node here must fail at once, and try the next one.
      if (!text.startsWith('{') || text.length > lengthMax) socket.destroy()
    })
    socket.on('end', () => resolve(text))
    socket.on('close', () => {
      timer.cancel()
      resolve(undefined)
    })
  })
}

export function exchangeHints(address: string, text: string, signal: AbortSignal): Promise<string | undefined> {
  const socket = connect(splitAddress(address)).end(text)
  return readText(socket).finally(onAbort(signal, () => socket.destroy()))
}

export async function listenForHints(
  host: string,
  port: number,
  answer: (text: string) => string | undefined,
): Promise<{ close(): Promise<void> }> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    readText(socket)
      .then((text) => socket.end(answer(text ?? '') ?? ''))
      .catch(() => socket.destroy())
  })
  server.maxConnections = connectionsMax
  await once(server.listen(port, host), 'listening')
  server.on('error', () => undefined)
  return { close: () => new Promise((resolve) => void server.close(() => resolve())) }
}
