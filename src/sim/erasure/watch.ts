/**
 * Observes stripes during a run: the Combine commands and writers' members that reach storage nodes, the entries that are
 * applied, and the replicas that are deleted. It runs the checks that hold at all times, and counts what was exercised.
 */

import { type Command, type CommittedChunk, isCommit } from '../../core/meta/schema/commands.ts'
import type { StripeRecord, WrittenStripes } from '../../core/meta/stripes/schema.ts'
import { type ChunkId, type LeaseId, leaseSpan } from '../../model/ids.ts'
import type { NetClient } from '../../ports/net.ts'
import type { holdfast } from '../../wire/gen/holdfast.js'
import { nodeMethods } from '../../wire/methods.ts'
import type { ChangeObserver } from '../check/invariants.ts'
import { checkDecodable, checkDropped, checkNewStripe, checkTotals, type NamedMember } from './checks.ts'
import { codedBucket } from './client.ts'
import { type ErasureCounts, noErasureCounts } from './counts.ts'
import { StripeTolerance } from './tolerance.ts'
import type { Truth } from './truth.ts'

interface WrittenPage {
  readonly chunks: readonly CommittedChunk[]
  readonly stripes: WrittenStripes['stripes']
  /** What each of its stripes counts as. */
  readonly counts: readonly (keyof ErasureCounts)[]
}

function pagesOf(command: Command): WrittenPage[] {
  if (command.kind === 'stagePage')
    return [{ chunks: command.chunks, stripes: command.coded?.stripes ?? [], counts: ['written', 'staged'] }]
  if (!isCommit(command)) return []
  return command.operations.flatMap((operation, i): WrittenPage[] => {
    if (operation.kind !== 'put') return []
    const { coded, part } = (command.kind === 'commitObjects' ? command.options[i] : undefined) ?? {}
    const counts: WrittenPage['counts'] = part === undefined ? ['written'] : ['written', 'writtenInParts']
    return [{ chunks: operation.chunks, stripes: coded?.stripes ?? [], counts }]
  })
}

export class StripeWatch implements ChangeObserver {
  readonly counts: ErasureCounts = noErasureCounts()
  readonly tolerance: StripeTolerance = new StripeTolerance()
  readonly #truth: () => Truth | undefined
  readonly #onCombine: (node: string, text: string) => void
  /** The stripes that were sealed or written and not yet dropped, by id. */
  readonly #sealed = new Map<ChunkId, StripeRecord>()
  /** The leases that chunks were written under, each with its leader's term, or 0 for a client's. */
  readonly #leases = new Map<LeaseId, number>()
  #term = 0
  /** Checks that wait until a running node has applied the newest entry. */
  #due: ((truth: Truth) => void)[] = []

  constructor(truth: () => Truth | undefined, onCombine: (node: string, text: string) => void) {
    this.#truth = truth
    this.#onCombine = onCombine
  }

  /** The leases of clients and of deposed leaders. */
  get formerLeases(): LeaseId[] {
    return [...this.#leases].flatMap(([lease, term]) => (term < this.#term ? [lease] : []))
  }

  /** The same network, with the node's heartbeat stream observed. */
  tap(node: string, net: NetClient): NetClient {
    return {
      ...net,
      open: (address, method, ...rest) => {
        const isAttach = method.path === nodeMethods.attach.path
        return net.open(address, isAttach ? (this.#tapped(node) as unknown as typeof method) : method, ...rest)
      },
    }
  }

  #tapped(node: string): typeof nodeMethods.attach {
    const { attach } = nodeMethods
    const rebuilds = new Set<number>()
    return {
      ...attach,
      decodeReply: (bytes) => {
        const order = attach.decodeReply(bytes)
        this.#term = Math.max(this.#term, order.term)
        if (order.combine) this.#ordered(node, order.term, order.combine)
        if (order.combine?.purpose === 'rebuild') rebuilds.add(order.order)
        return order
      },
      encodeRequest: (message) => {
        const { result } = message
        if (result && rebuilds.delete(result.order ?? 0) && !result.code) this.counts.rebuilds++
        return attach.encodeRequest(message)
      },
    }
  }

  #ordered(
    node: string,
    term: number,
    { purpose, dataMembers, members, position }: holdfast.v1.Combine.$Properties,
  ): void {
    const ids = (members ?? []).map(({ chunk }) => chunk ?? 0)
    this.tolerance.ordered(dataMembers ?? 0, ids)
    const parity = ids.at(-1) ?? 0
    if (purpose === 'parity') this.#leases.set(parity - (parity % leaseSpan), term)
    this.#onCombine(node, `combine: ${purpose}, position ${position} of ${ids.join(' ')}`)
  }

  /** A writer's member has reached a disk. */
  sent(id: ChunkId, lease: LeaseId): void {
    this.tolerance.sent(id, lease)
    this.#leases.set(lease, 0)
  }

  applied(command: Command): void {
    const isSeal = command.kind === 'sealStripe' || command.kind === 'sealDiskStripe'
    if ('lease' in command && !isSeal) this.#leases.set(command.lease, 0)
    const pages = pagesOf(command).filter(({ chunks }) => chunks.some(({ id }) => this.tolerance.wasSent(id)))
    for (const page of pages) this.#written(page)
    if (isSeal) this.#expect(command.data.length, [...command.data, ...command.parity], ['conversions'])
    else if (command.kind === 'dropStripe') this.#due.push((truth) => this.#dropped(truth, command.stripe))
    else if (command.kind !== 'unsealStripe' && pages.length === 0) return
    this.#due.push((truth) => checkTotals(truth, codedBucket, this.tolerance.stripeIds))
  }

  #written({ chunks, stripes, counts }: WrittenPage): void {
    for (const { first, count, parity } of stripes) {
      const data = chunks.slice(first, first + count).map(({ id, acks }) => ({ id, disk: acks[0]?.disk ?? 0 }))
      const members = [...data, ...parity]
      this.tolerance.ordered(
        count,
        members.map(({ id }) => id),
      )
      this.#expect(count, members, counts)
    }
    const replicated = chunks.find(({ id, acks }) => acks.length > 1 && this.tolerance.wasSent(id))
    if (replicated === undefined) return
    this.#due.push((truth) => {
      if (truth.chunk(replicated.id) !== undefined) this.counts.givenUp++
    })
  }

  #expect(k: number, members: readonly NamedMember[], counts: WrittenPage['counts']): void {
    const id = members[k]?.id ?? 0
    this.#due.push((truth) => {
      const stripe = truth.stripe(id)
      // The command was refused, or it is a repetition.
      if (stripe === undefined || this.#sealed.has(id)) return
      this.#sealed.set(id, stripe)
      for (const name of counts) this.counts[name]++
      checkNewStripe(truth, members, stripe)
    })
  }

  #dropped(truth: Truth, id: ChunkId): void {
    const stripe = this.#sealed.get(id)
    if (stripe === undefined || truth.stripe(id) !== undefined) return
    this.#sealed.delete(id)
    // The deletion of its object has ended the stripe first.
    if (stripe.data.some((member) => (truth.chunk(member.id)?.references ?? 0) === 0)) return
    this.counts.unseals++
    checkDropped(truth, stripe)
  }

  replicaDeleted(id: ChunkId): void {
    this.#due.push((truth) => {
      const stripe = truth.stripe(truth.chunk(id)?.stripe)
      if (stripe !== undefined) checkDecodable(truth, stripe)
    })
  }

  /** Called after every event. */
  check(): void {
    const truth = this.#due.length === 0 ? undefined : this.#truth()
    if (truth === undefined) return
    const due = this.#due
    this.#due = []
    for (const check of due) check(truth)
  }
}
