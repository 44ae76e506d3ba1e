/**
 * Makes every disk remove erased data from its files, and reports those that are late (docs/design/undo.md#wiping).
 * The requests are replicated. A disk stays listed until a round that began after the latest request has ended.
 */

import { erasedMs, noWipes, wipesKey, type WipesRecord, wipesRecord } from '../../../core/meta/undo/wipe-schema.ts'
import { fullGraceMs } from '../../../core/space/claims.ts'
import { diskName } from '../../../model/disks/name.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { wipeVersion } from '../../../model/objects/undo.ts'
import { shortList } from '../../../model/short-list.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Claims } from '../claims/claims.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView } from '../nodes/views.ts'
import { Alarm, type LeaderContext, type Proposal, Worker } from '../runtime/leader-context.ts'
import { reportTimeMs } from '../undo/reach.ts'
import { canWipe, hourMs, wipeDurationMs } from './deadline.ts'
import { Round, type RoundParts } from './round.ts'

const pollMs = 2000
const earlierPollMs = 60_000
/** Between the starts of a disk's rounds, so that many erases share one. */
const restMs = 10 * 60_000

export interface WipeParts extends Pick<RoundParts, 'reconcile'> {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly claims: Claims
}

interface DiskWork {
  round: Round | undefined
  /** Monotonic. */
  nextMs: number
  /** Why the last order failed. */
  failure: string
}

export class Wipes {
  readonly #context: LeaderContext
  readonly #parts: WipeParts & RoundParts
  readonly #worker: Worker
  readonly #alarm: Alarm
  readonly #disks = new Map<DiskNumber, DiskWork>()
  #earlierCheckMs = 0
  #isErasedInTrash = false

  constructor(
    context: LeaderContext,
    { topology, sessions, claims, reconcile }: WipeParts,
    deletes: RoundParts['deletes'],
  ) {
    this.#context = context
    this.#parts = { topology, sessions, claims, reconcile, deletes }
    this.#worker = new Worker(context, 'have the disks wipe erased data', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  start(): void {
    this.#worker.kick()
  }

  get #record(): WipesRecord {
    return this.#context.points.records.get(wipesKey, wipesRecord) ?? noWipes
  }

  /** Call it after the erase is committed. Undefined if the cluster version has no wipes. */
  async request(dryRun: boolean): Promise<holdfast.v1.EraseWipe.$Properties | undefined> {
    const context = this.#context
    if (context.version < wipeVersion) return undefined
    const { topology, claims } = this.#parts
    const nowMs = reportTimeMs(context)
    const durationMs = wipeDurationMs(topology)
    const dueMs = nowMs + durationMs
    const releasedMs = Math.max(nowMs + fullGraceMs(context.config), claims.backups.endMs)
    const hasEarlier = await this.#hasDeleted(erasedMs + 1, nowMs)
    const earlierDueMs = hasEarlier ? Math.ceil((releasedMs + durationMs) / hourMs) * hourMs : 0
    if (!dryRun) {
      const earlier = hasEarlier ? [{ untilMs: nowMs, dueMs: earlierDueMs }] : []
      await this.#propose({ kind: 'requestWipe', disks: [...topology.disks.keys()], dueMs, earlier, releasedMs: 0 })
      this.#alarm.setEarlier(context.nowMs() + pollMs)
    }
    const waiting = [...topology.disks.values()].filter((disk) => !disk.record.removed && !canWipe(topology, disk))
    return { dueMs, earlierDueMs, unavailableDisks: waiting.map(({ number }) => number) }
  }

  /** True if data that was deleted in this period is not marked for deletion yet. Data passes through both in this order. */
  async #hasDeleted(fromMs: number, untilMs: number): Promise<boolean> {
    const { queries } = this.#context
    if ((await queries.trash(untilMs, 1, fromMs)).length > 0) return true
    return (await queries.garbage(untilMs, 1, fromMs)).length > 0
  }

  async #propose(proposal: Proposal): Promise<void> {
    const reply = await this.#context.propose(proposal)
    if (!reply.ok) throw new StoreError(reply.code, `record the wipe of erased data: ${reply.message}`)
  }

  async #pass(): Promise<void> {
    const context = this.#context
    await context.marksPending
    await this.#releaseEarlier()
    const { request, disks, earlier } = this.#record
    if (disks.length + earlier.length === 0) return
    this.#isErasedInTrash = await this.#hasDeleted(0, erasedMs)
    await Promise.all(disks.map((one) => this.#advance(one, request)))
    this.#alarm.setEarlier(context.nowMs() + (disks.length > 0 ? pollMs : earlierPollMs))
  }

  async #releaseEarlier(): Promise<void> {
    const [first] = this.#record.earlier
    if (first === undefined || this.#context.nowMs() < this.#earlierCheckMs) return
    this.#earlierCheckMs = this.#context.nowMs() + earlierPollMs
    if (await this.#hasDeleted(erasedMs + 1, first.untilMs)) return
    const disks = [...this.#parts.topology.disks.keys()]
    await this.#propose({ kind: 'requestWipe', disks, dueMs: first.dueMs, earlier: [], releasedMs: first.untilMs })
  }

  async #advance({ disk, dueMs }: WipesRecord['disks'][number], request: number): Promise<void> {
    const context = this.#context
    const { topology, sessions } = this.#parts
    const view = topology.disks.get(disk)
    if (view === undefined) {
      this.#disks.delete(disk)
      return this.#propose({ kind: 'noteWiped', disk, request, dueMs: 0 })
    }
    const work = this.#disks.get(disk) ?? { round: undefined, nextMs: 0, failure: '' }
    this.#disks.set(disk, work)
    const session = view.record.reconciled && canWipe(topology, view) ? sessions.ofDisk(disk) : undefined
    if (work.round !== undefined && work.round.session !== session)
      Object.assign(work, { round: undefined, nextMs: 0, failure: '' })
    const { round } = work
    if (round === undefined) {
      const isResting = context.nowMs() < work.nextMs && reportTimeMs(context) + restMs < dueMs
      if (session === undefined || context.deletesHeld || this.#isErasedInTrash || isResting) return
      work.round = new Round(context, this.#parts, session, disk, request)
      work.nextMs = context.nowMs() + restMs
      return
    }
    try {
      if (!(await round.advance())) return
    } catch (error) {
      // The node reports it as a failing task, and tries again.
      if (!isStoreError(error) || error.code === 'NOT_LEADER') throw error
      work.failure = error.message
      return
    }
    const nextDueMs = round.startedMs + wipeDurationMs(topology)
    await this.#propose({ kind: 'noteWiped', disk, request: round.request, dueMs: nextDueMs })
    Object.assign(work, { round: undefined, failure: '' })
  }

  findings(): { codes: HealthFinding[]; notices: HealthFinding[] } {
    const { disks, earlier } = this.#record
    const nowMs = reportTimeMs(this.#context)
    const pending = disks.flatMap(({ disk, dueMs }) => {
      const view = this.#parts.topology.disks.get(disk)
      return view === undefined || view.record.removed ? [] : [{ view, dueMs }]
    })
    const dueMs = Math.min(...[...pending, ...earlier].map((one) => one.dueMs))
    if (pending.length + earlier.length === 0) return { codes: [], notices: [] }
    if (dueMs >= nowMs) {
      const count = pending.length === 1 ? '1 disk' : `${pending.length} disks`
      const what = pending.length > 0 ? `erased data on ${count}` : 'data that was deleted before an erase'
      const summary = `${what} is due to be wiped within ${showAge(dueMs - nowMs)}`
      return { codes: [], notices: [{ code: 'ERASE_PENDING', severity: 'notice', summary }] }
    }
    const late = pending.filter((one) => one.dueMs < nowMs).map(({ view }) => view)
    const [first] = late
    const where = first === undefined ? 'the disks' : shortList(late.map(diskName), ', ', 3)
    const cause = `erased data may still be on ${where}, ${showAge(nowMs - dueMs)} after its deadline`
    return {
      codes: [{ code: 'ERASE_LATE', severity: 'warning', ...withAdvice(cause, this.#adviceFor(first)) }],
      notices: [],
    }
  }

  #adviceFor(disk: DiskView | undefined): string {
    if (this.#context.deletesHeld) return 'deletes are held, see "holdfast deletes status"'
    if (disk === undefined) return 'wait until no backup or download needs the data that was deleted before the erase'
    if (!canWipe(this.#parts.topology, disk)) return 'bring the disk back, or replace it and destroy its drive'
    const { round, failure = '' } = this.#disks.get(disk.number) ?? {}
    if (failure !== '') return `resolve the failure of its wipe (${failure})`
    if (round === undefined && this.#isErasedInTrash)
      return 'wait until the erased chunks are deleted, and end any download of them'
    return round?.isWiping === true
      ? 'wait for the wipe, which is running'
      : 'wait until the disk has deleted the chunks'
  }
}
