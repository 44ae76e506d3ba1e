/** Implements `store.apply`: reads the file and the cluster, plans the difference, and sends it as one atomic batch. */

import { toHex } from '../../base/bytes.ts'
import { batchCallsMax } from '../../model/apply/batch.ts'
import { type EndpointSetting, settingOf } from '../../model/endpoint/setting.ts'
import { asStoreError, isErrorCode, isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { withVersionErrors } from '../admin/admin.ts'
import { proveTarget } from '../alerts/admin.ts'
import { within } from '../call/scope.ts'
import { untilInEffect } from '../endpoint/admin.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { observe, type Observed, type Readers } from './observe.ts'
import { planAccess } from './plan/access.ts'
import { planAddress } from './plan/address.ts'
import { planAlerts } from './plan/alerts.ts'
import { planArchives } from './plan/archives.ts'
import { planBucket, planQuota } from './plan/buckets.ts'
import { planDefaults, planUndo } from './plan/defaults.ts'
import { Plan, type TestTools } from './plan/plan.ts'
import { planVolume } from './plan/volumes.ts'
import { readWanted, type Wanted } from './read/file.ts'
import type { ApplyFile, ApplyOptions, ApplyResult } from './types.ts'

/** A run starts again only after another one has succeeded. */
const attemptsMax = 10
/** A busy leader needs seconds to check the largest batch. */
const batchAttemptMs = 30_000

/** The defaults and the users come first, because new buckets get the former, and their policies and ACLs name the latter. */
function planOf(wanted: Wanted, observed: Observed, commitId: string, { confirm, force }: ApplyOptions): Plan {
  const plan = new Plan()
  if (wanted.address) planAddress(plan, wanted.address, observed, force === true)
  planDefaults(plan, wanted, observed)
  planAccess(plan, wanted, observed)
  planAlerts(plan, wanted.alerts, observed)
  for (const bucket of wanted.buckets) planBucket(plan, bucket, observed, commitId)
  planQuota(plan, plan.change('update', 'cluster', ''), { ...wanted, name: '' }, observed)
  planUndo(plan, wanted, observed, confirm === true)
  planArchives(plan, wanted, observed)
  for (const volume of wanted.volumes) planVolume(plan, volume, observed)
  plan.calls[batchCallsMax]?.field.fail(
    `the file needs ${plan.calls.length} steps, and one run takes at most ${batchCallsMax}: split it before this line`,
  )
  return plan
}

/** Resolves to the leader's warnings. */
async function send(
  meta: MetaCaller,
  plan: Plan,
  options: { revision: number; dryRun: boolean; startFile: string },
  signal: AbortSignal,
): Promise<string[]> {
  const calls = plan.calls.map(({ request }) => request)
  const { refusal, warnings } = await meta.call('batch', { calls, ...options }, { signal, attemptMs: batchAttemptMs })
  if (refusal) {
    const code = isErrorCode(refusal.code) ? refusal.code : 'INTERNAL'
    throw new StoreError(code, `${plan.calls[refusal.at]?.field.place}: ${refusal.message}`, { outcome: 'definite' })
  }
  return warnings.map(({ at, message }) => `${plan.calls[at]?.field.place}: ${message}`)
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

async function runTests(plan: Plan, tools: Omit<TestTools, 'onWarning'>): Promise<void> {
  for (const { field, run } of plan.tests) {
    await run({ ...tools, onWarning: (message) => plan.warn(field, [message]) }).catch((error: unknown) => {
      if (isStoreError(error) && !tools.signal.aborted) field.fail(error.message, error.code)
      throw error
    })
  }
}

/** Waits as `address set` does. The file is applied by now, so a failure is only a warning. */
async function awaitAddress(clock: Env['clock'], meta: MetaCaller, plan: Plan, signal: AbortSignal): Promise<void> {
  for (const { field, request } of plan.calls) {
    if (!request.setEndpoint) continue
    const { warnings } = await untilInEffect(
      clock,
      meta,
      settingOf(request.setEndpoint as EndpointSetting),
      signal,
    ).catch((error: unknown) => ({
      warnings: [`it is stored, but may not be in effect yet: ${asStoreError(error, 'wait for the servers').message}`],
    }))
    plan.warn(field, warnings)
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
  archives: TestTools['archives'],
  file: ApplyFile,
  options: ApplyOptions = {},
): Promise<ApplyResult> {
  const meta = withVersionErrors(caller)
  return within(clock, options, 'apply the file', async (signal) => {
    const dryRun = Boolean(options.dryRun)
    const { once } = options
    const wanted = readWanted(file)
    const tools = { meta, archives, volumes: store.volumes, signal }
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
        plan = planOf(wanted, await observe(store, meta, wanted, signal), toHex(entropy.bytes(16)), options)
        const batch = { revision, dryRun, startFile: once?.digest ?? '' }
        const conflict = once?.onlyAdds === true ? plan.changes.find(({ action }) => action !== 'create') : undefined
        if (conflict !== undefined) {
          await send(meta, new Plan(), batch, signal)
          const what = `${conflict.kind} ${conflict.name}`.trim()
          const warning = `the cluster's ${what} differs from the file and may be newer, so it stays: "holdfast apply FILE" enforces the file`
          return { dryRun, changes: [], warnings: [warning], skipped: true }
        }
        // A file that the cluster refuses must leave no trace in an archive's store.
        if (!dryRun && plan.tests.length > 0) await send(meta, plan, { ...batch, dryRun: true }, signal)
        await runTests(plan, { ...tools, mayWrite: false })
        // At a server's start, a mail server that is down must not hold back the buckets. The servers test it later.
        if (!dryRun && once === undefined) await testTargets({ env: { entropy }, meta, signal }, plan)
        if (!dryRun) await runTests(plan, { ...tools, mayWrite: true })
        if (plan.calls.length > 0 || once !== undefined) plan.warnings.push(...(await send(meta, plan, batch, signal)))
        else plan = unanswered ?? plan
        if (!dryRun) await awaitAddress(clock, meta, plan, signal)
        return { dryRun, changes: plan.changes, warnings: [...new Set(plan.warnings)] }
      } catch (error) {
        if (!isStoreError(error)) throw error
        if (error.outcome === 'unknown' && !dryRun) unanswered ??= plan
        if (error.code !== 'CONFLICT' || attempt === attemptsMax)
          throw withOutcome(error, unanswered ? 'unknown' : 'definite')
      }
    }
  })
}
