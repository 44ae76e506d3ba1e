/** Judges all chunks of a count at once, by the rules that repair applies to one chunk. In doubt, they are due. */

import type { UnlistedGroup } from '../../../core/repair/unlisted.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { repairClasses } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import { type ChunkFacts, memberFactsOf } from '../repair/chunk-facts.ts'
import { classOf, redundancyOf } from '../repair/redundancy.ts'
import type { Repair } from '../repair/repair.ts'
import { dependsOnMachine, moverOf, validCopiesOf } from '../repair/stripes/spread.ts'
import { candidatesFor } from '../repair/stripes/targets.ts'
import type { ChunkCount, PlacementCounts, StripeCount } from './read.ts'
import { kindOfCount, replicasOn } from './samples.ts'
import { modelStripe, StripeModels } from './stripe-models.ts'

type Group = UnlistedGroup<ChunkFacts>

export interface Verdict {
  /** `later`: the chunks wait for a check, a delay, a hold or a target. */
  readonly work: 'none' | 'later' | 'due'
  /** Set if they need copies. The most urgent class comes first. */
  readonly groups?: readonly Group[]
}

interface ShapeVerdict extends Verdict {
  /** The members that the stripes of one shape have on a node. */
  members: number
}

export class CountJudge {
  readonly #topology: Topology
  readonly #repair: Repair
  readonly #stripes: readonly StripeCount[]
  readonly #models: StripeModels
  readonly #nowMs: number

  constructor(topology: Topology, repair: Repair, counts: PlacementCounts, nowMs: number) {
    this.#topology = topology
    this.#repair = repair
    this.#stripes = counts.stripes
    this.#models = new StripeModels(topology, counts)
    this.#nowMs = nowMs
    repair.planner.begin()
  }

  replicated(count: ChunkCount): Verdict {
    const keptMs = count.use === 'kept' ? 1 : undefined
    return this.#judge(count, { wanted: count.copies, replicas: replicasOn(count.disks), keptMs })
  }

  /** The members on one disk. The worst stripe that they may be in decides when they are due. */
  members(count: ChunkCount, disk: DiskNumber): Verdict {
    const condition = this.#models.conditions.get(disk)
    if (condition === 'valid') return { work: 'none' }
    if (condition === 'checking') return { work: 'later' }
    const [worst, best] = [this.#inStripes(count, disk, true), this.#inStripes(count, disk, false)]
    if (worst.length === 0) return { work: 'none' }
    const all = [...worst, ...best]
    const work = all.some((one) => one.work === 'due') ? 'due' : 'later'
    // The status must not claim a risk that perhaps no stripe has.
    const byClass = repairClasses.map((name) => best.filter(({ groups }) => groups?.[0]?.class === name))
    const delays = all.flatMap(({ groups }) => (groups?.[0]?.state === 'waiting' ? groups[0].readyMs : []))
    const readyMs = delays.reduce((a, b) => Math.min(a, b), delays[0] ?? 0)
    // The disk is taken to have its share of each class of its node's members.
    const total = best.reduce((sum, { members }) => sum + members, 0)
    let [members, counted] = [0, 0]
    const groups = byClass.flatMap((own) => {
      for (const one of own) members += one.members
      const size = Math.ceil((count.count * members) / total) - counted
      counted += size
      return (own[0]?.groups ?? []).map((group) => ({ ...group, readyMs, size }))
    })
    return { work, groups }
  }

  /** True if a member of these stripes may have to move, although none is missing. */
  isCrowded(count: StripeCount): boolean {
    const stripe = modelStripe(
      count,
      this.#models.disksOf(count, () => false),
    )
    const copies = validCopiesOf(this.#topology, stripe)
    return dependsOnMachine(this.#topology, count.m, copies) || moverOf(this.#topology, stripe, copies) !== undefined
  }

  #inStripes(count: ChunkCount, disk: DiskNumber, isWorst: boolean): ShapeVerdict[] {
    const node = this.#topology.nodeOf(disk)?.id ?? ''
    const verdicts = new Map<string, ShapeVerdict>()
    for (const stripes of this.#stripes) {
      if (!stripes.nodes.includes(node)) continue
      const others = this.#models.disksOf(stripes, () => isWorst, disk).filter((one) => one !== disk)
      const hasSameTargets = this.#models.hasSameTargets(stripes)
      const shape = this.#shapeOf(stripes, others, hasSameTargets)
      const factsOf = (): ChunkFacts => memberFactsOf(modelStripe(stripes, [disk, ...others]), 0)
      const verdict = verdicts.get(shape) ?? { ...this.#judge(count, factsOf(), hasSameTargets), members: 0 }
      verdict.members += stripes.count * stripes.nodes.filter((one) => one === node).length
      verdicts.set(shape, verdict)
    }
    return [...verdicts.values()]
  }

  /** Equal for stripes with the same verdict. Unless targets matter, the valid disks of a machine are all alike. */
  #shapeOf({ k, m, byDisk }: StripeCount, disks: readonly DiskNumber[], hasSameTargets: boolean): string {
    if (!byDisk || hasSameTargets) return `${k} ${m} ${byDisk} ${disks.join()}`
    const nodes = disks.map((disk) => this.#topology.nodeOf(disk))
    const places = disks.map((disk, i) =>
      this.#models.conditions.get(disk) === 'valid'
        ? `${nodes[i]?.record.zone}/${nodes[i]?.machine}/${nodes.indexOf(nodes[i])}`
        : disk,
    )
    return `${k} ${m} ${places.join()}`
  }

  #judge(count: ChunkCount, facts: ChunkFacts, hasSameTargets = true): Verdict {
    const { queue, planner } = this.#repair
    const { need, counted } = redundancyOf(this.#topology, facts)
    if (need === 'none') return { work: 'none' }
    if (need === 'checking') {
      this.#repair.awaitChecks(facts)
      return { work: 'later' }
    }
    if (need === 'lost' || need === 'surplus') return { work: 'due' }
    const kind = kindOfCount(count)
    const sinceMs = Math.min(
      planner.since(facts, counted),
      queue.unlisted.get(kind)?.sinceMs ?? Number.POSITIVE_INFINITY,
    )
    const readyMs = planner.readyMs(need, facts, counted, sinceMs)
    const item = { class: classOf(need, facts, counted), attempts: 0, sinceMs, readyMs, facts, kind }
    const verdict = (work: Verdict['work'], state: Group['state']): Verdict => ({
      work,
      groups: [
        {
          ...item,
          state,
          size: count.count,
          meanBytes: count.bytes / count.count,
          candidates: [count.first, count.last],
        },
      ],
    })
    // A surplus replica may be trimmed even while copies have to wait.
    if (counted.length > facts.wanted) return verdict('due', 'ready')
    if (readyMs > this.#nowMs) return verdict('later', 'waiting')
    if (queue.isHeld(item.class)) return verdict('later', 'ready')
    const { stripe } = facts
    if (stripe !== undefined) {
      const isStuck =
        hasSameTargets && !this.#hasFullDisk() && candidatesFor(this.#topology, { ...facts, stripe }, []).length === 0
      return isStuck ? verdict('later', 'no-target') : verdict('due', 'ready')
    }
    const obstacle = planner.obstacle({ ...item, class: need, chunk: 0 }, counted)
    return verdict(obstacle === undefined ? 'due' : 'later', obstacle ?? 'ready')
  }

  /** Only the plan for a real member tells a lack of space from a lack of targets. */
  #hasFullDisk(): boolean {
    return [...this.#topology.disks.values()].some(
      ({ number, record, heard, takesMoves }) =>
        heard && !takesMoves && record.live && this.#topology.nodeOf(number)?.health === 'up',
    )
  }
}
