/** Implements `store.rewind`. It keeps no state: the point and the last key are all that a step needs. */

import { isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { rewindVersion } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { PageOptions } from '../api/object-types.ts'
import type { CallLimits, Store } from '../api/types.ts'
import { sleep, within } from '../call/scope.ts'
import { checkRecord } from '../call/shapes.ts'
import { checkBucket, checkText, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { ClusterVersion } from '../meta/cluster-version.ts'
import { pageRequest } from '../versions.ts'
import { lossIn, readHistories } from './history.ts'
import { rewindPage } from './page.ts'
import { checkVersioning, type Settings, warningsOf } from './settings.ts'
import { findSource, horizonWarning } from './source.ts'
import { hasTarget, inTarget } from './target.ts'
import { readTime } from './time.ts'
import type {
  PastEntry,
  Rewind,
  RewindAction,
  RewindListOptions,
  RewindOptions,
  RewindPoint,
  RewindStart,
  RewindStep,
  RewindStepOptions,
} from './types.ts'

const clockWaitMsMax = 4096
/** The page size of the search for one object below a common prefix. */
const probeLimit = 50
const leftBehind: readonly RewindAction[] = ['changed', 'unknown', 'failed']

interface Deps {
  readonly env: Env
  readonly meta: MetaCaller
  readonly version: ClusterVersion
}

function ifDenied<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (isStoreError(error) && error.code === 'PERMISSION_DENIED') return fallback
    throw error
  }
}

function checkPoint(point: RewindPoint): void {
  checkRecord(point as unknown, 'the point')
  checkBucket(point.bucket)
  checkWholeNumber(point.atMs ?? Number.NaN, 'atMs')
  checkWholeNumber(point.skipAfter ?? Number.NaN, 'skipAfter')
  checkWholeNumber(point.keptOf ?? 0, 'keptOf')
  checkWholeNumber(point.createdMs ?? 0, 'createdMs')
  if (point.into !== undefined) checkInto(point.into)
}

function checkInto(into: string): void {
  checkText(into, 'into')
  checkBucketName(into)
}

/** The usual advice is to create the bucket, which would take the name that a removed one needs. */
function explainMissing(bucket: string, lack: string | undefined): (error: unknown) => never {
  return (error) => {
    if (lack === undefined || !isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    throw new StoreError('NOT_FOUND', `bucket ${bucket} does not exist, and ${lack}`, { details: error.details })
  }
}

/** Undefined if `begin` has warned already. */
function lateWarning({ atMs, horizonMs: beforeMs = 0 }: RewindPoint, horizonMs: number): string | undefined {
  return beforeMs <= atMs && atMs < horizonMs ? horizonWarning(horizonMs) : undefined
}

export class Rewinder implements Rewind {
  readonly #deps: Deps
  readonly #store: () => Store
  #isSupported = false

  constructor(deps: Deps, store: () => Store) {
    this.#deps = deps
    this.#store = store
  }

  /** An older leader would ignore the condition of a change, and does not tell its time. */
  #within<T>(limits: CallLimits, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return within(this.#deps.env.clock, limits, 'rewind', async (signal) => {
      this.#isSupported ||= await this.#deps.version.reaches(rewindVersion, { signal })
      if (this.#isSupported) return work(signal)
      const advice = 'update all nodes, then run "holdfast upgrade"'
      throw new StoreError('INCOMPATIBLE_VERSION', `a past time needs cluster version ${rewindVersion}: ${advice}`)
    })
  }

  begin(bucket: string, options: RewindOptions): Promise<RewindStart> {
    const { meta } = this.#deps
    return this.#within(options, async (signal) => {
      const { at, timeZone, prefix = '', readOnly = false, into } = options
      checkBucket(bucket)
      if (timeZone !== undefined) checkText(timeZone, 'timeZone')
      if (into !== undefined) checkInto(into)
      const first = pageRequest(bucket, { prefix, limit: 1 })
      const { kept, lack, ...source } = await findSource(this.#deps, bucket, options, { signal })
      const request = { ...first, withKeptOf: kept?.number ?? 0, lossQuery: { atMs: source.time?.atMs ?? 0 } }
      const read = (): Promise<holdfast.v1.ListVersionsReply> => meta.call('listVersions', request, { signal })
      const page = await read().catch(explainMissing(bucket, lack))
      const { timeMs: startedMs, index: skipAfter, horizonMs } = page
      const { atMs, reading, doubt } = source.time ?? readTime(at, startedMs, { timeZone })
      // A date in the future does not tell when the bucket was created.
      const createdMs = kept && atMs < kept.createdMs && kept.createdMs <= startedMs ? kept.createdMs : undefined
      const isOutOfReach = (createdMs ?? atMs) < horizonMs
      const warnings = [...source.warnings, ...(isOutOfReach ? [horizonWarning(horizonMs, kept?.limitedBy)] : [])]
      const loss = lossIn(page, atMs)
      const undo = kept && { keptOf: kept.number, horizonMs, ...(createdMs && { createdMs }), ...(loss && { loss }) }
      const start = { bucket, prefix, atMs, startedMs, skipAfter, ...undo, reading, ...(doubt && { doubt }), warnings }
      if (kept?.removedMs) return this.#beginRemoved({ ...start, into: into ?? bucket }, readOnly, signal)
      if (into !== undefined) {
        const problem = `--into is for a removed bucket, but that time gives the present bucket ${bucket}`
        throw new StoreError(
          'INVALID_ARGUMENT',
          [problem, ...source.warnings, lack ?? 'choose a time at which the removed one existed'].join('; '),
        )
      }
      warnings.push(...(await this.#checkSettings(start, lack, readOnly, signal)))
      if (!readOnly) await this.#awaitLater(async () => (await read()).timeMs > startedMs, signal)
      return start
    })
  }

  async #beginRemoved(
    point: RewindStart & { readonly into: string },
    readOnly: boolean,
    signal: AbortSignal,
  ): Promise<RewindStart> {
    const { bucket, into, warnings } = point
    const removed = `the bucket ${bucket} of that time was removed`
    if (readOnly) return { ...point, warnings: [...warnings, removed] }
    await hasTarget({ meta: this.#deps.meta, store: this.#store(), point, signal }, into)
    const lost =
      'its settings do not return, such as owner, policy, ACLs, versioning, lock, default encryption and lifecycle'
    return {
      ...point,
      warnings: [...warnings, `${removed}, and its objects come back in a new bucket ${into}: ${lost}`],
    }
  }

  /** Returns the warnings. */
  async #checkSettings(
    start: RewindStart,
    lack: string | undefined,
    readOnly: boolean,
    signal: AbortSignal,
  ): Promise<string[]> {
    const settings = await this.#store()
      .buckets.get(start.bucket, { signal })
      .catch(ifDenied<Settings>({ config: {}, hidden: ['versioning', 'lifecycle'] }))
    const warnings = warningsOf(settings, start, readOnly)
    if (lack === undefined) return warnings
    checkVersioning(start.bucket, settings, readOnly, lack)
    return settings.hidden?.includes('versioning')
      ? [...warnings, `the bucket may have no versioning, and ${lack}`]
      : warnings
  }

  /** An undo tells the changes from what came before by their dates. */
  async #awaitLater(isLater: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    for (let waitMs = 1; waitMs <= clockWaitMsMax; waitMs *= 2) {
      await sleep(this.#deps.env.clock, waitMs, signal)
      if (await isLater()) return
    }
    const problem = 'cluster time does not advance, so a rewind could not be undone'
    throw new StoreError('CONDITION_FAILED', `${problem}: see "holdfast clock status"`)
  }

  step(point: RewindPoint, options: RewindStepOptions = {}): Promise<RewindStep> {
    const { meta } = this.#deps
    return this.#within(options, async (signal) => {
      checkPoint(point)
      const { after, limit, dryRun, deleteNewer } = options
      const wanted = { after, limit, checksChunks: dryRun === true, deleteNewer }
      const page = await readHistories(meta, point, wanted, { signal })
      const context = { meta, store: this.#store(), point, signal, dryRun, deleteNewer }
      const keys =
        point.into === undefined
          ? page.keys.filter(({ latest, past, unknown }) => (latest ?? past ?? unknown) !== undefined)
          : await inTarget(context, point.into, page.keys, after)
      const outcomes = await rewindPage(context, keys).catch((error: unknown) => {
        // Other keys of the step may have been changed.
        throw isStoreError(error) && !dryRun ? withOutcome(error, 'unknown') : error
      })
      const warning = lateWarning(point, page.horizonMs)
      const { next, loss } = page
      const isComplete = loss === undefined && !outcomes.some(({ action }) => leftBehind.includes(action))
      const same = keys.length - outcomes.length
      const leftOut = page.keys.filter(({ isLeftOut }) => isLeftOut).map(({ key }) => key)
      const notes = { ...(leftOut.length > 0 && { leftOut }), ...(warning && { warning }), ...(loss && { loss }) }
      return { outcomes, same, next, isComplete, ...notes }
    })
  }

  async *list(
    point: RewindPoint,
    options: RewindListOptions & PageOptions = {},
  ): AsyncGenerator<PastEntry, void, void> {
    checkPoint(point)
    let after: string | undefined
    let hasWarned = false
    const onWarning = (warning: string): void => {
      if (!hasWarned) options.onWarning?.(warning)
      hasWarned = true
    }
    do {
      const page = { ...options, after }
      const { keys, next, horizonMs, loss } = await this.#within(options, (signal) =>
        readHistories(this.#deps.meta, point, page, { signal }),
      )
      const warning = lateWarning(point, horizonMs)
      if (warning !== undefined) onWarning(warning)
      for (const { key, latest, past, unknown } of keys) {
        if (unknown !== undefined) yield { kind: 'unknown', key, note: unknown }
        else if (past !== undefined) {
          const { size, etag, version, versionId, modifiedMs, contentType, chunks } = past
          yield {
            kind: 'object',
            bucket: point.bucket,
            key,
            size,
            etag,
            version,
            versionId,
            modifiedMs,
            contentType,
            chunks,
          }
        } else if (latest?.isPrefix && (await this.#hadAny({ ...point, prefix: key }, { ...options, onWarning })))
          yield { kind: 'prefix', key }
      }
      after = next
      if (next === undefined && loss !== undefined) options.onLoss?.(loss)
    } while (after !== undefined)
  }

  #hadAny(point: RewindPoint, limits: RewindListOptions): Promise<boolean> {
    const below = this.list(point, { ...limits, delimiter: undefined, onLoss: undefined, limit: probeLimit })
    return below.next().then(({ done }) => done !== true, ifDenied(true))
  }
}
