/** Reports live, reclaimable and free bytes, and tells the operator of a full cluster what holds the space. */

import { emptyBytes } from '../../../base/bytes.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { type FindingText, type HealthFinding, withOtherAdvice } from '../../../model/health-codes.ts'
import { limits } from '../../../model/limits.ts'
import { shortList } from '../../../model/short-list.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Claims } from '../claims/claims.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView } from '../nodes/views.ts'
import { fullAdvice, PlacementRefusal, putCodes, type PutFinding } from '../placement/write-capacity.ts'
import { restoreObstacle } from '../refill/fit.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import type { SpaceWarnings } from '../space/space-warnings.ts'
import { usableSpace } from '../space/usable-space.ts'
import type { GarbageUsage } from '../space/usage.ts'

type Placed = holdfast.v1.PlaceReply.$Properties
type Figures = Record<'live' | 'pending' | 'grace' | 'undo' | 'backup' | 'download' | 'held', number>

/** A scrape cannot wait for a survey, so surveys repeat for a while after each scrape. */
const surveyMs = 3000
const scrapedForMs = 120_000
const versionedBucketsMax = 64

export class SpaceReport {
  readonly warnings: SpaceWarnings
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #usage: GarbageUsage
  readonly #claims: Claims
  readonly #survey: Alarm
  #scrapedMs = 0

  constructor(
    context: LeaderContext,
    topology: Topology,
    usage: GarbageUsage,
    claims: Claims,
    warnings: SpaceWarnings,
  ) {
    this.warnings = warnings
    this.#context = context
    this.#topology = topology
    this.#usage = usage
    this.#claims = claims
    this.#survey = new Alarm(context, () => {
      usage.refresh()
      if (context.nowMs() - this.#scrapedMs < scrapedForMs) this.#survey.set(context.nowMs() + surveyMs)
    })
  }

  /** `idleUploads` describes those that take space. */
  async status(idleUploads?: string): Promise<{ space?: holdfast.v1.SpaceUsage.$Properties; codes: HealthFinding[] }> {
    await this.#usage.read()
    const refusals = this.putCodes()
    const isFull = refusals.some(({ lacksSpace }) => lacksSpace)
    const warnings = this.warnings.status(fullAdvice, isFull)
    const codes: HealthFinding[] = [...refusals, ...warnings.codes]
    for (const [at, finding] of codes.entries()) {
      if (finding.code !== 'SPACE_LOW' && !(finding.code === 'PUTS_REFUSED' && isFull)) continue
      const advice = this.#heldAdvice() ?? (await this.#liveAdvice())
      const next = idleUploads === undefined ? advice : `${advice}; ${idleUploads}`
      codes[at] = { ...finding, ...withOtherAdvice(finding, next) }
    }
    const { filesystems, freeForNewBytes: freeBytes } = this.#topology.space()
    if (filesystems === 0) return { codes }
    const { live, pending, grace, undo, backup, download, held } = this.#figures()
    const kept = { graceBytes: grace, undoBytes: undo, backupBytes: backup, downloadBytes: download, heldBytes: held }
    const usable = await usableSpace(this.#context, this.#topology, this.#usage)
    return {
      codes,
      space: {
        liveBytes: live,
        freeBytes,
        pendingBytes: pending,
        ...kept,
        ...warnings.daysLeft,
        ...(usable && { usable }),
      },
    }
  }

  /** Why a restore from the archive cannot finish. Undefined if it can. */
  restoreObstacle(skippedBytes: (bucket: number) => number): Promise<FindingText | undefined> {
    return restoreObstacle(this.#context, this.#topology, this.#usage, skippedBytes)
  }

  /** A full disk refuses no put if a claim would yield to that put. */
  putCodes(): PutFinding[] {
    const yields = ({ number, freeForNewBytes }: DiskView): boolean => {
      const { due, grace, undo, backup, download } = this.#usage.onDisk(number)
      const bytes = due + grace + undo + backup + download
      return bytes > 0 && bytes + freeForNewBytes >= limits.chunkBytesMax
    }
    return putCodes(this.#topology, this.#context.config.placement, yields, this.#context.points.machines().length > 0)
  }

  /** Tells a writer that meets full disks if deleted data holds the space. */
  async advise(placing: Promise<Placed>): Promise<Placed> {
    const reply = await placing.catch(async (error: unknown) => {
      if (!(error instanceof PlacementRefusal) || error.code !== 'NO_SPACE') throw error
      await this.#usage.read()
      const { code, text, details } = error
      const advice = details.retryAfterMs === undefined ? this.#heldAdvice() : 'try again shortly'
      throw new PlacementRefusal(code, withOtherAdvice(text, advice ?? fullAdvice), details)
    })
    if (reply.isShortOfSpace !== true) return reply
    this.#usage.refresh()
    return { ...reply, spaceAdvice: this.#heldAdvice() ?? '' }
  }

  samples(): Sample[] {
    this.#scrapedMs = this.#context.nowMs()
    this.#survey.setEarlier(this.#scrapedMs)
    const { live, ...reclaimable } = this.#figures()
    return [
      { name: 'holdfast_puts_refused', value: this.putCodes().length },
      { name: 'holdfast_live_bytes', value: live },
      ...Object.entries(reclaimable).map(([claim, value]) => ({
        name: 'holdfast_reclaimable_bytes' as const,
        value,
        labels: { claim },
      })),
      { name: 'holdfast_download_claims', value: this.#claims.downloads.count },
      ...this.warnings.samples(),
      ...this.#claims.backups.samples(),
      ...this.#claims.backupAges.samples(),
      ...this.#claims.journals.samples(),
      ...this.#claims.rescue.samples(),
    ]
  }

  #figures(): Figures {
    const sums = { live: 0, pending: 0, grace: 0, undo: 0, backup: 0, download: 0, held: 0 }
    for (const disk of this.#topology.disks.values()) {
      if (!disk.heard || !disk.record.live) continue
      const { due, grace, undo, backup, download, fixed } = this.#usage.onDisk(disk.number)
      sums.live += Math.max(0, disk.liveBytes - due - grace - undo - backup - download - fixed)
      sums.pending += due + disk.compactableBytes
      sums.grace += grace
      sums.undo += undo
      sums.backup += backup
      sums.download += download
      sums.held += fixed
    }
    return sums
  }

  /** Undefined unless deleted data that never yields takes the space. */
  #heldAdvice(): string | undefined {
    const { deletesHeld, config } = this.#context
    if (deletesHeld) return 'deletes are held, so no space is reclaimed: see "holdfast deletes status", or add disks'
    const { held, live } = this.#figures()
    if (held <= Math.min(limits.chunkBytesMax, live / 100)) return undefined
    return `--gc-grace keeps deleted data for ${Math.ceil(config.gcGraceMs / 1000)} s: wait, unset it on the meta nodes (HOLDFAST_GC_GRACE for holdfast server), or add disks`
  }

  /** Removing an object of a versioned bucket frees nothing. */
  async #liveAdvice(): Promise<string> {
    const { queries, points } = this.#context
    const versioned = (await queries.buckets('', bucketsMax))
      .filter(({ name, record }) => record.bytes > 0 && points.bucketSettings(name).versioning !== undefined)
      .sort((a, b) => b.record.bytes - a.record.bytes)
    const names: string[] = []
    for (const { name, record } of versioned.slice(0, versionedBucketsMax)) {
      if ((await queries.history(record.number, emptyBytes, emptyBytes, 1)).length > 0) names.push(name)
    }
    if (names.length === 0) return fullAdvice
    return `old versions take space in bucket ${shortList(names)}: remove or expire versions, or add disks`
  }
}
