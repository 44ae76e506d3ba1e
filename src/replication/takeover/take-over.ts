/**
 * Implements `takeOver(store)`: a restored cluster replaces the original, and resumes all that the restore has suspended.
 *
 * Invariants: each step is found from the cluster's state, so a repeated call does what is left. A step that fails stops
 * no other.
 */

import { alertsVersion } from '../../model/alerts/targets.ts'
import { partialSpecOf } from '../../model/archive/suspended.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { Store } from '../../sdk/api/types.ts'
import { throwIfAborted, within } from '../../sdk/call/scope.ts'
import type { S3Env } from '../s3/connection.ts'
import { archiveSteps, claimAgain, forceAdvice, retireSource, signOfOtherCluster } from './archives.ts'
import { clockSteps, deletesSteps } from './holds.ts'
import { leave, type Step, type Takeover } from './step.ts'
import type { TakeoverOptions, TakeoverReport, TakeoverStep } from './types.ts'

const resumptions = {
  archive: 'resume the archive',
  replication: 'resume the rule; it waits for a decision if its copy may be newer',
  webhook: 'resume the delivery of events',
  migration: 'follow the source again, including its deletes',
} as const

async function alertSteps({ store, signal }: Takeover): Promise<Step[]> {
  const { alerts } = store.admin
  const names = (await alerts.list({ signal })).targets.flatMap(({ name, state }) =>
    state === 'suspended' ? name : [],
  )
  if (names.length === 0) return []
  return [{ subject: 'alerts', name: '', text: `send to ${names.join(', ')}`, run: () => alerts.resume({ signal }) }]
}

/** The servers refuse an address for which another host still answers. */
async function addressSteps({ store, signal, onWarning }: Takeover): Promise<Step[]> {
  const { endpoint } = store.admin
  const { isSuspended, setting } = await endpoint.get({ signal })
  if (!isSuspended) return []
  const run = async (): Promise<void> => {
    const { warnings } = await endpoint.set(setting, { signal }).catch((error: unknown) => {
      const otherwise = 'Or choose another with "holdfast address set", or none with "holdfast address rm"'
      return leave(`${asStoreError(error, 'set the address').message}. ${otherwise}`)
    })
    for (const warning of warnings) onWarning?.(warning)
  }
  const names = [setting.address, setting.name, setting.url].filter((one) => one !== '').join(', ')
  return [{ subject: 'address', name: '', text: `use ${names || "the original's setting"}`, run }]
}

function jobSteps(takeover: Takeover, jobs: readonly Job[]): Step[] {
  const { store, signal } = takeover
  return jobs.flatMap((job) => {
    const { kind, name } = job
    if (job.isSuspended !== true || kind === 'archive-get' || kind === 'archive-test') return []
    const run = async (): Promise<void> => {
      // After a restore of the metadata, the original has the same cluster id.
      if (partialSpecOf(job).readOnly === false) await claimAgain(takeover, job)
      await store.admin.jobs.change(job, { paused: false }, { signal })
    }
    return { subject: kind, name, text: resumptions[kind], run }
  })
}

/** Alerts come first, so that they report what fails afterwards. Deletes come last, because they cannot be undone. */
async function stepsOf(takeover: Takeover, jobs: readonly Job[]): Promise<Step[]> {
  const { clusterVersion } = await takeover.store.admin.status({ signal: takeover.signal })
  return [
    ...(clusterVersion < alertsVersion ? [] : [...(await alertSteps(takeover)), ...(await addressSteps(takeover))]),
    ...archiveSteps(takeover, jobs),
    ...jobSteps(takeover, jobs),
    ...(await clockSteps(takeover, jobs)),
    ...(await deletesSteps(takeover)),
  ]
}

async function perform({ check, run, ...step }: Step, dryRun: boolean, signal: AbortSignal): Promise<TakeoverStep> {
  try {
    await check?.()
    if (!dryRun) await run()
    return { ...step, state: dryRun ? 'planned' : 'done' }
  } catch (error) {
    throwIfAborted(signal)
    return { ...step, state: 'left', text: asStoreError(error, 'take over').message }
  }
}

export function takeOverWith(store: Store, env: S3Env, options: TakeoverOptions = {}): Promise<TakeoverReport> {
  const dryRun = options.dryRun === true
  return within(env.clock, options, 'take over', async (signal) => {
    const takeover: Takeover = { ...options, store, env, signal }
    const { jobs } = await store.admin.jobs.list({ signal })
    const sign = await signOfOtherCluster(takeover, jobs)
    if (sign !== undefined && !dryRun && options.force !== true)
      throw new StoreError('CONDITION_FAILED', `not done: ${sign}: ${forceAdvice}`)
    if (sign !== undefined) options.onWarning?.(sign)
    const steps: TakeoverStep[] = []
    for (const step of await stepsOf(takeover, jobs)) steps.push(await perform(step, dryRun, signal))
    const isComplete = steps.every(({ subject, state }) => state === 'done' || subject === 'deletes')
    if (!dryRun) await retireSource(takeover, isComplete)
    return { steps }
  })
}
