/**
 * Cluster-wide commands: bootstrap, version, and the aftermath of a recovery (docs/RULES.md, rules 2 and 15).
 *
 * Invariants: version and incarnation never decrease. New chunk ids are above every id that a disk has reported. Only
 * `resumeDeletes` releases held deletes.
 */

import { type ChunkId, chunkIdsEnd, leaseSpan } from '../../model/ids.ts'
import { skipAccessCounters } from './access/settings.ts'
import type { Command } from './schema/commands.ts'
import { keys } from './schema/keys.ts'
import { noteLoss } from './objects/losses.ts'
import { fenceDisk } from './replicas/nodes.ts'
import { type ClusterRecord, clusterRecord } from './schema/records.ts'
import { demand } from './refuse.ts'
import type { Transaction } from './view.ts'
import { voidSummaries } from './summaries/build.ts'

/** Small numbers are never chunk ids, so that a mistaken counter is not taken for one. */
const firstChunkId: ChunkId = 1 << 16
/** Ids skipped after a recovery, because the lost members may have leased them. */
const recoveryGap: number = 1024 * leaseSpan
/** A reported id further than this beyond the known ones is refused, because ids are finite. */
const reservationMax: number = 2 ** 44
/** Added to a disk's generation at a recovery: more than the lost members can have added. */
const recoveryGenerations: number = 1 << 20

export function putCluster(tx: Transaction, record: ClusterRecord): void {
  tx.put(keys.cluster(), clusterRecord, record)
  tx.effect({ kind: 'cluster' })
}

export function initCluster(tx: Transaction, command: Extract<Command, { kind: 'found' }>): void {
  if (tx.get(keys.cluster(), clusterRecord) !== undefined) return
  putCluster(tx, {
    clusterId: command.clusterId,
    incarnation: 1,
    version: command.version,
    nextChunk: firstChunkId,
    nextDisk: 1,
    nextBucket: 1,
    buckets: 0,
    bytesMax: 0,
    objectsMax: 0,
    deletesHeld: false,
  })
}

export function raiseVersion(tx: Transaction, version: number): void {
  const cluster = tx.cluster()
  if (version <= cluster.version) return
  putCluster(tx, { ...cluster, version })
  // Earlier versions did not track losses, so uploads in progress must be recounted.
  noteLoss(tx)
}

/**
 * The metadata was recovered from one survivor and may lack entries. Every disk must register again and send a full
 * report. Deletes are held until an operator resumes them.
 */
export function recovered(tx: Transaction, incarnation: number): void {
  const cluster = tx.cluster()
  if (incarnation <= cluster.incarnation) return
  const nextChunk = Math.min(cluster.nextChunk + recoveryGap, chunkIdsEnd)
  putCluster(tx, { ...cluster, incarnation, nextChunk, deletesHeld: true })
  for (let disk = 1; disk < cluster.nextDisk; disk++) fenceDisk(tx, disk, recoveryGenerations)
  skipAccessCounters(tx)
  // A recovery may have dropped damaged records.
  voidSummaries(tx)
}

/** A disk holds an id that was never allocated, so the metadata is stale. Skips past the id and holds deletes. */
export function reserveChunkIds(tx: Transaction, above: ChunkId): void {
  const cluster = tx.cluster()
  if (above <= cluster.nextChunk) return
  demand(
    above <= cluster.nextChunk + reservationMax && above <= chunkIdsEnd,
    `chunk id ${above} is far beyond all allocated ids: check the disk that reports it`,
  )
  const nextChunk = Math.ceil(above / leaseSpan) * leaseSpan
  putCluster(tx, { ...cluster, nextChunk, deletesHeld: true })
}

export function resumeDeletes(tx: Transaction): void {
  const cluster = tx.cluster()
  if (cluster.deletesHeld) putCluster(tx, { ...cluster, deletesHeld: false })
}
