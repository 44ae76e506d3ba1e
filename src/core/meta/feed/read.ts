/**
 * Reads a change feed. `state` is a transaction or the applied state.
 *
 * Invariant: a cursor gives the change that follows it, or an error. It never skips one.
 */

import { toHex } from '../../../base/bytes.ts'
import { nativeS3Etag, nullVersionId } from '../../../model/objects/attributes.ts'
import type { Change } from '../../../model/replication/changes.ts'
import { type RecordReader, versionIdAt } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { bucketKeys, bucketSettingsRecord } from '../schema/bucket-settings.ts'
import { keys } from '../schema/keys.ts'
import { bucketRecord, clusterRecord } from '../schema/records.ts'
import { clusterTag, type Cursor, formatCursor, parseCursor } from './cursor.ts'
import { type ChangeRecord, changeRecord, type FeedHead, feedHead, feedKeys, totalsModulus } from './schema.ts'

/** A page ends at the first boundary between entries after one of these. An entry has at most 1,000 changes. */
const scannedMax = 2048
const keyUnitsMax = 256 * 1024

/** What follows a cursor, whatever its prefix. */
export interface FeedBacklog {
  readonly changes: number
  /** Of the puts among them. */
  readonly bytes: number
  /** The time of the first of them. Undefined if there is none. */
  readonly firstMs: number | undefined
}

export interface FeedQuery {
  readonly bucket: string
  readonly prefix: string
  /** A cursor, `start`, or empty for the end. */
  readonly after: string
  /** 0 only checks the cursor. */
  readonly limit: number
}

export interface FeedPage {
  readonly changes: readonly Change[]
  readonly cursor: string
  readonly backlog: FeedBacklog
}

interface Feed {
  readonly head: FeedHead
  readonly end: Cursor
}

function openFeed(state: RecordReader, bucket: string): Feed {
  const record = state.get(keys.bucket(bucket), bucketRecord)
  const cluster = state.get(keys.cluster(), clusterRecord)
  if (record === undefined || cluster === undefined) {
    refuse('NOT_FOUND', `bucket ${bucket} does not exist: make it first`, 'no-bucket')
  }
  if (state.get(bucketKeys.settings(bucket), bucketSettingsRecord)?.feed === undefined) {
    const advice = `switch it on with "holdfast bucket feed ${bucket} on"`
    refuse('CONDITION_FAILED', `bucket ${bucket} has no change feed: ${advice}`, 'no-feed')
  }
  const { number } = record
  // A recovery may have dropped the head. The next change then starts a new life.
  const head = state.get(feedKeys.head(number), feedHead) ?? { bucket, life: 0, stored: 0, first: 0, end: 0, bytes: 0 }
  const { clusterId, incarnation } = cluster
  const end = { cluster: clusterTag(clusterId), incarnation, bucket: number, life: head.life, position: head.end }
  return { head, end }
}

function refuseCursor({ head }: Feed, reason: 'cursor-foreign' | 'cursor-trimmed', why: string): never {
  refuse('CHANGED', `read the changes of bucket ${head.bucket}: ${why}: take a new cursor and list the bucket`, reason)
}

function positionAfter(feed: Feed, after: string): number {
  const { head, end } = feed
  if (after === '') return head.end
  if (after === 'start') return head.first
  const { cluster, incarnation, bucket, life, position } = parseCursor(after)
  const foreign = (why: string): never => refuseCursor(feed, 'cursor-foreign', `the cursor ${why}`)
  if (cluster !== end.cluster) foreign('belongs to another cluster')
  if (incarnation !== end.incarnation) foreign('is from before the metadata was restored or recovered')
  if (bucket !== end.bucket) foreign('belongs to another bucket')
  if (life < end.life) refuseCursor(feed, 'cursor-trimmed', 'the feed was off after the cursor')
  if (life > end.life || position > end.position) foreign('is beyond the end of the feed')
  if (position < head.first) refuseCursor(feed, 'cursor-trimmed', 'changes after the cursor were trimmed')
  return position
}

/** Undefined at the end. */
function changeAt(state: RecordReader, feed: Feed, position: number): ChangeRecord | undefined {
  if (position === feed.head.end) return undefined
  const record = state.get(feedKeys.change(feed.end.bucket, position), changeRecord)
  return record ?? refuseCursor(feed, 'cursor-trimmed', 'a change after the cursor was lost in a recovery')
}

function backlogOf({ head }: Feed, position: number, next: ChangeRecord | undefined): FeedBacklog {
  const bytes = next === undefined ? 0 : (head.bytes - next.bytesBefore + totalsModulus) % totalsModulus
  return { changes: head.end - position, bytes, firstMs: next?.timeMs }
}

/** Reads one change record, however long the backlog is. Throws like `readFeed`. */
export function feedBacklog(state: RecordReader, bucket: string, after: string): FeedBacklog {
  const feed = openFeed(state, bucket)
  const position = positionAfter(feed, after)
  return backlogOf(feed, position, changeAt(state, feed, position))
}

/** The Raft index of the change that follows the cursor, or infinity at the end. Throws like `readFeed`. */
export function indexAfter(state: RecordReader, bucket: string, after: string): number {
  const feed = openFeed(state, bucket)
  return changeAt(state, feed, positionAfter(feed, after))?.index ?? Number.POSITIVE_INFINITY
}

/** The cursor after the latest change. Throws NOT_FOUND, or CONDITION_FAILED without a feed. */
export function feedEnd(state: RecordReader, bucket: string): string {
  return formatCursor(openFeed(state, bucket).end)
}

/** Throws like `feedEnd`. For a cursor that cannot continue, it throws CHANGED or INVALID_ARGUMENT. */
export function readFeed(state: RecordReader, { bucket, prefix, after, limit }: FeedQuery): FeedPage {
  const feed = openFeed(state, bucket)
  const start = positionAfter(feed, after)
  const cursorAt = (position: number): string => formatCursor({ ...feed.end, position })
  const changes: Change[] = []
  let position = start
  let keyUnits = 0
  let index = 0
  let next = changeAt(state, feed, position)
  while (next !== undefined) {
    const isFull = changes.length >= limit || position - start >= scannedMax || keyUnits >= keyUnitsMax
    if (isFull && next.index !== index) break
    position++
    index = next.index
    if (next.key.startsWith(prefix)) {
      changes.push(changeOf(bucket, next, cursorAt(position)))
      keyUnits += next.key.length
    }
    next = changeAt(state, feed, position)
  }
  return { changes, cursor: cursorAt(position), backlog: backlogOf(feed, position, next) }
}

function changeOf(bucket: string, record: ChangeRecord, cursor: string): Change {
  const { key, kind, cause, id, index, sequence, previous, size, timeMs } = record
  const versionId =
    id === 'none' ? undefined : id === 'null' ? nullVersionId : (record.foreignId ?? versionIdAt(sequence))
  const s3Etag = record.etag.length === 0 ? record.s3Etag : nativeS3Etag(toHex(record.etag), size)
  const change = {
    bucket,
    key,
    kind,
    cause,
    versionId,
    version: index,
    sequence,
    previous,
    size,
    s3Etag,
    timeMs,
    cursor,
    ...(record.sourceIp !== undefined && { sourceIp: record.sourceIp }),
    ...(record.detail !== undefined && { detail: record.detail }),
  }
  return record.stamps === undefined ? change : { ...change, stamps: record.stamps }
}
