/**
 * Moves a lane between two processes of one machine from TLS to a Unix socket (docs/formats/lane.md).
 *
 * The TLS handshake over TCP still comes first and identifies both sides. Each then shows a secret of that handshake on the
 * Unix socket. So a stale socket, or one of another node, is never trusted, and after any failure the lane stays on TLS.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import { lstatSync, mkdirSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import type { TLSSocket } from 'node:tls'
import { isLoopbackIp } from '../../model/address.ts'
import { peerTimeout } from '../system/clock.ts'
import { alpn } from '../tls/peer.ts'

const secretBytes = 32
const exchangeMs = 1000
/** macOS allows paths of 103 bytes and Linux of 107. Node.js 20 would truncate a longer one. */
export const socketDirectoryBytesMax: number = 103 - '/65535.sock'.length

interface Secrets {
  /** Sent by the client. */
  readonly ticket: Buffer
  /** The node's answer. */
  readonly proof: Buffer
}

/** With a proxy between them, the two sides see different ports and get different secrets. So no proxy is bypassed. */
function secretsOf(tls: TLSSocket, clientPort: number | undefined, nodePort: number | undefined): Secrets {
  const context = Buffer.from(`${clientPort} ${nodePort}`)
  const bytes = tls.exportKeyingMaterial(2 * secretBytes, 'EXPERIMENTAL holdfast lane socket', context)
  return { ticket: bytes.subarray(0, secretBytes), proof: bytes.subarray(secretBytes) }
}

function isLocalLane({ alpnProtocol, localAddress, remoteAddress }: TLSSocket): boolean {
  if (alpnProtocol !== alpn.lane || remoteAddress === undefined) return false
  return remoteAddress === localAddress || isLoopbackIp(remoteAddress)
}

function makePrivateDirectory(directory: string): void {
  try {
    mkdirSync(directory, 0o700)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}

/** Throws unless only this user can enter `directory`. */
function socketPath(directory: string, port: number): string {
  if (Buffer.byteLength(directory) > socketDirectoryBytesMax) {
    throw new Error(`${directory} is longer than ${socketDirectoryBytesMax} bytes`)
  }
  const found = lstatSync(directory)
  if (!found.isDirectory() || found.uid !== process.geteuid?.() || (found.mode & 0o077) !== 0) {
    throw new Error(`${directory} is not a directory of this user with mode 0700`)
  }
  return join(directory, `${port}.sock`)
}

/** Calls `done` once: with the peer's secret, or without one after the socket has closed. */
function readSecret(socket: Socket, done: (secret?: Buffer) => void): void {
  const timer = peerTimeout(exchangeMs, () => socket.destroy())
  const finish = (secret?: Buffer): void => {
    timer.cancel()
    socket.off('readable', read).off('close', closed)
    done(secret)
  }
  const closed = (): void => finish()
  const read = (): void => {
    const secret = socket.read(secretBytes) as Buffer | null
    if (secret?.length === secretBytes) finish(secret)
  }
  socket.on('error', () => undefined) // 'close' follows
  socket.on('readable', read).on('close', closed)
}

/** A Unix socket to the verified node behind `tls`. Undefined if the lane must stay on `tls`. */
export async function dialUnixSocket(directory: string, tls: TLSSocket): Promise<Socket | undefined> {
  if (!isLocalLane(tls)) return undefined
  try {
    const { ticket, proof } = secretsOf(tls, tls.localPort, tls.remotePort)
    const socket = connect({ path: socketPath(directory, tls.remotePort ?? 0) })
    socket.write(ticket)
    const answer = await new Promise<Buffer | undefined>((resolve) => readSecret(socket, resolve))
    if (answer !== undefined && timingSafeEqual(answer, proof)) return socket
    socket.destroy()
    return undefined
  } catch {
    return undefined // the node logs why the directory is unusable
  }
}

/** A lookup by the hash takes a time that reveals nothing about a ticket. */
function keyOf(ticket: Buffer): string {
  return createHash('sha256').update(ticket).digest('base64')
}

export interface UnixSocketOptions {
  readonly directory: string
  /** Told why the node has no Unix socket. */
  readonly onUnavailable: (error: Error) => void
}

export class UnixListener {
  readonly #server: Server = createServer((socket) => this.#accept(socket))
  readonly #expected = new Map<string, (socket: Socket) => void>()

  /** The caller has bound the TCP port `port`, so a socket of that name is stale. */
  constructor({ directory, onUnavailable }: UnixSocketOptions, port: number, connectionsMax: number) {
    this.#server.maxConnections = connectionsMax
    this.#server.on('error', onUnavailable)
    try {
      makePrivateDirectory(directory)
      const path = socketPath(directory, port)
      rmSync(path, { force: true })
      this.#server.listen({ path })
    } catch (error) {
      onUnavailable(error as Error)
    }
  }

  /** Calls `moved` at most once, if the client of `tls` comes to the Unix socket while `tls` is open. */
  expect(tls: TLSSocket, moved: (socket: Socket) => void): void {
    if (tls.destroyed || !isLocalLane(tls)) return
    const { ticket, proof } = secretsOf(tls, tls.remotePort, tls.localPort)
    const key = keyOf(ticket)
    tls.once('close', () => this.#expected.delete(key))
    this.#expected.set(key, (socket) => {
      this.#expected.delete(key)
      socket.write(proof)
      moved(socket)
    })
  }

  #accept(socket: Socket): void {
    // The end of the client's handshake may arrive in the same iteration of the event loop as its ticket.
    readSecret(socket, (ticket) =>
      setImmediate(() => {
        const admit = ticket && this.#expected.get(keyOf(ticket))
        if (admit === undefined || socket.destroyed || !this.#server.listening) socket.destroy()
        else admit(socket)
      }),
    )
  }

  /** Removes the socket's file, and resolves when its connections have closed. */
  close(): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }
}
