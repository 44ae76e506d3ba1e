/** Decides which pass comes next, and when a request is answered. */

import {
  countsMore,
  differencesOf,
  emptyTally,
  type EndedPass,
  migrationLimits,
  type MigrationRequest,
  type MigrationState,
  type Pass,
} from '../../model/replication/migration.ts'

export function isAnswered({ answer }: MigrationState, request: MigrationRequest): boolean {
  return (answer?.request ?? 0) >= request.number
}

function isBlocked({ tally, evidence }: EndedPass, { skipParked, ignoreCount }: MigrationRequest): boolean {
  return (tally.parked > 0 && skipParked !== true) || (countsMore(evidence) && ignoreCount !== true)
}

/** True if the pass shows that both sides are equal, apart from what the operator gave up. */
export function provesEqual(pass: EndedPass, request: MigrationRequest): boolean {
  return pass.kind === 'proof' && differencesOf(pass.tally) === 0 && !isBlocked(pass, request)
}

function answers(pass: EndedPass, request: MigrationRequest): boolean {
  if (pass.request !== request.number) return false
  if (request.kind === 'pass' || isBlocked(pass, request) || provesEqual(pass, request)) return true
  return pass.kind === 'proof' && pass.proofs + 1 >= migrationLimits.proofsMax
}

/**
 * The pass to resume or to begin. A proof applies locks, which may be final. It therefore follows only a complete copy
 * for the same request, and does not outlive that request.
 */
export function nextPass(state: MigrationState, request: MigrationRequest, nowMs: number): Pass {
  const { pass, last } = state
  if (pass !== undefined && (pass.kind === 'copy' || pass.request === request.number)) return pass
  const isProof = request.kind === 'finish' && !isAnswered(state, request) && last?.request === request.number
  return {
    number: (pass?.number ?? last?.number ?? 0) + 1,
    kind: isProof ? 'proof' : 'copy',
    request: request.number,
    proofs: isProof && last.kind === 'proof' ? last.proofs + 1 : 0,
    startedMs: nowMs,
    tally: emptyTally,
  }
}

export function afterPass(state: MigrationState, last: EndedPass, request: MigrationRequest): MigrationState {
  const { versions, bytes, copied, copiedBytes } = last.tally
  return {
    last,
    answer: !isAnswered(state, request) && answers(last, request) ? last : state.answer,
    total: { versions, bytes },
    copied: { versions: state.copied.versions + copied, bytes: state.copied.bytes + copiedBytes },
    isOffSiteCopy: state.isOffSiteCopy,
    hasDirectoryOrder: state.hasDirectoryOrder,
  }
}
