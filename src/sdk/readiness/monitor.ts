/**
 * Runs a gateway's rounds of probes for core/health/gateway-readiness.ts. They do not depend on its requests.
 *
 * Only a load balancer needs a verdict within a second. Without one, the monitor rests: it probes the leader and the
 * storage nodes every few seconds, until a probe fails or another gateway reports a fault.
 */

import {
  judgeReadiness,
  type Reach,
  type Round,
  roundMs,
  roundsKept,
  steadyReach,
  steadyRounds,
  type Unready,
} from '../../core/health/gateway-readiness.ts'
import { observedDelayMs } from '../../base/delay/observed-delay.ts'
import { countReplicas } from '../../core/placement/write-concern.ts'
import { hostOf } from '../../model/address.ts'
import type { GatewayIdentity } from '../../model/gateways/gateways.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MemberAddresses } from '../meta/member-addresses.ts'
import { preferHosts } from '../transport/addresses.ts'
import { MetaProbe, StorageProbe } from './probes.ts'

/** A healthy gateway without others probes less often, which keeps a small cluster idle. */
const aloneMs = 1500
/** The interval of the rounds at rest. It is short enough to replace the lane's keepalives. */
const restMs = 4800
/** The monitor does not rest for this long after a health check. Kubernetes checks every 10 s. */
const checkedForMs = 12_000

export interface MonitorParts {
  readonly meta: readonly string[]
  /** What the gateway's clients have learned. */
  readonly members?: MemberAddresses | undefined
  readonly identity: Pick<GatewayIdentity, 'id' | 'startedMs'>
  /** The replicas that the gateway's writes wait for. */
  readonly needed: number
  readonly onChange: (unready: Unready | undefined) => void
}

export class ReadinessMonitor {
  unready: Unready | undefined
  /** When a leader last answered, by the monotonic clock. */
  leaderSeenMs: number = Number.NEGATIVE_INFINITY
  readonly #env: Pick<Env, 'clock' | 'net' | 'tasks'>
  readonly #parts: MonitorParts
  readonly #hosts: ReadonlySet<string>
  readonly #seeds: readonly MetaProbe[]
  readonly #rounds: Round[] = []
  /** A leader that is not among the seeds. */
  #leader: { readonly key: string; readonly probe: MetaProbe } | undefined
  /** By address: all learned members while no leader answers, and then only the one that leads. */
  readonly #learned = new Map<string, MetaProbe>()
  /** Undefined until a leader has named the nodes. An older leader never does. */
  #storage: holdfast.v1.ProbedStorage | undefined
  #nodes = new Map<string, StorageProbe>()
  #timer: Timer | undefined
  #checkedMs = Number.NEGATIVE_INFINITY
  /** The successive rounds in which no gateway had a fault. */
  #calmRounds = 0
  /** True during the pause between two rounds at rest. */
  #isResting = false

  constructor(env: Pick<Env, 'clock' | 'net' | 'tasks'>, parts: MonitorParts) {
    this.#env = env
    this.#parts = parts
    this.#hosts = new Set(parts.meta.map(hostOf))
    this.#seeds = [...new Set(parts.meta)].map((address) => new MetaProbe(env, [address]))
    this.#beginRound()
  }

  /** Call it for each health check from outside. */
  checked(): void {
    this.#checkedMs = this.#env.clock.monotonicMs()
    if (!this.#isResting) return
    this.#timer?.cancel()
    this.#beginRound()
  }

  stop(): void {
    this.#isResting = false
    this.#timer?.cancel()
    for (const probe of [...this.#metaProbes, ...this.#nodes.values()]) probe.close()
  }

  get #metaProbes(): readonly MetaProbe[] {
    return [...this.#seeds, ...this.#learned.values(), ...(this.#leader === undefined ? [] : [this.#leader.probe])]
  }

  #beginRound(asked: readonly MetaProbe[] = this.#metaProbes): void {
    const { id, startedMs } = this.#parts.identity
    // What the gateway reached before a rest is outdated, and must take no other gateway out.
    const isListening = this.#isResting
    this.#isResting = false
    const reach = steadyReach(this.#storage === undefined || isListening ? [] : this.#rounds)
    for (const probe of asked) probe.ask({ id, startedMs, reach, isListening })
    const before = this.#nodes
    this.#nodes = new Map()
    for (const { node, addresses } of this.#storage?.nodes ?? []) {
      const probe = before.get(node) ?? new StorageProbe(this.#env, node)
      this.#nodes.set(node, probe)
      probe.ask(preferHosts(addresses, this.#hosts))
    }
    for (const [node, probe] of before) if (!this.#nodes.has(node)) probe.close()
    // The decision counts rounds, so longer rounds extend all of its limits.
    const { clock } = this.#env
    this.#timer = clock.after(Math.max(roundMs, 2 * observedDelayMs(clock)), () => this.#endRound(asked))
  }

  #endRound(asked: readonly MetaProbe[]): void {
    const answers = asked.flatMap(({ answer }) => answer ?? [])
    const replies = answers.flatMap(({ reply }) => reply ?? [])
    const leader = replies.find(({ isLeader }) => isLeader)
    // An older node may be the leader. The gateway's heartbeat finds out.
    const own = { hasLeader: leader !== undefined || answers.some(({ isOlder }) => isOlder), ...this.#storageReach() }
    const others = replies.flatMap((reply) => reply.others)
    const isFew = asked.length >= this.#seeds.length && 2 * answers.length < this.#seeds.length
    // When the link between two servers is cut, each reaches half of the members. Only one has the witness's vote.
    const isLosingHalf = !own.hasLeader && 2 * answers.length === this.#parts.members?.count
    this.#judge({
      own,
      isInMinority: isFew || isLosingHalf,
      isStorageUp: this.#storage?.nodes.some(({ isUp }) => isUp) === true,
      others,
    })
    this.#storage = leader?.storage ?? this.#storage
    if (leader !== undefined) this.leaderSeenMs = this.#env.clock.monotonicMs()
    if (leader === undefined) this.#follow(answers.find((answer) => answer.leader !== undefined)?.leader ?? [])
    this.#chooseLearned(leader !== undefined)
    const isCalm = this.unready === undefined && own.missed === 0 && this.#rounds.length >= steadyRounds
    const areOthersWell = others.every(({ hasLeader, missed }) => hasLeader && missed === 0)
    this.#calmRounds = isCalm && leader !== undefined && areOthersWell ? this.#calmRounds + 1 : 0
    if (this.#calmRounds >= steadyRounds && this.#env.clock.monotonicMs() - this.#checkedMs > checkedForMs) this.#rest()
    else if (isCalm && leader?.isAlone === true) {
      this.#timer = this.#env.clock.after(aloneMs - roundMs, () => this.#beginRound())
    } else this.#beginRound()
  }

  #rest(): void {
    const leading = this.#metaProbes.filter(({ answer }) => answer?.reply?.isLeader === true)
    for (const probe of this.#metaProbes) if (!leading.includes(probe)) probe.close()
    this.#isResting = true
    this.#timer = this.#env.clock.after(restMs - roundMs, () => this.#beginRound(leading))
  }

  #judge(round: Round): void {
    taskOf(this.#env, 'probe the cluster', { everyMs: restMs }).succeeded()
    if (this.#rounds.push(round) > roundsKept) this.#rounds.shift()
    const before = this.unready
    this.unready = judgeReadiness(this.#rounds, this.#parts.needed, before !== undefined)
    if (this.unready !== before) this.#parts.onChange(this.unready)
  }

  #storageReach(): Omit<Reach, 'hasLeader'> {
    if (this.#storage === undefined) return { replicas: this.#parts.needed, missed: 0 }
    const { nodes, memberMachines, memberNodes, minZones } = this.#storage
    const members = { machine: memberMachines, node: memberNodes }
    const located = nodes.map(({ node, machine, zone }, disk) => ({ node, machine, zone, disk }))
    const reached = located.filter(({ node }) => this.#nodes.get(node)?.hasAnswered === true)
    const missed = located.filter((one) => !reached.includes(one))
    const zones = new Set(reached.map(({ zone }) => zone)).size
    const { count } = countReplicas(reached, members)
    return { replicas: zones < minZones ? Math.min(zones, count) : count, missed: countReplicas(missed, members).count }
  }

  #chooseLearned(hasLeader: boolean): void {
    const { members } = this.#parts
    const wanted = hasLeader ? [] : (members?.learned ?? [])
    for (const [address, probe] of this.#learned) {
      if (wanted.includes(address) || probe.answer?.reply?.isLeader === true) continue
      probe.close()
      this.#learned.delete(address)
    }
    for (const address of wanted) {
      if (!this.#learned.has(address)) this.#learned.set(address, new MetaProbe(this.#env, [address], members))
    }
  }

  /** Follows a redirect, as the gateway's requests do. */
  #follow(addresses: readonly string[]): void {
    const key = addresses.join()
    if (key === '' || key === this.#leader?.key) return
    this.#leader?.probe.close()
    const unknown = preferHosts(addresses, this.#hosts).filter((address) => !this.#parts.meta.includes(address))
    this.#leader = unknown.length === 0 ? undefined : { key, probe: new MetaProbe(this.#env, unknown) }
  }
}
