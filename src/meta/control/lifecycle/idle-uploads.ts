/**
 * Finds the multipart uploads that have got no part for a week, and that no lifecycle rule covers. It aborts them in the
 * buckets that were created from cluster version 6 on, and reports them in the others.
 */

import { emptyBytes } from '../../../base/bytes.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { activityOf, fingerprintOf, idleUploadsMax } from '../../../core/meta/uploads/idle.ts'
import { calendarDayMs, uploadExpiry } from '../../../core/object/expiry.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import { idleUploadDays, type LifecycleRule } from '../../../model/objects/bucket-config.ts'
import { shortList } from '../../../model/short-list.ts'
import type { ListedUpload } from '../../uploads/queries.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { startOf } from './dates.ts'

const firstScanMs = 30_000
const scansPerDay = 24
/** The pause after each step leaves the node to its clients. */
const pauseMs = 5
const namedMax = 3

interface Abandoned {
  readonly bucket: string
  /** 0: it has no lifecycle rules. */
  readonly rulesIndex: number
  count: number
  bytes: number
}

export class IdleUploads {
  readonly #context: LeaderContext
  readonly #dayMs: number
  readonly #worker: Worker
  readonly #next: Alarm
  /** As of the last scan, the most bytes first. */
  #abandoned: readonly Abandoned[] = []

  constructor(context: LeaderContext) {
    this.#context = context
    this.#dayMs = context.config.lifecycleDayMs ?? calendarDayMs
    this.#worker = new Worker(context, 'look for idle uploads', () => this.#scan())
    this.#next = new Alarm(context, () => this.#worker.kick())
  }

  /** At the start of a term, and after a change that may end a finding. */
  start(): void {
    if (this.#context.version < s3Version) return
    this.#next.setEarlier(this.#context.nowMs() + Math.min(firstScanMs, this.#dayMs / scansPerDay))
  }

  /** A clause that names them and the command that frees their space. Undefined if there are none. */
  describe(): string | undefined {
    const [first] = this.#abandoned
    if (first === undefined) return undefined
    const buckets = this.#abandoned.map(
      ({ bucket, count, bytes }) => `${count} in bucket ${bucket} (${showBytes(bytes)})`,
    )
    const command = `holdfast bucket lifecycle ${first.bucket} --abort-uploads ${idleUploadDays}`
    return `multipart uploads have got no part for ${idleUploadDays} days, ${shortList(buckets, ', ', namedMax)}: "${command}" frees their space`
  }

  notices(): HealthFinding[] {
    const summary = this.describe()
    return summary === undefined ? [] : [{ code: 'UPLOADS_ABANDONED', severity: 'notice', summary }]
  }

  async #scan(): Promise<void> {
    const context = this.#context
    const { queries } = context
    await context.marksPending
    const open = new Set((await queries.bucketsWithUploads(0, 2 * bucketsMax)).map(({ number }) => number))
    const found: Abandoned[] = []
    for (const { name, record } of open.size === 0 ? [] : await queries.buckets('', bucketsMax + 1))
      if (open.has(record.number)) found.push(await this.#scanBucket(name, record.number))
    this.#abandoned = found.filter(({ count }) => count > 0).sort((a, b) => b.bytes - a.bytes)
    this.#next.setEarlier(context.nowMs() + this.#dayMs / scansPerDay)
  }

  async #scanBucket(bucket: string, number: number): Promise<Abandoned> {
    const context = this.#context
    const document = await context.queries.lifecycleRules(bucket)
    const rules = (JSON.parse(document?.json ?? '[]') as readonly LifecycleRule[]).filter(({ enabled }) => enabled)
    const abandoned = { bucket, rulesIndex: document?.index ?? 0, count: 0, bytes: 0 }
    const headBytes = uploadKeys.uploadsOf(number).length
    for (let from: Uint8Array = emptyBytes; ; await context.sleep(pauseMs)) {
      const uploads = await context.queries.multipartUploads(number, emptyBytes, from, idleUploadsMax)
      const last = uploads.at(-1)
      if (last === undefined) return abandoned
      // The job that imports an upload ends it too.
      const own = uploads.filter(
        ({ key, record }) => record.importEpoch === undefined && uploadExpiry(rules, { key, ...record }) === undefined,
      )
      await this.#judge(abandoned, own)
      this.#worker.progressed()
      from = Uint8Array.of(...uploadKeys.upload(number, last.key, last.id).subarray(headBytes), 0)
    }
  }

  async #judge(abandoned: Abandoned, uploads: readonly ListedUpload[]): Promise<void> {
    const context = this.#context
    const { bucket, rulesIndex } = abandoned
    const sinceMs = context.confirmedMs() - idleUploadDays * this.#dayMs
    const isOld = (timeMs: number): boolean => startOf(context, timeMs) <= sinceMs
    const idle = uploads
      .filter(({ record }) => isOld(record.createdMs))
      .map(({ key, id, record }) => ({ key, id, ...activityOf(context.points.records, id, record.createdMs) }))
      .filter(({ timesMs }) => timesMs.every(isOld))
    if (context.points.bucketSettings(bucket).abortsIdleUploads !== true) {
      abandoned.count += idle.length
      for (const { storedBytes } of idle) abandoned.bytes += storedBytes
      return
    }
    if (idle.length === 0 || context.deletesHeld) return
    const named = idle.map((upload) => ({ key: upload.key, id: upload.id, fingerprint: fingerprintOf(upload) }))
    const reply = await context.propose({ kind: 'abortIdleUploads', bucket, rulesIndex, uploads: named })
    if (reply.ok) context.log.info('idle uploads aborted', { bucket, uploads: idle.length })
    else if (reply.code !== 'CONDITION_FAILED' && reply.code !== 'NOT_FOUND')
      throw new StoreError(reply.code, reply.message)
  }
}
