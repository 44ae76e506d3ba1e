/** An NBD server for the volumes of a cluster. It serves the streams that it is given, and opens no port itself. */

import type { Duplex } from 'node:stream'
import type { Log } from '../../ports/log.ts'
import type { Metrics, Sample } from '../../ports/metrics.ts'
import { type AttachSettings, Attachments } from './attachments.ts'
import { atMost, type Exports } from './exports.ts'
import { Handshake } from './handshake.ts'
import { defaultLimits, type NbdLimits } from './limits.ts'
import { Link, type NbdTls } from './link.ts'
import { MemoryBudget, Transmission } from './transmission.ts'

const warnEveryMs = 1000

export interface NbdSettings extends AttachSettings {
  /** Called for each TLS handshake, so that a renewed certificate takes effect. If set, TLS is required. */
  readonly tls?: (() => NbdTls) | undefined
  /** Replaces the volumes by name. */
  readonly exports?: Exports | undefined
  /** Writes through for a client that could outlive its spool, and reconnect to a volume without its writes. */
  readonly guardsReconnects?: boolean | undefined
  readonly metrics?: Metrics | undefined
  readonly limits?: Partial<NbdLimits> | undefined
}

interface Connection {
  readonly link: Link
  readonly log: Log
  readonly isRemote: boolean
  transmission?: Transmission
}

export class NbdServer {
  readonly #settings: NbdSettings
  readonly #limits: NbdLimits
  readonly #attachments: Exports
  readonly #budget: MemoryBudget
  /** A connection counts until its requests have ended, even if its client has left. */
  readonly #connections = new Map<Connection, Promise<void>>()
  readonly #stallTimer: NodeJS.Timeout
  #warnedMs = Number.NEGATIVE_INFINITY
  #stopping: Promise<string[]> | undefined

  constructor(settings: NbdSettings) {
    this.#settings = settings
    this.#limits = { ...defaultLimits, ...settings.limits }
    this.#attachments = settings.exports ?? new Attachments(settings, this.#limits)
    this.#budget = new MemoryBudget(this.#limits.bytes)
    this.#stallTimer = setInterval(() => this.#dropStalled(), this.#limits.stallMs).unref()
  }

  /** Takes up the sessions of an earlier process. Call it before `accept`, when no other process can use their folders. */
  resume(): void {
    this.#attachments.resume()
  }

  /** `stream` must allow half-open connections. `peer` names the client in the log. A remote one is on another machine. */
  accept(stream: Duplex, peer: string, isRemote = false): void {
    const connection: Connection = { link: new Link(stream), log: this.#settings.log.with({ peer }), isRemote }
    if (this.#stopping !== undefined) return connection.link.destroy()
    if (this.#connections.size >= this.#limits.connections) {
      return this.#drop(connection, `the gateway already has ${this.#limits.connections} connections`)
    }
    const served = this.#serve(connection).finally(() => this.#connections.delete(connection))
    this.#connections.set(connection, served)
  }

  samples(): Sample[] {
    return [{ name: 'holdfast_nbd_connections', value: this.#connections.size }, ...this.#attachments.samples()]
  }

  /** Ends all connections, then flushes and detaches. Returns the names of the volumes that have lost writes. */
  stop(): Promise<string[]> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<string[]> {
    clearInterval(this.#stallTimer)
    for (const { link, transmission } of this.#connections.keys()) {
      if (transmission === undefined) link.destroy()
      else transmission.stop()
    }
    await atMost(this.#limits.drainMs, Promise.all(this.#connections.values()))
    // No write may be answered after the last flush has begun.
    for (const { link } of this.#connections.keys()) link.destroy()
    return this.#attachments.stop()
  }

  async #serve(connection: Connection): Promise<void> {
    const { link, log } = connection
    const limits = this.#limits
    try {
      const { tls, metrics, guardsReconnects = false } = this.#settings
      const agreement = await new Handshake(link, { attachments: this.#attachments, limits, log, tls }).run()
      if (agreement !== undefined) {
        const writesThrough =
          guardsReconnects && (connection.isRemote || agreement.lease.attachment.lacksSpool === true)
        const parts = { budget: this.#budget, limits, log, metrics, writesThrough }
        connection.transmission = new Transmission(link, agreement, parts)
        try {
          await connection.transmission.run()
        } finally {
          // libnbd waits for the end of the connection. A snapshot after `nbdcopy` therefore has its unflushed writes.
          await atMost(limits.flushMs, agreement.lease.release(connection.transmission.isDisconnected))
        }
      }
      link.end(limits.drainMs)
    } catch (error) {
      this.#drop(connection, error instanceof Error ? error.message : String(error))
    }
    await link.closed
  }

  /** A paused virtual machine is harmless until others need the memory that it holds. */
  #dropStalled(): void {
    const isContended = this.#budget.queue.length > 0
    for (const connection of this.#connections.keys()) {
      if (connection.transmission?.checkStalled() === true && isContended) {
        this.#drop(connection, 'the client neither sends its data nor reads its replies, and others wait for memory')
      }
    }
  }

  /** Anyone who reaches the port can cause this, so the log has at most one line a second. */
  #drop({ link, log }: Connection, reason: string): void {
    link.destroy()
    if (performance.now() - this.#warnedMs < warnEveryMs) return
    this.#warnedMs = performance.now()
    log.warn('nbd connection dropped', { reason })
  }
}
