/**
 * Injects the faults of a plan on schedule, and heals each when its duration ends.
 *
 * The cluster must survive every fault. Any node may crash or be partitioned, but a disk is destroyed only if the other
 * nodes form a majority of every configuration that may be active.
 */

import { Prng } from '../../base/prng.ts'
import type { NodeId } from '../../model/ids.ts'
import { Seeded } from '../world/seed.ts'
import { encodeCommand } from './node/command.ts'
import type { Loop } from './loop.ts'
import type { RaftNet } from './net.ts'
import type { SimNode } from './node/node.ts'
import type { Operator } from './operator.ts'
import type { Fault, RaftPlan, Target } from './plan.ts'

export interface NemesisContext {
  readonly loop: Loop
  readonly plan: RaftPlan
  readonly net: RaftNet
  readonly nodes: readonly SimNode[]
  readonly operator: Operator
  crash(node: SimNode, power: boolean): void
  /** Stops the node, whose disk is about to be damaged or removed. */
  lose(node: SimNode): void
  /** The stream between the two broke at both ends. */
  reset(a: NodeId, b: NodeId): void
}

type FaultOf<K extends Fault['kind']> = Extract<Fault, { readonly kind: K }>

export class Nemesis {
  readonly #context: NemesisContext
  readonly #random: Seeded
  #over = false

  constructor(context: NemesisContext) {
    this.#context = context
    this.#random = new Seeded(new Prng(context.plan.seed).fork('nemesis'))
    for (const fault of context.plan.faults) {
      context.loop.after(
        fault.atUs,
        'fault',
        undefined,
        () => {
          if (!this.#over) this.#strike(fault)
        },
        fault,
      )
    }
  }

  /** Stops injecting and healing faults. */
  stop(): void {
    this.#over = true
  }

  #healAfter(forUs: number, run: () => void): void {
    this.#context.loop.after(forUs, 'mend', undefined, () => {
      if (!this.#over) run()
    })
  }

  #pick(target: Target): SimNode {
    const { nodes, operator } = this.#context
    const members = nodes.filter((node) => node.state !== 'spare')
    const { leader } = operator
    const fallback = members[0] ?? (nodes[0] as SimNode)
    if (typeof target === 'number') return members[target % members.length] ?? fallback
    if (target === 'leader') return leader ?? fallback
    if (target === 'witness') return members.find((node) => node.witness) ?? fallback
    return members.find((node) => node !== leader && node.state === 'up') ?? fallback
  }

  #strike(fault: Fault): void {
    const { operator, net } = this.#context
    switch (fault.kind) {
      case 'crash':
        return this.#crash(this.#pick(fault.node), fault.power, fault.forUs)
      case 'power-loss':
        for (const node of this.#context.nodes) this.#crash(node, true, fault.forUs * this.#random.unit())
        return
      case 'pause':
        return this.#pause(this.#pick(fault.node), fault.forUs)
      case 'rate':
        return this.#clock(this.#pick(fault.node), fault)
      case 'jump':
        return this.#jump(this.#pick(fault.node), fault.ticks)
      case 'cut':
        return this.#cut(fault)
      case 'reset':
        return this.#reset(fault)
      case 'replay':
        return net.replay(fault.count)
      case 'slow-disk':
      case 'stall-disk':
      case 'fail-disk':
        return this.#disk(this.#pick(fault.node), fault)
      case 'rot':
        return this.#rot(this.#pick(fault.node), fault)
      case 'impostor':
        return this.#impostor(this.#pick(fault.node), fault.forUs)
      case 'compact':
        return this.#pick(fault.node).compactNow()
      case 'transfer': {
        const to = this.#pick(fault.to).id
        operator.leader?.use((core) => core.transfer(to))
        return
      }
      case 'flood':
        return this.#flood(fault)
      case 'add':
        return operator.add()
      case 'remove':
        return operator.remove(this.#pick(fault.node), fault.stop)
      case 'replace':
        return this.#replace(this.#pick(fault.node))
    }
  }

  #crash(node: SimNode, power: boolean, forUs: number): void {
    if (node.state !== 'up') return
    this.#context.crash(node, power)
    const { life } = node
    this.#healAfter(forUs, () => {
      if (node.life === life) node.start()
    })
  }

  #pause(node: SimNode, forUs: number): void {
    if (!node.active) return
    node.paused = true
    const { life } = node
    this.#healAfter(forUs, () => {
      if (node.life === life && node.paused) this.#context.loop.resume(node)
    })
  }

  #clock(node: SimNode, { rate, forUs }: FaultOf<'rate'>): void {
    node.setRate(rate)
    this.#healAfter(forUs, () => node.setRate(1))
  }

  #jump(node: SimNode, ticks: number): void {
    if (node.active) node.jump(ticks)
  }

  #cut(fault: FaultOf<'cut'>): void {
    const { nodes, net } = this.#context
    const pairs = cutPairs(fault, this.#pick(fault.node), nodes)
    for (const [from, to] of pairs) net.cut(from, to, fault.clog)
    this.#healAfter(fault.forUs, () => {
      for (const [from, to] of pairs) net.healLink(from, to, fault.clog)
    })
  }

  #reset({ node, mask }: FaultOf<'reset'>): void {
    const one = this.#pick(node)
    for (const other of this.#context.nodes) {
      if (other !== one && (mask >>> other.slot) % 2 === 1) this.#context.reset(one.id, other.id)
    }
  }

  #disk(node: SimNode, fault: FaultOf<'slow-disk' | 'stall-disk' | 'fail-disk'>): void {
    const { disk } = node
    const { nowUs } = this.#context.loop
    if (fault.kind === 'stall-disk') disk.stalledUntilUs = nowUs + fault.forUs
    else if (fault.kind === 'slow-disk') {
      disk.slowness = fault.factor
      this.#healAfter(fault.forUs, () => {
        disk.slowness = 1
      })
    } else if (node.state === 'up') {
      disk.fault = fault.how
      this.#healAfter(fault.forUs, () => {
        disk.fault = undefined
        node.start()
      })
    }
  }

  /** Damages acknowledged data, and checks that the node detects it at its next start. */
  #rot(node: SimNode, { how, forUs }: FaultOf<'rot'>): void {
    const { operator } = this.#context
    if (node.state !== 'up' || !operator.canLose(node)) return
    this.#context.crash(node, true)
    const damage = damageOf(node, how, this.#random)
    if (damage !== undefined) {
      this.#context.lose(node)
      damage()
    }
    node.start()
    if (damage === undefined) return
    if (node.core !== undefined) throw new Error(`${node.id} started from a damaged disk: ${how}`)
    this.#healAfter(forUs, () => operator.replace(node))
  }

  #impostor(node: SimNode, forUs: number): void {
    const { operator } = this.#context
    if (node.state !== 'up' || !operator.canLose(node)) return
    const config = node.core?.config.config
    this.#context.lose(node)
    if (config === undefined) return
    const incarnation = operator.newIncarnation()
    node.form(incarnation, config, true)
    node.deaf = true
    node.start()
    this.#healAfter(forUs, () => {
      // The operator may have replaced the node since.
      if (node.incarnation !== incarnation) return
      node.retire()
      node.state = 'lost'
      operator.replace(node)
    })
  }

  #replace(node: SimNode): void {
    const { operator } = this.#context
    if (node.state !== 'up' || !operator.canLose(node)) return
    this.#context.lose(node)
    node.state = 'lost'
    operator.replace(node)
  }

  #flood({ count, bytes }: FaultOf<'flood'>): void {
    const filler = { kind: 'filler', session: 0, sequence: 0, key: 0, onVersion: 0 } as const
    this.#context.operator.leader?.use((core) => {
      for (let i = 0; i < count; i++) core.propose(encodeCommand({ ...filler, value: i }, bytes))
    })
  }
}

/** The directed pairs of a cut. */
function cutPairs(fault: FaultOf<'cut'>, one: SimNode, nodes: readonly SimNode[]): [NodeId, NodeId][] {
  const pairs: [NodeId, NodeId][] = []
  const side = (node: SimNode): boolean => (fault.mask >>> node.slot) % 2 === 1
  const near = (a: SimNode, b: SimNode): boolean => {
    const apart = Math.abs(a.slot - b.slot)
    return apart <= 1 || apart === nodes.length - 1
  }
  for (const from of nodes) {
    for (const to of nodes) {
      if (from === to) continue
      const touches = from === one || to === one
      const other = from === one ? to : from
      const cut = {
        isolate: touches,
        split: side(from) !== side(to),
        deaf: to === one,
        mute: from === one,
        ring: !near(from, to),
        // One node sees both sides, which do not see each other.
        bridge: !touches && side(from) !== side(to),
        pair: touches && side(other),
        'one-way': from === one && side(to),
      }[fault.shape]
      if (cut) pairs.push([from.id, to.id])
    }
  }
  return pairs
}

/** Returns a way to damage acknowledged data, or undefined if there is none yet. */
function damageOf(node: SimNode, how: FaultOf<'rot'>['how'], random: Seeded): (() => void) | undefined {
  const { disk } = node
  const { base, hard } = disk.image
  if (how === 'slots') {
    return () => {
      for (const position of [0, 1] as const) {
        const slot = disk.slots[position]
        if (slot !== undefined) disk.slots[position] = { ...slot, intact: false }
      }
    }
  }
  if (hard.watermark <= base.index) return undefined
  const index = base.index + 1 + random.below(hard.watermark - base.index)
  return () => {
    const { entries } = disk.image
    const stored = entries.get(index)
    if (stored === undefined) return
    if (how === 'bit') entries.set(index, { ...stored, intact: false })
    else if (how === 'stale') entries.set(index, { ...stored, previous: stored.previous ^ 1 })
    else for (const other of entries.keys()) if (other >= index) entries.delete(other)
  }
}
