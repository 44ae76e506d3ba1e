/** Opens the TCP port or the Unix socket of `holdfast nbd`. */

import { once } from 'node:events'
import { lstat, rm } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setOnread } from '../../drivers/net/sockets.ts'
import { pooledPacketBytesMin, takeBuffer } from '../../gateway/nbd/parser.ts'
import { addressOf, type HostAndPort, isBeyondLoopback } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'

export type NbdAddress = { readonly path: string } | HostAndPort

export interface NbdListener {
  readonly uri: string
  /** Stops accepting and removes the socket file. Connections stay open. */
  close(): void
}

/** A longer path would be cut off silently. */
const socketPathBytesMax = process.platform === 'linux' ? 107 : 103
const keepAliveMs = 30_000
const packetBytesMax = 256 * 1024

/** Makes large packets arrive in pooled buffers. Node would allocate a new buffer for every 64 KiB. */
function poolPackets(socket: Socket): void {
  let buffer = takeBuffer(packetBytesMax)
  const callback = (count: number): boolean => {
    const packet = buffer.subarray(0, count)
    if (count < pooledPacketBytesMin) return socket.push(Buffer.from(packet))
    buffer = takeBuffer(packetBytesMax)
    return socket.push(packet)
  }
  setOnread(socket, { buffer: () => buffer, callback })
}

/** A client on this machine uses a Unix socket, loopback, or the address that it connects to. */
export function isRemote({ remoteAddress, localAddress }: Pick<Socket, 'remoteAddress' | 'localAddress'>): boolean {
  return remoteAddress !== undefined && remoteAddress !== localAddress && isBeyondLoopback(addressOf(remoteAddress, 0))
}

/** A killed process leaves its socket file behind. Any other file, and a socket that answers, stay. */
async function removeStaleSocket(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined)
  if (found === undefined) return
  if (!found.isSocket()) throw new StoreError('USAGE', `listen on ${path}: it exists and is not a socket`)
  const probe = connect({ path })
  const isStale = await once(probe, 'connect').then(
    () => false,
    (error: NodeJS.ErrnoException) => error.code === 'ECONNREFUSED',
  )
  probe.destroy()
  if (isStale) await rm(path, { force: true })
}

async function bind(server: Server, address: NbdAddress): Promise<void> {
  if ('path' in address) {
    if (Buffer.byteLength(address.path) > socketPathBytesMax) {
      throw new StoreError('USAGE', `listen on ${address.path}: the path has over ${socketPathBytesMax} bytes`)
    }
    await removeStaleSocket(address.path)
    // `listen` creates the file before it returns. A chmod afterwards would leave a moment in which others can connect.
    const umask = process.umask(0o177)
    try {
      server.listen(address)
    } finally {
      process.umask(umask)
    }
  } else server.listen(address)
  await once(server, 'listening')
}

/** Throws PORT_IN_USE or USAGE. */
export async function listenNbd(
  address: NbdAddress,
  scheme: 'nbd' | 'nbds' | 'control',
  accept: (socket: Socket, peer: string, isRemote: boolean) => void,
): Promise<NbdListener> {
  // Keep-alive ends the connections of a machine that lost power, so that its volumes are detached.
  const settings = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs }
  const server = createServer(settings, (socket) => {
    const { remoteAddress, remotePort } = socket
    if (scheme === 'nbd') poolPackets(socket)
    accept(socket, remoteAddress === undefined ? 'local' : addressOf(remoteAddress, remotePort ?? 0), isRemote(socket))
  })
  await bind(server, address).catch((error: unknown) => {
    if (error instanceof StoreError) throw error
    const { code } = error as NodeJS.ErrnoException
    const where = 'path' in address ? address.path : addressOf(address.host, address.port)
    const isTaken = code === 'EADDRINUSE'
    const why = isTaken ? 'it is taken; stop what uses it or choose another' : String(code)
    throw new StoreError(isTaken ? 'PORT_IN_USE' : 'USAGE', `listen on ${where} for NBD: ${why}`, { cause: error })
  })
  // After listening only accept errors (no file descriptors left) come here; the next connection may work again.
  server.on('error', () => undefined)
  const uri =
    'path' in address
      ? `${scheme}+unix://?socket=${address.path.split('/').map(encodeURIComponent).join('/')}`
      : `${scheme}://${addressOf(address.host, (server.address() as AddressInfo).port)}`
  return { uri, close: () => void server.close() }
}
