/**
 * The leader's side of a refill: lists the chunks, chooses their disks, and commits the new replicas.
 *
 * A refilled replica is a stray until its commit, and is kept like any stray of a chunk that lacks replicas. The commit
 * does not trust the caller's acknowledgements. It blocks deletes of the chunk, and then asks the disk for the id and root.
 * So a commit may be late, repeated, or sent to another leader.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'
import type { Command, ReplicaChange } from '../../../core/meta/schema/commands.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import { copiesDefault } from '../../../model/limits.ts'
import { lostCountedMax } from '../../../model/lost.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Deletes } from '../gc/deletes.ts'
import { type DiskChooser, diskChooser } from '../placement/place-chunks.ts'
import { isGoodLayout } from '../placement/place-stripes.ts'
import { noRoom } from '../placement/write-capacity.ts'
import type { Reconcile } from '../reconcile/reconcile.ts'
import { factsOf } from '../repair/chunk-facts.ts'
import type { ReplicaChanges } from '../runtime/replica-changes.ts'
import type { SpacePressure } from '../space/pressure.ts'
import { awaitsRoom } from '../space/waiting-writers.ts'
import { change, type ReplicaVerifier } from '../verify/replica-verifier.ts'
import { type DueParts, DueRefills } from './due.ts'
import { refillPolicy, StripeLists } from './stripe-lists.ts'

type ChunkRef = holdfast.v1.ChunkRef
type Reply = holdfast.v1.RefillReply.$Properties

export type StripeToSeal = Pick<
  Extract<Command, { kind: 'refillStripe' }>,
  'bucket' | 'manifest' | 'lease' | 'data' | 'parity'
>

interface RefillParts extends DueParts {
  readonly verifier: ReplicaVerifier
  readonly reconcile: Reconcile
  readonly pressure: Pick<SpacePressure, 'demand'>
}

const pageChunks = 2048
/** A caller that still has the bytes asks again within this time. */
const blockedMs = 120_000
const againMs = 300

export class Refills {
  readonly stripes: StripeLists
  readonly #parts: RefillParts
  readonly #changes: ReplicaChanges
  readonly #deletes: Deletes
  readonly #due: DueRefills
  readonly #committing = new Set<ChunkId>()
  /** When each chunk last found no disk. */
  readonly #blocked = new Map<ChunkId, number>()

  constructor(parts: RefillParts, changes: ReplicaChanges, deletes: Deletes) {
    this.#parts = parts
    this.#changes = changes
    this.#deletes = deletes
    this.#due = new DueRefills(parts)
    this.stripes = new StripeLists(parts.context, parts.topology)
  }

  isCommitting(chunk: ChunkId): boolean {
    return this.#committing.has(chunk)
  }

  /** True if a caller has the chunk's bytes, and no disk can take them. */
  isBlocked(chunk: ChunkId): boolean {
    return this.#parts.context.nowMs() < (this.#blocked.get(chunk) ?? Number.NEGATIVE_INFINITY) + blockedMs
  }

  async list(from: ChunkId, scans: boolean): Promise<holdfast.v1.ListRefillsReply.$Properties> {
    const { context, repair } = this.#parts
    const page = await (scans ? context.queries.chunksFrom(from, pageChunks) : this.#lostFrom(from))
    const totals = context.points.records.get(refillTotalsKey, refillTotalsRecord)
    return {
      chunks: page.flatMap(({ chunk, record }) =>
        this.#due.has(chunk, record)
          ? { id: chunk, length: record.length, root: record.root, awaitsRefill: record.awaitsRefill === true }
          : [],
      ),
      next: page.length < pageChunks ? 0 : (page.at(-1)?.chunk ?? 0) + 1,
      hasUnlisted: repair.lost.hasOverflowed,
      awaitedBytes: totals?.bytes ?? 0,
      totalBytes: totals?.totalBytes ?? 0,
    }
  }

  async #lostFrom(from: ChunkId): Promise<{ chunk: ChunkId; record: ChunkRecord | undefined }[]> {
    const { context, repair } = this.#parts
    const later = repair.lost.all().filter((chunk) => chunk >= from)
    const chunks = later.sort((a, b) => a - b).slice(0, pageChunks)
    const records = await context.queries.chunks(chunks)
    return chunks.map((chunk, i) => ({ chunk, record: records[i] }))
  }

  /** Throws CONFLICT if a chunk has other content. */
  async #dueOf(refs: readonly ChunkRef[]): Promise<{ ref: ChunkRef; record: ChunkRecord }[]> {
    const records = await this.#parts.context.queries.chunks(refs.map(({ id }) => id))
    return refs.flatMap((ref, i) => {
      const record = records[i]
      if (!this.#due.has(ref.id, record)) return []
      if (record.length === ref.length && equalBytes(record.root, ref.root)) return { ref, record }
      throw new StoreError(
        'CONFLICT',
        `refill chunk ${formatChunkId(ref.id)}: the chunk had another length or checksum`,
      )
    })
  }

  async place(refs: readonly ChunkRef[], exclude: readonly DiskNumber[]): Promise<Reply> {
    const { context, topology, pressure } = this.#parts
    const due = await this.#dueOf(refs)
    // A restore waits for all its replicas, because repair would hold up the conversion. A lost chunk needs only one.
    const wanted = due.some(({ record }) => record.awaitsRefill !== true) ? 1 : topology.limited(copiesDefault)
    if (due.length > 0 && (await awaitsRoom(topology, pressure, wanted))) {
      const message = 'refill chunks: the disks are full until erasure coding or compaction has freed space'
      throw new StoreError('NO_SPACE', message, { details: { retryAfterMs: againMs } })
    }
    const choose = diskChooser(context, topology)
    if (due.length > 0 && choose(1, []).length === 0) throw noRoom(topology)
    if (this.#blocked.size >= lostCountedMax) this.#blocked.clear()
    const chunks = due.map(({ ref: { id }, record }) => {
      const disks = this.#targets(id, record, exclude, choose)
      for (const disk of disks) topology.placed(disk, record.length)
      if (disks.length > 0) this.#blocked.delete(id)
      else if (exclude.length === 0) this.#blocked.set(id, context.nowMs())
      return { id, replicas: disks.map((disk) => ({ disk })) }
    })
    const used = new Set(chunks.flatMap(({ replicas }) => replicas.map(({ disk }) => disk)))
    return { chunks, disks: topology.addresses(used) }
  }

  #targets(id: ChunkId, record: ChunkRecord, exclude: readonly DiskNumber[], choose: DiskChooser): DiskNumber[] {
    const { context, topology } = this.#parts
    const { copies, replicas } = record
    const taken = replicas.filter(({ state }) => state === 'current' || state === 'deleting').map(({ disk }) => disk)
    const barred = [...exclude, ...taken]
    // Like repair, this replaces corrupt replicas in place. That needs no free slot in the record.
    const own = replicas.flatMap(({ disk, state }) =>
      state === 'corrupt' && topology.eligible(disk) && !barred.includes(disk) ? disk : [],
    )
    if (own.length > 0) return own.slice(0, copies)
    const { stripe } = factsOf(context.points, id, record)
    if (stripe === undefined) return choose(copies, barred)
    const members = topology.counted(stripe.members.flat()).map(({ disk }) => disk)
    // Repair spreads the stripe once it can be decoded.
    const apart = choose(copies, [...barred, ...members])
    return apart.length > 0 ? apart : choose(copies, barred)
  }

  async commit(refs: readonly ChunkRef[]): Promise<Reply> {
    const { context, reconcile, topology } = this.#parts
    const own = refs.filter(({ id }) => !this.#committing.has(id))
    for (const { id } of own) this.#committing.add(id)
    try {
      const byDisk = new Map<DiskNumber, ChunkId[]>()
      for (const { ref, record } of await this.#dueOf(own)) {
        for (const { disk } of ref.replicas) {
          const isDeleting = record.replicas.some((one) => one.disk === disk && one.state === 'deleting')
          if (isDeleting || this.#deletes.pending(disk, ref.id)) continue
          if (byDisk.get(disk)?.push(ref.id) === undefined) byDisk.set(disk, [ref.id])
        }
      }
      const found = await Promise.all([...byDisk].map(([disk, chunks]) => this.#lookUp(disk, chunks)))
      // The replicas of a chunk share an entry, or repair would start to copy the first one.
      await this.#changes.add(found.flat().sort((a, b) => a.chunk - b.chunk))
    } finally {
      for (const { id } of own) this.#committing.delete(id)
    }
    const records = await context.queries.chunks(refs.map(({ id }) => id))
    const stored: ChunkId[] = []
    for (const [i, { id, replicas, copying }] of refs.entries()) {
      const isListed = (disk: DiskNumber): boolean =>
        records[i]?.replicas.some((one) => one.disk === disk && one.state === 'current') === true
      const acknowledged = replicas.map(({ disk }) => disk)
      if (acknowledged.some(isListed)) stored.push(id)
      for (const disk of [...acknowledged, ...copying])
        if (!isListed(disk) && topology.disks.has(disk)) reconcile.strays.doubt(disk, id)
    }
    return { stored }
  }

  /** The caller chooses the disks of a stripe as a put does, so it gets a capability for each node. */
  async admit(refs: readonly ChunkRef[]): Promise<Reply> {
    const { topology } = this.#parts
    const awaited = (await this.#dueOf(refs)).filter(({ record }) => record.awaitsRefill === true)
    if (awaited.length < refs.length) return {}
    const disks = new Map([...topology.disks.values()].map(({ number, record }) => [record.node, number]))
    return { chunks: refs.map(({ id }) => ({ id })), disks: topology.addresses(disks.values()) }
  }

  /** `refs` has the data and the parity. The parity is safe from deletes while its lease is open. */
  async seal(stripe: StripeToSeal, refs: readonly ChunkRef[]): Promise<Reply> {
    const ids = stripe.data.map(({ id }) => id)
    if (!ids.some((id) => this.#committing.has(id))) {
      for (const id of ids) this.#committing.add(id)
      await this.#seal(stripe, refs.slice(0, ids.length)).finally(() => {
        for (const id of ids) this.#committing.delete(id)
      })
    }
    const records = await this.#parts.context.queries.chunks(ids)
    return { stored: records.every((record) => record?.stripe === stripe.parity[0]?.id) ? ids : [] }
  }

  async #seal(stripe: StripeToSeal, refs: readonly ChunkRef[]): Promise<void> {
    const { context, topology } = this.#parts
    const { data, parity } = stripe
    const due = await this.#dueOf(refs)
    const policy = refillPolicy(context, stripe.bucket)
    if (policy === undefined || due.length < data.length) return
    if (data.some(({ id, disk }) => this.#deletes.pending(disk, id))) return
    const { unit } = topology.placedScheme(policy)
    const copies = Math.max(...due.map(({ record }) => record.copies))
    const places = [...data, ...parity].flatMap(({ disk }) => topology.locationOf(disk) ?? [])
    const isPlaced = places.length === data.length + parity.length
    if (!isPlaced || !isGoodLayout(context, topology, { m: parity.length, unit, copies }, places)) return
    const found = await Promise.all(data.map(({ id, disk }) => this.#lookUp(disk, [id])))
    if (found.flat().length < data.length) return
    const { zone: zones, machine: machines, node: nodes } = topology.members.count
    const reply = await context.propose({
      kind: 'refillStripe',
      ...stripe,
      byDisk: unit === 'disk',
      zones,
      machines,
      nodes,
    })
    if (!reply.ok) context.log.debug('refilled stripe refused', { reason: reply.message })
  }

  /** A disk that does not answer yields no replica. */
  async #lookUp(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ReplicaChange[]> {
    try {
      const { generation, missing } = await this.#parts.verifier.missing(disk, chunks)
      return chunks.flatMap((chunk) => (missing.includes(chunk) ? [] : change(chunk, disk, generation, 'copied', '')))
    } catch (error) {
      this.#parts.context.check()
      if (!isStoreError(error)) throw error
      return []
    }
  }

  async abandon(refs: readonly ChunkRef[]): Promise<Reply> {
    const reply = await this.#parts.context.propose({ kind: 'abandonRefill', chunks: refs.map(({ id }) => id) })
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
    return {}
  }
}
