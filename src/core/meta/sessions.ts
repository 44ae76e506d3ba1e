/**
 * Client sessions: a call with a session id and sequence number is applied at most once (docs/RULES.md, rule 14).
 *
 * Invariants: a session ends only by its client's request or by committed time. A full table refuses new sessions and
 * never evicts. A repeated call gets the stored reply. A call below `lowest`, or in an ended session, is never applied.
 * Refusals are stored too, except transient ones (apply.ts). A session stores at most `sessionCallsMax` replies.
 */

import type { Schema } from '../../base/schema.ts'
import type { Command, Reply } from './schema/commands.ts'
import { keys } from './schema/keys.ts'
import { type SessionRecord, sessionRecord } from './schema/records.ts'
import { demand, expectLost, refuse, totalLeft } from './refuse.ts'
import type { Transaction } from './view.ts'

/** Limit on sessions per cluster, including recently closed ones. */
export const sessionsMax = 16_384
/** Limit on calls per session whose reply the client has not yet confirmed. */
export const sessionCallsMax = 256
/** Sessions expired per command. With their replies, that is under 4,096 records. */
export const sessionsForgottenMax = 15
/** Idle timeout of a session. */
export const sessionTtlMs: number = 15 * 60_000
/** How long a closed session's id is kept: longer than an earlier `openSession` can be in flight. */
const closedKeptMs = 60_000
/** `lowest` of a session that was closed: every call lies below. */
const closedLowest: number = Number.MAX_SAFE_INTEGER
const ttlMinMs = 1_000
const ttlMaxMs: number = 24 * 3_600_000

/** Stores already encoded bytes unchanged. */
const raw: Schema<Uint8Array> = {
  write: (writer, value) => writer.raw(value),
  read: (reader) => reader.raw(reader.remaining),
}

export function openSession(tx: Transaction, id: string, wantedMs: number): Reply {
  const known = tx.get(keys.session(id), sessionRecord)
  if (known?.lowest === closedLowest) gone(id)
  if (known === undefined && tx.counters.sessions >= sessionsMax) {
    refuse('OVERLOADED', `the cluster has ${sessionsMax} client sessions: try again later, or go on without one`)
  }
  const ttlMs = known?.ttlMs ?? Math.min(Math.max(wantedMs, ttlMinMs), ttlMaxMs)
  const expiresMs = tx.nowMs + ttlMs
  if (known === undefined) tx.count({ sessions: tx.counters.sessions + 1 })
  tx.put(keys.session(id), sessionRecord, { ...(known ?? { lowest: 1, kept: [] }), ttlMs, expiresMs })
  tx.effect({ kind: 'session', session: id, open: true, expiresMs })
  return { ok: true, kind: 'session', ttlMs, callsMax: sessionCallsMax }
}

export function keepSession(tx: Transaction, id: string): void {
  const session = mustSession(tx, id)
  tx.put(keys.session(id), sessionRecord, { ...session, expiresMs: tx.nowMs + session.ttlMs })
}

function mustSession(tx: Transaction, id: string): SessionRecord {
  const session = tx.get(keys.session(id), sessionRecord)
  if (session === undefined || session.lowest === closedLowest) gone(id)
  return session
}

function gone(id: string): never {
  refuse('SESSION_EXPIRED', `session ${id} has expired: this call was not applied; open a new session`)
}

/**
 * Ends the session and drops its replies. The id is kept for a while, so that a delayed `openSession` cannot revive the
 * session and let its calls be applied again.
 */
export function closeSession(tx: Transaction, id: string): void {
  const session = tx.get(keys.session(id), sessionRecord)
  if (session === undefined || session.lowest === closedLowest) return
  // In a full table, freeing the slot matters more than guarding against a delayed open.
  if (tx.counters.sessions >= sessionsMax) {
    forgetSession(tx, id, session)
    return
  }
  for (const sequence of session.kept) tx.del(keys.keptReply(id, sequence))
  const expiresMs = tx.nowMs + Math.min(session.ttlMs, closedKeptMs)
  tx.put(keys.session(id), sessionRecord, { ...session, lowest: closedLowest, kept: [], expiresMs })
  tx.effect({ kind: 'session', session: id, open: true, expiresMs })
}

function forgetSession(tx: Transaction, id: string, session: SessionRecord): void {
  for (const sequence of session.kept) tx.del(keys.keptReply(id, sequence))
  tx.del(keys.session(id))
  tx.count({ sessions: totalLeft(tx, tx.counters.sessions - 1, 'sessions') })
  tx.effect({ kind: 'session', session: id, open: false, expiresMs: session.expiresMs })
}

/** Removes those of the sessions that have expired by committed time. */
export function expireSessions(tx: Transaction, ids: readonly string[]): void {
  demand(ids.length <= sessionsForgottenMax, `${ids.length} sessions at once: name at most ${sessionsForgottenMax}`)
  for (const id of ids) {
    const session = tx.get(keys.session(id), sessionRecord)
    if (session !== undefined && session.expiresMs <= tx.nowMs) forgetSession(tx, id, session)
  }
}

type CallBody = Extract<Command, { kind: 'inSession' }>

export interface SessionCall {
  readonly session: SessionRecord
  /** The stored reply; undefined if the call must be applied now. */
  readonly known: Uint8Array | undefined
}

/** Looks up a call, and refuses it if it must not be applied. Writes nothing. */
export function findCall(tx: Transaction, body: CallBody): SessionCall {
  const { session: id, sequence, lowest } = body
  demand(
    sequence >= 1 && lowest >= 1 && lowest <= sequence,
    `call ${sequence} of session ${id} has lowest ${lowest}: number calls from 1, and give the lowest that is not answered`,
  )
  const session = mustSession(tx, id)
  if (sequence < session.lowest) {
    refuse('SESSION_EXPIRED', `call ${sequence} of session ${id} was already answered: its reply is no longer stored`)
  }
  const left = session.kept.filter((kept) => kept >= lowest)
  if (session.kept.includes(sequence)) {
    const known = tx.get(keys.keptReply(id, sequence), raw)
    if (known === undefined) {
      expectLost(tx, `reply ${sequence} of session ${id} is kept`)
      return refuse('SESSION_EXPIRED', `call ${sequence} of session ${id} was answered before: its reply is lost`)
    }
    return { session, known }
  }
  if (left.length >= sessionCallsMax) {
    refuse('OVERLOADED', `session ${id} has ${sessionCallsMax} outstanding calls: wait for some to finish`)
  }
  return { session, known: undefined }
}

/** Records an answered call: renews the session, drops replies below `lowest`, and stores a new reply. */
export function settleCall(tx: Transaction, body: CallBody, session: SessionRecord, reply?: Uint8Array): void {
  const { session: id, sequence } = body
  const lowest = Math.max(session.lowest, body.lowest)
  const kept: number[] = []
  for (const one of session.kept) {
    if (one >= lowest) kept.push(one)
    else tx.del(keys.keptReply(id, one))
  }
  if (reply !== undefined) {
    tx.put(keys.keptReply(id, sequence), raw, reply)
    kept.push(sequence)
    kept.sort((a, b) => a - b)
  }
  tx.put(keys.session(id), sessionRecord, { ...session, lowest, kept, expiresMs: tx.nowMs + session.ttlMs })
}
