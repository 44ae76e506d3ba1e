/**
 * Brings the next master key to the members, outside the Raft log, and finds out which of them have it on disk.
 *
 * Invariants: a node sends a key only to a member that lacks it and can store it, and no call returns one. A node stores
 * only the key whose check value its own state names.
 */

import { openingKeys } from '../../core/meta/keys/uses.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { asStoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import type { MetaMachine } from '../state/machine.ts'
import { type KeyRing, keyRingOf } from './ring.ts'

const callTimeoutMs = 2000

export interface DistributionParts {
  readonly machine: MetaMachine
  readonly replicator: Pick<RaftReplicator, 'status' | 'addressOf'>
}

export interface Lack {
  readonly node: NodeId
  readonly reason: string
  /** The member has confirmed it. Otherwise its files are unknown. */
  readonly isCertain: boolean
}

type Answer = Pick<holdfast.v1.OfferMasterKeyReply, 'problem' | 'isMissing' | 'canStore'>

export class KeyDistribution {
  readonly #env: Env
  readonly #parts: DistributionParts
  readonly #ring: KeyRing

  constructor(env: Env, parts: DistributionParts) {
    this.#env = env
    this.#parts = parts
    this.#ring = keyRingOf(env.security, parts.machine.points)
  }

  bind(server: NetServer): void {
    server.unary(raftMethods.offerMasterKey, async ({ check, key }) => ({
      node: this.#parts.replicator.status().id,
      ...(await this.#answer(check, key.length === 0 ? undefined : Uint8Array.from(key))),
    }))
  }

  /** The full members, with the learners, that do not have the key even after an offer. */
  async lacking(check: string): Promise<Lack[]> {
    const members = (): NodeId[] =>
      this.#parts.replicator.status().peers.flatMap(({ id, role }) => (role === 'witness' ? [] : [id]))
    const asked = members()
    const lacks = await Promise.all(asked.map((node) => this.offer(node, check)))
    const added = members().filter((node) => !asked.includes(node))
    return [...lacks.flat(), ...added.map((node) => ({ node, reason: 'it has just joined', isCertain: false }))]
  }

  /** Empty if the member has the key afterwards. Never rejects. */
  async offer(node: NodeId, check: string): Promise<Lack[]> {
    let answer = await this.#ask(node, check, undefined)
    const key = this.#ring.byCheck(check)
    if (answer.isMissing && answer.canStore && key !== undefined) answer = await this.#ask(node, check, key.masterKey)
    return answer.problem === '' ? [] : [{ node, reason: answer.problem, isCertain: answer.isMissing }]
  }

  async #ask(node: NodeId, check: string, key: Uint8Array | undefined): Promise<Answer> {
    const { replicator } = this.#parts
    const from = replicator.status().id
    if (node === from) return this.#answer(check, key)
    try {
      const request = { from, check, ...(key && { key }) }
      const options = { timeoutMs: callTimeoutMs }
      const reply = await this.#env.net.call(replicator.addressOf(node), raftMethods.offerMasterKey, request, options)
      return reply.node === node ? reply : unknown('another node answers at its address')
    } catch (error) {
      return unknown(`it does not answer (${asStoreError(error, 'offer the master key').code}): start or remove it`)
    }
  }

  async #answer(check: string, key: Uint8Array | undefined): Promise<Answer> {
    const { machine } = this.#parts
    const { security } = this.#env
    if (machine.cluster() === undefined || !openingKeys(machine.points.access()).includes(check)) {
      return unknown('it is catching up')
    }
    const store = security?.masterKeyFiles?.store
    try {
      if (security && key && masterKeyCheck(security.crypto, key) === check) await store?.add(key)
      const isMissing = !this.#ring.reload().some((one) => one.check === check)
      const advice = store ? 'repeat "holdfast master-key rotate FILE"' : 'add it to its --master-key-file'
      return { isMissing, canStore: store !== undefined, problem: isMissing ? `it lacks the key: ${advice}` : '' }
    } catch (error) {
      return unknown(asStoreError(error, 'store the master key').message)
    }
  }
}

function unknown(problem: string): Answer {
  return { problem, isMissing: false, canStore: false }
}
