/**
 * A manifest lists the chunks of one object version, in pages. Copies of the object share it.
 *
 * It is `staging` during the upload, `committed` while objects reference it, `kept` while only undo does, and
 * `dropping` in the trash, from which it never returns. Its chunks are referenced in all four states.
 * Each entry drops one page, which limits the records per command (docs/RULES.md,
 * rule 11). An upload belongs to the lease of its latest page, because a large one uses up many leases.
 *
 * Invariants: every page but the last holds `limits.pageChunksMax` chunks, so a byte's page can be computed from
 * `chunkBytes`. A staging manifest is listed under its lease, and a dropping one under its `trashedMs`. A committed one
 * has at least one reference.
 *
 * A composite manifest has a part table (../uploads/table.ts) in place of page records. Readers get its pages from the
 * manifests of its parts. In the trash, each entry releases one group of its parts.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { limits } from '../../../model/limits.ts'
import type { CommitId, LeaseId } from '../../../model/ids.ts'
import type { WriteConcern } from '../../../model/states.ts'
import { type Intake, takeChunk } from './acks.ts'
import { dropReference, getChunk } from '../replicas/chunks.ts'
import { spendId } from '../replicas/spent-ids.ts'
import type { Command, CommittedChunk } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { countUploads, leaseIsOpen, openLease } from './leases.ts'
import {
  type LeaseRecord,
  lossesRecord,
  type ManifestRecord,
  manifestRecord,
  type PageChunk,
  pageRecord,
  trashRecord,
} from '../schema/records.ts'
import { demand, expectLost, refuse } from '../refuse.ts'
import { type PartRecord, type TableRecord, uploadKeys } from '../schema/upload-records.ts'
import { releaseChunk } from '../stripes/dissolve.ts'
import type { WrittenStripes } from '../stripes/schema.ts'
import { type CodedPage, takeStripes } from '../stripes/written.ts'
import { getGroup, getTable } from '../uploads/table.ts'
import { noValue, type Transaction } from '../view.ts'
import { endWalks } from '../kept/manifest-states.ts'
import { grantedCopies } from '../defaults/read.ts'

/** Pages of one manifest: 65,536 pages of 512 chunks hold 128 TiB of 4 MiB chunks. */
export const manifestPagesMax = 65_536

/** Manifest id of an object without chunks, since cluster version 2. */
const noManifest = '0'.repeat(32)
const bareObjectsVersion = 2

/** The manifest id for an object without chunks: `id` at cluster version 1, otherwise `noManifest`. */
export function bareManifest(tx: Transaction, id: string): string {
  return tx.cluster().version < bareObjectsVersion ? id : noManifest
}

export function hasManifest(object: { readonly manifest: string; readonly chunks: number }): boolean {
  return object.chunks > 0 || object.manifest !== noManifest
}

/**
 * From this cluster version, an upload may span several leases. A writer can then hold a valid lease for an upload that
 * was aborted when an earlier lease expired. Such a page is refused with FENCED.
 */
const manyLeasesVersion = 2
/** Cluster version from which a staged manifest says how long its chunks are. */
const chunkBytesVersion = 2
/** Cluster version from which chunks of a staged page may be replaced. */
const replacingVersion = 2
/** From this cluster version, an upload stages only its own chunks, so that they can report losses (losses.ts). */
const ownChunksVersion = 2
/** From this cluster version, a staged manifest does not count surplus replicas. */
const lastingVersion = 2

/** One page of an upload as its writer sends it. */
interface StagedPage {
  readonly commitId: CommitId
  readonly lease: LeaseId
  readonly page: number
  readonly chunks: readonly CommittedChunk[]
  readonly copies: number
  readonly concern: WriteConcern
  readonly coded?: WrittenStripes | undefined
  readonly owner?: Pick<CodedPage, 'bucket' | 'manifest'> | undefined
}

export function getManifest(tx: Transaction, id: string): ManifestRecord | undefined {
  return tx.get(keys.manifest(id), manifestRecord)
}

export function putManifest(tx: Transaction, id: string, record: ManifestRecord): void {
  tx.put(keys.manifest(id), manifestRecord, record)
}

/** Stages one page of a large object. Idempotent. */
export function stagePage(tx: Transaction, staged: StagedPage): void {
  const { commitId, page, coded, owner } = staged
  demand(
    staged.chunks.length >= 1,
    `page ${page} of upload ${commitId} has no chunk: send 1 to ${limits.pageChunksMax}`,
  )
  demand(
    staged.chunks.length <= limits.pageChunksMax,
    `page ${page} of upload ${commitId} has too many chunks: send 1 to ${limits.pageChunksMax}`,
  )
  demand(page < manifestPagesMax, `page ${page} of upload ${commitId} is too high: use less than ${manifestPagesMax}`)
  const before = getManifest(tx, commitId)
  const isAborted = before === undefined ? page > 0 : before.state === 'dropping' || before.state === 'kept'
  if (isAborted && tx.cluster().version >= manyLeasesVersion) {
    refuse('FENCED', `upload ${commitId} is not staging any more: write the object again`)
  }
  if (before !== undefined && page < before.pages) {
    if (samePage(tx, commitId, page, staged.chunks)) return
    if (before.state !== 'staging' || !replaceChunks(tx, staged, before)) {
      refuse('CONFLICT', `page ${page} of upload ${commitId} was staged with other chunks: start a new upload`)
    }
    return
  }
  const lease = openLease(tx, staged.lease)
  const moves = before !== undefined && before.lease !== staged.lease
  if (before !== undefined && (before.state !== 'staging' || (moves && tx.cluster().version < manyLeasesVersion))) {
    refuse('CONFLICT', `upload ${commitId} is not open under this lease: start a new upload`)
  }
  if (moves) openLease(tx, before.lease)
  const pages = before?.pages ?? 0
  demand(page === pages, `page ${page} of upload ${commitId} leaves a gap: send page ${pages} first`)
  demand(
    before === undefined || before.chunks === page * limits.pageChunksMax,
    `upload ${commitId} had its last page: only the last may hold fewer than ${limits.pageChunksMax} chunks`,
  )
  const intake = intakeOf(tx, staged, lease)
  const taken = takePage(tx, commitId, page, staged.chunks, intake, coded && owner && { ...coded, ...owner })
  if (moves) closeUpload(tx, commitId, before)
  if (before === undefined || moves) openUpload(tx, commitId, staged.lease)
  putManifest(tx, commitId, {
    state: 'staging',
    references: 0,
    pages: pages + 1,
    chunks: (before?.chunks ?? 0) + staged.chunks.length,
    size: (before?.size ?? 0) + taken.size,
    lease: staged.lease,
    trashedMs: 0,
    durable: Math.min(before?.durable ?? Number.MAX_SAFE_INTEGER, lastingCopies(tx, taken.durable, staged.copies)),
    chunkBytes: commonLength(tx, before, staged.chunks),
    losses: before?.losses ?? lossesOf(tx),
    counts: before?.counts ?? 0,
  })
}

/** The cluster's count of disk losses (losses.ts). */
export function lossesOf(tx: Transaction): number {
  return tx.get(keys.losses(), lossesRecord)?.count ?? 0
}

function intakeOf(tx: Transaction, staged: StagedPage, lease: LeaseRecord): Intake {
  const own = tx.cluster().version >= ownChunksVersion
  return { ...staged, leaseId: staged.lease, lease, pin: false, own, disks: new Map() }
}

/**
 * Replaces chunks of a staged page that lost replicas with new ones of equal content. False if the content differs.
 * Unchanged chunks are not counted here, but before the commit (losses.ts).
 */
function replaceChunks(tx: Transaction, staged: StagedPage, before: ManifestRecord): boolean {
  const { commitId, page, chunks } = staged
  const stored = tx.get(keys.page(commitId, page), pageRecord)
  if (tx.cluster().version < replacingVersion || stored?.length !== chunks.length) return false
  const lease = openLease(tx, staged.lease)
  openLease(tx, before.lease)
  const intake = intakeOf(tx, staged, lease)
  let { durable } = before
  const entries: PageChunk[] = []
  for (const [i, old] of stored.entries()) {
    const chunk = chunks[i]
    if (chunk?.length !== old.length || !equalBytes(chunk.root, old.root)) return false
    if (chunk.id !== old.id) {
      // The other members would be left without their stripe.
      if (getChunk(tx, old.id)?.stripe !== undefined) return false
      durable = Math.min(durable, lastingCopies(tx, takeChunk(tx, chunk, intake), staged.copies))
      dropReference(tx, old.id, tx.nowMs)
    }
    entries.push({ id: chunk.id, length: old.length, root: old.root })
  }
  tx.put(keys.page(commitId, page), pageRecord, entries)
  closeUpload(tx, commitId, before)
  openUpload(tx, commitId, staged.lease)
  putManifest(tx, commitId, { ...before, lease: staged.lease, durable })
  return true
}

/** Ignores surplus replicas, which may be trimmed before the commit. */
function lastingCopies(tx: Transaction, counted: number, wanted: number): number {
  return tx.cluster().version < lastingVersion ? counted : Math.min(counted, grantedCopies(tx, wanted))
}

/** The length shared by all chunks, including this page's, or 0 if they differ. The last chunk may be shorter. */
function commonLength(
  tx: Transaction,
  before: ManifestRecord | undefined,
  chunks: readonly { readonly length: number }[],
): number {
  if (tx.cluster().version < chunkBytesVersion) return 0
  const length = before === undefined ? (chunks[0]?.length ?? 0) : before.chunkBytes
  if (before !== undefined && before.size !== before.chunks * length) return 0
  const last = chunks.length - 1
  return chunks.every((chunk, i) => (i < last ? chunk.length === length : chunk.length <= length)) ? length : 0
}

function samePage(tx: Transaction, manifest: string, page: number, chunks: readonly CommittedChunk[]): boolean {
  const stored = tx.get(keys.page(manifest, page), pageRecord)
  return (
    stored !== undefined &&
    stored.length === chunks.length &&
    stored.every((one, i) => {
      const other = chunks[i]
      return other !== undefined && one.id === other.id && equalBytes(one.root, other.root)
    })
  )
}

/** Stores a page and its chunks. Returns their total size and their lowest replica count. */
export function takePage(
  tx: Transaction,
  manifest: string,
  page: number,
  chunks: readonly CommittedChunk[],
  intake: Intake,
  coded?: CodedPage,
): { readonly size: number; readonly durable: number } {
  let durable = Number.MAX_SAFE_INTEGER
  let size = 0
  const entries: PageChunk[] = []
  const members = coded && takeStripes(tx, coded, chunks, intake)
  for (const chunk of chunks) {
    durable = Math.min(durable, members?.get(entries.length) ?? takeChunk(tx, chunk, intake))
    size += chunk.length
    entries.push({ id: chunk.id, length: chunk.length, root: chunk.root })
  }
  tx.put(keys.page(manifest, page), pageRecord, entries)
  return { size, durable }
}

/** Drops one reference. After the last one, the manifest is kept or trashed. Its grace period runs from `sinceMs`. */
export function releaseManifest(tx: Transaction, id: string, sinceMs: number = tx.nowMs): void {
  const manifest = getManifest(tx, id)
  if (manifest === undefined || manifest.references === 0) {
    expectLost(tx, `manifest ${id} of an object is committed`)
    return
  }
  const references = manifest.references - 1
  if (references > 0) putManifest(tx, id, { ...manifest, references })
  else if (manifest.kept === undefined) trashManifest(tx, id, manifest, sinceMs)
  else {
    putManifest(tx, id, { ...manifest, references, state: 'kept', trashedMs: sinceMs })
    tx.effect({ kind: 'kept', manifest: id, bytes: manifest.size })
  }
}

/** Takes a reference for undo, while the removed version still has its own. */
export function keepManifest(tx: Transaction, id: string): void {
  const manifest = getManifest(tx, id)
  if (manifest?.state === 'committed') putManifest(tx, id, { ...manifest, kept: (manifest.kept ?? 0) + 1 })
  else expectLost(tx, `manifest ${id} of an object is committed`)
}

/** Drops a reference of undo. Without `sinceMs`, the other claims count from the removal of the last object. */
export function releaseKeptManifest(tx: Transaction, id: string, sinceMs?: number): void {
  const manifest = getManifest(tx, id)
  if (manifest?.kept === undefined) return expectLost(tx, `manifest ${id} counts its kept versions`)
  const left = { ...manifest, kept: manifest.kept - 1 || undefined }
  if (left.kept !== undefined || left.references > 0) putManifest(tx, id, left)
  else trashManifest(tx, id, left, sinceMs ?? manifest.trashedMs)
}

/** Drops a part table's reference to a part. */
export function releasePart(tx: Transaction, part: PartRecord, sinceMs: number): void {
  if (part.chunks === 0) return
  tx.del(uploadKeys.partOwner(part.manifest))
  releaseManifest(tx, part.manifest, sinceMs)
}

function trashManifest(tx: Transaction, id: string, manifest: ManifestRecord, sinceMs: number): void {
  endWalks(tx, id)
  if (manifest.pages === 0 && getTable(tx, id) === undefined) {
    tx.del(keys.manifest(id))
    return
  }
  putManifest(tx, id, { ...manifest, references: 0, state: 'dropping', trashedMs: sinceMs })
  tx.put(keys.trash(sinceMs, id), trashRecord, { nextPage: 0 })
  tx.effect({ kind: 'trash', manifest: id, sinceMs })
}

/** Aborts an upload whose lease has expired. Ignored if it is already committed or aborted. */
export function abortUpload(tx: Transaction, id: string): void {
  const manifest = getManifest(tx, id)
  if (manifest === undefined || manifest.state !== 'staging') return
  if (leaseIsOpen(tx, manifest.lease)) {
    refuse('CONDITION_FAILED', `upload ${id} belongs to an open lease: expire the lease first`)
  }
  closeUpload(tx, id, manifest)
  trashManifest(tx, id, manifest, tx.nowMs)
}

/** Gives up the chunks and staged pages of a failed upload. Whatever was committed meanwhile stays. */
export function abandon(tx: Transaction, { lease, chunks, uploads }: Extract<Command, { kind: 'abandon' }>): void {
  const { end } = openLease(tx, lease)
  for (const id of chunks) {
    demand(id >= lease && id < end, 'an abandoned chunk is outside the lease: use ids of the lease')
    if (getChunk(tx, id) === undefined) spendId(tx, id)
  }
  for (const id of uploads) {
    const manifest = getManifest(tx, id)
    if (manifest?.state !== 'staging' || manifest.lease !== lease) continue
    closeUpload(tx, id, manifest)
    trashManifest(tx, id, manifest, tx.nowMs)
  }
}

/** Lists the upload under the lease. */
function openUpload(tx: Transaction, id: string, lease: LeaseId): void {
  countUploads(tx, lease, 1)
  tx.put(keys.upload(lease, id), noValue, true)
}

/** Unlists the upload from its lease. */
export function closeUpload(tx: Transaction, id: string, manifest: ManifestRecord): void {
  tx.del(keys.upload(manifest.lease, id))
  countUploads(tx, manifest.lease, -1)
}

/** Drops the references of one page or part group of a trashed manifest; the last takes the manifest with it. */
export function dropPage(tx: Transaction, id: string, page: number): void {
  const manifest = getManifest(tx, id)
  if (manifest === undefined || manifest.state !== 'dropping') return
  const trashKey = keys.trash(manifest.trashedMs, id)
  const trash = tx.get(trashKey, trashRecord)
  if (trash === undefined) expectLost(tx, `manifest ${id} that is dropping is in the trash`)
  if (trash?.nextPage !== page) return
  const chunks = tx.get(keys.page(id, page), pageRecord)
  const table = chunks === undefined ? getTable(tx, id) : undefined
  if (table !== undefined) dropGroup(tx, id, table, page, manifest.trashedMs)
  else {
    if (chunks === undefined) expectLost(tx, `page ${page} of manifest ${id} is there until it is dropped`)
    for (const chunk of chunks ?? []) releaseChunk(tx, chunk.id, manifest.trashedMs)
    tx.del(keys.page(id, page))
  }
  if (page + 1 < (table?.groups.length ?? manifest.pages)) {
    tx.put(trashKey, trashRecord, { nextPage: page + 1 })
    tx.effect({ kind: 'trash', manifest: id, sinceMs: manifest.trashedMs })
    return
  }
  tx.del(trashKey)
  tx.del(keys.manifest(id))
}

/** The parts get the time of their table, because their readers have had the grace period already. */
function dropGroup(tx: Transaction, id: string, { groups }: TableRecord, position: number, sinceMs: number): void {
  const group = groups[position]?.group
  if (group !== undefined) {
    for (const part of getGroup(tx, id, group)) releasePart(tx, part, sinceMs)
    tx.del(uploadKeys.group(id, group))
  }
  if (position + 1 >= groups.length) tx.del(uploadKeys.table(id))
}
