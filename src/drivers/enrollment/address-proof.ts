/**
 * Shows that an address leads to the machine that is joining. The machine answers connections with a hash of the
 * leader's challenge, which no other service can send by chance.
 */

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { peerTimeout } from '../system/clock.ts'
import { addressOf, splitAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { errorOfDial } from '../grpc/status.ts'

const probeMs = 3000
const connectionsMax = 16

function proofOf(challenge: Uint8Array): string {
  return createHash('sha256').update(challenge).digest('hex')
}

export interface ProofListener {
  answer(challenge: Uint8Array): void
  close(): Promise<void>
}

/** Rejects with PORT_IN_USE or USAGE. */
export async function listenForProbe(host: string, port: number): Promise<ProofListener> {
  let proof = ''
  const server = createServer((socket) => {
    socket.on('error', () => undefined)
    socket.end(proof, () => socket.destroy())
  })
  server.maxConnections = connectionsMax
  try {
    await once(server.listen(port, host), 'listening')
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const doing = `listen on ${addressOf(host, port)}`
    if (code !== 'EADDRINUSE') throw new StoreError('USAGE', `${doing}: ${code}: check --listen`, { cause })
    throw new StoreError('PORT_IN_USE', `${doing}: the port is in use: stop the process that has it`, { cause })
  }
  return {
    answer: (challenge) => {
      proof = proofOf(challenge)
    },
    close: () => new Promise((resolve) => void server.close(() => resolve())),
  }
}

function strangerAt(address: string): string {
  return `${address}: another program or machine answers there`
}

export async function isAddressTaken(address: string, challenge: Uint8Array): Promise<boolean> {
  return (await probeAddress(address, challenge)) === strangerAt(address)
}

/** Resolves with what is wrong, or undefined. Never repeats what the address has sent. */
export function probeAddress(address: string, challenge: Uint8Array): Promise<string | undefined> {
  const proof = proofOf(challenge)
  const stranger = strangerAt(address)
  return new Promise((resolve) => {
    const socket = connect(splitAddress(address))
    const end = (problem: string | undefined): void => {
      timer.cancel()
      socket.destroy()
      resolve(problem)
    }
    const timer = peerTimeout(probeMs, () => end(socket.connecting ? `${address}: connection timed out` : stranger))
    let received = ''
    socket.setEncoding('latin1')
    socket.on('data', (text: string) => {
      received += text
      if (received.length >= proof.length) end(received === proof ? undefined : stranger)
    })
    socket.on('end', () => end(stranger))
    socket.on('error', (error) => end(errorOfDial(error, address).message))
  })
}
