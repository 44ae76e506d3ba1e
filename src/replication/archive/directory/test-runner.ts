/** Runs the job that tests a directory. The archivers take turns, because only one of their machines may have the disk. */

import { type DirectoryTest, directoryTestMs, testStateOf } from '../../../model/archive/directory-test.ts'
import { parseDirectory } from '../../../model/archive/place.ts'
import { parsedObject } from '../../../model/archive/spec.ts'
import { asStoreError } from '../../../model/errors.ts'
import { type Job, jobLimits } from '../../../model/replication/jobs.ts'
import { throwIfAborted } from '../../../sdk/call/scope.ts'
import type { JobOffer, JobRun, JobRunner } from '../../jobs/types.ts'
import { writerOf } from '../owner.ts'
import type { DirectoryEnv } from './files.ts'
import { probeDirectory } from './probe.ts'

const refusalsMax = 16

/** Its command has ended without removing it. */
async function isAbandoned({ store, job, signal }: Omit<JobOffer, 'holder'>): Promise<boolean> {
  return Math.abs((await store.admin.clockStatus({ signal })).timeMs - job.createdMs) > directoryTestMs
}

function isDone(job: Job, holder: string): boolean {
  const { passed, refusals = [] } = testStateOf(job)
  return passed !== undefined || refusals.some((refusal) => refusal.holder === holder)
}

async function obstacle(offer: JobOffer): Promise<string | undefined> {
  const { store, job, holder, signal } = offer
  const { jobs } = await store.admin.jobs.list({ signal })
  const ofPath = jobs.filter(({ kind, target }) => kind === job.kind && target === job.target)
  // Two tests at once would each write a marker. That happens when several servers start with one file.
  if (ofPath.find((one) => !isDone(one, holder))?.number === job.number || (await isAbandoned(offer))) return undefined
  return 'the test has its answer, or waits for an earlier one'
}

export function directoryTestRunner(env: DirectoryEnv, dataPaths: readonly string[]): JobRunner {
  const runner = async (run: JobRun): Promise<void> => {
    const { store, job, signal } = run
    if (await isAbandoned(run)) return store.admin.jobs.remove(job, { signal })
    const { passed, refusals = [] } = testStateOf(job)
    if (passed !== undefined) return
    const writer = await writerOf(store, signal)
    const probe = async (test: DirectoryTest): Promise<object> => {
      const place = { ...test.place, ...parseDirectory(test.place?.path) }
      return { passed: await probeDirectory(env, { ...test, place, writer, dataPaths }, signal) }
    }
    const state = await probe((parsedObject(job.spec) ?? {}) as DirectoryTest).catch((error: unknown) => {
      throwIfAborted(signal)
      const { code, message } = asStoreError(error, 'test the directory')
      const refusal = { holder: job.holder, code, message: message.slice(0, jobLimits.noteBytesMax) }
      return { refusals: [...refusals, refusal].slice(-refusalsMax) }
    })
    await run.save({ state: JSON.stringify(state) })
  }
  return Object.assign(runner, { obstacle })
}
