/**
 * Converts one group of chunks: further copies if needed, parity, the proof, a read of every keeper, and the seal.
 *
 * Invariant: only the seal gives up a replica, and it is proposed only after data was decoded from the stored parity,
 * by another node if possible. A failure at any step leaves replicated data, and parity that the lease's expiry sweeps.
 */

import type { MemberCopy } from '../../../core/erasure/stripe-health.ts'
import { isBeingWritten } from '../../../core/meta/stripes/read.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { OrderBody, OrderDone } from '../nodes/orders.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { change, proveKept, provenOf } from '../verify/replica-verifier.ts'
import { ParityLease, type ParityIds } from './parity-lease.ts'
import type { ErasureParts } from './parts.ts'
import { type DataChunk, type StripePlan, StripePlanner } from './stripe-planner.ts'
import type { Group } from './walk.ts'

/** `outdated`: the object or its chunks have changed since the walk. */
export type Outcome =
  { readonly kind: 'sealed' | 'outdated' } | { readonly kind: 'unplaced' | 'failed'; readonly reason: string }

interface Member {
  readonly chunk: ChunkId
  readonly length: number
  readonly root: Uint8Array
  readonly keeper: MemberCopy
}

const orderDeadlineMs = 60_000
const budgetPollMs = 20

export class StripeMaker {
  readonly #context: LeaderContext
  readonly #parts: ErasureParts
  readonly #planner: StripePlanner
  readonly #lease: ParityLease
  /** The chunks that get a further copy for their stripe, with its disk. */
  readonly #copies = new Map<ChunkId, DiskNumber>()

  constructor(context: LeaderContext, parts: ErasureParts) {
    this.#context = context
    this.#parts = parts
    this.#planner = new StripePlanner(context, parts)
    this.#lease = new ParityLease(context)
  }

  copyTarget(chunk: ChunkId): DiskNumber | undefined {
    return this.#copies.get(chunk)
  }

  /** Never rejects. */
  async convert(group: Group): Promise<Outcome> {
    try {
      const data = await this.#read(group)
      if (data === undefined || data.some((chunk) => this.#awaitsTrim(chunk))) return { kind: 'outdated' }
      const plan = this.#planner.plan(data, group)
      if (plan === undefined)
        return { kind: 'unplaced', reason: 'too few healthy nodes or disks have room for a stripe' }
      const release = this.#reserve(data, plan)
      await this.#make(group, data, plan).finally(release)
      return { kind: 'sealed' }
    } catch (error) {
      return await this.#failed(group, error)
    } finally {
      // Repair trims a further copy that no seal has made the keeper.
      for (const { id } of group.data) if (this.#copies.delete(id)) this.#parts.repair.changed(id)
    }
  }

  /** Counts the writes of a plan at once, so that the stripes in flight do not plan with the same room. */
  #reserve(data: readonly DataChunk[], { keepers, parityBytes }: StripePlan): () => void {
    const { topology } = this.#parts
    const writes = keepers.flatMap(({ disk }, i) => {
      const record = data[i]?.record
      return record?.replicas.some((one) => one.disk === disk) ? [] : { disk, bytes: record?.length ?? parityBytes }
    })
    for (const { disk, bytes } of writes) topology.copying(disk, bytes)
    return () => {
      for (const { disk, bytes } of writes) topology.copied(disk, bytes)
    }
  }

  /** The trim might delete the keeper. It acts only if all replicas are healthy, so it cannot hold conversion up. */
  #awaitsTrim({ record }: DataChunk): boolean {
    const counted = this.#parts.topology.counted(record.replicas)
    return counted.length > record.copies && counted.every(({ healthy }) => healthy)
  }

  /** Undefined if `apply` would refuse the seal. */
  async #read({ manifest, data }: Group): Promise<DataChunk[] | undefined> {
    const { queries, points } = this.#context
    if ((await queries.manifest(manifest))?.state !== 'committed') return undefined
    const records = await queries.chunks(data.map(({ id }) => id))
    const ready = data.flatMap(({ id }, i) => {
      const record = records[i]
      if (record === undefined || record.stripe !== undefined || record.references !== 1) return []
      return isBeingWritten(points.records, record) ? [] : [{ id, record }]
    })
    return ready.length === data.length ? ready : undefined
  }

  async #make(group: Group, chunks: readonly DataChunk[], plan: StripePlan): Promise<void> {
    const data = chunks.map(({ id, record: { length, root } }, i): Member => {
      return { chunk: id, length, root, keeper: plan.keepers[i] as MemberCopy }
    })
    for (const [i, chunk] of chunks.entries()) await this.#bringTo(plan.keepers[i] as MemberCopy, chunk)
    const ids = await this.#lease.take(group.m)
    let isSealed = false
    try {
      const parity = await this.#writeParity(data, plan, ids)
      await this.#prove(data, parity, plan.prover)
      await this.#seal(group, chunks, [...data, ...parity], ids, plan)
      isSealed = true
    } finally {
      ids.release(isSealed)
      // The sweep of the lease misses parity that was stored after it: the lease had lapsed, or the command outlived it.
      const disks = isSealed ? [] : plan.keepers.slice(data.length)
      for (const [j, { disk }] of disks.entries()) this.#parts.doubt(disk, ids.ids[j] as ChunkId)
    }
  }

  /** Makes a further copy, unless the keeper has a replica already. */
  async #bringTo(keeper: MemberCopy, { id: chunk, record }: DataChunk): Promise<void> {
    const { topology, changes, verifier, doubt } = this.#parts
    const { disk } = keeper
    if (record.replicas.some((replica) => replica.disk === disk)) return
    const counted = topology.counted(record.replicas).sort((a, b) => Number(b.healthy) - Number(a.healthy))
    const sources = counted.flatMap((copy) => topology.addresses([copy.disk]))
    const { length, root } = record
    this.#copies.set(chunk, disk)
    await this.#pay(keeper, [{ node: sources[0]?.node ?? keeper.node, bytes: length }])
    try {
      const done = await this.#send(disk, { copy: { disk, chunk, length, root, sources, freesSpace: true } })
      for (const bad of done.ids) verifier.report(chunk, bad)
      await changes.add([change(chunk, disk, done.generation, 'copied', '')])
    } catch (error) {
      doubt(disk, chunk)
      if (isBadSource(error)) for (const source of counted) verifier.report(chunk, source.disk)
      throw error
    }
  }

  async #writeParity(data: readonly Member[], plan: StripePlan, { ids }: ParityIds): Promise<Member[]> {
    const blank = ids.map((chunk, j): Member => {
      const keeper = plan.keepers[data.length + j] as MemberCopy
      return { chunk, length: plan.parityBytes, root: new Uint8Array(0), keeper }
    })
    const parity: Member[] = []
    // One after the other: parallel stripes keep an idle cluster busy, and a busy one gets smaller bursts.
    for (const [j, member] of blank.entries()) {
      const order = { purpose: 'parity', position: data.length + j, dataMembers: data.length }
      const { root } = await this.#combine(member.keeper, order, [...data, ...blank], data)
      parity.push({ ...member, root })
    }
    return parity
  }

  /** Leaves out the m longest data members, so that every byte of the parity takes part. */
  async #prove(data: readonly Member[], parity: readonly Member[], prover: MemberCopy): Promise<void> {
    const sources = [...data.slice(parity.length), ...parity]
    await this.#combine(prover, { purpose: 'proof', dataMembers: data.length }, [...data, ...parity], sources)
  }

  async #combine(
    on: MemberCopy,
    order: Pick<holdfast.v1.Combine.$Properties, 'purpose' | 'position' | 'dataMembers'>,
    all: readonly Member[],
    read: readonly Member[],
  ): Promise<OrderDone> {
    const { topology, verifier } = this.#parts
    await this.#pay(
      on,
      read.map(({ keeper, length }) => ({ node: keeper.node, bytes: length })),
    )
    const members = all.map((member) => {
      const { chunk, length, root, keeper } = member
      return { chunk, length, root, sources: read.includes(member) ? topology.addresses([keeper.disk]) : [] }
    })
    try {
      return await this.#send(on.disk, { combine: { ...order, disk: on.disk, members } })
    } catch (error) {
      if (isBadSource(error)) for (const { chunk, keeper } of read) verifier.report(chunk, keeper.disk)
      throw error
    }
  }

  async #send(disk: DiskNumber, body: OrderBody): Promise<OrderDone> {
    const { topology, sessions } = this.#parts
    const session = sessions.ofDisk(disk)
    if (session === undefined) throw new StoreError('UNAVAILABLE', `the node of disk ${disk} is not attached`)
    try {
      return await session.orders.send(body, orderDeadlineMs)
    } catch (error) {
      if (isStoreError(error) && error.code === 'NO_SPACE') topology.refused(disk)
      throw error
    }
  }

  /** Waits until the repair budget of all nodes concerned is open, and charges the transfers to it. */
  async #pay({ node: target }: MemberCopy, reads: readonly { node: string; bytes: number }[]): Promise<void> {
    const { budget } = this.#parts.repair
    const nodes = [target, ...reads.map(({ node }) => node)]
    while (budget.capped || !nodes.every((node) => budget.isFree(node))) {
      const nowMs = this.#context.nowMs()
      this.#context.task('convert to stripes').progressed()
      await this.#context.sleep(Math.min(1000, Math.max(budgetPollMs, (budget.nextMs ?? nowMs) - nowMs)))
    }
    for (const { node: source, bytes } of reads) budget.charge({ source, target, urgent: false }, bytes)
  }

  /** Reads every keeper first. `apply` refuses the seal if something has changed meanwhile. */
  async #seal(
    group: Group,
    chunks: readonly DataChunk[],
    members: readonly Member[],
    ids: ParityIds,
    { unit }: StripePlan,
  ): Promise<void> {
    const context = this.#context
    const { topology, verifier, trim } = this.#parts
    const kept = members.map(({ chunk, keeper }) => ({ chunk, keepers: [keeper.disk] }))
    const proofs = await proveKept(context, verifier, kept)
    const verified = members.map(({ chunk, root, keeper: { disk } }) => {
      const [proof] = provenOf({ chunk, keepers: [disk] }, proofs)
      if (proof !== undefined) return { id: chunk, root, ...proof }
      throw new StoreError('UNAVAILABLE', `chunk ${formatChunkId(chunk)} could not be verified on disk ${disk}`)
    })
    for (const [i, { id, record }] of chunks.entries()) {
      for (const { disk } of record.replicas) if (disk !== members[i]?.keeper.disk) trim.proved(id, disk)
    }
    const { bucket, manifest, m } = group
    const data = group.data.map(({ part, page }, i) => ({ ...(verified[i] as (typeof verified)[number]), part, page }))
    const parity = verified.slice(data.length)
    const zones = topology.memberZones
    const kind = unit === 'disk' ? 'sealDiskStripe' : 'sealStripe'
    const reply = await context.propose({ kind, bucket, manifest, lease: ids.lease, zones, data, parity })
    const stripe = formatChunkId(ids.ids[0] as ChunkId)
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
    const bytes = group.data.reduce((sum, { length }) => sum + length, 0)
    context.env.metrics.count('holdfast_erasure_converted_bytes_total', bytes, { to: 'stripes' })
    context.log.debug('stripe sealed', { stripe, manifest, k: data.length, m, bytes })
  }

  async #failed(group: Group, error: unknown): Promise<Outcome> {
    const { manifest } = group
    const code = isStoreError(error) ? error.code : 'INTERNAL'
    const reason = error instanceof Error ? error.message : String(error)
    if (this.#context.ended || code === 'NOT_LEADER') return { kind: 'outdated' }
    // A failed read leaves the question open, so the error counts.
    if ((await this.#read(group).catch(() => [])) === undefined) return { kind: 'outdated' }
    this.#context.env.metrics.count('holdfast_erasure_failures_total')
    this.#context.orderFailed('convert to stripes', error)
    // A node that goes down is logged elsewhere. A refused seal and a disk that has just filled are normal ends of a race.
    const fields = { manifest, code, reason }
    if (['UNAVAILABLE', 'CONDITION_FAILED', 'NO_SPACE'].includes(code))
      this.#context.log.info('conversion put off', fields)
    else this.#context.log.warn('conversion to a stripe failed', fields)
    return { kind: 'failed', reason: `a conversion failed: ${reason}` }
  }
}

/** The error does not say which source it was, so the verifier checks all of them. */
function isBadSource(error: unknown): boolean {
  return isStoreError(error) && ['CORRUPT', 'NOT_FOUND', 'DATA_LOST'].includes(error.code)
}
