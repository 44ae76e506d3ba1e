/**
 * Checks that a staged upload still has enough replicas when it commits (docs/RULES.md, rules 3, 10 and 11). Its pages
 * may have been staged days ago, and are too many to recount in one entry. So the count is kept up to date:
 * - A chunk that loses a replica lowers its own upload's count. Other uploads are unaffected, even while a dying disk
 *   reports bad chunks for hours.
 * - Apply cannot list the chunks of a lost disk, so a disk loss only increments a cluster-wide counter.
 * - After a disk loss, or if the count is too low, the leader recounts page by page outside the log. Only replica
 *   losses after `beginRecount` lower the result. It is accepted unless another disk was lost. Undercounting is safe.
 *
 * Invariant: while an upload's `losses` equals the cluster's, each of its chunks has at least `durable` valid replicas,
 * or is a member of a stripe that can be decoded.
 */

import type { WriteConcern } from '../../../model/states.ts'
import { copiesNeeded } from '../../../model/disks/counted-replicas.ts'
import { meetsConcern } from './acks.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { getManifest, lossesOf, putManifest } from './manifests.ts'
import { type ChunkRecord, type ClusterRecord, lossesRecord, type ManifestRecord } from '../schema/records.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'
import { grantedCopies } from '../defaults/read.ts'

/** Cluster version from which losses are counted. */
const lossesVersion = 2
/** Sentinel `losses` value of an upload that is being recounted. */
const counting = Number.MAX_SAFE_INTEGER

/** Records that all replicas on a disk became invalid. */
export function noteLoss(tx: Transaction): void {
  if (tx.cluster().version < lossesVersion) return
  tx.put(keys.losses(), lossesRecord, { count: lossesOf(tx) + 1 })
}

/** Records that a chunk lost a replica and has `left` valid ones. */
export function noteLostCopy(
  tx: Transaction,
  { commitId, copies, references }: Pick<ChunkRecord, 'commitId' | 'copies' | 'references'>,
  left: number,
): void {
  // A replaced chunk is no longer on any page.
  if (tx.cluster().version < lossesVersion || references === 0) return
  const manifest = getManifest(tx, commitId)
  if (manifest?.state !== 'staging') return
  putManifest(tx, commitId, { ...manifest, durable: Math.min(manifest.durable, left, copies) })
}

interface WriteRequirement {
  readonly copies: number
  readonly concern: WriteConcern
}

/** True if a staged upload needs a recount before its commit: a disk was lost, or its replica count is too low. */
export function isRecountDue(
  { version }: Pick<ClusterRecord, 'version'>,
  losses: number,
  manifest: ManifestRecord,
  { concern, copies }: WriteRequirement,
): boolean {
  if (version < lossesVersion) return false
  return manifest.losses !== losses || manifest.durable < copiesNeeded(concern, copies)
}

/** Refuses the commit of a staged upload that may have too few replicas for its write concern. */
export function checkCopies(tx: Transaction, id: string, manifest: ManifestRecord, promised: WriteRequirement): void {
  const losses = lossesOf(tx)
  const { concern } = promised
  const copies = grantedCopies(tx, promised.copies)
  if (!isRecountDue(tx.cluster(), losses, manifest, { concern, copies })) return
  if (manifest.losses !== losses) {
    refuse('FENCED', `copies were lost while upload ${id} was being committed: commit it again`)
  }
  if (meetsConcern(tx, manifest.durable, concern, copies)) return
  refuse(
    'FENCED',
    `a chunk of upload ${id} has ${manifest.durable} copies left, ${concern} needs ${copiesNeeded(concern, copies)}: ` +
      'write the object again',
  )
}

export function beginRecount(tx: Transaction, id: string): void {
  const manifest = getManifest(tx, id)
  if (manifest?.state !== 'staging') return
  putManifest(tx, id, { ...manifest, losses: counting, durable: Number.MAX_SAFE_INTEGER, counts: manifest.counts + 1 })
}

/** Stores a recount's result, unless a disk was lost or another recount began in the meantime. */
export function recountUpload(tx: Transaction, body: Extract<Command, { kind: 'recountUpload' }>): void {
  const manifest = getManifest(tx, body.manifest)
  if (manifest?.state !== 'staging' || manifest.counts !== body.counts) return
  if (manifest.losses !== counting || body.losses !== lossesOf(tx)) return
  const durable = Math.min(body.durable, manifest.durable)
  putManifest(tx, body.manifest, { ...manifest, losses: body.losses, durable })
}
