/** Asks the archiver to run a task, and waits for the result. Both are in the job, so they outlive elections and restarts. */

import { isDirectory } from '../../../model/archive/place.ts'
import { archiveCommand, archiveSpecOf, type ArchiveTask } from '../../../model/archive/spec.ts'
import { type ArchiveState, archiveStateOf } from '../../../model/archive/state.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import { sleep } from '../../../sdk/call/scope.ts'
import { changeSpec, type Operator } from './operator.ts'

const pollMsMax = 1000
/** An archiver starts sooner, and so does the one that takes over from it. */
const unheldMsMax = 90_000
/** An archiver notices sooner that a directory is back. */
const absentMsMax = 15_000
/** An election can fail an attempt. */
const attemptsMax = 3

function requireActive({ name, paused }: Job): void {
  if (paused)
    throw new StoreError('CONDITION_FAILED', `archive ${quote(name)} is paused: run ${archiveCommand('resume', name)}`)
}

export const unheldAdvice =
  'read logs/archiver.log, or with separate nodes start "holdfast replicator --archive-dir DIR"'

function unheld(job: Job): StoreError {
  const { name, flows, target } = job
  const { place } = archiveSpecOf(job)
  const advice = isDirectory(place)
    ? (archiveStateOf(job).absence ?? `mount ${target} on a machine with a meta node`)
    : unheldAdvice
  return new StoreError('UNAVAILABLE', `no archiver runs archive ${quote(name)}: ${flows[0]?.error || advice}`)
}

export async function awaitTask(
  operator: Operator,
  asked: Job,
  task: ArchiveTask,
  request: number,
): Promise<ArchiveState> {
  const { store, env, signal } = operator
  let heldMs = env.clock.monotonicMs()
  let warned = ''
  const retryAfter = (error: StoreError, attempts = 0): undefined => {
    if (signal.aborted || !error.retryable || attempts >= attemptsMax) throw error
    if (error.message !== warned) operator.onWarning?.(`${error.message}; trying again`)
    warned = error.message
  }
  for (let pollMs = 50; ; pollMs = Math.min(pollMsMax, pollMs + 5)) {
    await sleep(env.clock, pollMs, signal)
    const job = await store.admin.jobs
      .get(asked, { signal })
      .catch((error: unknown) => retryAfter(asStoreError(error, 'read the archive')))
    if (job === undefined || (job.holder !== undefined && job.flows.length === 0)) heldMs = env.clock.monotonicMs()
    if (job === undefined) continue
    if (job.number !== asked.number) throw new StoreError('NOT_FOUND', `archive ${quote(job.name)} was removed`)
    const state = archiveStateOf(job)
    const { request: answered = -1, failure } = state.runs?.[task] ?? {}
    if (answered >= request) {
      if (failure === undefined) return state
      retryAfter(new StoreError(failure.code, failure.message), failure.count)
    }
    requireActive(job)
    if (env.clock.monotonicMs() - heldMs > (state.absence === undefined ? unheldMsMax : absentMsMax)) throw unheld(job)
    const progress = state.running?.[task]
    if (progress !== undefined) operator.onProgress?.(progress)
  }
}

/** Resolves to undefined without `wait`. With `discards`, pruning also gives up the unfinished point. */
export async function requestTask(
  operator: Operator,
  job: Job,
  task: ArchiveTask,
  discards = false,
): Promise<ArchiveState | undefined> {
  requireActive(job)
  const { requests } = await changeSpec(operator, job, (spec) => {
    const request = (spec.requests[task] ?? 0) + 1
    return { ...spec, requests: { ...spec.requests, [task]: request }, ...(discards && { discardRequest: request }) }
  })
  return operator.wait === true ? awaitTask(operator, job, task, requests[task] ?? 0) : undefined
}
