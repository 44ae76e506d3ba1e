/** Builds the state of a new cluster from the records of a point. The caller adds the new cluster id and the id gap. */

import { emptyBytes, getU32 } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { getDefaults } from '../../core/meta/defaults/read.ts'
import { defaultsKey, defaultsRecord, limitedKey } from '../../core/meta/defaults/schema.ts'
import { executeJobCommand } from '../../core/meta/jobs/execute.ts'
import { readJobTable } from '../../core/meta/jobs/read.ts'
import { jobKeys, jobLeaseRecord, type JobSettings, jobSettingsRecord } from '../../core/meta/jobs/schema.ts'
import { suspended } from '../../core/meta/jobs/suspension.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../core/meta/refill/schema.ts'
import { targetOf } from '../../core/meta/replicas/chunks.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { pairingKey, pairingRecord } from '../../core/meta/schema/pairing-records.ts'
import {
  bucketRecord,
  objectRecord,
  rawChunkRecord,
  repairRecord,
  userMetadataOf,
} from '../../core/meta/schema/records.ts'
import { confirmedMs } from '../../core/meta/time/hold.ts'
import { noHold, timeKey, timeRecord } from '../../core/meta/time/schema.ts'
import { readApplied, StateView, Transaction } from '../../core/meta/view.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { parsedObject } from '../../model/archive/spec.ts'
import type { ImageHead } from '../../model/archive/points.ts'
import { limitedCopies } from '../../model/disks/replica-limit.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import { volumesBucket } from '../../model/names.ts'
import { isArchiveKind } from '../../model/replication/jobs.ts'
import type { Kv, KvEntry, KvOperation } from '../../ports/kv.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { recordField } from '../../model/volumes.ts'
import type { Table } from '../types.ts'
import { letterOf, treatmentOf } from './prefixes.ts'
import { bucketIn, changed, volumeText } from './records.ts'
import { clusterUndoRecord, noClusterUndo, undoKeys } from '../../core/meta/undo/schema.ts'
import { undoVersion } from '../../model/objects/undo.ts'

interface LoadOptions {
  /** The replica limit. It grows as disks are added. */
  readonly replicas: number
  /** Leaves out all that would make the cluster contact another host. */
  readonly isRehearsal?: boolean | undefined
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((records: number) => void) | undefined
}

/** Jobs and their notes, the address, alert targets, and roles, whose issuers the leader asks for keys. */
const reachesOutside = /^(J|z|1[els]|5[rt])/

/** Durably fills the empty store `kv`. Every chunk awaits refill. The leader builds the summaries. Resolves to the removed archives. */
export async function loadImage(
  kv: Pick<Kv, 'getSync' | 'batch' | 'flush'>,
  table: Table,
  head: ImageHead,
  options: LoadOptions,
): Promise<JobSettings[]> {
  const replicaLimit = Math.min(options.replicas, copiesDefault)
  const found = { records: 0, chunks: 0, bytes: 0 }
  const volumes = await bucketIn(table, volumesBucket)
  const isVolumeHead = (key: Uint8Array): boolean =>
    letterOf(key) === 'o' && getU32(key, 1) === volumes?.number && keyParts.objectKey(key).endsWith(volumeKeys.head(''))
  for await (const batch of table.scan()) {
    throwIfAborted(options.signal)
    const writes: KvOperation[] = []
    for (const record of batch) {
      const { key } = record
      if (letterOf(key) === 'c') {
        found.chunks++
        found.bytes += loadChunk(record, replicaLimit, writes)
      } else if (options.isRehearsal !== true || !reachesOutside.test(String.fromCharCode(key[0] ?? 0, key[1] ?? 0))) {
        writes.push({ type: 'put', ...(isVolumeHead(key) ? detached(record) : loaded(record)) })
      }
    }
    await kv.batch(writes, { sync: false })
    found.records += batch.length
    options.onProgress?.(found.records)
  }
  const { chunks, bytes } = found
  if (chunks !== head.chunks || bytes !== head.bytes || kv.getSync(keys.cluster()) === undefined) {
    throw new StoreError('CORRUPT', 'load the point: its records do not match its totals: use another point')
  }
  const view = new StateView(kv, { ...readApplied(kv), chunks })
  const tx = new Transaction(view, head.index, head.term, head.timeMs)
  if (chunks > 0) tx.put(refillTotalsKey, refillTotalsRecord, { chunks, bytes, totalBytes: bytes })
  tx.put(defaultsKey, defaultsRecord, { ...getDefaults(tx), replicaLimit })
  if (tx.cluster().version >= undoVersion) {
    tx.put(undoKeys.cluster, clusterUndoRecord, { ...noClusterUndo, restoredMs: head.timeMs })
  }
  holdExpiry(tx)
  for (const bucket of head.excluded) unpair(tx, bucket)
  const archives = pauseJobs(tx, head.excluded)
  tx.commit()
  await kv.flush()
  await kv.batch(view.finish(), { sync: true })
  return archives
}

/** Returns the chunk's length. */
function loadChunk({ key, value }: KvEntry, limit: number, writes: KvOperation[]): number {
  const chunk = decode(rawChunkRecord, value)
  const target = targetOf(limitedCopies(chunk.copies, limit), chunk.copies)
  writes.push({ type: 'put', key, value: encode(rawChunkRecord, { ...chunk, ...target, awaitsRefill: true }) })
  if (target.requested !== undefined) {
    writes.push({ type: 'put', key: limitedKey(target.copies, keyParts.chunk(key)), value: emptyBytes })
  }
  return chunk.length
}

function loaded(record: KvEntry): KvEntry {
  // Refuses the records of a newer version.
  treatmentOf(record.key)
  switch (letterOf(record.key)) {
    case 'R':
      return changed(record, repairRecord, () => ({ pausedUntilMs: 0, pausedAll: false }))
    case 'Y':
      return changed(record, pairingRecord, ({ pairing }) => ({ pairing: pairing && { ...pairing, session: [] } }))
    default:
      return record
  }
}

/** The volume's client belongs to the original cluster. */
function detached(record: KvEntry): KvEntry {
  return changed(record, objectRecord, (object) => {
    const head = parsedObject(volumeText(object))
    const value = JSON.stringify({ ...head, attachment: null, holds: [] })
    return head === undefined ? {} : { metadata: userMetadataOf([{ name: recordField, value }]) }
  })
}

/** Locks and lifecycle rules continue from the point's time. Only the operator confirms the time since then. */
function holdExpiry(tx: Transaction): void {
  const heldAtMs = Math.max(1, confirmedMs(tx))
  const before = tx.getOr(timeKey, timeRecord, noHold)
  tx.put(timeKey, timeRecord, { ...before, heldAtMs, confirmedMs: heldAtMs, isDisputed: true })
}

/** A bucket that was left out is empty. Replication would make its other copy equal to it. */
function unpair(tx: Transaction, name: string): void {
  const bucket = tx.get(keys.bucket(name), bucketRecord)
  const record = bucket && tx.get(pairingKey(bucket.number), pairingRecord)
  if (bucket && record) tx.put(pairingKey(bucket.number), pairingRecord, { ...record, pairing: undefined })
}

/** Removes the jobs of buckets that were left out, and those of archives, whose files belong to the original. */
function pauseJobs(tx: Transaction, excluded: readonly string[]): JobSettings[] {
  const archives: JobSettings[] = []
  for (const { of, name, number } of readJobTable(tx).jobs) {
    const settings = tx.get(jobKeys.settings(number), jobSettingsRecord)
    if (settings === undefined || isArchiveKind(of) || excluded.includes(settings.bucket)) {
      if (settings?.of === 'archive') archives.push(settings)
      executeJobCommand(tx, { kind: 'removeJob', nowMs: tx.nowMs, of, name })
      continue
    }
    const job = suspended(settings, tx.nowMs)
    tx.put(jobKeys.settings(number), jobSettingsRecord, job.settings)
    tx.put(jobKeys.lease(number), jobLeaseRecord, job.lease)
  }
  return archives
}
