/**
 * Writes consecutive chunks of an upload as one stripe: each to one disk, and then their parity. If that fails, or the
 * commit refuses the stripe, the chunks get their replicas instead (erasure rules 18 to 20).
 *
 * Invariants: `ref` names the stripe only while every member is acknowledged and the parity is proved. Until a data
 * member has replicas, it is in memory, or on its disk and in the parity. After `settled`, it holds no memory.
 */

import { LightSignal } from '../../../base/async/light-signal.ts'
import { emptyBytes } from '../../../base/bytes.ts'
import { savedBytesOf } from '../../../core/erasure/parity-layout.ts'
import { provesParity } from '../../../core/erasure/proof.ts'
import { wrongParity } from '../../../model/erasure/wrong-parity.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { taskOf } from '../../../ports/tasks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { BodyDeps } from '../../body/put-body.ts'
import { Scope, throwIfAborted } from '../../call/scope.ts'
import type { PutFields } from '../../transport/chunk-streams.ts'
import { HeldChunk, type HeldDeps } from '../held-chunk.ts'
import type { TargetSet } from '../placements.ts'
import type { RecopyDeps } from '../recopy.ts'
import type { Ack, ChunkToWrite, ChunkWrite, WriteDeps } from '../replicas/chunk-write.ts'
import type { SignedAck } from './member-put.ts'
import { MemberPuts } from './member-puts.ts'
import { StripeParity } from './parity.ts'
import { recoverMember, type Source } from './recover.ts'
import type { StripeKind } from './stripe-placements.ts'

/** How long a client stores replicas after a failure. By then the leader knows of a disk that is away. */
const pauseMs = { failure: 5_000, proof: 60_000 } as const

export type StripeDeps = WriteDeps & RecopyDeps & HeldDeps & Pick<BodyDeps, 'tuning'>

export interface StripePlan {
  readonly kind: StripeKind
  /** One for each data member, and then for each parity member. */
  readonly targets: TargetSet
  readonly memberBytes: number
  readonly parityIds: readonly number[]
  /** Of the parity, if the data has ids of another lease. */
  readonly parityLease?: Pick<ChunkToWrite, 'lease' | 'capabilities'>
  /** The disks of the upload that could not be written or read. */
  readonly suspects: Set<number>
  readonly signal: AbortSignal
  /** For work whose latency does not matter: only a member that takes longer than this counts as slow. */
  readonly memberTimeoutMs?: number
  /** Starts the replicas of a chunk, and takes over `held` also if it rejects. Without it, the caller keeps the bytes for that. */
  readonly replicate?: (chunk: ChunkToWrite, held: HeldChunk) => Promise<ChunkWrite>
  /** Gets the ids of parity that was sent in vain, once the data has its replicas. */
  readonly abandon?: (ids: readonly number[]) => void
}

type Fields = Omit<ChunkToWrite, 'bytes'>

/** A chunk of a stripe. */
export class Member {
  readonly stripe: StripeWrite
  readonly fields: Fields
  readonly length: number
  /** Until a disk has it. */
  unstored: { readonly bytes: Uint8Array; readonly held: HeldChunk } | undefined
  ack: SignedAck | undefined
  /** Set when the stripe was given up. */
  replicas: ChunkWrite | undefined

  constructor(stripe: StripeWrite, fields: Fields, length: number) {
    this.stripe = stripe
    this.fields = fields
    this.length = length
  }

  get met(): Promise<void> {
    return this.stripe.met
  }

  get acks(): readonly Ack[] {
    return this.replicas?.acks ?? (this.ack === undefined ? [] : [this.ack])
  }

  ref(): holdfast.v1.ChunkRef.$Properties {
    const replicas = this.acks.map(({ target, generation }) => ({ disk: target.disk, generation }))
    return this.replicas?.ref() ?? { id: this.fields.id, length: this.length, root: this.fields.root, replicas }
  }
}

/** Its first disk stays a source while its replicas are on their way. */
function sourceOf({ fields: { id, root, capabilities }, length, ack, replicas }: Member): Source {
  const acks = [...(replicas?.acks ?? []), ...(ack === undefined ? [] : [ack])]
  return { id, length, root, capabilities, targets: acks.map(({ target }) => target) }
}

export class StripeWrite {
  readonly data: Member[] = []
  /** The stripe is proved, or the replicas of its data meet their write concern. */
  readonly met: Promise<void>
  /** Never rejects. */
  readonly settled: Promise<void>
  readonly expectsAcks = false
  readonly #deps: StripeDeps
  readonly #plan: StripePlan
  readonly #k: number
  /** Ends the puts of the members when the stripe is given up. */
  readonly #scope: Scope
  readonly #puts: MemberPuts
  readonly #parityMembers: Member[] = []
  /** The work on each member that was added. None rejects. */
  readonly #storing: Promise<void>[] = []
  #parity: StripeParity | undefined
  #encoding: Promise<void> | undefined
  #onClosed: () => void = () => undefined
  #isProved = false

  constructor(deps: StripeDeps, plan: StripePlan) {
    const { kind, targets, memberBytes, signal } = plan
    this.#deps = deps
    this.#plan = plan
    this.#k = targets.length - kind.m
    this.#scope = new Scope(deps.env.clock, { signal }, 'put', new LightSignal())
    this.#puts = new MemberPuts(deps, kind, targets, this.#scope.signal, plan.memberTimeoutMs)
    this.#parity = new StripeParity(deps.env, { k: this.#k, m: kind.m }, memberBytes)
    this.met = this.#run()
    this.settled = this.met.catch(() => undefined)
  }

  /** True if the next chunk of the upload can be its next data member. */
  takes(length: number): boolean {
    return !this.#scope.signal.aborted && this.data.length < this.#k && length <= this.#plan.memberBytes
  }

  /** Takes over `held`. It resolves when the parity has the chunk. */
  async add(chunkOf: () => ChunkToWrite, held: HeldChunk): Promise<Member> {
    let chunk: ChunkToWrite
    try {
      chunk = chunkOf()
    } catch (error) {
      held.release()
      throw error
    }
    const { bytes, ...fields } = chunk
    const member = new Member(this, fields, bytes.length)
    const position = this.data.push(member) - 1
    member.unstored = { bytes, held }
    const stored = this.#store(member, position, bytes, bytes.length)
    const encoded = (this.#parity as StripeParity).add(position, bytes).catch((error: unknown) => this.#fail(error))
    this.#encoding = encoded
    this.#storing.push(
      Promise.all([stored, encoded]).then(() => {
        held.isTainted = this.#puts.isTainted
        if (member.ack === undefined) return
        member.unstored = undefined
        held.release()
      }),
    )
    if (this.data.length === this.#k) this.#onClosed()
    await encoded
    return member
  }

  /** No further chunk comes. A stripe that lacks data members is given up. */
  end(): void {
    if (this.data.length < this.#k) this.#giveUp(new StoreError('CANCELLED', 'the stripe has too few chunks'))
  }

  /** `first` is the position of its first data member in the page. Undefined if it was given up. */
  ref(first: number): holdfast.v1.WrittenStripe.$Properties | undefined {
    return this.#isProved ? { first, count: this.#k, parity: this.#parityMembers.map((one) => one.ref()) } : undefined
  }

  /** True if it can be committed as it is, as a stripe or as replicas. */
  isIntact(isCurrent: (ack: Ack) => boolean): boolean {
    if (!this.#isProved) return this.data.every(({ replicas }) => replicas !== undefined)
    return [...this.data, ...this.#parityMembers].every(({ acks }) => acks.every(isCurrent))
  }

  /** Gives a finished stripe up. Resolves to the number of chunks that got replicas. */
  replicate(isCurrent: (ack: Ack) => boolean, signal: AbortSignal): Promise<number> {
    for (const { acks } of [...this.data, ...this.#parityMembers])
      for (const ack of acks) if (!isCurrent(ack)) this.#plan.suspects.add(ack.target.disk)
    if (this.#isProved) this.#count('given-up')
    this.#isProved = false
    this.#pause(pauseMs.failure)
    return this.#replicateStored(signal)
  }

  #count(result: 'written' | 'given-up'): void {
    this.#deps.env.metrics.count('holdfast_put_stripes_total', 1, { result })
  }

  #pause(forMs: number): void {
    const { placements, tuning } = this.#deps
    placements.stripes.pause(Math.min(forMs, tuning?.pauseMaxMs ?? forMs))
  }

  #giveUp(reason: StoreError): void {
    if (!this.#scope.signal.aborted) this.#scope.abort(reason)
    this.#onClosed()
  }

  #fail(error: unknown, forMs: number = pauseMs.failure): void {
    const failure = asStoreError(error, 'store a stripe')
    if (!this.#scope.signal.aborted) {
      this.#deps.env.log.info('stripe is stored as replicas', { code: failure.code, reason: failure.message })
      // The leader knows of full disks, and replicas would fill them faster.
      this.#pause(failure.code === 'NO_SPACE' ? 0 : forMs)
    }
    this.#giveUp(failure)
  }

  async #store(member: Member, position: number, bytes: Uint8Array, signedBytes: number): Promise<void> {
    const fields: PutFields = { ...member.fields, signedBytes }
    try {
      member.ack = await this.#puts.store(position, fields, bytes)
    } catch (error) {
      this.#fail(error)
    }
  }

  async #run(): Promise<void> {
    const { signal, suspects } = this.#plan
    try {
      await new Promise<void>((resolve) => {
        this.#onClosed = resolve
      })
      if (!this.#scope.signal.aborted) await this.#finish()
      await Promise.all(this.#storing)
      throwIfAborted(signal)
      this.#count(this.#isProved ? 'written' : 'given-up')
      if (this.#isProved || this.#plan.replicate === undefined) return
      for (const { disk } of this.#puts.failed) suspects.add(disk)
      await this.#replicateUnstored()
      await this.#replicateStored(signal)
    } finally {
      this.#scope.close()
      for (const member of this.data) {
        member.unstored?.held.release()
        member.unstored = undefined
      }
      if (!this.#puts.isTainted) this.#parity?.recycle()
      this.#parity = undefined
    }
  }

  /** Stores the parity and proves it. */
  async #finish(): Promise<void> {
    const { kind, parityIds, parityLease } = this.#plan
    const data = this.data.map(({ fields, length }) => ({ ...fields, length, copies: kind.copies }))
    if (savedBytesOf(data, kind.m) <= 0) return this.#giveUp(new StoreError('CANCELLED', 'the stripe saves no space'))
    await this.#encoding
    if (this.#scope.signal.aborted) return
    const parityBytes = Math.max(...data.map(({ length }) => length))
    for (const [i, id] of parityIds.entries()) {
      const chunk = this.#parity?.finish(i, data)
      if (chunk === undefined) return this.#disproved()
      const { root, blockSums, length } = chunk
      const member = new Member(
        this,
        { ...(this.data[0] as Member).fields, ...parityLease, id, root, blockSums },
        length,
      )
      this.#parityMembers.push(member)
      this.#storing.push(this.#store(member, this.#k + i, chunk.bytes, parityBytes))
    }
    await Promise.all(this.#storing)
    if (this.#scope.signal.aborted) return
    const signatures = [...this.data, ...this.#parityMembers].map(({ ack }) => ack?.signature ?? emptyBytes)
    this.#isProved = provesParity(this.#k, signatures)
    if (!this.#isProved) await this.#disproved()
  }

  async #disproved(): Promise<void> {
    const { env, placements } = this.#deps
    const { targets, signal } = this.#plan
    const nodes = [...new Set(targets.map(({ node }) => node))]
    const reason = wrongParity.describe('this machine', nodes)
    env.log.error('parity of a new stripe is wrong', { nodes: nodes.join(','), reason })
    taskOf(env, wrongParity.task, { failsForMs: wrongParity.failsForMs }).failed(reason)
    this.#fail(new StoreError('INTERNAL', 'the parity does not match the data'), pauseMs.proof)
    // The put waits for this, because a command exits after its put.
    if (env.tasks === undefined) await placements.stripes.reportDisproved(targets, signal)
  }

  /** These go first, because they hold budget that the others need, and may be sources for them. */
  async #replicateUnstored(): Promise<void> {
    for (const member of this.data) {
      const { unstored } = member
      member.unstored = undefined
      if (unstored === undefined) continue
      member.replicas = await this.#plan.replicate?.({ ...member.fields, bytes: unstored.bytes }, unstored.held)
    }
    for (const { replicas } of this.data) await replicas?.met
  }

  async #replicateStored(signal: AbortSignal): Promise<number> {
    const { suspects } = this.#plan
    // Members that never came are zeros.
    const absent = Array<Source>(this.#k - this.data.length).fill(emptyBytes)
    const missing = this.data.filter(({ replicas }) => replicas === undefined)
    for (const member of missing) {
      const held = new HeldChunk(this.#deps, member.length)
      await held.take(signal)
      const parity = this.#parity?.sums ?? this.#parityMembers.map(sourceOf)
      const stripe = { k: this.#k, sources: [...this.data.map(sourceOf), ...absent, ...parity] }
      const bytes = await recoverMember(this.#deps, stripe, this.data.indexOf(member), suspects, signal).catch(
        (error: unknown) => {
          held.release()
          throw error
        },
      )
      member.replicas = await this.#plan.replicate?.({ ...member.fields, bytes }, held)
    }
    for (const { replicas } of missing) await replicas?.met
    // An export would take this parity for the data of a put that its metadata lacks.
    this.#plan.abandon?.(this.#parityMembers.splice(0).map(({ fields }) => fields.id))
    return missing.length
  }
}
