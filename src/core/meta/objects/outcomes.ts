/**
 * Stores commit replies by commit id for a while. A repeated commit then gets the same reply and changes nothing, even
 * if the key was overwritten since (docs/RULES.md, rule 14). Limited by count and by age in committed time: each new
 * outcome evicts up to two old ones.
 */

import { encode, fixed, list, oneOf, struct, text, uint } from '../../../base/schema.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { ChunkId, CommitId } from '../../../model/ids.ts'
import type { VersionFacts } from '../schema/attributes.ts'
import type { Accepted, CommittedObject, Operation } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type OutcomeRecord, outcomeOrderRecord, outcomeRecord } from '../schema/records.ts'
import { expectLost, refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

/** A commit id is known at least this long after its commit. */
const outcomeKeptMs = 15 * 60_000
/** Most outcomes kept, whatever their age: about 200 MB of state. */
const outcomesMax = 1_000_000

const identity = list(
  struct({ kind: oneOf(['put', 'delete', 'copy'] as const), bucket: text, key: text, size: uint, etag: fixed(8) }),
)
/** What `identity` wants of an operation that brings no content. */
const noContent = { size: 0, etag: new Uint8Array(8) }

/** Identifies a repeated commit. Acknowledgements are excluded, because a retry may carry more of them. */
export function fingerprintOf(operations: readonly Operation[]): number {
  return crc32c(encode(identity, operations.map(identityOf)))
}

function identityOf(one: Operation) {
  return one.kind === 'put' ? one : { ...one, ...noContent }
}

/** The same for a commit of chunks that belong to no object. */
export function fingerprintOfChunks(chunks: readonly { readonly id: ChunkId }[]): number {
  return crc32c(
    encode(
      list(uint),
      chunks.map((chunk) => chunk.id),
    ),
  )
}

export function otherCommit(commitId: CommitId): never {
  refuse('CONFLICT', `commit id ${commitId} was used for another commit: generate a new one`)
}

/** The outcome of an earlier commit with this id; CONFLICT when that was another one. */
export function knownOutcome(tx: Transaction, commitId: CommitId, fingerprint: number): OutcomeRecord | undefined {
  const outcome = tx.get(keys.outcome(commitId), outcomeRecord)
  if (outcome !== undefined && outcome.fingerprint !== fingerprint) otherCommit(commitId)
  return outcome
}

type Committed = Extract<Accepted, { kind: 'committed' }>

/** The reply has facts only if an object has some, so that other commits store what older members store. */
export function committedReply(
  objects: readonly CommittedObject[],
  durable: number,
  facts: readonly (VersionFacts | undefined)[] = [],
): Committed {
  if (facts.every((one) => one === undefined)) return { ok: true, kind: 'committed', objects, durable }
  return { ok: true, kind: 'committed', objects, durable, facts: facts.map((one) => one ?? {}) }
}

/** Rebuilds the reply to a repeated command, which supplies the names. */
export function repeatedReply(
  commitId: CommitId,
  known: OutcomeRecord,
  names: readonly { readonly bucket: string; readonly key: string }[],
): Committed {
  // The fingerprint is a short checksum and can collide.
  if (known.objects.length !== names.length) otherCommit(commitId)
  const objects = names.map(({ bucket, key }, i) => ({ bucket, key, ...(known.objects[i] ?? otherCommit(commitId)) }))
  return committedReply(objects, known.durable, known.facts)
}

/** Stores a commit's reply and evicts old ones. */
export function keepOutcome(
  tx: Transaction,
  commitId: CommitId,
  fingerprint: number,
  durable: number,
  objects: readonly CommittedObject[],
  { facts, removals }: Pick<OutcomeRecord, 'facts' | 'removals'> = {},
): void {
  forgetOld(tx, 2)
  const sequence = tx.counters.outcomesTo
  tx.put(keys.outcome(commitId), outcomeRecord, {
    durable,
    fingerprint,
    objects,
    facts,
    removals,
  })
  tx.put(keys.outcomeOrder(sequence), outcomeOrderRecord, { commitId, timeMs: tx.nowMs })
  tx.count({ outcomesTo: sequence + 1 })
}

function forgetOld(tx: Transaction, most: number): void {
  for (let i = 0; i < most; i++) {
    const { outcomesFrom, outcomesTo } = tx.counters
    if (outcomesFrom === outcomesTo) return
    const oldest = tx.get(keys.outcomeOrder(outcomesFrom), outcomeOrderRecord)
    if (oldest === undefined) {
      expectLost(tx, `outcome ${outcomesFrom} is listed`)
      tx.count({ outcomesFrom: outcomesFrom + 1 })
      continue
    }
    if (oldest.timeMs + outcomeKeptMs > tx.nowMs && outcomesTo - outcomesFrom < outcomesMax) return
    tx.del(keys.outcome(oldest.commitId))
    tx.del(keys.outcomeOrder(outcomesFrom))
    tx.count({ outcomesFrom: outcomesFrom + 1 })
  }
}
