/**
 * Completes a multipart upload in one entry. Its part table becomes the object's composite manifest, so no chunk, page
 * or part manifest is touched: 10,000 parts cost at most twice 157 group records.
 */

import { crc32c } from '../../../base/crc32c.ts'
import { encode } from '../../../base/schema.ts'
import { limits } from '../../../model/limits.ts'
import { invalidPart, noSuchUpload, partsOutOfOrder, uploadLimits } from '../../../model/objects/uploads.ts'
import { Totals } from '../objects/buckets.ts'
import { checkCondition, makeCurrent, openAnySlot, type Written } from '../objects/current.ts'
import { putManifest, releaseManifest } from '../objects/manifests.ts'
import { committedReply } from '../objects/outcomes.ts'
import { checkQuotas } from '../objects/quotas.ts'
import { demand, refuse } from '../refuse.ts'
import { importVersion } from '../replica/import-version.ts'
import type { VersionImport } from '../schema/attributes.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { ObjectRecord } from '../schema/records.ts'
import { type GroupTotals, listedParts, type PartRecord } from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'
import { findCompletion, keepCompletion } from './completions.ts'
import { getGroup, putGroup, putTable, sumOf, totalsOf } from './table.ts'
import {
  closeMultipart,
  createTableManifest,
  findUpload,
  mustHaveTable,
  type OpenUpload,
  tableIdAt,
  withoutPages,
} from './uploads.ts'

type Complete = Extract<Command, { kind: 'completeUpload' }>

interface Group {
  readonly group: number
  readonly parts: readonly PartRecord[]
}

/** A repeated command with the same parts gets the original reply. */
export function completeUpload(tx: Transaction, body: Complete): Reply {
  const { bucket: name, key, id } = body
  const totals = new Totals(tx)
  const bucket = totals.bucket(tx, name)
  const identity = { bucket: bucket.before.number, key, fingerprint: crc32c(encode(listedParts, body.parts)) }
  const upload = findUpload(tx, identity.bucket, key, id)
  if (upload === undefined) {
    const known = findCompletion(tx, id, identity)
    if (known === undefined) throw noSuchUpload(name, key)
    return committedReply([{ bucket: name, key, ...known.object }], 0, [known.facts])
  }
  const groups = mustHaveTable(tx, upload).groups.map(({ group }) => ({ group, parts: getGroup(tx, id, group) }))
  const parts = chosenParts(body, groups)
  bucket.bytes -= closeMultipart(tx, upload)
  dropUnlisted(tx, id, groups, new Set(parts))
  const record = compose(tx, upload, body, parts)
  const { object, facts = {} } =
    body.imported === undefined
      ? makeCurrent(tx, body, record, totals)
      : importUpload(tx, body, body.imported, record, totals)
  keepCompletion(tx, id, { ...identity, object, facts })
  return committedReply([object], 0, [facts])
}

function importUpload(
  tx: Transaction,
  body: Complete,
  imported: VersionImport,
  record: ObjectRecord,
  totals: Totals,
): Written {
  const slot = openAnySlot(tx, totals, body, 'replication')
  checkCondition(slot, body.condition, body.ifS3Match)
  const written = importVersion(tx, slot, imported, record)
  checkQuotas(tx, totals.write(tx))
  return written
}

function chosenParts({ parts: listed, partBytesMin }: Complete, groups: readonly Group[]): PartRecord[] {
  const { partsMax } = uploadLimits
  demand(listed.length >= 1 && listed.length <= partsMax, `the list has ${listed.length} parts: give 1 to ${partsMax}`)
  if (listed.some(({ number }, i) => i > 0 && number <= (listed[i - 1]?.number ?? 0))) throw partsOutOfOrder()
  const stored = new Map(groups.flatMap(({ parts }) => parts.map((part) => [part.number, part])))
  const chosen = listed.map(({ number, s3Etag }) => {
    const part = stored.get(number)
    if (part?.s3Etag !== s3Etag) throw invalidPart(number)
    return part
  })
  const small = chosen.slice(0, -1).find(({ size }) => size < partBytesMin)
  if (small !== undefined) {
    const rule = `only the last may have fewer than ${partBytesMin}`
    refuse('INVALID_ARGUMENT', `part ${small.number} has ${small.size} bytes: ${rule}`, 'part-too-small')
  }
  return chosen
}

/** Moves the other parts to a table of their own, which goes to the trash. */
function dropUnlisted(tx: Transaction, id: string, groups: readonly Group[], chosen: ReadonlySet<PartRecord>): void {
  const trashId = tableIdAt(tx.index, id)
  const keptTotals: GroupTotals[] = []
  const droppedTotals: GroupTotals[] = []
  for (const { group, parts } of groups) {
    const kept = parts.filter((part) => chosen.has(part))
    keptTotals.push(totalsOf(group, kept))
    if (kept.length === parts.length) continue
    const dropped = parts.filter((part) => !chosen.has(part))
    droppedTotals.push(totalsOf(group, dropped))
    putGroup(tx, id, group, kept)
    putGroup(tx, trashId, group, dropped)
  }
  // Also without dropped parts: after a recovery, the totals may count a group that is lost.
  putTable(tx, id, keptTotals)
  if (droppedTotals.length === 0) return
  createTableManifest(tx, trashId)
  putTable(tx, trashId, droppedTotals)
  releaseManifest(tx, trashId)
}

/** Gives the manifest its pages, and returns the object that takes over the upload's reference to it. */
function compose(tx: Transaction, upload: OpenUpload, body: Complete, parts: readonly PartRecord[]): ObjectRecord {
  const { id, record } = upload
  const size = sumOf(parts, 'storedSize')
  const chunks = sumOf(parts, 'chunks')
  putManifest(tx, id, { ...withoutPages, pages: Math.ceil(chunks / limits.pageChunksMax), chunks, size })
  const { encryption } = record.attributes
  return {
    manifest: id,
    size,
    etag: body.etag,
    version: tx.index,
    modifiedMs: tx.nowMs,
    contentType: record.contentType,
    metadata: record.metadata,
    chunks,
    commitId: id,
    attributes: {
      ...record.attributes,
      s3Etag: body.digests.s3Etag,
      checksum: body.digests.checksum,
      encryption: encryption && { ...encryption, plainSize: sumOf(parts, 'size') },
      parts: parts.length,
    },
  }
}
