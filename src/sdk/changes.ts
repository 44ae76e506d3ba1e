/** Reads the change feed of a bucket. It needs cluster version 3. */

import { asStoreError, StoreError } from '../model/errors.ts'
import { type ChangeCause, type ChangeKind, feedLimits, updateDetails } from '../model/replication/changes.ts'
import type { holdfast } from '../wire/messages.ts'
import type { Change, ChangeFeed, ChangePage, ChangesOptions } from './api/replication/change-types.ts'
import { abortReason, sleep } from './call/scope.ts'
import type { Call } from './call/trace.ts'
import { checkBucket, checkFilledText, checkText } from './call/validate.ts'
import { isRetryable, metaTimesDefault } from './meta/session.ts'
import type { ObjectDeps } from './objects.ts'
import { withStamps } from './replica/entries.ts'

type Request = Required<Pick<holdfast.v1.ReadChangesRequest, 'bucket' | 'prefix' | 'after' | 'limit' | 'waitMs'>>

/** The pause before a failed wait is repeated, unless the node names one. */
const againMs = 20

export function createChangeFeed(deps: ObjectDeps): ChangeFeed {
  const { env, version } = deps.upload
  const changes = (bucket: string, options: ChangesOptions = {}): Promise<ChangePage> =>
    deps.traces.within(env.clock, options, 'read changes', { bucket }, async (call) => {
      const request = requestOf(bucket, options)
      await version.requireS3(call.trace.doing, call)
      return pageOf(bucket, await poll(deps, request, call))
    })
  return {
    changes,
    async *watch(bucket, { prefix, after, signal } = {}) {
      const limits = signal === undefined ? {} : { signal }
      // The first call does not wait, so that a cursor holds the place before anything can fail.
      for (let cursor = after, waitMs = 0; ; waitMs = feedLimits.waitMaxMs) {
        const page = await changes(bucket, { ...limits, prefix, after: cursor, waitMs })
        for (const change of page.changes) {
          if (signal?.aborted === true) throw abortReason(signal, `watch ${bucket}`)
          yield change
        }
        cursor = page.cursor
      }
    },
  }
}

function requestOf(bucket: string, options: ChangesOptions): Request {
  const { prefix = '', after, limit = feedLimits.pageMax, waitMs = 0 } = options
  checkBucket(bucket)
  checkText(prefix, 'prefix')
  // An empty cursor, as from an unset variable, would skip to the end.
  checkFilledText(after, 'the cursor')
  checkRange('limit', limit, 1, feedLimits.pageMax)
  checkRange('waitMs', waitMs, 0, feedLimits.waitMaxMs)
  return { bucket, prefix, after: after ?? '', limit, waitMs }
}

function checkRange(name: string, value: number, min: number, max: number): void {
  if (Number.isInteger(value) && value >= min && value <= max) return
  throw new StoreError('INVALID_ARGUMENT', `${name} is out of range: use a whole number from ${min} to ${max}`)
}

/**
 * A wait would use up the time in which a call is retried. So a failed wait is followed by a call that does not wait,
 * which has all that time to find the leader.
 */
async function poll({ upload }: ObjectDeps, request: Request, call: Call): Promise<holdfast.v1.ReadChangesReply> {
  const { env, meta } = upload
  const untilMs = env.clock.monotonicMs() + request.waitMs
  const leftMs = (): number => Math.max(0, Math.floor(untilMs - env.clock.monotonicMs()))
  let { after } = request
  // Without a cursor, a second attempt would start at a later end.
  let mayWait = request.waitMs > 0 && after !== ''
  for (; ; mayWait = true) {
    if (mayWait) {
      const waitMs = Math.min(leftMs() + 1, request.waitMs)
      const once = { ...call, attemptMs: waitMs + metaTimesDefault.attemptMs, final: () => true }
      try {
        return await meta.call('readChanges', { ...request, after, waitMs }, once)
      } catch (cause) {
        const error = asStoreError(cause, call.trace.doing)
        if (call.signal.aborted || !isRetryable(error.code)) throw error
        await sleep(env.clock, Math.min(error.details.retryAfterMs ?? againMs, leftMs()), call.signal)
      }
    }
    const page = await meta.call('readChanges', { ...request, after, waitMs: 0 }, call)
    if (page.changes.length > 0 || page.remainingChanges > 0 || leftMs() === 0) return page
    after = page.cursor
  }
}

function pageOf(bucket: string, reply: holdfast.v1.ReadChangesReply): ChangePage {
  const { cursor, completeToMs, remainingChanges, remainingBytes } = reply
  const changes = reply.changes.map((entry) => changeOf(bucket, entry))
  return { changes, cursor, completeToMs, remaining: { changes: remainingChanges, bytes: remainingBytes } }
}

function changeOf(bucket: string, entry: holdfast.v1.ChangeEntry): Change {
  const { key, version, sequence, previous, size, s3Etag, timeMs, cursor } = entry
  const [kind, cause] = [entry.kind as ChangeKind, entry.cause as ChangeCause]
  const versionId = entry.versionId || undefined
  const detail = updateDetails.find((one) => one === entry.detail)
  const extra = {
    ...withStamps(entry.stamps),
    ...(entry.sourceIp && { sourceIp: entry.sourceIp }),
    ...(detail && { detail }),
  }
  return { bucket, key, kind, cause, versionId, version, sequence, previous, size, s3Etag, timeMs, cursor, ...extra }
}
