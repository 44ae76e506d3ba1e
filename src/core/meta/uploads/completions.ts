/**
 * Keeps the answers to completed uploads for a day, because a client whose answer was lost repeats its request, possibly
 * through another gateway. Like outcomes (../objects/outcomes.ts), each new answer evicts up to two old ones.
 */

import { expectLost } from '../refuse.ts'
import {
  completionOrderRecord,
  type CompletionRecord,
  completionRecord,
  completionsRecord,
  uploadKeys,
} from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'

export const completionKeptMs: number = 24 * 3_600_000
/** Most answers kept, whatever their age: about 250 MB of state. */
const completionsMax = 1_000_000

type Identity = Pick<CompletionRecord, 'bucket' | 'key' | 'fingerprint'>

/** The caller was authorized for the key, so the id alone finds nothing. */
export function findCompletion(tx: Transaction, id: string, asked: Identity): CompletionRecord | undefined {
  const known = tx.get(uploadKeys.completion(id), completionRecord)
  const isSame = known?.bucket === asked.bucket && known.key === asked.key && known.fingerprint === asked.fingerprint
  return isSame ? known : undefined
}

export function keepCompletion(tx: Transaction, id: string, completion: CompletionRecord): void {
  const { from: first, to } = tx.get(uploadKeys.completions(), completionsRecord) ?? { from: 0, to: 0 }
  let from = first
  for (; from < Math.min(to, first + 2); from++) {
    const oldest = tx.get(uploadKeys.completionOrder(from), completionOrderRecord)
    if (oldest === undefined) {
      expectLost(tx, `completion ${from} is listed`)
      continue
    }
    if (oldest.timeMs + completionKeptMs > tx.nowMs && to - from < completionsMax) break
    tx.del(uploadKeys.completion(oldest.id))
    tx.del(uploadKeys.completionOrder(from))
  }
  tx.put(uploadKeys.completion(id), completionRecord, completion)
  tx.put(uploadKeys.completionOrder(to), completionOrderRecord, { id, timeMs: tx.nowMs })
  tx.put(uploadKeys.completions(), completionsRecord, { from, to: to + 1 })
}
