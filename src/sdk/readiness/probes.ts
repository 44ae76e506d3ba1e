/** Asks one node in each round. A probe that fails moves on to the node's next address. */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { roundMs } from '../../core/health/gateway-readiness.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods, storageMethods } from '../../wire/methods.ts'
import type { MemberAddresses } from '../meta/member-addresses.ts'

/** A silent connection is replaced after this many rounds, because TCP retransmits ever more rarely. */
const silentRounds = 3
/** The same for a new connection. TCP repeats its first packet after a second. */
const connectRounds = 6

/** A stream to one node, which is reopened when it has closed or is silent. */
class ProbeStream<Out, In> {
  readonly #clock: Clock
  readonly #open: (address: string) => Duplex<Out, In>
  readonly #accept: (outcome: In | StoreError) => boolean
  #stream: Duplex<Out, In> | undefined
  #next = 0
  #roundsLeft = 0
  /** When the oldest unanswered ping was sent. */
  #pingedMs: number | undefined

  /** `accept` gets each message and each error, and tells whether it is an answer of the wanted node. */
  constructor(clock: Clock, open: (address: string) => Duplex<Out, In>, accept: (outcome: In | StoreError) => boolean) {
    this.#clock = clock
    this.#open = open
    this.#accept = accept
  }

  /** Call it once in each round. `hasPing`: a node answers one of the messages at once. */
  send(addresses: readonly string[], messages: readonly Out[], hasPing: boolean): void {
    if (--this.#roundsLeft <= 0) this.close(new StoreError('TIMEOUT', 'the node does not answer probes'))
    if (this.#stream === undefined) this.#connect(addresses)
    else if (hasPing) this.#pingedMs ??= this.#clock.monotonicMs()
    for (const message of messages) this.#stream?.send(message)
  }

  #connect(addresses: readonly string[]): void {
    const at = this.#next++
    const stream = this.#open(addresses[at % addresses.length] ?? '')
    this.#stream = stream
    this.#roundsLeft = connectRounds
    this.#pingedMs = undefined
    const receive = (outcome: In | StoreError): void => {
      if (!this.#accept(outcome)) return
      this.#roundsLeft = silentRounds + 1
      this.#next = at
      if (this.#pingedMs !== undefined) this.#clock.observed?.observe(this.#clock.monotonicMs() - this.#pingedMs)
      this.#pingedMs = undefined
    }
    stream.onMessage(receive)
    stream.onEnd(() => stream.end())
    stream.onClose((error) => {
      if (this.#stream === stream) this.#stream = undefined
      if (error !== undefined) receive(error)
    })
  }

  close(reason?: StoreError): void {
    this.#stream?.destroy(reason)
    this.#stream = undefined
  }
}

interface MetaAnswer {
  /** Absent if the node refused the call, or answered only a ping. */
  reply?: holdfast.v1.CompareGatewayReply
  /** The leader's addresses. A node without state, such as a witness, gives them in a redirect. */
  leader?: readonly string[]
  /** The node does not know the call. */
  isOlder?: true
}

export class MetaProbe {
  /** What has arrived since the last `ask`. */
  answer: MetaAnswer | undefined
  readonly #clock: Clock
  readonly #addresses: readonly string[]
  readonly #stream: ProbeStream<holdfast.v1.MetaRequest.$Properties, holdfast.v1.MetaReply>
  /** Reports have even call ids, and pings have odd ones. */
  #call = 0

  constructor({ clock, net }: Pick<Env, 'clock' | 'net'>, addresses: readonly string[], members?: MemberAddresses) {
    this.#clock = clock
    this.#addresses = addresses
    this.#stream = new ProbeStream(
      clock,
      (address) => net.open(address, metaMethods.session),
      (outcome) => {
        if (outcome instanceof StoreError || members?.isForeign(outcome.clusterId) === true) return false
        this.answer ??= {}
        const leader = (outcome.compareGateway ?? outcome.error)?.leader ?? []
        if (leader.length > 0) this.answer.leader = leader
        if (outcome.compareGateway) this.answer.reply = outcome.compareGateway
        else if (outcome.call % 2 === 0 && outcome.error?.code === 'INVALID_ARGUMENT') this.answer.isOlder = true
        return true
      },
    )
  }

  ask(compareGateway: holdfast.v1.CompareGatewayRequest.$Properties): void {
    this.#call += 2
    // A deadline keeps frequent reports from piling up, but costs an idle node a wake-up.
    const timeoutMs = compareGateway.isListening ? 0 : Math.ceil(silentRounds * roundMs + allowanceMs(this.#clock))
    const report = { call: this.#call, timeoutMs, compareGateway }
    // A secure node holds calls back during an election, but rejects a request without a body at once.
    const messages = this.answer?.reply === undefined ? [report, { call: this.#call + 1 }] : [report]
    this.answer = undefined
    this.#stream.send(this.#addresses, messages, messages.length > 1)
  }

  close(): void {
    this.answer = undefined
    this.#stream.close()
  }
}

export class StorageProbe {
  /** Since the last `ask`. */
  hasAnswered = false
  readonly #stream: ProbeStream<holdfast.v1.IdentifyRequest.$Properties, holdfast.v1.IdentifyReply>

  constructor({ clock, net }: Pick<Env, 'clock' | 'net'>, node: string) {
    this.#stream = new ProbeStream(
      clock,
      (address) => net.open(address, storageMethods.ping),
      (outcome) => {
        // An older node answers that it does not know the call.
        const isAnswer = outcome instanceof StoreError ? outcome.code === 'INCOMPATIBLE_VERSION' : outcome.node === node
        this.hasAnswered ||= isAnswer
        return isAnswer
      },
    )
  }

  ask(addresses: readonly string[]): void {
    this.hasAnswered = false
    this.#stream.send(addresses, [{}], true)
  }

  close(): void {
    this.#stream.close()
  }
}
