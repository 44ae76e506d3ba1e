/**
 * The part table of a multipart upload, stored in groups of 64 part numbers so that no entry touches a record for each
 * part. The table belongs to the manifest with the same id, and holds one reference to the manifest of each part.
 *
 * Invariants: the table's record lists exactly the groups that hold parts, in order, with their totals. While its
 * manifest is dropping, the groups before the trash record's `nextPage` are gone. A part without bytes has no manifest.
 */

import { expectLost } from '../refuse.ts'
import {
  type GroupTotals,
  groupRecord,
  type PartRecord,
  type TableRecord,
  tableRecord,
  uploadKeys,
} from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'

const groupParts = 64

export function groupOf(partNumber: number): number {
  return Math.floor((partNumber - 1) / groupParts)
}

/** Undefined for the manifest of a single put. */
export function getTable(tx: Transaction, id: string): TableRecord | undefined {
  return tx.get(uploadKeys.table(id), tableRecord)
}

/** The parts of a group that the table lists. */
export function getGroup(tx: Transaction, id: string, group: number): readonly PartRecord[] {
  const parts = tx.get(uploadKeys.group(id, group), groupRecord)
  if (parts === undefined) expectLost(tx, `group ${group} of part table ${id} is there until it is dropped`)
  return parts ?? []
}

export function sumOf<Field extends string>(items: readonly Readonly<Record<Field, number>>[], field: Field): number {
  return items.reduce((sum, item) => sum + item[field], 0)
}

export function totalsOf(group: number, parts: readonly PartRecord[]): GroupTotals {
  return {
    group,
    parts: parts.length,
    size: sumOf(parts, 'size'),
    storedSize: sumOf(parts, 'storedSize'),
    chunks: sumOf(parts, 'chunks'),
  }
}

/** Stores a group, or removes it if it has no parts. The caller updates the table's record. */
export function putGroup(tx: Transaction, id: string, group: number, parts: readonly PartRecord[]): void {
  if (parts.length > 0) tx.put(uploadKeys.group(id, group), groupRecord, parts)
  else tx.del(uploadKeys.group(id, group))
}

export function putTable(tx: Transaction, id: string, groups: readonly GroupTotals[]): void {
  tx.put(uploadKeys.table(id), tableRecord, { groups: groups.filter(({ parts }) => parts > 0) })
}

/** The parts in the group of this part number. */
export function partsNear(tx: Transaction, id: string, table: TableRecord, number: number): readonly PartRecord[] {
  const group = groupOf(number)
  return table.groups.some((totals) => totals.group === group) ? getGroup(tx, id, group) : []
}

/** Adds a part, or replaces the one with its number. */
export function setPart(tx: Transaction, id: string, table: TableRecord, part: PartRecord): void {
  const group = groupOf(part.number)
  const others = partsNear(tx, id, table, part.number).filter(({ number }) => number !== part.number)
  const parts = [...others, part].sort((a, b) => a.number - b.number)
  const groups = [...table.groups.filter((totals) => totals.group !== group), totalsOf(group, parts)]
  groups.sort((a, b) => a.group - b.group)
  putGroup(tx, id, group, parts)
  putTable(tx, id, groups)
}
