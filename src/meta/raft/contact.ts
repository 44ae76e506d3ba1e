/**
 * Polls other members with Hello, outside Raft, to learn their versions for upgrades, to announce a changed address,
 * and, while there is no leader, to check that this node is still a member.
 *
 * A removed member normally learns that from its log and stops. One that was down at the time gets no messages. It
 * stops once a peer reports a newer committed configuration without it, or a recovery of the cluster.
 */

import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { MetaConfig } from '../../config/types.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Identity } from '../common/identity.ts'

/** Interval between polls. */
const askMs = 1000
/** Consecutive polls that must report this node's removal. */
const removalReportsNeeded = 3

type Hello = holdfast.v1.HelloReply

export interface ContactHost {
  readonly env: Env
  readonly core: Raft
  readonly config: MetaConfig
  readonly identity: Identity
  /** The leader's last index when this node was last invited; 0 for a founder. */
  joinIndex(): number
  addressesOf(id: NodeId): readonly string[]
  hello(peer: { readonly id: NodeId; readonly address: string }): Promise<Hello | undefined>
  /** Highest cluster version that `id` supports; 0 if unknown. */
  versionOf(id: NodeId): number
  heardVersion(id: NodeId, versionMax: number): void
  /** Changes a member's addresses. A leader uses it for its own. */
  move(id: NodeId, addresses: readonly string[]): void
  fatal(error: unknown): void
}

export class Contact {
  readonly #host: ContactHost
  #lastMs = Number.NEGATIVE_INFINITY
  #leaderMs = 0
  #asking = false
  #removalReports = 0

  constructor(host: ContactHost) {
    this.#host = host
    this.#leaderMs = host.env.clock.monotonicMs()
  }

  tick(): void {
    const { env, core, config, identity } = this.#host
    const nowMs = env.clock.monotonicMs()
    if (core.view.leader !== '') {
      this.#leaderMs = nowMs
      this.#removalReports = 0
    }
    if (core.view.role !== 'leader' && core.membership(identity.incarnation, this.#host.joinIndex()) === 'removed') {
      this.#host.fatal(leftBehind(config.id, 'it was removed from its cluster'))
      return
    }
    if (this.#asking || nowMs - this.#lastMs < askMs) return
    const { tickMs, electionTicks } = config.raft
    const leaderless = nowMs - this.#leaderMs > 4 * tickMs * electionTicks
    if (!leaderless && !this.#moved && this.#peersWithUnknownVersion.length === 0) return
    this.#lastMs = nowMs
    if (core.view.leader === config.id && this.#moved) this.#host.move(config.id, config.advertise)
    this.#asking = true
    this.#ask(leaderless || this.#moved ? this.#others : this.#peersWithUnknownVersion)
      .catch((error: unknown) => this.#host.fatal(error))
      .finally(() => {
        this.#asking = false
      })
  }

  get #others(): NodeId[] {
    const { core, config } = this.#host
    return core.config.config.members.map((member) => member.id).filter((id) => id !== config.id)
  }

  /** True if this node's advertised addresses differ from those in the configuration. */
  get #moved(): boolean {
    const { core, config } = this.#host
    const own = core.config.config.members.find((member) => member.id === config.id)
    const here = config.advertise.join(' ')
    return own !== undefined && here !== '' && own.addresses.join(' ') !== here
  }

  get #peersWithUnknownVersion(): NodeId[] {
    return this.#others.filter((id) => this.#host.versionOf(id) === 0)
  }

  async #ask(ids: readonly NodeId[]): Promise<void> {
    const peers = ids.flatMap((id) =>
      this.#host
        .addressesOf(id)
        .slice(0, 1)
        .map((address) => ({ id, address })),
    )
    const replies = await Promise.all(peers.map((peer) => this.#host.hello(peer)))
    const known = replies.filter((reply) => reply !== undefined)
    for (const reply of known) this.#host.heardVersion(reply.node, reply.versionMax || 1)
    if (this.#host.core.view.leader !== '') return
    const { clusterId, clusterIncarnation, node } = this.#host.identity
    const ours = known.filter((reply) => reply.clusterId === clusterId)
    if (ours.some((reply) => (reply.clusterIncarnation || 1) > clusterIncarnation)) {
      this.#host.fatal(leftBehind(node, 'the cluster was recovered without it'))
      return
    }
    this.#removalReports = ours.some((reply) => this.#isRemoved(reply)) ? this.#removalReports + 1 : 0
    if (this.#removalReports >= removalReportsNeeded)
      this.#host.fatal(leftBehind(node, 'it was removed from its cluster'))
  }

  /** True if the peer has a newer committed configuration that does not list this node. */
  #isRemoved(reply: Hello): boolean {
    const { core, identity } = this.#host
    if (core.log.lastIndex === 0) return false
    const { config, index } = core.config
    const listedHere = config.members.some((member) => member.id === identity.node)
    const newer = listedHere ? reply.configIndex > index : reply.configIndex >= index
    const listed = reply.members.some(
      (member) => member.id === identity.node && member.incarnation === identity.incarnation,
    )
    return newer && reply.configIndex > this.#host.joinIndex() && !listed
  }
}

function leftBehind(node: NodeId, why: string): StoreError {
  return new StoreError(
    'WRONG_CLUSTER',
    `meta node ${node}: ${why}: holdfast server replaces it by itself. To use a separate meta node again, empty its directory, start it and run "holdfast meta add ID=HOST:PORT"`,
  )
}
