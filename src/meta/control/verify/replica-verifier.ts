/**
 * Verifies replicas on their nodes. The leader acts on a claim about a replica only after its node has checked.
 *
 * `prove` does a lookup and then a full read that checks every block. Both compare the root with the metadata, because
 * an id from before a recovery may hold other content. Client reports and overdue `copying` replicas are resolved here.
 */

import { IndexedHeap } from '../../../base/heap.ts'
import type { ReplicaChange } from '../../../core/meta/schema/commands.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { ReplicaChanges } from '../runtime/replica-changes.ts'
import type { Orders } from '../nodes/orders.ts'
import type { Sessions } from '../nodes/sessions.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'

interface Verdict {
  /** The disk generation under which the reads ran. */
  readonly generation: number
  readonly missing: readonly ChunkId[]
  readonly corrupt: readonly ChunkId[]
}

export interface Proof extends Verdict {
  readonly intact: readonly ChunkId[]
}

export interface Examination extends Proof {
  /** Replicas that were replaced during the check, so the result does not apply. */
  readonly replaced: readonly ChunkId[]
  /** Missing or corrupt replicas that were already pending deletion or unlisted. Their absence is expected. */
  readonly pendingDeletion: readonly ChunkId[]
}

/** Chunks that a disk does not serve. */
interface Lookup {
  readonly generation: number
  readonly missing: readonly ChunkId[]
  /** The subset that is quarantined. The node's finding may not have arrived yet. */
  readonly quarantined: readonly ChunkId[]
}

/** The time that a commit's `copying` replicas have to arrive (docs/RULES.md, rule 10). */
export const copyingMs = 10_000
/** Stragglers usually finish quickly, so an early check makes them valid sooner. A miss then is ignored. */
const firstCheckMs = 1000
/** A margin, so that the entry's wall-clock timestamp is past the deadline too. */
const slackMs = 100
const lookupMs = 10_000
const checkBatch = 1024
const verifyBatch = 16
const verifyMs = 60_000
const copyingMax = 65_536
const reportsMax = 1024

interface Copying {
  readonly chunk: ChunkId
  readonly disk: DiskNumber
  readonly dueMs: number
  /** The replica is abandoned at this time. */
  readonly endMs: number
}

export class ReplicaVerifier {
  readonly #context: LeaderContext
  readonly #sessions: Sessions
  readonly #changes: ReplicaChanges
  readonly #copying = new IndexedHeap<string, Copying>((a, b) => a.dueMs - b.dueMs)
  readonly #copyingAlarm: Alarm
  readonly #copyingWorker: Worker
  readonly #reports = new Map<string, { chunk: ChunkId; disk: DiskNumber }>()
  readonly #reportWorker: Worker

  constructor(context: LeaderContext, sessions: Sessions, changes: ReplicaChanges) {
    this.#context = context
    this.#sessions = sessions
    this.#changes = changes
    this.#copyingWorker = new Worker(context, 'check pending replicas', () => this.#checkCopying())
    this.#copyingAlarm = new Alarm(context, () => this.#copyingWorker.kick())
    this.#reportWorker = new Worker(context, 'verify reported replicas', () => this.#verifyReports())
  }

  /** The expected root of each chunk. Empty for unknown chunks. */
  async #roots(chunks: readonly ChunkId[]): Promise<Uint8Array[]> {
    const records = await this.#context.queries.chunks(chunks)
    return records.map((record) => record?.root ?? new Uint8Array(0))
  }

  /** Finds the chunks that the disk lacks or holds with another root. Rejects if the node is detached or silent. */
  async missing(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Lookup> {
    const asked = new Set(chunks)
    const missing: ChunkId[] = []
    const quarantined: ChunkId[] = []
    let generation = this.#generation(disk)
    for (let at = 0; at < chunks.length; at += checkBatch) {
      const ids = chunks.slice(at, at + checkBatch)
      const roots = await this.#roots(ids)
      const done = await this.#orders(disk).send({ check: { disk, ids, roots } }, lookupMs)
      generation = done.generation
      for (const id of done.ids) if (asked.has(id)) missing.push(id)
      for (const id of done.quarantined) if (asked.has(id)) quarantined.push(id)
    }
    return { generation, missing, quarantined }
  }

  /** Like `missing`, but reports quarantined replicas as corrupt. */
  async #lookUp(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Verdict> {
    const { generation, missing, quarantined } = await this.missing(disk, chunks)
    const kept = new Set(quarantined)
    return { generation, missing: missing.filter((chunk) => !kept.has(chunk)), corrupt: quarantined }
  }

  /** Looks the chunks up and reads them in full on the disk. Rejects like `missing`. */
  async prove(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Proof> {
    const { missing, corrupt } = await this.#lookUp(disk, chunks)
    const gone = new Set([...missing, ...corrupt])
    const held = chunks.filter((chunk) => !gone.has(chunk))
    const bad = new Set<ChunkId>()
    let generation = this.#generation(disk)
    for (let at = 0; at < held.length; at += verifyBatch) {
      const ids = held.slice(at, at + verifyBatch)
      const roots = await this.#roots(ids)
      const done = await this.#orders(disk).send({ verify: { disk, ids, roots } }, verifyMs)
      if (at > 0 && done.generation !== generation) {
        throw new StoreError('FENCED', `disk ${disk} changed its generation during a verification`)
      }
      generation = done.generation
      for (const id of done.ids) bad.add(id)
    }
    const intact = held.filter((chunk) => !bad.has(chunk))
    return { generation, intact, missing, corrupt: [...corrupt, ...held.filter((chunk) => bad.has(chunk))] }
  }

  /** Like `prove`, and commits the missing and corrupt replicas that it finds. */
  examine(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Examination> {
    return this.#commitFindings(disk, chunks, async () => {
      const proof = await this.prove(disk, chunks)
      // Read this before the commit, which may remove a missing replica from the record.
      return { ...proof, pendingDeletion: await this.#pendingDeletion(disk, [...proof.missing, ...proof.corrupt]) }
    })
  }

  /** The chunks whose replica on the disk is pending deletion or unlisted. */
  async #pendingDeletion(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ChunkId[]> {
    if (chunks.length === 0) return []
    const records = await this.#context.queries.chunks(chunks)
    return chunks.filter((_, i) => {
      const state = records[i]?.replicas.find((replica) => replica.disk === disk)?.state
      return state === undefined || state === 'deleting'
    })
  }

  /** Confirms by lookup that replicas are missing or corrupt, commits that, and returns their number. */
  async confirmMissing(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<number> {
    const { missing, corrupt } = await this.#commitFindings(disk, chunks, () => this.#lookUp(disk, chunks))
    return missing.length + corrupt.length
  }

  /** Commits the results of `find`, except for replicas that were replaced while it ran. */
  async #commitFindings<T extends Verdict>(
    disk: DiskNumber,
    chunks: readonly ChunkId[],
    find: () => Promise<T>,
  ): Promise<T & Pick<Examination, 'replaced'>> {
    const watch = this.#changes.watch(disk, chunks)
    try {
      const found = await find()
      const { generation, missing, corrupt } = found
      const finding = 'the replica failed verification'
      await this.#changes.add([
        ...missing.filter(watch.isUnchanged).map((chunk) => change(chunk, disk, generation, 'missing', '')),
        ...corrupt.filter(watch.isUnchanged).map((chunk) => change(chunk, disk, generation, 'corrupt', finding)),
      ])
      return { ...found, replaced: chunks.filter((chunk) => !watch.isUnchanged(chunk)) }
    } finally {
      watch.end()
    }
  }

  /** Queues a reported bad replica for verification. Dropped if the queue is full, since readers report it again. */
  report(chunk: ChunkId, disk: DiskNumber): void {
    if (this.#reports.size >= reportsMax) return
    this.#reports.set(`${disk}/${chunk}`, { chunk, disk })
    this.#reportWorker.kick()
  }

  /** Tracks the `copying` replicas of a chunk. `committedMs` is monotonic. */
  watchCopying(chunk: ChunkId, replicas: readonly ReplicaRecord[], committedMs: number): void {
    for (const replica of replicas) {
      const key = `${replica.disk}/${chunk}`
      if (replica.state !== 'copying') {
        this.#copying.delete(key)
        continue
      }
      if (this.#copying.has(key) || this.#copying.size >= copyingMax) continue
      const endMs = committedMs + copyingMs + slackMs
      const dueMs = Math.min(endMs, Math.max(this.#context.nowMs(), committedMs + firstCheckMs))
      this.#copying.set(key, { chunk, disk: replica.disk, dueMs, endMs })
    }
    this.#schedule()
  }

  #schedule(): void {
    const next = this.#copying.peek()?.value.dueMs
    if (next !== undefined) this.#copyingAlarm.setEarlier(next + 50)
  }

  async #checkCopying(): Promise<void> {
    const nowMs = this.#context.nowMs()
    const byDisk = new Map<DiskNumber, Copying[]>()
    for (;;) {
      const first = this.#copying.peek()?.value
      if (first === undefined || first.dueMs > nowMs) break
      this.#copying.pop()
      const list = byDisk.get(first.disk) ?? []
      list.push(first)
      byDisk.set(first.disk, list)
    }
    const disks = [...byDisk.keys()].sort((a, b) => a - b)
    await Promise.all(disks.map((disk) => this.#checkOnDisk(disk, byDisk.get(disk) ?? [])))
    this.#schedule()
  }

  async #checkOnDisk(disk: DiskNumber, looked: readonly Copying[]): Promise<void> {
    try {
      const { generation, missing } = await this.missing(
        disk,
        looked.map((copying) => copying.chunk),
      )
      const gone = new Set(missing)
      const changes: ReplicaChange[] = []
      for (const copying of looked) {
        if (!gone.has(copying.chunk)) changes.push(change(copying.chunk, disk, generation, 'copied', ''))
        else if (copying.endMs <= this.#context.nowMs()) {
          changes.push(change(copying.chunk, disk, generation, 'copy-failed', ''))
        } else this.#again(copying, copying.endMs)
      }
      await this.#changes.add(changes)
    } catch (error) {
      // A detached node is scanned when it attaches again. A busy one is retried.
      if (this.#sessions.ofDisk(disk) === undefined) return
      this.#context.report('check pending replicas', error)
      for (const copying of looked) this.#again(copying, this.#context.nowMs() + lookupMs)
    }
  }

  #again(copying: Copying, dueMs: number): void {
    if (this.#copying.size < copyingMax) this.#copying.set(`${copying.disk}/${copying.chunk}`, { ...copying, dueMs })
  }

  async #verifyReports(): Promise<void> {
    for (;;) {
      const first = this.#reports.entries().next().value
      if (first === undefined) return
      const [key, { chunk, disk }] = first
      this.#reportWorker.progressed()
      this.#reports.delete(key)
      const record = await this.#context.queries.chunk(chunk)
      const stored = record?.replicas.find((replica) => replica.disk === disk)
      if (stored?.state !== 'current') continue
      try {
        await this.examine(disk, [chunk])
      } catch (error) {
        this.#context.report('verify reported replicas', error)
      }
    }
  }

  #generation(disk: DiskNumber): number {
    return this.#sessions.ofDisk(disk)?.disks.find((known) => known.number === disk)?.generation ?? 0
  }

  #orders(disk: DiskNumber): Orders {
    const session = this.#sessions.ofDisk(disk)
    if (session === undefined) throw new StoreError('UNAVAILABLE', `the node of disk ${disk} is not attached`)
    return session.orders
  }
}

/** A chunk and the disks that keep their replicas. */
export interface Kept {
  readonly chunk: ChunkId
  readonly keepers: readonly DiskNumber[]
}

/** Verifies the replicas to be kept, on all disks in parallel. A disk that fails to answer yields no proof. */
export async function proveKept(
  context: LeaderContext,
  verifier: Pick<ReplicaVerifier, 'examine'>,
  kept: readonly Kept[],
): Promise<ReadonlyMap<DiskNumber, Proof>> {
  const wanted = new Map<DiskNumber, ChunkId[]>()
  for (const { chunk, keepers } of kept) {
    for (const disk of keepers) wanted.set(disk, [...(wanted.get(disk) ?? []), chunk])
  }
  const disks = [...wanted].sort(([a], [b]) => a - b)
  const proofs = new Map<DiskNumber, Proof>()
  await Promise.all(
    disks.map(async ([disk, chunks]) => {
      try {
        proofs.set(disk, await verifier.examine(disk, chunks))
        context.task('verify the remaining replicas').succeeded()
      } catch (error) {
        context.report('verify the remaining replicas', error)
      }
    }),
  )
  return proofs
}

/** The chunk's verified replicas, each with the disk generation under which it was read. */
export function provenOf(
  { chunk, keepers }: Kept,
  proofs: ReadonlyMap<DiskNumber, Proof>,
): { readonly disk: DiskNumber; readonly generation: number }[] {
  return keepers.flatMap((disk) => {
    const found = proofs.get(disk)
    return found?.intact.includes(chunk) === true ? [{ disk, generation: found.generation }] : []
  })
}

export function change(
  chunk: ChunkId,
  disk: DiskNumber,
  generation: number,
  kind: ReplicaChange['change'],
  finding: string,
): ReplicaChange {
  return { chunk, disk, generation, change: kind, finding }
}
