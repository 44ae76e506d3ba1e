/**
 * Incidents: each failure and its timeline, kept in the state so that it survives leader changes. The leader reports
 * progress (`openIncident`, `noteIncident`). Repairs are counted here, in the entry that makes the new replica valid.
 * Each repaired replica stays listed until it is verified.
 *
 * Invariants: at most one incident is open per kind and subject, so duplicate reports merge. A closed incident never
 * changes, except that it may become part of a machine's. `unverified` is the number of listed replicas that name the
 * incident. The latest `keptMax` are kept; older closed ones are evicted as new ones open, and parts with their whole.
 */

import { assert } from '../../../base/assert.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import {
  type ChunkRecord,
  type IncidentRecord,
  incidentRecord,
  type IncidentsRecord,
  incidentsRecord,
  type ServiceLevel,
  serviceRecord,
  unverifiedRecord,
} from '../schema/records.ts'
import { noteGrowth } from '../usage/growth.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

/** Further failures are not recorded. At that scale, one incident for the zone is more useful. */
export const openMax = 64
/** Further incidents of a machine's processes stay on their own. */
export const partsMax = 64
const keptMax = 1000
/** Old incidents evicted per new one. */
const forgetMax = 8
/** Ids scanned per eviction. After a long-open incident closes, most ids that follow it are already gone. */
const scanMax = 256
const decisionsMax = 64
const textMax = 300
const disksMax = 1024

function headOf(tx: Transaction): IncidentsRecord {
  return tx.get(keys.incidents(), incidentsRecord) ?? { sinceMs: tx.nowMs, from: 1, next: 1, open: [] }
}

function putIncident(tx: Transaction, id: number, record: IncidentRecord): void {
  tx.put(keys.incident(id), incidentRecord, record)
  tx.effect({ kind: 'incident', incident: id })
}

export function trackIncidents(tx: Transaction): void {
  if (tx.get(keys.incidents(), incidentsRecord) === undefined) tx.put(keys.incidents(), incidentsRecord, headOf(tx))
}

export function openIncident(tx: Transaction, body: Extract<Command, { kind: 'openIncident' }>): void {
  findOrOpen(tx, body)
}

/** Returns the id of the open incident with this kind and subject. */
function findOrOpen(tx: Transaction, body: Omit<Extract<Command, { kind: 'openIncident' }>, 'kind' | 'nowMs'>): number {
  const head = headOf(tx)
  const { of: kind, subject, cause, disks, lastGoodMs, detectedMs, chunksAtRisk, bytesAtRisk, before } = body
  for (const id of head.open) {
    const open = tx.get(keys.incident(id), incidentRecord)
    if (open?.kind === kind && open.subject === subject) return id
  }
  if (head.open.length >= openMax) refuse('OVERLOADED', `${openMax} incidents are open: this one is not recorded`)
  const id = head.next
  putIncident(tx, id, {
    kind,
    subject,
    cause: cause.slice(0, textMax),
    disks: disks.slice(0, disksMax),
    lastGoodMs: Math.min(lastGoodMs, tx.nowMs),
    detectedMs: Math.min(detectedMs, tx.nowMs),
    decidedMs: 0,
    wholeMs: 0,
    verifiedMs: 0,
    steadyMs: 0,
    closedMs: 0,
    chunksAtRisk,
    bytesAtRisk,
    chunksRepaired: 0,
    bytesRepaired: 0,
    chunksVerified: 0,
    unverified: 0,
    chunksLost: 0,
    outageMs: 0,
    decisions: body.decisions.map((said) => ({ atMs: tx.nowMs, text: said.slice(0, textMax) })),
    before: before.slice(0, 1),
    after: [],
  })
  const from = forgetOld(tx, head.from, id)
  tx.put(keys.incidents(), incidentsRecord, { ...head, from, next: id + 1, open: [...head.open, id] })
  return id
}

/** The parts go on as before, and count their own repairs. Incidents that are already parts are ignored. */
export function groupIncidents(tx: Transaction, body: Extract<Command, { kind: 'groupIncidents' }>): void {
  const added = [...new Set(body.parts)].flatMap((id) => {
    const record = tx.get(keys.incident(id), incidentRecord)
    return record === undefined || record.partOf !== undefined || record.kind === 'machine' ? [] : { id, record }
  })
  if (added.length === 0) return
  const { machine: subject, cause, disks } = body
  const lastGoodMs = Math.min(...added.map(({ record }) => record.lastGoodMs))
  const detectedMs = Math.min(...added.map(({ record }) => record.detectedMs))
  const empty = { chunksAtRisk: 0, bytesAtRisk: 0, before: [], decisions: ['the whole machine is down'] }
  const partOf = findOrOpen(tx, { of: 'machine', subject, cause, disks, lastGoodMs, detectedMs, ...empty })
  const whole = tx.get(keys.incident(partOf), incidentRecord)
  assert(whole !== undefined, 'an open incident is stored')
  const parts = [...(whole.parts ?? []), ...added.map(({ id }) => id)]
  if (parts.length > partsMax) refuse('INVALID_ARGUMENT', `an incident has at most ${partsMax} parts`)
  putIncident(tx, partOf, {
    ...whole,
    lastGoodMs: Math.min(whole.lastGoodMs, lastGoodMs),
    detectedMs: Math.min(whole.detectedMs, detectedMs),
    parts,
  })
  for (const { id, record } of added) {
    tx.put(keys.incident(id), incidentRecord, { ...record, partOf })
    // The leader follows only open incidents.
    if (record.closedMs === 0) tx.effect({ kind: 'incident', incident: id })
  }
}

/** Evicts the oldest closed incidents over the limit, skipping open ones. Returns the first id not scanned. */
function forgetOld(tx: Transaction, from: number, newest: number): number {
  const end = Math.min(newest - keptMax + 1, from + scanMax)
  let next = from
  for (let forgotten = 0; next < end && forgotten < forgetMax; next++) {
    const record = tx.get(keys.incident(next), incidentRecord)
    if (record === undefined || record.closedMs === 0 || record.partOf !== undefined) continue
    for (const id of [next, ...(record.parts ?? [])]) tx.del(keys.incident(id))
    forgotten++
  }
  return next
}

export function noteIncident(tx: Transaction, body: Extract<Command, { kind: 'noteIncident' }>): void {
  const before = tx.get(keys.incident(body.id), incidentRecord)
  if (before === undefined || before.closedMs > 0) return
  const head = headOf(tx)
  // Its eviction would remove a part that is still open.
  if (body.close && before.parts?.some((id) => head.open.includes(id)) === true) return
  const decisions = [...before.decisions]
  for (const said of body.decisions) {
    const text = said.slice(0, textMax)
    // The leader repeats a note if the reply was lost.
    if (decisions.at(-1)?.text !== text) decisions.push({ atMs: tx.nowMs, text })
  }
  // Keep the first and last decisions, which matter most.
  if (decisions.length > decisionsMax) decisions.splice(decisionsMax / 2, decisions.length - decisionsMax)
  putIncident(tx, body.id, {
    ...before,
    decidedMs: before.decidedMs || body.decidedMs,
    wholeMs: body.wholeMs || before.wholeMs,
    verifiedMs: body.verifiedMs || before.verifiedMs,
    steadyMs: body.steadyMs || before.steadyMs,
    outageMs: body.outageMs || before.outageMs,
    chunksLost: body.chunksLost[0] ?? before.chunksLost,
    after: body.after.length > 0 ? body.after.slice(0, 1) : before.after,
    closedMs: body.close ? tx.nowMs : 0,
    decisions,
  })
  if (!body.close) return
  const open = head.open.filter((id) => id !== body.id)
  // Rewind `from`, in case eviction skipped this incident while it was open.
  tx.put(keys.incidents(), incidentsRecord, { ...head, from: Math.min(head.from, body.id), open })
}

/** True if the chunk lost a replica in the incident. `replicas` is the list before the repair. A machine's parts count for it. */
export function concerns(
  { kind, disks }: Pick<IncidentRecord, 'kind' | 'disks'>,
  replicas: ChunkRecord['replicas'],
): boolean {
  if (kind === 'machine') return false
  return replicas.some(({ disk, state }) => (kind !== 'corruption' || state === 'corrupt') && disks.includes(disk))
}

/** Records a repaired replica on `disk`. The incidents that caused the repair wait until it is verified. */
export function noteRepaired(tx: Transaction, chunk: ChunkId, disk: DiskNumber, before: ChunkRecord): void {
  const { open } = headOf(tx)
  const incidents: number[] = []
  const key = keys.unverified(chunk, disk)
  const listed = tx.get(key, unverifiedRecord)?.incidents ?? []
  for (const id of open) {
    const record = tx.get(keys.incident(id), incidentRecord)
    if (record === undefined || !concerns(record, before.replicas)) continue
    incidents.push(id)
    putIncident(tx, id, {
      ...record,
      // Further bad replicas on the disk belong to the incident that the first one opened.
      chunksAtRisk: Math.max(record.chunksAtRisk, record.chunksRepaired + 1),
      bytesAtRisk: Math.max(record.bytesAtRisk, record.bytesRepaired + before.length),
      chunksRepaired: record.chunksRepaired + 1,
      bytesRepaired: record.bytesRepaired + before.length,
      unverified: record.unverified + (listed.includes(id) ? 0 : 1),
    })
  }
  const all = [...listed, ...incidents.filter((id) => !listed.includes(id))]
  if (all.length > 0) tx.put(key, unverifiedRecord, { incidents: all })
}

export function copiesRead(tx: Transaction, copies: Extract<Command, { kind: 'copiesRead' }>['copies']): void {
  for (const { chunk, disk, intact } of copies) {
    const key = keys.unverified(chunk, disk)
    const listed = tx.get(key, unverifiedRecord)
    if (listed === undefined) continue
    tx.del(key)
    for (const id of listed.incidents) {
      const record = tx.get(keys.incident(id), incidentRecord)
      if (record === undefined || record.closedMs > 0) continue
      const chunksVerified = record.chunksVerified + (intact ? 1 : 0)
      putIncident(tx, id, { ...record, chunksVerified, unverified: record.unverified - 1 })
    }
  }
}

export function noteService(tx: Transaction, level: ServiceLevel): void {
  tx.put(keys.service(), serviceRecord, { atMs: tx.nowMs, level })
  noteGrowth(tx)
}
