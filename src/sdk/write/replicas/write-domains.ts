/** The cluster's machines and replica limit as the leader last reported them. The state is one entry for each node ever reported. */

import { countReplicas } from '../../../core/placement/write-concern.ts'
import { copiesNeeded, type CountedReplicas, type MemberCounts } from '../../../model/disks/counted-replicas.ts'
import type { WriteConcern } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Target } from '../../transport/target.ts'
import { limitedCopies, noReplicaLimit } from '../../../model/disks/replica-limit.ts'

export class WriteDomains {
  /** An older leader reports nothing and gives a node one replica at most, so every disk counts. */
  #members: MemberCounts = { machine: 0, node: 0 }
  readonly #machineOf = new Map<string, string>()
  #replicaLimit = noReplicaLimit
  readonly #onAloneChange: () => void
  /** A write that lacks a machine may then succeed without it, once the leader has noticed. */
  hasWitness = false

  /** `onAloneChange` is called when a server begins or ends to write alone. */
  constructor(onAloneChange: () => void = () => undefined) {
    this.#onAloneChange = onAloneChange
  }

  update(reported: holdfast.v1.WriteDomains | null | undefined): void {
    const alone = reported?.aloneMachine ? { machine: reported.aloneMachine, acks: reported.aloneAcks } : undefined
    if (alone?.machine !== this.#members.alone?.machine) this.#onAloneChange()
    this.#members = { machine: reported?.machines ?? 0, node: reported?.nodes ?? 0, alone }
    this.hasWitness = reported?.hasWitness === true
    this.#replicaLimit = reported?.replicaLimit ?? noReplicaLimit
    for (const { node, machine } of reported?.locations ?? []) this.#machineOf.set(node, machine)
  }

  get isAlone(): boolean {
    return this.#members.alone !== undefined
  }

  machineOf({ node }: Target): string | undefined {
    return this.#machineOf.get(node)
  }

  /** The replicas that a new chunk gets if this many are requested. */
  limited(requested: number): number {
    return limitedCopies(requested, this.#replicaLimit)
  }

  /** The replicas that a write of `requested` copies waits for. */
  needed(concern: WriteConcern, requested: number): number {
    return copiesNeeded(concern, this.limited(requested), this.#members.alone?.acks)
  }

  /** How many replicas on these disks count towards a write concern. */
  counted(targets: readonly Target[]): CountedReplicas {
    const located = targets.map(({ disk, node }) => ({ disk, node, machine: this.#machineOf.get(node) ?? node }))
    return countReplicas(located, this.#members)
  }
}
