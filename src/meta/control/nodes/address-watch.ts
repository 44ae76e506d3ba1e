/**
 * Checks that every attached storage node answers at the addresses that it advertises, which are the ones that clients use.
 *
 * A finding is only reported. It changes neither health nor placement, because clients may reach a node that the leader cannot.
 * Older nodes do not answer `Identify`; their addresses are only compared with those of the others.
 */

import { addressProblems, judgedAddresses } from '../../../core/health/addresses.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { isNodeId, type NodeId } from '../../../model/ids.ts'
import { shortList } from '../../../model/short-list.ts'
import { storageMethods } from '../../../wire/methods.ts'
import type { Session, Sessions } from './sessions.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'

const probeTimeoutMs = 3000
const intervalMs = 60_000
/** The interval after a failed probe. */
const retryMs = 1000
/** Changes within this time are judged together, because every node attaches to a new leader at once. */
const batchMs = 100

interface Watched {
  readonly machine: string
  probeFailure: string
}

/** `failure` is empty when the node itself answered. `isOther`: another storage node answered. */
interface Probe {
  readonly failure: string
  readonly isOther: boolean
}

export class AddressWatch {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #sessions: Sessions
  readonly #isHeartbeating: (node: NodeId) => boolean
  readonly #watched = new WeakMap<Session, Watched>()
  readonly #alarm: Alarm

  /** `isHeartbeating`: true while the node's heartbeats arrive. */
  constructor(
    context: LeaderContext,
    topology: Topology,
    sessions: Sessions,
    isHeartbeating: (node: NodeId) => boolean,
  ) {
    this.#context = context
    this.#topology = topology
    this.#sessions = sessions
    this.#isHeartbeating = isHeartbeating
    this.#alarm = new Alarm(context, () => this.#evaluate())
  }

  heartbeat(session: Session, machine: string): void {
    if (this.#watched.has(session)) return
    const watched = { machine, probeFailure: '' }
    this.#watched.set(session, watched)
    this.changed()
    if (machine !== '') this.#context.run('check the addresses of a node', () => this.#watch(session, watched))
  }

  /** A node attached or left, or its record changed. */
  changed(): void {
    this.#alarm.setEarlier(this.#context.nowMs() + batchMs)
  }

  #addressesOf(node: NodeId): readonly string[] {
    return this.#topology.nodes.get(node)?.record.addresses ?? []
  }

  #evaluate(): void {
    const nodes = this.#sessions.all().map((session) => {
      const { machine = '', probeFailure = '' } = this.#watched.get(session) ?? {}
      return { id: session.node, addresses: this.#addressesOf(session.node), machine, probeFailure }
    })
    const problems = addressProblems(nodes)
    for (const node of this.#topology.nodes.values()) node.addressProblem = problems.get(node.id) ?? ''
  }

  async #watch(session: Session, watched: Watched): Promise<void> {
    const clusterId = (await this.#context.queries.cluster())?.clusterId ?? ''
    let failures = 0
    while (this.#sessions.of(session.node) === session) {
      const addresses = judgedAddresses(this.#addressesOf(session.node))
      const probes = await Promise.all(addresses.map((address) => this.#probe(address, session.node, clusterId)))
      const isFound = probes.some(({ failure }) => failure === '')
      const failed = probes.find(({ isOther }) => isOther) ?? (isFound ? undefined : probes[0])
      // A node that is paused or cut off fails the probe too, but its address is not the cause.
      failures = failed !== undefined && this.#isHeartbeating(session.node) ? failures + 1 : 0
      const failure = failures > 1 ? (failed?.failure ?? '') : ''
      if (failure !== watched.probeFailure) this.changed()
      watched.probeFailure = failure
      this.#context.task('check the addresses of a node').succeeded()
      await this.#context.sleep(failed === undefined ? intervalMs : retryMs)
    }
  }

  async #probe(address: string, node: NodeId, clusterId: string): Promise<Probe> {
    try {
      const reply = await this.#context.env.net.call(
        address,
        storageMethods.identify,
        {},
        { timeoutMs: probeTimeoutMs },
      )
      const isForeign = reply.clusterId !== '' && reply.clusterId !== clusterId
      if (reply.node === node && !isForeign) return { failure: '', isOther: false }
      const other = isForeign || !isNodeId(reply.node) ? 'a node of another cluster' : `node ${reply.node}`
      return { failure: `${address}, where ${other} answers`, isOther: true }
    } catch (error) {
      const { code, details } = asStoreError(error, 'probe an address')
      // The leader's own lack of sockets says nothing about the address.
      if (details.isLocal === true) return { failure: '', isOther: false }
      const isSilent = code === 'UNAVAILABLE' || code === 'TIMEOUT'
      const found = isSilent ? 'no storage node answers the meta leader' : 'another program answers'
      return { failure: `${address}, where ${found}`, isOther: false }
    }
  }
}

export function addressCodes({ nodes }: Topology): HealthFinding[] {
  const problems = new Set([...nodes.values()].map(({ addressProblem }) => addressProblem))
  problems.delete('')
  if (problems.size === 0) return []
  return [{ code: 'NODE_ADDRESS', severity: 'critical', summary: shortList([...problems].sort(), '; ', 3) }]
}
