/** `archive get`: starts the job that brings a bucket, prefix or volume back, and follows it. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { getJobName, type GetSpec, getStateOf, newGetJob } from '../../model/archive/get.ts'
import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { archivePeer } from '../../model/replication/pairing.ts'
import { findArchive } from '../../replication/archive/admin/operator.ts'
import {
  type CommonOptions,
  environmentOf,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { isPointTime, readPointTime, tellReading } from '../data/rewind/given-time.ts'
import { examples, plural, showBytes, showName, showTime } from '../format.ts'
import type { Progress } from '../progress.ts'

const pollMs = 250
const unheldPolls = 120

interface GetFlags extends CommonOptions {
  readonly into?: string
  readonly cancel?: string
  readonly name?: string
  readonly volume?: boolean
}

function ignoring(...codes: ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (isStoreError(error) && codes.includes(error.code)) return undefined
    throw error
  }
}

/** A job that ended without a waiting command stays. Its result holds only while its bucket or volume exists. */
async function isOutdated({ store, limits }: Run, job: Job, spec: string): Promise<boolean> {
  const { hasEnded, failure, found } = getStateOf(job)
  if (hasEnded !== true) return false
  if (failure !== undefined || job.spec !== spec) return true
  const target: Promise<unknown> =
    found?.kind === 'volume' ? store.volumes.info(job.name, limits) : store.buckets.get(job.name, limits)
  return (await target.catch(ignoring('NOT_FOUND'))) === undefined
}

/** The archiver gets an exact time, because it has neither the user's zone nor the moment of the command. */
async function exactPoint({ store, limits, surroundings, json }: Run, point: string, into: string): Promise<string> {
  if (!isPointTime(point)) return point
  const cluster = await store.admin.undo.get(into, limits).catch(ignoring('PERMISSION_DENIED', 'INVALID_ARGUMENT'))
  const time = readPointTime(point, cluster?.timeMs ?? Date.now(), environmentOf(surroundings))
  const repeat = time.isRelative ? `; to repeat this command, give ${time.point}` : ''
  tellReading(surroundings, { ...time, reading: time.reading + repeat }, json)
  return time.point
}

/** Repeating the command joins its job. */
async function start(run: Run, into: string, spec: GetSpec): Promise<void> {
  const { store, limits } = run
  const { jobs } = store.admin
  const wanted = newGetJob(into, spec)
  const earlier = await jobs.get(wanted, limits).catch(ignoring('NOT_FOUND'))
  if (earlier !== undefined && (await isOutdated(run, earlier, wanted.spec))) await jobs.remove(earlier, limits)
  const job = (await jobs.create(wanted, limits).catch(ignoring('ALREADY_EXISTS'))) ?? (await jobs.get(wanted, limits))
  if (job.spec === wanted.spec) return
  const advice = `use another name, or run "holdfast archive get --cancel ${into}"`
  throw new StoreError('ALREADY_EXISTS', `another "archive get" was started for ${quote(into)}: ${advice}`)
}

async function follow(run: Run, into: string): Promise<Job> {
  let bar: Progress | undefined
  let [shownBytes, shownProblem, unheld] = [0, '', 0]
  try {
    for (;;) {
      const job = await run.store.admin.jobs.get(getJobName(into), run.limits)
      const { hasEnded, found, readBytes = 0 } = getStateOf(job)
      if (hasEnded === true) return job
      unheld = job.holder === undefined ? unheld + 1 : 0
      const problem = unheld > unheldPolls ? 'no archiver runs it: see "holdfast archive status"' : job.flows[0]?.error
      if (problem && problem !== shownProblem) {
        bar?.end()
        warn(run.surroundings, `the job waits: ${(shownProblem = problem)}`)
      }
      // The rate counts only what arrives while this command waits.
      if (bar !== undefined) bar.add(readBytes - shownBytes)
      else if (found !== undefined) bar = run.progress(into, found.bytes - readBytes)
      shownBytes = readBytes
      await sleep(pollMs)
    }
  } finally {
    bar?.end()
    if (run.limits.signal.aborted) {
      warn(run.surroundings, `the job continues: repeat the command, or run "holdfast archive get --cancel ${into}"`)
    }
  }
}

export async function get(run: Run, into: string, spec: GetSpec): Promise<void> {
  await start(run, into, spec)
  await finish(run, into)
}

/** Waits for the job, prints its result and removes it. */
export async function finish(run: Run, into: string): Promise<void> {
  const { jobs } = run.store.admin
  const job = await follow(run, into)
  const { failure, found, passedPoints = [] } = getStateOf(job)
  const missing: { key: string; versionId: string; reason: string }[] = []
  for await (const { key, versionId, reason } of jobs.notes(job, 'parked', run.limits)) {
    missing.push({ key, versionId, reason })
  }
  await jobs.remove(job, run.limits).catch(ignoring('NOT_FOUND'))
  if (failure !== undefined || found === undefined) {
    throw new StoreError(failure?.code ?? 'INTERNAL', failure?.message ?? 'the job ended without a result')
  }
  const { kind, point, timeMs } = found
  const { count, dropped, bytes: missingBytes } = job.notes.parked
  const missingItems = count + dropped
  const [items, bytes] = [found.items - missingItems, Math.max(0, found.bytes - missingBytes)]
  const noun = kind === 'bucket' ? 'version' : 'volume'
  const lines = [
    ...missing.map(({ key, versionId, reason }) => `missing  ${showName(key)}  ${versionId}  ${reason}`),
    `Brought ${plural(items, noun)} (${showBytes(bytes)}) of point ${point}, ${showTime(timeMs)}, into ${kind} ${into}.`,
  ]
  if (kind === 'bucket') lines.push('The bucket has no owner, policy or lifecycle rules.')
  run.result({ kind, into, point, timeMs, items, bytes, missingItems, missing, passedPoints }, lines.join('\n'))
  if (missingItems > 0) {
    throw new StoreError('DATA_LOST', `${plural(missingItems, noun)} did not arrive: try another point`)
  }
  if (passedPoints.length > 0) {
    const problem = `the changes after point ${point} did not arrive, because ${plural(passedPoints.length, 'later point')} cannot be read`
    throw new StoreError('DATA_LOST', `${problem} (${passedPoints.join(', ')}): try another archive, if you have one`)
  }
}

/** Also frees a bucket whose job is gone, as in a restored cluster. */
export async function cancel(run: Run, into: string): Promise<void> {
  const { store, limits } = run
  const hadJob = await store.admin.jobs.remove(getJobName(into), limits).then(() => true, ignoring('NOT_FOUND'))
  const pairing = await store.replica.pairing(into, limits).catch(ignoring('NOT_FOUND', 'INVALID_ARGUMENT'))
  if (pairing?.peer === archivePeer) await store.replica.unpair(into, { ...limits, id: pairing.id })
  else if (hadJob !== true) throw new StoreError('NOT_FOUND', `no "archive get" fills ${quote(into)}: check the name`)
  run.result({ into, cancelled: true }, `Cancelled. What has arrived in ${into} stays.`)
}

export function addGetCommand(group: Command, surroundings: Surroundings): void {
  withCommon(group.command('get'))
    .description('bring a bucket, a prefix or a volume of a point back under a new name')
    .argument('[point]', 'an id that "archive ls" shows, a time or an age as for --at, or "latest"')
    .argument('[source]', 'BUCKET, BUCKET/PREFIX, VOLUME or VOLUME@SNAPSHOT')
    .option('--into <new>', 'the bucket or volume to create')
    .option('--volume', 'take the volume if a bucket has the same name')
    .option('--name <name>', 'which archive (default: main)')
    .option('--cancel <new>', 'stop the job that fills this bucket or volume')
    .addHelpText(
      'after',
      examples(
        'holdfast archive get latest photos/2026/ --into photos-back',
        'holdfast archive get 2026-03-01T08:00:00Z vm1 --into vm1-back',
        'holdfast archive get --cancel photos-back',
      ),
    )
    .action((point: string | undefined, source: string | undefined, flags: GetFlags) => {
      const { into, cancel: cancelled, name } = flags
      if (cancelled !== undefined && (point ?? into) === undefined) {
        return runWithStore(surroundings, flags, (run) => cancel(run, cancelled))
      }
      if (cancelled !== undefined || point === undefined || source === undefined || into === undefined) {
        throw new StoreError('USAGE', 'give a point, a source and --into, or only --cancel')
      }
      const spec = { point, source, isVolume: flags.volume === true }
      return runWithStore(surroundings, flags, async (run) => {
        const archive = await findArchive({ store: run.store, name, signal: run.limits.signal })
        await get(run, into, { archive: archive.name, ...spec, point: await exactPoint(run, point, into) })
      })
    })
}
