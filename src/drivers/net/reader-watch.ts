/**
 * Tells a slow reader of a TCP connection from one that has stopped. A write's callback cannot: the kernel takes more only
 * when a third of its send buffer is free, which is megabytes. So progress is what the peer has acknowledged.
 */

import { fstatSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { readerTimeoutMs } from '../../model/gateways/slow-clients.ts'

const checksPerStall = 6

/** Node's public counters include the part of a write that the kernel has not taken. */
interface SocketInternals {
  /** The TCP socket under a TLS socket. */
  readonly _parent?: SocketInternals | null
  readonly _handle?: { readonly fd: number; readonly bytesWritten: number; readonly writeQueueSize: number } | null
}

/** All sockets share one reading, because the kernel lists every connection for it. */
let latest: { readonly atMs: number; readonly queues: Promise<Map<number, number>> } | undefined

/** The unacknowledged bytes of each socket, by inode. Empty without Linux's /proc. */
async function readSendQueues(): Promise<Map<number, number>> {
  const queues = new Map<number, number>()
  for (const table of ['/proc/self/net/tcp', '/proc/self/net/tcp6']) {
    for (const line of (await readFile(table, 'latin1').catch(() => '')).split('\n').slice(1, -1)) {
      const fields = line.trim().split(/ +/)
      queues.set(Number(fields[9]), Number.parseInt(fields[4] ?? '0', 16))
    }
  }
  return queues
}

/** Where the kernel does not tell, the bytes in its send buffer count as received. */
async function progressOf(socket: Socket, ageMaxMs: number): Promise<{ received: number; pending: number }> {
  const atMs = performance.now()
  if (latest === undefined || atMs - latest.atMs > ageMaxMs) latest = { atMs, queues: readSendQueues() }
  const queues = await latest.queues
  const { _parent: parent } = socket as SocketInternals
  const { _handle: tcp } = parent ?? (socket as SocketInternals)
  if (!tcp || tcp.fd < 0) return { received: socket.bytesWritten, pending: socket.writableLength }
  const pending = tcp.writeQueueSize + (queues.get(fstatSync(tcp.fd).ino) ?? 0)
  return { received: tcp.bytesWritten - pending, pending }
}

/**
 * Calls `onStall` when the peer has stopped reading, or `onDelivered` when it has received everything. Returns a function
 * that ends the watch. A short wait costs only a timer.
 */
export function watchReader(
  socket: Socket,
  stallMs: number,
  onStall: () => void,
  onDelivered?: () => void,
): () => void {
  const intervalMs = stallMs / checksPerStall
  let last: { readonly received: number; readonly atMs: number } | undefined
  let isStopped = false
  const check = async (): Promise<void> => {
    const { received, pending } = await progressOf(socket, intervalMs / 2)
    if (isStopped) return
    const atMs = performance.now()
    if (last === undefined || received !== last.received) last = { received, atMs }
    if (pending === 0 && onDelivered !== undefined) onDelivered()
    else if (socket.destroyed || atMs - last.atMs >= readerTimeoutMs(stallMs, received)) onStall()
    else timer.refresh()
  }
  const timer = setTimeout(() => void check().catch(onStall), intervalMs).unref()
  return () => {
    isStopped = true
    clearTimeout(timer)
  }
}

/**
 * Closes a connection once the peer has received everything or has stalled, unless the returned function is called first.
 * The kernel would give up the unsent bytes of a closed socket while a slow reader's window is still shut.
 */
export function closeAfterDelivery(socket: Socket, stallMs: number): () => void {
  const destroy = (): void => void socket.destroy()
  const stop = watchReader(socket, stallMs, destroy, destroy)
  socket.once('close', stop)
  return () => {
    socket.off('close', stop)
    stop()
  }
}
