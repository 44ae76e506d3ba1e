/**
 * Whether the copies of a staged upload still count at its commit (docs/RULES.md, rules 3, 10 and 11).
 *
 * Its pages were counted when they were staged, which may be days ago, and are too many to be counted again in one entry. So what was
 * counted is kept true. A chunk that loses a copy tells the upload that it came with how many it has left: that costs other uploads nothing,
 * though a disk that dies finds one bad chunk after the other for hours. When a disk ceases to count nobody knows here whose chunks
 * it has, so the cluster counts such losses. After one, or when too few copies are known, the leader counts those of all pages anew, a page
 * at a time and outside the log, and says what it found. From the entry that begins a count the upload takes note of what its chunks lose
 * meanwhile, and of nothing before. What was found is believed unless another disk was lost. More copies than were counted do no harm.
 *
 * Invariant: while a staged upload knows of all `losses` of the cluster, each of its chunks has `durable` copies that count, or more.
 */

import type { WriteConcern } from '../../../model/states.ts'
import { copiesNeeded } from './acks.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { getManifest, lossesOf, putManifest } from './manifests.ts'
import { type ChunkRecord, type ClusterRecord, lossesRecord, type ManifestRecord } from '../schema/records.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

/** Cluster version from which losses are counted. */
const lossesVersion = 2
/** The `losses` of an upload that is being counted: the cluster never has so many. */
const counting = Number.MAX_SAFE_INTEGER

/** All copies on a disk cease to count. */
export function noteLoss(tx: Transaction): void {
  if (tx.cluster().version < lossesVersion) return
  tx.put(keys.losses(), lossesRecord, { count: lossesOf(tx) + 1 })
}

/** One copy of the chunk ceases to count, and `left` others do. */
export function noteLostCopy(
  tx: Transaction,
  { commitId, copies, references }: Pick<ChunkRecord, 'commitId' | 'copies' | 'references'>,
  left: number,
): void {
  // One that was replaced is on no page any more.
  if (tx.cluster().version < lossesVersion || references === 0) return
  const manifest = getManifest(tx, commitId)
  if (manifest?.state !== 'staging') return
  putManifest(tx, commitId, { ...manifest, durable: Math.min(manifest.durable, left, copies) })
}

/** What the writer of an upload was promised. */
interface Promised {
  readonly copies: number
  readonly concern: WriteConcern
}

/** True when the copies of a staged upload are to be counted again before its commit: some were lost, or too few were found. */
export function isRecountDue(
  { version }: Pick<ClusterRecord, 'version'>,
  losses: number,
  manifest: ManifestRecord,
  { concern, copies }: Promised,
): boolean {
  if (version < lossesVersion) return false
  return manifest.losses !== losses || manifest.durable < copiesNeeded(concern, copies)
}

/** Refuses the commit of a staged upload whose chunks may have fewer copies than its concern needs. */
export function checkCopies(tx: Transaction, id: string, manifest: ManifestRecord, promised: Promised): void {
  const losses = lossesOf(tx)
  if (!isRecountDue(tx.cluster(), losses, manifest, promised)) return
  if (manifest.losses !== losses) {
    refuse('FENCED', `copies were lost while upload ${id} was being committed: commit it again`)
  }
  const { concern, copies } = promised
  refuse(
    'FENCED',
    `a chunk of upload ${id} has ${manifest.durable} copies left, ${concern} needs ${copiesNeeded(concern, copies)}: ` +
      'write the object again',
  )
}

/** The leader begins to count the copies of a staged upload. */
export function beginRecount(tx: Transaction, id: string): void {
  const manifest = getManifest(tx, id)
  if (manifest?.state !== 'staging') return
  putManifest(tx, id, { ...manifest, losses: counting, durable: Number.MAX_SAFE_INTEGER, counts: manifest.counts + 1 })
}

/** It has counted them. Ignored when a disk was lost meanwhile, or another count began. */
export function recountUpload(tx: Transaction, body: Extract<Command, { kind: 'recountUpload' }>): void {
  const manifest = getManifest(tx, body.manifest)
  if (manifest?.state !== 'staging' || manifest.counts !== body.counts) return
  if (manifest.losses !== counting || body.losses !== lossesOf(tx)) return
  const durable = Math.min(body.durable, manifest.durable)
  putManifest(tx, body.manifest, { ...manifest, losses: body.losses, durable })
}
