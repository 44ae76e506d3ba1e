/** Opens TCP connections on the machine where it runs, and hands each socket to its parent. See client.ts. */

import { connect } from 'node:net'

export interface Dial {
  readonly id: number
  readonly host: string
  readonly port: number
}

export interface Dialed {
  readonly id: number
  readonly error?: string
}

process.on('message', ({ id, host, port }: Dial) => {
  const socket = connect({ host, port, noDelay: true }, () => process.send?.({ id } satisfies Dialed, socket))
  socket.on('error', ({ message }) => process.send?.({ id, error: message } satisfies Dialed))
})
