/**
 * Incidents: every failure with its timeline, kept in the state so that it outlives the leaders that follow it.
 *
 * The leader says what it sees (openIncident, noteIncident); what was repaired because of an incident is counted here, with the
 * entry that makes the copy count, and each such copy is listed until it has been read again.
 *
 * Invariants: at most one incident of a kind and subject is open, so that the same news told twice is one incident; an incident
 * is closed once and then never changes; `unverified` is the number of listed copies that name the incident; of the closed ones
 * the latest `keptMax` are kept, and older ones only until those that are opened after their end have pushed them out.
 */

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
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

/** Beyond it a failure is not recorded: when so much fails at once, one incident for a zone says more. */
export const openMax = 64
const keptMax = 1000
/** Old ones that leave with each new one. */
const forgetMax = 8
/** Ids looked at for it: most are gone already when one was closed that had been open for long. */
const looksMax = 256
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
  const head = headOf(tx)
  const { of: kind, subject, cause, disks, lastGoodMs, detectedMs, chunksAtRisk, bytesAtRisk, before } = body
  for (const id of head.open) {
    const open = tx.get(keys.incident(id), incidentRecord)
    if (open?.kind === kind && open.subject === subject) return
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
}

/** Drops the oldest closed ones that are too many, past those that are open; answers the first that was not looked at. */
function forgetOld(tx: Transaction, from: number, newest: number): number {
  const end = Math.min(newest - keptMax + 1, from + looksMax)
  let next = from
  for (let forgotten = 0; next < end && forgotten < forgetMax; next++) {
    const record = tx.get(keys.incident(next), incidentRecord)
    if (record === undefined || record.closedMs === 0) continue
    tx.del(keys.incident(next))
    forgotten++
  }
  return next
}

export function noteIncident(tx: Transaction, body: Extract<Command, { kind: 'noteIncident' }>): void {
  const before = tx.get(keys.incident(body.id), incidentRecord)
  if (before === undefined || before.closedMs > 0) return
  const decisions = [...before.decisions]
  for (const said of body.decisions) {
    const text = said.slice(0, textMax)
    // Told twice when an answer was lost.
    if (decisions.at(-1)?.text !== text) decisions.push({ atMs: tx.nowMs, text })
  }
  // How it began and how it ends is worth more than what lies between.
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
  const head = headOf(tx)
  const open = head.open.filter((id) => id !== body.id)
  // One that was passed over while it was open is forgotten next.
  tx.put(keys.incidents(), incidentsRecord, { ...head, from: Math.min(head.from, body.id), open })
}

/** True when the chunk lost a copy with the incident. `chunk`: as it was before the repair. */
export function concerns(
  { kind, disks }: Pick<IncidentRecord, 'kind' | 'disks'>,
  replicas: ChunkRecord['replicas'],
): boolean {
  return replicas.some(({ disk, state }) => (kind !== 'corruption' || state === 'corrupt') && disks.includes(disk))
}

/** A repair copy on `disk` counts from now on: the incidents that made it necessary wait until it has been read again. */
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
}
