/**
 * Limits the connections whose caller is not authenticated yet: their number, streams, bytes and time.
 *
 * A full server never turns a new connection away, because that would let anyone lock clients out. It closes the oldest
 * connection, and prefers a host that uses much of the limit, so that a flood from one host displaces only itself.
 */

import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Connection } from './connection.ts'

export interface UnauthenticatedLimits {
  readonly connections: number
  /** Over all connections. */
  readonly streams: number
  /** Received over all connections. */
  readonly bytes: number
  /** Received on one connection. */
  readonly connectionBytes: number
  /** Time for the TLS handshake and the first bytes of the protocol. */
  readonly handshakeMs: number
  /** After this time the caller is asked to use a new connection, which an idle client does without an error. */
  readonly drainMs: number
  /** After this time the connection is closed, even if a call is running. */
  readonly closeMs: number
}

export const unauthenticatedLimits: UnauthenticatedLimits = {
  connections: 1024,
  // Half of a storage node's streams.
  streams: 2048,
  // Below the level at which partial messages are throttled (grpc/request-memory.ts).
  bytes: 48 * 1024 * 1024,
  // A key is checked when the first message is complete, and the next ones may be on their way by then.
  connectionBytes: 2 * limits.messageBytesMax,
  handshakeMs: 10_000,
  drainMs: 30_000,
  // A call that starts just before `drainMs` can still wait for several elections.
  closeMs: 60_000,
}

/** Bytes outside of streams, such as pings, are noticed by polling. */
const pollMs = 100

/** A host that uses more than this part of a limit loses its connections first. */
const floodShare = 1 / 8

const resources = ['connections', 'streams', 'bytes'] as const
type Resource = (typeof resources)[number]
type Usage = Record<Resource, number>

interface Entry extends Usage {
  readonly sinceMs: number
  /** Bytes from before the limits applied. */
  readonly earlierBytes: number
  isDraining: boolean
}

export class Unauthenticated {
  readonly #limits: UnauthenticatedLimits
  readonly #onClosed: (reason: string) => void
  /** Oldest first. */
  readonly #entries = new Map<Connection, Entry>()
  readonly #total: Usage = { connections: 0, streams: 0, bytes: 0 }
  #polls: NodeJS.Timeout | undefined

  /** `onClosed` is told why a connection was closed. */
  constructor(bounds: UnauthenticatedLimits, onClosed: (reason: string) => void) {
    this.#limits = bounds
    this.#onClosed = onClosed
  }

  /** Applies the limits to `connection` until `remove`. */
  add(connection: Connection): void {
    if (this.#entries.has(connection)) return
    const start = { sinceMs: performance.now(), earlierBytes: connection.tcp.bytesRead, isDraining: false }
    const entry: Entry = { connections: 0, streams: 0, bytes: 0, ...start }
    this.#entries.set(connection, entry)
    connection.allowance = {
      received: () => this.#received(connection, entry),
      streams: (change) => this.#charge(connection, entry, 'streams', change),
    }
    this.#polls ??= setInterval(() => this.#poll(), pollMs).unref()
    this.#charge(connection, entry, 'connections', 1)
  }

  remove(connection: Connection): void {
    const entry = this.#entries.get(connection)
    if (entry === undefined) return
    this.#entries.delete(connection)
    connection.allowance = undefined
    for (const resource of resources) this.#total[resource] -= entry[resource]
    if (this.#entries.size > 0) return
    clearInterval(this.#polls)
    this.#polls = undefined
  }

  #received(connection: Connection, entry: Entry): void {
    const bytes = connection.tcp.bytesRead - entry.earlierBytes
    if (bytes > this.#limits.connectionBytes) this.#close(connection, 'it sent too many bytes')
    else if (bytes > entry.bytes) this.#charge(connection, entry, 'bytes', bytes - entry.bytes)
  }

  #charge(connection: Connection, entry: Entry, resource: Resource, amount: number): void {
    if (this.#entries.get(connection) !== entry) return
    entry[resource] += amount
    this.#total[resource] += amount
    while (this.#total[resource] > this.#limits[resource]) this.#evict(resource)
  }

  #evict(resource: Resource): void {
    const hosts = new Map<string, { readonly oldest: Connection; used: number }>()
    for (const [connection, entry] of this.#entries) {
      if (entry[resource] === 0) continue
      const host = hosts.get(connection.host) ?? { oldest: connection, used: 0 }
      host.used += entry[resource]
      hosts.set(connection.host, host)
    }
    // In the order of their oldest connections.
    const users = [...hosts.values()]
    const heaviest = users.reduce((most, host) => (host.used > most.used ? host : most))
    // In a flood from many hosts, a client with a few connections could be the heaviest.
    const [oldest = heaviest] = users
    const host = heaviest.used > this.#limits[resource] * floodShare ? heaviest : oldest
    this.#close(host.oldest, `the limit on ${resource} was reached`)
  }

  #poll(): void {
    const nowMs = performance.now()
    for (const [connection, entry] of this.#entries) {
      const ageMs = nowMs - entry.sinceMs
      if (ageMs >= this.#limits.closeMs) {
        this.#close(connection, 'its time ran out')
        continue
      }
      if (ageMs >= this.#limits.drainMs && !entry.isDraining) {
        entry.isDraining = true
        connection.drain()
      }
      this.#received(connection, entry)
    }
  }

  #close(connection: Connection, why: string): void {
    if (!this.#entries.has(connection)) return
    this.remove(connection)
    // Streams that arrive in the same read must not escape the limits.
    connection.refusal ??= new StoreError('UNAVAILABLE', `the connection is not authenticated, and ${why}`)
    connection.destroy()
    this.#onClosed(`closed an unauthenticated connection from ${connection.peer}: ${why}`)
  }
}
