/** Implements `store.rewind`. It keeps no state: the point and the last key are all that a step needs. */

import { isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { rewindVersion } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import type { PageOptions } from '../api/object-types.ts'
import type { CallLimits, Store } from '../api/types.ts'
import { sleep, within } from '../call/scope.ts'
import { checkRecord } from '../call/shapes.ts'
import { checkBucket, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { ClusterVersion } from '../meta/cluster-version.ts'
import { pageRequest } from '../versions.ts'
import { readHistories } from './history.ts'
import { rewindKey } from './key.ts'
import { checkVersioning, type Settings, warningsOf } from './settings.ts'
import { resolveTime } from './time.ts'
import type {
  PastEntry,
  Rewind,
  RewindOptions,
  RewindOutcome,
  RewindPoint,
  RewindStart,
  RewindStep,
  RewindStepOptions,
} from './types.ts'

const keysAtOnce = 32
const clockWaitMsMax = 4096
/** The page size of the search for one object below a common prefix. */
const probeLimit = 50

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
    const { env, meta } = this.#deps
    return this.#within(options, async (signal) => {
      const { at, prefix = '', readOnly = false } = options
      checkBucket(bucket)
      const request = pageRequest(bucket, { prefix, limit: 1 })
      const { timeMs: startedMs, index: skipAfter } = await meta.call('listVersions', request, { signal })
      const start = { bucket, prefix, atMs: resolveTime(at, startedMs), startedMs, skipAfter }
      const settings = await this.#store()
        .buckets.get(bucket, { signal })
        .catch(ifDenied<Settings>({ config: {}, hidden: ['versioning', 'lifecycle'] }))
      checkVersioning(bucket, settings, readOnly)
      const started = { ...start, warnings: warningsOf(settings, start, readOnly) }
      if (readOnly) return started
      // An undo tells the changes from what came before by their dates.
      for (let waitMs = 1; waitMs <= clockWaitMsMax; waitMs *= 2) {
        await sleep(env.clock, waitMs, signal)
        if ((await meta.call('listVersions', request, { signal })).timeMs > startedMs) return started
      }
      const problem = 'cluster time does not advance, so a rewind could not be undone'
      throw new StoreError('CONDITION_FAILED', `${problem}: see "holdfast clock status"`)
    })
  }

  step(point: RewindPoint, options: RewindStepOptions = {}): Promise<RewindStep> {
    const { meta } = this.#deps
    return this.#within(options, async (signal) => {
      checkPoint(point)
      const { after, limit, dryRun, deleteNewer } = options
      const { keys, next } = await readHistories(meta, point, { after, limit }, { signal })
      const context = { meta, store: this.#store(), point, signal, dryRun, deleteNewer }
      const results: (RewindOutcome | undefined)[] = []
      const errors: unknown[] = []
      const queue = keys.entries()
      const work = async (): Promise<void> => {
        for (const [at, history] of queue) if (errors.length === 0) results[at] = await rewindKey(context, history)
      }
      await Promise.all(Array.from({ length: keysAtOnce }, () => work().catch((error: unknown) => errors.push(error))))
      // Other keys of the step may have been changed.
      if (errors.length > 0) throw isStoreError(errors[0]) && !dryRun ? withOutcome(errors[0], 'unknown') : errors[0]
      const outcomes = results.filter((outcome) => outcome !== undefined)
      return { outcomes, same: keys.length - outcomes.length, next }
    })
  }

  async *list(point: RewindPoint, options: PageOptions = {}): AsyncGenerator<PastEntry, void, void> {
    checkPoint(point)
    let after: string | undefined
    do {
      const page = { ...options, after }
      const { keys, next } = await this.#within(options, (signal) =>
        readHistories(this.#deps.meta, point, page, { signal }),
      )
      for (const { latest, past, unknown } of keys) {
        const { key } = latest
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
        } else if (latest.isPrefix && (await this.#hadAny({ ...point, prefix: key }, options)))
          yield { kind: 'prefix', key }
      }
      after = next
    } while (after !== undefined)
  }

  #hadAny(point: RewindPoint, limits: CallLimits): Promise<boolean> {
    const below = this.list(point, { ...limits, delimiter: undefined, limit: probeLimit })
    return below.next().then(({ done }) => done !== true, ifDenied(true))
  }
}
