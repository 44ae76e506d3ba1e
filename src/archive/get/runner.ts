/** Runs the job of `holdfast archive get`. A job that has ended pauses itself, and keeps its result for the command. */

import { type GetSpec, getSpecOf } from '../../model/archive/get.ts'
import { archiveAccessOf, archiveJobName } from '../../model/archive/spec.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import { quote, volumesBucket } from '../../model/names.ts'
import type { JobRun, JobRunner } from '../../replication/jobs/types.ts'
import { bucketIn } from '../image/records.ts'
import type { ArchiverPorts } from '../job/ports.ts'
import { choosePoint, passedPoints } from '../store/choose-point.ts'
import { openArchive } from '../store/open.ts'
import type { Point } from '../types.ts'
import { BucketSource } from './bucket.ts'
import { PointContent } from './content.ts'
import { GetProgress, type GetSource } from './progress.ts'
import { VolumeSource } from './volume.ts'

/** These end a job that has not begun to copy. A job that has begun is retried until it succeeds or is cancelled. */
const refusals: readonly ErrorCode[] = ['NOT_FOUND', 'INVALID_ARGUMENT', 'USAGE', 'CORRUPT', 'INCOMPATIBLE_VERSION']

export function getRunner(ports: ArchiverPorts): JobRunner {
  return async (run) => {
    const progress = new GetProgress(run)
    const ended = { hasEnded: true, point: undefined }
    try {
      if (progress.state.hasEnded !== true) await bringBack(ports, run, progress)
      await progress.save(ended)
    } catch (error) {
      const { code, message } = asStoreError(error, 'get from the archive')
      const isFinal = code === 'ALREADY_EXISTS' || (progress.state.found === undefined && refusals.includes(code))
      if (!isFinal || run.signal.aborted) throw error
      await progress.save({ ...ended, failure: { code, message } })
    }
    await run.store.admin.jobs.change(run.job, { paused: true }, { signal: run.signal })
  }
}

async function bringBack(ports: ArchiverPorts, run: JobRun, progress: GetProgress): Promise<void> {
  const { store, job, signal } = run
  const spec = getSpecOf(job)
  const archiveJob = await store.admin.jobs.get(archiveJobName(spec.archive), { signal })
  const access = archiveAccessOf(archiveJob, await store.admin.jobs.secret(archiveJob, { signal }))
  const archive = openArchive(ports.env, {
    files: ports.openFiles(access, signal),
    masterKeys: await ports.masterKeys(),
    cache: ports.scratch(job, 'cache'),
  })
  const list = await archive.points()
  const point = choosePoint(list, progress.state.point ?? spec.point, true)
  if (progress.state.point === undefined)
    await progress.save({ point: point.id, passedPoints: passedPoints(list, point, spec.point).slice(0, 16) })
  const content = await PointContent.open(ports.env, {
    archive,
    table: archive.table(point.records),
    points: [point, ...list.points.filter((other) => other !== point).reverse()],
    onRead: (bytes) => progress.read(bytes),
  })
  const source = await findSource(run, content, point, spec)
  if (progress.state.found === undefined) {
    const count = await source.count()
    if (count.items === 0) throw notFound(point, `no object in ${quote(spec.source)}`)
    await progress.save({ found: { ...count, kind: source.kind, point: point.id, timeMs: point.image.timeMs } })
  }
  await source.copy(progress)
}

function notFound({ id }: Point, what: string): StoreError {
  return new StoreError('NOT_FOUND', `point ${id} has ${what}: check the name, or use another point`)
}

async function findSource(run: JobRun, content: PointContent, point: Point, spec: GetSpec): Promise<GetSource> {
  const [name = '', ...path] = spec.source.split('/')
  const bucket = spec.isVolume || name === volumesBucket ? undefined : await bucketIn(content.table, name)
  if (bucket !== undefined) {
    if (point.image.excluded.includes(name)) throw notFound(point, `left out bucket ${name}`)
    return new BucketSource(run, content, { name, number: bucket.number, prefix: path.join('/') })
  }
  const volume = path.length > 0 ? undefined : await VolumeSource.find(run, content, name)
  if (volume !== undefined) return volume
  throw notFound(
    point,
    `no ${spec.isVolume ? 'volume' : path.length > 0 ? 'bucket' : 'bucket or volume'} ${quote(name)}`,
  )
}
