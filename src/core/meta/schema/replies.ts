/**
 * Replies as stored by client sessions. Object names are omitted, because the repeated command supplies them, so a
 * reply's size depends only on its number of operations. A refusal stores no message, so that binaries which word it
 * differently store the same bytes (docs/RULES.md, rule 15).
 */

import { assert } from '../../../base/assert.ts'
import { decode, encode, list, oneOf, struct, text, trailing, type TypeOf, uint, union } from '../../../base/schema.ts'
import { type ErrorCode, errorTable, reasonDetails } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import { removal, versionFacts } from './attributes.ts'
import { type Command, isCommit, type Refusal, type Reply } from './commands.ts'
import { storedPairing } from './pairing-records.ts'
import { outcomeObject } from './records.ts'
import { refuse } from '../refuse.ts'

/** Codes by name, so that the table may grow and change its order. */
const code = text

const answer = union({
  done: { tag: 1, body: struct({}) },
  bucket: { tag: 2, body: struct({ name: text, createdMs: uint }) },
  lease: { tag: 3, body: struct({ id: uint, count: uint, expiresMs: uint }) },
  committed: {
    tag: 4,
    body: trailing(struct({ durable: uint, objects: list(outcomeObject) }), { facts: list(versionFacts) }),
  },
  /** Read only: states written before the 0.2.0 release also contain the message. */
  refusedInWords: { tag: 5, body: struct({ code, message: text }) },
  refused: { tag: 6, body: struct({ code }) },
  // Cluster version 3.
  refusedWithReason: { tag: 100, body: struct({ code, reason: text, versionId: text }) },
  removed: { tag: 101, body: struct({ removals: list(removal) }) },
  job: { tag: 150, body: struct({ number: uint, generation: uint }) },
  paired: { tag: 130, body: struct({ pairing: list(storedPairing) }) },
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
  'createOwnedBucket',
  'configureBucket',
  'setSecurityMode',
  'revokeCertificate',
  'grantOwnedLease',
  'commitObjects',
  'updateObject',
  'removeObjects',
  'createUpload',
  'completeUpload',
  'abortMultipart',
  'changePairing',
  'importChange',
  'createJob',
  'changeJob',
  'removeJob',
  'acquireJob',
  'saveJob',
  'setErasure',
  'setRequestLimit',
  'putRole',
  'deleteRole',
  'addUser',
  'setUserDisabled',
  'addKey',
  'changeKey',
  'createGroup',
  'changeGroup',
  'deleteGroup',
  'putAlertTarget',
  'removeAlertTarget',
  'muteAlert',
  'resumeAlerts',
  'setEndpoint',
] as const
export type SessionKind = (typeof sessionKinds)[number]
export type SessionCommand = Extract<Command, { kind: SessionKind }>

export function isSessionCommand(command: Command): command is SessionCommand {
  return sessionKinds.some((kind) => kind === command.kind)
}

const keptReply = struct({ asked: oneOf(sessionKinds), answer })

/** `version` is the cluster version. Below 3 a refusal's reason is not stored, because older members know none. */
export function encodeReply(asked: SessionCommand, reply: Reply, version: number = s3Version): Uint8Array {
  return encode(keptReply, { asked: asked.kind, answer: kept(reply, version) })
}

function kept(reply: Reply, version: number): TypeOf<typeof answer> {
  if (!reply.ok) {
    const { reason, versionId = '' } = reply
    if (reason === undefined || version < s3Version) return { kind: 'refused', code: reply.code }
    return { kind: 'refusedWithReason', code: reply.code, reason, versionId }
  }
  assert(reply.kind !== 'registered' && reply.kind !== 'session', `a client session answers no ${reply.kind}`)
  return reply
}

export function isStoredSuccess(stored: Uint8Array): boolean {
  return !('code' in decode(keptReply, stored).answer)
}

/** Rebuilds the stored reply, with a generic message for a refusal. CONFLICT if another call used this number. */
export function decodeReply(stored: Uint8Array, asked: SessionCommand): Reply {
  const known = decode(keptReply, stored)
  const { answer: reply } = known
  const names = namesOf(asked)
  const same =
    known.asked === asked.kind &&
    (reply.kind !== 'committed' || reply.objects.length === names.length) &&
    (reply.kind !== 'removed' || asked.kind !== 'removeObjects' || reply.removals.length === asked.targets.length)
  if (!same)
    refuse(
      'CONFLICT',
      `this sequence number was already used for a ${known.asked} call: use a new number for each call`,
    )
  if (reply.kind === 'refused' || reply.kind === 'refusedInWords') return refusedBefore(asked, codeOf(reply.code))
  if (reply.kind === 'refusedWithReason')
    return { ...refusedBefore(asked, codeOf(reply.code)), ...reasonDetails(reply) }
  if (reply.kind !== 'committed') return { ok: true, ...reply }
  const objects = reply.objects.map((object, i) => {
    const { bucket, key } = names[i] as Named
    return { bucket, key, ...object, etag: object.etag.slice() }
  })
  return { ok: true, kind: 'committed', durable: reply.durable, objects, ...(reply.facts && { facts: reply.facts }) }
}

interface Named {
  readonly bucket: string
  readonly key: string
}

/** The objects that a `committed` reply to the command describes. */
function namesOf(asked: SessionCommand): readonly Named[] {
  if (asked.kind === 'updateObject') return [asked.update]
  if (asked.kind === 'createUpload' || asked.kind === 'completeUpload' || asked.kind === 'importChange') return [asked]
  return isCommit(asked) ? asked.operations : []
}

function refusedBefore(asked: SessionCommand, why: ErrorCode): Refusal {
  const { meaning } = errorTable[why]
  const message = `${describeCall(asked)} was refused before (${meaning}): check the current state and send a new request`
  return { ok: false, code: why, message }
}

/** Describes a call for an error message. Which of several operations was refused is not stored. */
function describeCall(asked: SessionCommand): string {
  if (asked.kind === 'createBucket' || asked.kind === 'deleteBucket') return `${asked.kind} ${quote(asked.name)}`
  const operations = isCommit(asked) ? asked.operations : []
  const [first] = operations
  if (first === undefined) return asked.kind
  if (operations.length > 1) return `one of the ${operations.length} operations of the commit`
  return `${first.kind} of ${quote(`${first.bucket}/${first.key}`)}`
}

function codeOf(name: string): ErrorCode {
  assert(name in errorTable, `${name} is an error code`)
  return name as ErrorCode
}
