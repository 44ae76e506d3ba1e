/**
 * Expires writer leases, then sweeps their uncommitted chunks off the disks.
 *
 * The sweep starts only after the irreversible expiry entry and a barrier. A lease is forgotten once a sweep of every
 * live disk finds nothing. A disk that is down sends a full report when it returns.
 *
 * An open lease is swept when its writer abandons chunks. Only spent ids are deleted then.
 */

import { IndexedHeap } from '../../../base/heap.ts'
import { StoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type LeaseId, leaseSpan } from '../../../model/ids.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { isPostdated } from '../../../core/meta/time/hold.ts'
import { mayBeCommitted } from '../../../core/meta/replicas/spent-ids.ts'
import { leaseTtlMaxMs } from '../../../core/meta/objects/leases.ts'

export interface LeaseParts {
  readonly topology: Topology
  readonly sessions: Sessions
  /** Handles ids that a disk holds without an entry. Resolves with the number of orphans. */
  unknown(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<number>
}

interface Range {
  readonly from: ChunkId
  to: ChunkId
  /** The expired leases in the range. None: it is one open lease. */
  readonly leases: LeaseId[]
}

/** From this cluster version on, a timely renewal wins over a proposed expiry. */
const lapseVersion = 2
const pageLeases = 512
const sweepMax = 256
const reportDeadlineMs = 30_000
/** Lets cancelled writes arrive, and several failed uploads share a sweep. */
const abandonedMs = 500
const againMs = 5000
/** Sweep interval while deletes are held. Nothing can be deleted then, and each sweep lists the whole range. */
const heldMs = 600_000

export class Leases {
  readonly #context: LeaderContext
  readonly #parts: LeaseParts
  /** The first id that was never leased. */
  idsEnd: ChunkId = 0
  /** Open leases by id (a multiple of `leaseSpan`), with the end of their range. */
  readonly #open = new Map<LeaseId, { end: ChunkId }>()
  readonly #expiry = new IndexedHeap<LeaseId, number>((a, b) => a - b)
  readonly #toSweep = new Set<LeaseId>()
  /** Leases whose sweep must be repeated later. */
  readonly #later = new Set<LeaseId>()
  readonly #expiryWorker: Worker
  readonly #sweepWorker: Worker
  readonly #expiryAlarm: Alarm
  readonly #sweepAlarm: Alarm

  constructor(context: LeaderContext, parts: LeaseParts) {
    this.#context = context
    this.#parts = parts
    this.#expiryWorker = new Worker(context, 'expire writer leases', () => this.#expire())
    this.#sweepWorker = new Worker(context, 'sweep expired leases', () => this.#sweepAll())
    this.#expiryAlarm = new Alarm(context, () => this.#expiryWorker.kick())
    this.#sweepAlarm = new Alarm(context, () => {
      for (const id of this.#later) this.#toSweep.add(id)
      this.#later.clear()
      this.#sweepWorker.kick()
    })
  }

  async load(): Promise<void> {
    // The remaining leases do not give this value, because swept ones are forgotten.
    this.idsEnd = (await this.#context.queries.cluster())?.nextChunk ?? 0
    let from = 0
    for (;;) {
      const page = await this.#context.queries.leases(from, pageLeases)
      for (const { id, record } of page) {
        this.#note(id, record.open, record.end, record.expiresMs)
        if (record.spentEnd !== undefined) this.abandoned(id)
      }
      const last = page.at(-1)
      if (last === undefined || page.length < pageLeases) break
      from = last.id + 1
    }
    this.#schedule()
  }

  /** A committed entry changed the lease. */
  changed(lease: LeaseId, open: boolean, expiresMs: number): void {
    this.#note(lease, open, this.#open.get(lease)?.end ?? lease + leaseSpan, expiresMs)
    this.#schedule()
  }

  /** Ends the leases from before cluster time was set back. They would keep their garbage until that time returns. */
  async expirePostdated(): Promise<void> {
    for (const id of this.#open.keys()) {
      const renewedMs = (this.#expiry.get(id) ?? 0) - leaseTtlMaxMs
      if (isPostdated(renewedMs, this.#context.env.clock.wallMs()))
        await this.#context.propose({ kind: 'expireLease', id })
    }
  }

  /** Ends the open leases below `end`, so that their writers take new ids. */
  async expireOpen(end: ChunkId): Promise<void> {
    const ids = [...this.#open.keys()].filter((id) => id < end)
    while (ids.length > 0) {
      await Promise.all(ids.splice(0, pageLeases).map((id) => this.#context.propose({ kind: 'expireLease', id })))
    }
  }

  /** Retries waiting sweeps after a node attached, a disk changed or deletes resumed. */
  wake(): void {
    if (this.#later.size > 0) this.#sweepAlarm.setEarlier(this.#context.nowMs() + 100)
  }

  abandoned(lease: LeaseId): void {
    this.#later.add(lease)
    this.#sweepAlarm.setEarlier(this.#context.nowMs() + abandonedMs)
  }

  /** No lower id can be committed any more. */
  get firstOpenId(): ChunkId {
    return [...this.#open.keys()].reduce((first, id) => Math.min(first, id), this.idsEnd)
  }

  get openCount(): number {
    return this.#open.size
  }

  /** True while the chunk's writer may still commit it. */
  inOpenLease(chunk: ChunkId): boolean {
    const lease = this.#open.get(chunk - (chunk % leaseSpan))
    return lease !== undefined && chunk < lease.end && mayBeCommitted(this.#context.points.records, chunk)
  }

  #note(id: LeaseId, open: boolean, end: ChunkId, expiresMs: number): void {
    this.idsEnd = Math.max(this.idsEnd, end)
    if (open) {
      this.#open.set(id, { end })
      this.#expiry.set(id, expiresMs)
      return
    }
    this.#open.delete(id)
    this.#expiry.delete(id)
    this.#toSweep.add(id)
  }

  #schedule(): void {
    const first = this.#expiry.peek()
    this.#expiryAlarm.set(first === undefined ? undefined : this.#context.fromWallMs(first.value) + 1)
    if (this.#toSweep.size > 0) this.#sweepWorker.kick()
  }

  async #expire(): Promise<void> {
    for (;;) {
      const first = this.#expiry.peek()
      if (first === undefined || first.value > this.#context.env.clock.wallMs()) break
      this.#expiryWorker.progressed()
      const id = first.key
      const record = await this.#context.queries.lease(id)
      if (record === undefined || !record.open) {
        this.#open.delete(id)
        this.#expiry.delete(id)
        continue
      }
      if (record.expiresMs > this.#context.env.clock.wallMs()) {
        this.#expiry.set(id, record.expiresMs)
        continue
      }
      // If a renewal commits first, the lease is checked again at its new expiry.
      await this.#context.propose({ kind: this.#context.version >= lapseVersion ? 'lapseLease' : 'expireLease', id })
      if (!this.#open.has(id)) this.#context.log.debug('writer lease expired', { lease: formatChunkId(id) })
    }
    this.#schedule()
  }

  async #sweepAll(): Promise<void> {
    await this.#context.marksPending
    while (this.#toSweep.size > 0) {
      const ids = [...this.#toSweep].sort((a, b) => a - b).slice(0, sweepMax)
      for (const id of ids) this.#toSweep.delete(id)
      const ranges = await this.#ranges(ids)
      await this.#context.barrier()
      for (const range of ranges) {
        this.#sweepWorker.progressed()
        const clean = await this.#sweep(range).catch((error: unknown) => {
          this.#context.report('sweep expired leases', error)
          return false
        })
        this.#context.check()
        if (!clean && range.leases.length === 0) this.#later.add(range.from)
        for (const id of range.leases) {
          const forgotten = clean && (await this.#context.propose({ kind: 'forgetLease', id })).ok
          if (!forgotten) this.#later.add(id)
        }
      }
    }
    if (this.#later.size === 0) return
    this.#sweepAlarm.setEarlier(this.#context.nowMs() + (this.#context.deletesHeld ? heldMs : againMs))
  }

  /** Merges adjacent expired leases into ranges. */
  async #ranges(ids: readonly LeaseId[]): Promise<Range[]> {
    const ranges: Range[] = []
    for (const id of ids) {
      const record = await this.#context.queries.lease(id)
      if (record === undefined) continue
      const last = ranges.at(-1)
      if (record.open) ranges.push({ from: id, to: record.end, leases: [] })
      else if (last !== undefined && last.leases.length > 0 && last.to === id) {
        last.to = record.end
        last.leases.push(id)
      } else ranges.push({ from: id, to: record.end, leases: [id] })
    }
    return ranges
  }

  /** True when every live disk answered and held no orphan. */
  async #sweep(range: Range): Promise<boolean> {
    // Another history may have committed these uploads.
    if (!this.#context.deletesHeld) for (const lease of range.leases) await this.#abortUploads(lease)
    const live = [...this.#parts.topology.disks.values()].filter((disk) => disk.record.live)
    const found = await Promise.all(
      live.map((disk) => this.#sweepDisk(disk.number, this.#parts.sessions.ofDisk(disk.number), range)),
    )
    return found.every((orphans) => orphans === 0)
  }

  async #sweepDisk(disk: DiskNumber, session: Session | undefined, range: Range): Promise<number> {
    if (session === undefined) return 1
    let orphans = 0
    await session.orders.report(disk, range.from, range.to, reportDeadlineMs, async (page) => {
      this.#sweepWorker.progressed()
      const unknown: ChunkId[] = []
      let at = 0
      let from = page.from
      while (at < page.ids.length) {
        const entries = await this.#context.queries.diskChunks(disk, from, 1024, page.until)
        const known = new Set(entries.map((entry) => entry.chunk))
        const last = entries.length < 1024 ? page.until : (entries.at(-1)?.chunk ?? page.until) + 1
        for (; at < page.ids.length; at++) {
          const id = page.ids[at]
          if (id === undefined || id >= last) break
          if (!known.has(id)) unknown.push(id)
        }
        from = last
      }
      orphans += await this.#parts.unknown(disk, unknown)
    })
    return orphans
  }

  async #abortUploads(lease: LeaseId): Promise<void> {
    for (;;) {
      const manifests = await this.#context.queries.uploads(lease, 128)
      if (manifests.length === 0) return
      for (const manifest of manifests) {
        const reply = await this.#context.propose({ kind: 'abortUpload', manifest })
        if (!reply.ok) throw new StoreError(reply.code, `abort an upload of an expired lease: ${reply.message}`)
        this.#context.log.info('upload of an expired lease aborted', { lease: formatChunkId(lease), manifest })
      }
    }
  }
}
