/** Answers the searches for the leader (wire/leader-search.ts), and records the callers that cannot reach it. */

import { peerIpOf } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { fenceOf } from '../../model/fence.ts'
import { isNodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import { type LeaderAnswer, leaderPollMs } from '../../wire/leader-search.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods, raftMethods } from '../../wire/methods.ts'
import type { Control } from '../control/control.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import type { Caller } from '../rpc/callers.ts'
import { RecentNames } from './recent.ts'

/** A caller repeats its report with every request. */
const reportLifeMs = 3 * leaderPollMs
/** Covers two surveys, each of which makes the storage nodes call. */
const heardLifeMs = 1200
const forwardMs = 500
/** Further requests are answered without waiting. */
const waitingMax = 1024

export interface LeaderParts {
  readonly replicator: RaftReplicator
  readonly control: Pick<Control, 'current'>
}

export class Searches {
  readonly #env: Env
  readonly #parts: LeaderParts
  readonly #heard: RecentNames
  readonly #cutOff: Readonly<Record<'nodes' | 'trusted' | 'users', RecentNames>>
  readonly #waiting = new Set<() => void>()
  #forwardedMs = Number.NEGATIVE_INFINITY

  constructor(env: Env, parts: LeaderParts) {
    this.#env = env
    this.#parts = parts
    this.#heard = new RecentNames(env.clock, heardLifeMs)
    const reports = (): RecentNames => new RecentNames(env.clock, reportLifeMs)
    this.#cutOff = { nodes: reports(), trusted: reports(), users: reports() }
  }

  /** Serves the storage nodes. */
  bind(server: NetServer): void {
    server.stream(nodeMethods.findLeader, (stream) => {
      let isAsked = false
      stream.onClose(() => undefined)
      stream.onMessage(({ from, unreachableFence }) => {
        if (isAsked || !isNodeId(from)) {
          stream.destroy(new StoreError('INVALID_ARGUMENT', 'find the leader: send one request with a valid node id'))
          return
        }
        isAsked = true
        this.#heard.add(from)
        this.#record(this.#cutOff.nodes, from, unreachableFence)
        this.#answer((answer) => {
          stream.send(answer)
          stream.end()
        })
      })
    })
  }

  answerClient({ unreachableFence }: holdfast.v1.FindLeaderRequest, caller: Caller): Promise<LeaderAnswer> {
    this.#record(
      this.#cutOff[caller.principal.kind === 'user' ? 'users' : 'trusted'],
      peerIpOf(caller.peer),
      unreachableFence,
    )
    return new Promise((resolve) => this.#answer(resolve))
  }

  /** Answers the waiting requests, because this node has become the leader or stops. */
  wake(): void {
    for (const wake of this.#waiting) wake()
  }

  summary(): Pick<holdfast.v1.SurveyReply, 'heard' | 'cutOff' | 'trustedHosts' | 'userHosts'> {
    const { nodes, trusted, users } = this.#cutOff
    const hosts = { trustedHosts: trusted.list().length, userHosts: users.list().length }
    return { heard: this.#heard.list(), cutOff: nodes.list(), ...hosts }
  }

  #view(): LeaderAnswer {
    const { replicator, control } = this.#parts
    const { term, leaderAddresses } = replicator.status()
    const fence = fenceOf(term, replicator.clusterIncarnation())
    return { isLeader: control.current !== undefined, fence, leader: [...leaderAddresses] }
  }

  #answer(reply: (answer: LeaderAnswer) => void): void {
    if (this.#parts.control.current !== undefined || this.#waiting.size >= waitingMax) return reply(this.#view())
    const wake = (): void => {
      timer.cancel()
      this.#waiting.delete(wake)
      reply(this.#view())
    }
    const timer = this.#env.clock.after(leaderPollMs, wake)
    this.#waiting.add(wake)
  }

  #record(reports: RecentNames, name: string, unreachableFence: number): void {
    const { clock, log, net } = this.#env
    const { replicator } = this.#parts
    const { id, leader } = replicator.status()
    if (leader === undefined || leader === id || unreachableFence !== this.#view().fence) return
    reports.add(name)
    if (clock.monotonicMs() - this.#forwardedMs < forwardMs) return
    this.#forwardedMs = clock.monotonicMs()
    net
      .call(replicator.addressOf(leader), raftMethods.requestSurvey, { from: id }, { timeoutMs: 2 * forwardMs })
      .catch((error: unknown) => log.debug('survey not requested', { reason: asStoreError(error, 'call').message }))
  }
}
