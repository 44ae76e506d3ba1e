/**
 * A client's path to a cluster that may be at another site (docs/design/replication.md). Such a client saves bytes
 * rather than time: it sends each chunk once (and the parity of its stripes), hedges nothing, and keeps to a rate in each direction.
 */

import type { Clock } from '../../ports/clock.ts'
import type { Method, NetClient } from '../../ports/net.ts'
import { Pacer } from './pacer.ts'

/** What a frame header and a TLS record add to a message. */
const framingBytes = 34
/** The rate also covers the TCP/IP headers of one packet for each message, which matter for small objects. */
const packetBytes = 52

export type WireDirection = 'sent' | 'received'
type OnBytes = (direction: WireDirection, bytes: number) => void

export class WanLink {
  readonly sent: Pacer
  readonly received: Pacer
  readonly #onBytes: OnBytes

  /** A rate of 0 means no limit. */
  constructor(clock: Clock, bytesPerSecond: number, onBytes: OnBytes) {
    this.sent = new Pacer(clock, bytesPerSecond)
    this.received = new Pacer(clock, bytesPerSecond)
    this.#onBytes = onBytes
  }

  /** Counts every message of `net` against the rate, so that no retry or metadata call escapes it. */
  meter(net: NetClient): NetClient {
    return {
      call: (address, method, request, options) => net.call(address, this.#metered(method), request, options),
      open: (address, method) => net.open(address, this.#metered(method)),
      close: () => net.close(),
    }
  }

  /** Counts one message of another protocol. */
  record(direction: WireDirection, bytes: number): void {
    this[direction].record(bytes + packetBytes)
    this.#onBytes(direction, bytes)
  }

  #count(direction: WireDirection, message: Uint8Array): Uint8Array {
    this.record(direction, message.length + framingBytes)
    return message
  }

  /** A driver passes each message through either its codec or its bulk codec. */
  #metered<QI, RI, QO, RO>(method: Method<QI, RI, QO, RO>): Method<QI, RI, QO, RO> {
    const { bulk } = method
    const metered: Method<QI, RI, QO, RO> = {
      ...method,
      encodeRequest: (request) => this.#count('sent', method.encodeRequest(request)),
      decodeReply: (bytes) => method.decodeReply(this.#count('received', bytes)),
    }
    if (bulk === undefined) return metered
    const split: typeof bulk.request.split = (request) => {
      const data = bulk.request.split(request)
      if (data !== undefined) this.#count('sent', data.bytes)
      return data
    }
    const join: typeof bulk.reply.join = (data) => {
      this.#count('received', data.bytes)
      return bulk.reply.join(data)
    }
    return { ...metered, bulk: { ...bulk, request: { ...bulk.request, split }, reply: { ...bulk.reply, join } } }
  }
}
