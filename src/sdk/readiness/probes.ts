/** Asks one node in each round. A probe that fails moves on to the node's next address. */

import { roundMs } from '../../core/health/gateway-readiness.ts'
import { StoreError } from '../../model/errors.ts'
import type { Duplex, NetClient } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods, storageMethods } from '../../wire/methods.ts'

/** A silent connection is replaced after this many rounds, because TCP retransmits ever more rarely. */
const silentRounds = 3
/** The same for a new connection. TCP repeats its first packet after a second. */
const connectRounds = 6

export interface MetaAnswer {
  /** Absent if the node refused the call, or answered only a ping. */
  reply?: holdfast.v1.CompareGatewayReply
  /** The node does not know the call. */
  isOlder?: true
}

export class MetaProbe {
  /** What has arrived since the last `ask`. */
  answer: MetaAnswer | undefined
  readonly #net: NetClient
  readonly #addresses: readonly string[]
  #stream: Duplex<holdfast.v1.MetaRequest.$Properties, holdfast.v1.MetaReply> | undefined
  #opened = 0
  #roundsLeft = 0
  /** Reports have even call ids, and pings have odd ones. */
  #call = 0

  constructor(net: NetClient, addresses: readonly string[]) {
    this.#net = net
    this.#addresses = addresses
  }

  ask(compareGateway: holdfast.v1.CompareGatewayRequest.$Properties): void {
    if (--this.#roundsLeft <= 0) this.close(new StoreError('TIMEOUT', 'the meta node does not answer'))
    if (this.#stream === undefined) this.#open()
    this.#call += 2
    this.#stream?.send({ call: this.#call, timeoutMs: silentRounds * roundMs, compareGateway })
    // A secure node holds calls back during an election, but rejects a request without a body at once.
    if (this.answer?.reply === undefined) this.#stream?.send({ call: this.#call + 1 })
    this.answer = undefined
  }

  #open(): void {
    const address = this.#addresses[this.#opened++ % this.#addresses.length] as string
    const stream = this.#net.open(address, metaMethods.session)
    this.#stream = stream
    this.#roundsLeft = connectRounds
    stream.onMessage(({ call, compareGateway, error }) => {
      this.#roundsLeft = silentRounds + 1
      this.#opened = this.#addresses.indexOf(address)
      this.answer ??= {}
      if (compareGateway) this.answer.reply = compareGateway
      else if (call % 2 === 0 && error?.code === 'INVALID_ARGUMENT') this.answer.isOlder = true
    })
    stream.onEnd(() => stream.end())
    stream.onClose(() => {
      if (this.#stream === stream) this.#stream = undefined
    })
  }

  close(reason?: StoreError): void {
    this.#stream?.destroy(reason)
    this.#stream = undefined
  }
}

export class StorageProbe {
  /** Since the last `ask`. */
  hasAnswered = false
  readonly #net: NetClient
  readonly #node: string
  #at = 0
  #isConnected = false
  #isAsking = false

  constructor(net: NetClient, node: string) {
    this.#net = net
    this.#node = node
  }

  ask(addresses: readonly string[], signal: AbortSignal): void {
    this.hasAnswered = false
    if (this.#isAsking) return
    this.#isAsking = true
    const timeoutMs = ((this.#isConnected ? silentRounds : connectRounds) - 0.5) * roundMs
    const address = addresses[this.#at % addresses.length] ?? ''
    this.#net.call(address, storageMethods.identify, {}, { timeoutMs, signal }).then(
      ({ node }) => this.#settle(node === this.#node),
      () => this.#settle(false),
    )
  }

  #settle(hasAnswered: boolean): void {
    if (!hasAnswered && !this.#isConnected) this.#at++
    this.#isAsking = false
    this.#isConnected = hasAnswered
    this.hasAnswered = hasAnswered
  }
}
