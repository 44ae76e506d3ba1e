/**
 * S3 has no fence. A write that timed out, or that an earlier run left on its way, can arrive after a later one.
 *
 * Such a write does harm only if its key has changed since it was read, and that change lies after the cursor at the time
 * of the write. Once the write can no longer arrive, the changes after that cursor are therefore delivered again.
 */

import { skewMsMax } from '../../core/s3/signature/times.ts'
import { isStoreError } from '../../model/errors.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { resynchronize } from '../rule/cursors.ts'
import type { RuleProgress } from '../rule/progress.ts'
import type { OffsiteDelivery } from './delivery.ts'
import { stepOfChange } from './step.ts'

/** A store refuses a request whose signature is older than 15 minutes. One that it has accepted gets 5 more. */
export const defaultSettleMs: number = skewMsMax + 5 * 60_000
const pollMs = 10_000

/** The doubt is saved with the cursor, so no crash loses it. */
export function noteDoubt(progress: RuleProgress): void {
  const { rechecks } = progress.state
  if (rechecks?.open === undefined) progress.setState({ rechecks: { ...rechecks, open: progress.flow('out').cursor } })
}

async function replay(delivery: OffsiteDelivery, cursor: string, toMs: number): Promise<void> {
  const { source, spec, progress } = delivery.rule
  for (let after = cursor, isDone = false; !isDone;) {
    const page = await source.store.changes(source.bucket, { after, prefix: spec.prefix, signal: delivery.signal })
    for (const change of page.changes) await delivery.add(stepOfChange(change, spec.deletes, progress.state.isMirror))
    after = page.cursor
    isDone = page.completeToMs > toMs || page.remaining.changes === 0
  }
  await delivery.drain()
}

/** It counts in the cluster's time, which outlasts a restart and does not depend on the replicator's clock. */
async function advance(delivery: OffsiteDelivery, settleMs: number): Promise<void> {
  const { rule, signal } = delivery
  const { source, progress } = rule
  const { completeToMs: nowMs } = await source.store.changes(source.bucket, { signal })
  const { open, waiting } = progress.state.rechecks ?? {}
  if (waiting === undefined) {
    return progress.setState({
      rechecks: open === undefined ? {} : { waiting: { cursor: open, dueMs: nowMs + settleMs } },
    })
  }
  // A clock that was set back must not postpone the check indefinitely.
  if (waiting.dueMs > nowMs + settleMs) {
    return progress.setState({ rechecks: { open, waiting: { ...waiting, dueMs: nowMs + settleMs } } })
  }
  if (nowMs < waiting.dueMs || progress.flow('out').phase !== 'following') return
  const finish = (): void => progress.setState({ rechecks: { open: progress.state.rechecks?.open } })
  try {
    await replay(delivery, waiting.cursor, nowMs)
    finish()
  } catch (error) {
    // The feed no longer has those changes, so the next phase compares every key.
    if (isStoreError(error) && error.code === 'CHANGED') {
      resynchronize(rule, 'out', progress.flow('out').cursor)
      finish()
    }
    throw error
  }
}

export async function keepRechecking(delivery: OffsiteDelivery, settleMs: number): Promise<never> {
  const { env, progress } = delivery.rule
  for (;;) {
    const { open, waiting } = progress.state.rechecks ?? {}
    if ((open ?? waiting) !== undefined) await advance(delivery, settleMs)
    await sleep(env.clock, pollMs, delivery.signal)
  }
}
