/** A machine's connection to the Enrollment service: finds the leader, answers its challenge and reads its answer. */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { pollMs } from '../../meta/enrollment/sessions.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Duplex, NetClient } from '../../ports/net.ts'
import { abortReason, throwIfAborted } from '../../sdk/call/scope.ts'
import type { holdfast } from '../../wire/messages.ts'
import { enrollmentMethods } from '../../wire/methods.ts'
import type { EnrollmentEnv, MachineKey } from './ports.ts'

const challengeMs = 3000
/** The leader holds a poll for `pollMs`, and a probe and a takeover take less. */
const answerMs = 2 * pollMs

export interface Challenge {
  readonly bytes: Uint8Array
  /** How far this machine's clock is ahead, or behind if negative: of cluster time or the leader's clock, whichever is nearer. */
  readonly skewMs: number
}

export interface SignedRequest {
  readonly key: MachineKey
  readonly request: holdfast.v1.CheckInRequest.$Properties
}

/** Called once the leader is verified. If it throws, nothing is sent. */
export type MakeRequest = (challenge: Challenge) => SignedRequest

/** A stream that the leader has left open for the next request. */
interface KeptStream {
  readonly address: string
  readonly stream: Duplex<holdfast.v1.CheckInRequest.$Properties, holdfast.v1.CheckInReply>
  readonly challenge: Challenge
  readonly signature: Uint8Array
}

/** True for the failure of one node. Any other error is the cluster's answer. */
function isOfNode({ code }: StoreError): boolean {
  const codes = ['NOT_LEADER', 'UNAVAILABLE', 'TIMEOUT', 'SHUTTING_DOWN', 'NO_QUORUM', 'TLS_FAILED', 'CANCELLED']
  return codes.includes(code)
}

export class LeaderLink {
  readonly ca: string
  /** The node whose reply or error ended the last `checkIn`. */
  lastAsked: string | undefined
  readonly #clock: Clock
  readonly #net: NetClient
  /** The node that answered last. */
  #leader: string | undefined
  #kept: KeptStream | undefined

  /** Trusts only `ca`, and presents no certificate, because the machine's own may have expired. */
  constructor({ clock, network }: EnrollmentEnv, ca: string, log: Log) {
    this.ca = ca
    this.#clock = clock
    this.#net = network.connect(ca, log)
  }

  /** Asks each address, and each leader that one of them names, at most once. `failed` is told of every failure. */
  async checkIn(
    addresses: readonly string[],
    make: MakeRequest,
    signal: AbortSignal,
    failed: (error: StoreError) => void = () => undefined,
  ): Promise<holdfast.v1.CheckInReply> {
    const waiting = this.#leader === undefined ? [...addresses] : [this.#leader, ...addresses]
    const asked = new Set<string>()
    let failure = new StoreError('UNAVAILABLE', 'no meta node is known')
    for (let address = waiting.shift(); address !== undefined; address = waiting.shift()) {
      if (asked.has(address)) continue
      asked.add(address)
      this.lastAsked = address
      try {
        const reply = await this.exchange(address, make, signal)
        this.#leader = address
        return reply
      } catch (error) {
        failure = asStoreError(error, 'ask the leader')
        failed(failure)
        throwIfAborted(signal)
        this.#leader = undefined
        // A former member's address may belong to another cluster by now.
        if (!isOfNode(failure) && failure.code !== 'WRONG_CLUSTER') break
        waiting.unshift(...(failure.details.leader ?? []))
      }
    }
    throw failure
  }

  /** Asks only this address. */
  exchange(address: string, make: MakeRequest, signal: AbortSignal): Promise<holdfast.v1.CheckInReply> {
    throwIfAborted(signal)
    const kept = this.#kept?.address === address ? this.#kept : undefined
    if (kept === undefined) this.#kept?.stream.destroy()
    this.#kept = undefined
    return new Promise((resolve, reject) => {
      const openedMs = this.#clock.wallMs()
      const stream = kept?.stream ?? this.#net.open(address, enrollmentMethods.checkIn)
      const limit = (ms: number): Timer =>
        afterAllowingDelay(this.#clock, ms, () =>
          stream.destroy(new StoreError('TIMEOUT', `${address}: no answer within ${ms / 1000} s`)),
        )
      let timer = limit(kept === undefined ? challengeMs : answerMs)
      const stopListening = onAbort(signal, () => stream.destroy(abortReason(signal)))
      const ask = (challenge: Challenge): void => {
        const { key, request } = make(challenge)
        const signature = kept?.signature ?? key.sign(challenge.bytes)
        stream.onMessage((reply) => {
          resolve(reply)
          if (!reply.keepsStream) return stream.end()
          timer.cancel()
          stopListening()
          this.#kept = { address, stream, challenge, signature }
        })
        stream.send({ ...request, publicKey: key.publicKey, signature })
      }
      stream.onMessage(({ challenge, timeMs, clockMs }) => {
        timer.cancel()
        timer = limit(answerMs)
        const skewFrom = (ms: number): number => Math.max(0, openedMs - ms) + Math.min(0, this.#clock.wallMs() - ms)
        const [skewMs = 0] = [timeMs, clockMs || timeMs].map(skewFrom).sort((a, b) => Math.abs(a) - Math.abs(b))
        ask({ bytes: challenge, skewMs })
      })
      stream.onClose((error) => {
        timer.cancel()
        stopListening()
        if (this.#kept?.stream === stream) this.#kept = undefined
        reject(error ?? new StoreError('UNAVAILABLE', `${address} closed the stream without an answer`))
      })
      if (kept !== undefined) ask(kept.challenge)
    })
  }

  close(): Promise<void> {
    this.#kept?.stream.destroy()
    return this.#net.close()
  }
}
