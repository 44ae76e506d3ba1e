/**
 * The heartbeats between the candidates, and the holder's list of connections. They do not pass through the leader,
 * because it may be lost together with the holder.
 */

import { concatBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { AddressPlan, Candidate } from '../../model/address/plan.ts'
import type { AddressEnv, Connection, PeerSocket } from './ports.ts'

const signatureBytes = 32
/** A datagram then fits into one packet, also with IPv6. */
const connectionsPerDatagram = 20
const connectionsMax = 32_768
/** The holder repeats its list four times in this time. */
export const connectionMemoryMs = 20_000

export interface Heartbeat {
  readonly holds: boolean
  readonly fitness: number
  /** The machine's own address on the network of the floating one, or empty. */
  readonly source: string
  /** Where its keepalived advertises. */
  readonly advertisesTo: readonly string[]
}

/** It travels as JSON between releases, so it may only gain optional fields. */
interface Message {
  readonly from: string
  readonly heartbeat?: Heartbeat
  readonly connections?: readonly Connection[]
}

export class Peers {
  problem = ''
  readonly #env: AddressEnv
  readonly #name: string
  readonly #plan: () => AddressPlan
  readonly #onChange: (hasReleased: boolean) => void
  readonly #heard = new Map<string, Heartbeat & { readonly atMs: number }>()
  /** With the time of the last report, the oldest first. */
  readonly #connections = new Map<Connection, number>()
  #socket: PeerSocket | undefined

  constructor(env: AddressEnv, name: string, plan: () => AddressPlan, onChange: (hasReleased: boolean) => void) {
    this.#env = env
    this.#name = name
    this.#plan = plan
    this.#onChange = onChange
  }

  get others(): Candidate[] {
    return this.#plan().candidates.filter(({ name }) => name !== this.#name)
  }

  /** The connections that other machines have had lately, the newest first. */
  get connections(): Connection[] {
    return [...this.#connections.keys()].reverse()
  }

  get haveClients(): boolean {
    return this.#connections.size > 0
  }

  heartbeatOf(name: string, ageMaxMs: number = Number.POSITIVE_INFINITY): Heartbeat | undefined {
    const last = this.#heard.get(name)
    return last !== undefined && this.#env.clock.monotonicMs() - last.atMs < ageMaxMs ? last : undefined
  }

  heartbeats(ageMaxMs: number): Heartbeat[] {
    return this.others.flatMap(({ name }) => this.heartbeatOf(name, ageMaxMs) ?? [])
  }

  beat(heartbeat: Heartbeat): void {
    this.#socket ??= this.#env.network.listen(
      (datagram) => this.#receive(datagram),
      (reason) => {
        this.problem = reason
        this.#socket = undefined
      },
    )
    this.#send({ from: this.#name, heartbeat })
    this.#forget()
  }

  share(connections: readonly Connection[]): void {
    for (let at = 0; at < Math.min(connections.length, connectionsMax); at += connectionsPerDatagram)
      this.#send({ from: this.#name, connections: connections.slice(at, at + connectionsPerDatagram) })
  }

  close(): void {
    this.#socket?.close()
    this.#socket = undefined
  }

  #send(message: Message): void {
    const body = utf8(JSON.stringify(message))
    const datagram = concatBytes([this.#env.crypto.hmac(this.#plan().key, body), body])
    for (const other of this.others) this.#socket?.send(other, datagram)
  }

  #receive(datagram: Uint8Array): void {
    const { crypto, clock } = this.#env
    const body = datagram.subarray(signatureBytes)
    if (!crypto.equal(datagram.subarray(0, signatureBytes), crypto.hmac(this.#plan().key, body))) return
    const { from, heartbeat, connections = [] } = JSON.parse(fromUtf8(body) ?? '{}') as Message
    if (!this.others.some(({ name }) => name === from)) return
    this.problem = ''
    for (const connection of connections) {
      this.#connections.delete(connection)
      this.#connections.set(connection, clock.monotonicMs())
    }
    if (heartbeat === undefined) return this.#forget()
    const before = this.#heard.get(from)
    const source = heartbeat.source || (before?.source ?? '')
    this.#heard.set(from, { ...heartbeat, source, atMs: clock.monotonicMs() })
    if (before?.holds !== heartbeat.holds || before.fitness !== heartbeat.fitness)
      this.#onChange(before?.holds === true && !heartbeat.holds)
  }

  #forget(): void {
    const oldestMs = this.#env.clock.monotonicMs() - connectionMemoryMs
    for (const [connection, atMs] of this.#connections) {
      if (atMs > oldestMs && this.#connections.size <= connectionsMax) break
      this.#connections.delete(connection)
    }
  }
}
