/**
 * Replies as stored by client sessions. Object names are omitted, because the repeated command supplies them, so a
 * reply's size depends only on its number of operations. A refusal stores only its code, so that binaries which word it
 * differently store the same bytes (docs/RULES.md, rule 15).
 */

import { assert } from '../../../base/assert.ts'
import { decode, encode, list, oneOf, struct, text, type TypeOf, uint, union } from '../../../base/schema.ts'
import { type ErrorCode, errorTable } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Command, Operation, Reply } from './commands.ts'
import { outcomeObject } from './records.ts'
import { refuse } from '../refuse.ts'

/** Codes by name, so that the table may grow and change its order. */
const code = text

const answer = union({
  done: { tag: 1, body: struct({}) },
  bucket: { tag: 2, body: struct({ name: text, createdMs: uint }) },
  lease: { tag: 3, body: struct({ id: uint, count: uint, expiresMs: uint }) },
  committed: { tag: 4, body: struct({ durable: uint, objects: list(outcomeObject) }) },
  /** Read only: states written before the 0.2.0 release also contain the message. */
  refusedInWords: { tag: 5, body: struct({ code, message: text }) },
  refused: { tag: 6, body: struct({ code }) },
})

/** The kinds of commands that a client session may carry; only ever appended to. */
const sessionKinds = [
  'createBucket',
  'deleteBucket',
  'grantLease',
  'renewLease',
  'expireLease',
  'stagePage',
  'commit',
  'commitChunks',
  'unpinChunk',
  'setMode',
  'setQuota',
  'resumeDeletes',
  'createUser',
  'deleteUser',
  'createKey',
  'revokeKey',
  'putPolicy',
  'deletePolicy',
  'attachPolicy',
  'detachPolicy',
  'setGrant',
  'setSecurityMode',
  'revokeCertificate',
  'grantOwnedLease',
] as const
export type SessionKind = (typeof sessionKinds)[number]
export type SessionCommand = Extract<Command, { kind: SessionKind }>

export function isSessionCommand(command: Command): command is SessionCommand {
  return sessionKinds.some((kind) => kind === command.kind)
}

const keptReply = struct({ asked: oneOf(sessionKinds), answer })

export function encodeReply(asked: SessionCommand, reply: Reply): Uint8Array {
  return encode(keptReply, { asked: asked.kind, answer: kept(reply) })
}

function kept(reply: Reply): TypeOf<typeof answer> {
  if (!reply.ok) return { kind: 'refused', code: reply.code }
  assert(reply.kind !== 'registered' && reply.kind !== 'session', `a client session answers no ${reply.kind}`)
  return reply
}

/** Rebuilds the stored reply, with a generic message for a refusal. CONFLICT if another call used this number. */
export function decodeReply(stored: Uint8Array, asked: SessionCommand): Reply {
  const known = decode(keptReply, stored)
  const { answer: reply } = known
  const operations = asked.kind === 'commit' ? asked.operations : []
  const same =
    known.asked === asked.kind &&
    (reply.kind !== 'committed' || asked.kind !== 'commit' || reply.objects.length === operations.length)
  if (!same)
    refuse(
      'CONFLICT',
      `this sequence number was already used for a ${known.asked} call: use a new number for each call`,
    )
  if (reply.kind === 'refused' || reply.kind === 'refusedInWords') return refusedBefore(asked, codeOf(reply.code))
  if (reply.kind !== 'committed') return { ok: true, ...reply }
  const objects = reply.objects.map((object, i) => {
    const { bucket, key } = operations[i] as Operation
    return { bucket, key, ...object, etag: object.etag.slice() }
  })
  return { ok: true, kind: 'committed', durable: reply.durable, objects }
}

function refusedBefore(asked: SessionCommand, why: ErrorCode): Reply {
  const { meaning } = errorTable[why]
  const message = `${describeCall(asked)} was refused before (${meaning}): check the current state and send a new request`
  return { ok: false, code: why, message }
}

/** Describes a call for an error message. Which of several operations was refused is not stored. */
function describeCall(asked: SessionCommand): string {
  if (asked.kind === 'createBucket' || asked.kind === 'deleteBucket') return `${asked.kind} ${quote(asked.name)}`
  const operations = asked.kind === 'commit' ? asked.operations : []
  const [first] = operations
  if (first === undefined) return asked.kind
  if (operations.length > 1) return `one of the ${operations.length} operations of the commit`
  return `${first.kind} of ${quote(`${first.bucket}/${first.key}`)}`
}

function codeOf(name: string): ErrorCode {
  assert(name in errorTable, `${name} is an error code`)
  return name as ErrorCode
}
