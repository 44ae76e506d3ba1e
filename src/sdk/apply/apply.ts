/** Implements `store.apply`: reads the file and the cluster, plans the difference, and sends it as one atomic batch. */

import { toHex } from '../../base/bytes.ts'
import { batchCallsMax } from '../../model/apply/batch.ts'
import { isErrorCode, isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { withVersionErrors } from '../admin/admin.ts'
import { proveTarget } from '../alerts/admin.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { observe, type Observed, type Readers } from './observe.ts'
import { planAccess } from './plan/access.ts'
import { planAlerts } from './plan/alerts.ts'
import { planBucket, planQuota } from './plan/buckets.ts'
import { Plan } from './plan/plan.ts'
import { readWanted, type Wanted } from './read/file.ts'
import type { ApplyFile, ApplyOptions, ApplyResult } from './types.ts'

/** A run starts again only after another one has succeeded. */
const attemptsMax = 10
/** A busy leader needs seconds to check the largest batch. */
const batchAttemptMs = 30_000

/** Users come first, because the policies and ACLs of buckets name them. */
function planOf(wanted: Wanted, observed: Observed, commitId: string): Plan {
  const plan = new Plan()
  planAccess(plan, wanted, observed)
  planAlerts(plan, wanted.alerts, observed)
  for (const bucket of wanted.buckets) planBucket(plan, bucket, observed, commitId)
  planQuota(plan, plan.change('update', 'cluster', ''), { ...wanted, name: '' }, observed)
  plan.calls[batchCallsMax]?.field.fail(
    `the file needs ${plan.calls.length} steps, and one run takes at most ${batchCallsMax}: split it before this line`,
  )
  return plan
}

async function send(
  meta: MetaCaller,
  plan: Plan,
  options: { revision: number; dryRun: boolean; startFile: string },
  signal: AbortSignal,
): Promise<void> {
  const calls = plan.calls.map(({ request }) => request)
  const { refusal, warnings } = await meta.call('batch', { calls, ...options }, { signal, attemptMs: batchAttemptMs })
  if (refusal) {
    const code = isErrorCode(refusal.code) ? refusal.code : 'INTERNAL'
    throw new StoreError(code, `${plan.calls[refusal.at]?.field.place}: ${refusal.message}`, { outcome: 'definite' })
  }
  for (const { at, message } of warnings) plan.warnings.push(`${plan.calls[at]?.field.place}: ${message}`)
}

/** Sends a test to each new or changed alert target, as `alert add` does. */
async function testTargets(asking: Parameters<typeof proveTarget>[0], plan: Plan): Promise<void> {
  for (const { field, request } of plan.calls) {
    const target = request.putAlertTarget
    if (!target) continue
    const { machines } = await asking.meta.call('listAlerts', {}, { signal: asking.signal })
    await proveTarget(asking, { name: target.name ?? '', settings: target.settings ?? '' }, machines).catch(
      (error: unknown) => {
        if (isStoreError(error) && error.code === 'CONDITION_FAILED') field.fail(error.message, error.code)
        throw error
      },
    )
    target.isTested = true
  }
}

/** `known` is newest first. */
function isApplied({ digest, previous = '' }: NonNullable<ApplyOptions['once']>, known: readonly string[]): boolean {
  const isRollback = known.slice(0, known.indexOf(digest)).includes(previous)
  return known.includes(digest) && !isRollback
}

export function applyFile(
  { clock, entropy }: Env,
  caller: MetaCaller,
  store: Readers,
  file: ApplyFile,
  options: ApplyOptions = {},
): Promise<ApplyResult> {
  const meta = withVersionErrors(caller)
  return within(clock, options, 'apply the file', async (signal) => {
    const dryRun = Boolean(options.dryRun)
    const { once } = options
    const wanted = readWanted(file)
    /** A plan whose answer was lost. */
    let unanswered: Plan | undefined
    for (let attempt = 1; ; attempt++) {
      let plan: Plan | undefined
      try {
        const { revision, startFiles } = await meta.call('batch', {}, { signal })
        if (once !== undefined && isApplied(once, startFiles)) {
          const { changes = [], warnings = [] } = unanswered ?? {}
          return { dryRun, changes, warnings, ...(unanswered === undefined && { skipped: true }) }
        }
        plan = planOf(wanted, await observe(store, meta, wanted, signal), toHex(entropy.bytes(16)))
        // At a server's start, a mail server that is down must not hold back the buckets. The servers test it later.
        if (!dryRun && once === undefined) await testTargets({ env: { entropy }, meta, signal }, plan)
        const startFile = once?.digest ?? ''
        if (plan.calls.length > 0 || startFile !== '') await send(meta, plan, { revision, dryRun, startFile }, signal)
        else plan = unanswered ?? plan
        return { dryRun, changes: plan.changes, warnings: plan.warnings }
      } catch (error) {
        if (!isStoreError(error)) throw error
        if (error.outcome === 'unknown' && !dryRun) unanswered ??= plan
        if (error.code !== 'CONFLICT' || attempt === attemptsMax)
          throw withOutcome(error, unanswered ? 'unknown' : 'definite')
      }
    }
  })
}
