/** Runs `holdfast export`. All input is checked before the target gets its first file. */

import { rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { environmentOf, ExitWith, type Surroundings, warn } from '../../cli/context.ts'
import { isPointTime, ownZone, tellReading } from '../../cli/data/rewind/given-time.ts'
import { plural, showName } from '../../cli/format.ts'
import { WorkReporter } from '../../cli/tasks/work.ts'
import { lacksNothing } from '../../export/coverage.ts'
import { folderOf } from '../../export/run/items.ts'
import { Export } from '../../export/run/run.ts'
import { noTarget } from '../../export/run/target.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { ownNames } from '../../model/rescue/export-names.ts'
import { exactDate, readTime } from '../../sdk/rewind/time.ts'
import type { ExportFlags } from './flags.ts'
import { exportEnv, scratchStores } from './drivers.ts'
import { checkHoldsNoSource, makeScratch, outsideOf } from './places.ts'
import { lossOf, originLine, printJson, printText, type Result } from './report.ts'
import { checkSource, type Opening, type OpenMetadata } from './sources.ts'
import { DirectoryTarget, TargetError } from './target/directory.ts'
import { gapsOfEarlierRuns, knownIndexOf, standingOf, unfinishedAfter } from './target/earlier-runs.ts'
import { checkContinues, readMarker } from './target/layout.ts'
import type { Name } from './target/list.ts'

interface Session extends Pick<Opening, 'signal' | 'defer'> {
  readonly surroundings: Surroundings
  readonly reporter: WorkReporter
}

/** Without names, all is wanted, also a bucket that was removed since an earlier run. */
function isWanted({ bucket, key }: Name, wanted: readonly string[], { ranges, leftOut }: OpenMetadata): boolean {
  if (wanted.length === 0) return !leftOut.includes(bucket)
  return ranges.some((range) => folderOf(range.bucket) === bucket && key.startsWith(range.prefix))
}

async function exportAll(wanted: readonly string[], flags: ExportFlags, session: Session): Promise<Result> {
  const { surroundings, reporter, signal, defer } = session
  const source = await checkSource(flags, environmentOf(surroundings))
  const at = flags.point !== undefined && isPointTime(flags.point) ? flags.point : flags.at
  const timeOptions = { timeZone: ownZone(environmentOf(surroundings)), isUpperBound: flags.from !== undefined }
  const asked = at === undefined ? undefined : readTime(at, Date.now(), timeOptions)
  const root = flags.into === undefined ? undefined : await outsideOf(source.paths, '--into', flags.into)
  if (root !== undefined) await checkHoldsNoSource(root, source.paths)
  const earlier = root === undefined ? undefined : await readMarker(root)
  const scratch = await makeScratch(await outsideOf(source.paths, '--scratch', flags.scratch ?? tmpdir()))
  defer(() => rm(scratch, { recursive: true, force: true }))

  const atMs = (earlier?.at === at ? earlier?.atMs : undefined) ?? asked?.atMs
  const env = await exportEnv(signal, reporter.count)
  const metadata = await source.open({ env, signal, stores: scratchStores(scratch), wanted, atMs, defer })
  const { origin, ranges } = metadata
  const marker = { clusterId: origin.clusterId, at: flags.at ?? flags.point ?? null, atMs }
  if (root !== undefined) checkContinues(root, earlier, marker)
  let warned = 0
  const tell = (line?: string): void => {
    reporter.end()
    if (line !== undefined && flags.json !== true) surroundings.stdout.write(`${line}\n`)
    for (const warning of metadata.warnings().slice(warned)) warn(surroundings, showName(warning))
    warned = metadata.warnings().length
  }
  if (asked !== undefined && atMs !== undefined) {
    const reading =
      atMs === asked.atMs ? asked : { reading: `the first run read ${quote(at ?? '')} as ${exactDate(atMs)}` }
    reporter.end()
    tellReading(surroundings, reading, flags.json === true)
  }
  tell(originLine(origin))

  const run = await Export.plan(env, await metadata.openChunks(), metadata.scratch, ranges)
  const folders = ranges.map(({ bucket }) => folderOf(bucket))
  const target = root === undefined ? undefined : await DirectoryTarget.open(root, marker, folders, metadata.scratch)
  if (target !== undefined) defer(() => target.close())
  const before = earlier?.newest
  const standing = standingOf(origin, before, target?.listedMs ?? 0)
  // With --at, the later changes may all be after that time.
  const knownIndex =
    atMs === undefined ? Math.max(earlier?.knownIndex ?? 0, knownIndexOf(run.coverage, origin.index)) : 0
  const record = async (isWhole: boolean, isFinished = false): Promise<void> => {
    const hasTriedAll = isWhole || (standing === 'same' && before?.hasTriedAll === true)
    const newest = standing === 'older' ? before : { incarnation: origin.incarnation, index: origin.index, hasTriedAll }
    await target?.saveMarker({
      ...marker,
      newest,
      knownIndex,
      unfinished: unfinishedAfter(earlier, wanted, isFinished),
      listBytes: isFinished ? (await stat(join(root ?? '', ownNames.list))).size : undefined,
    })
  }
  await record(false)
  if (standing !== 'older') await target?.setAsideOutdated(run.items(), (name) => isWanted(name, wanted, metadata))
  await run.run(target ?? noTarget, async (objects) => {
    await target?.finish(run.failures())
    const search = `${plural(objects, 'object')} could not be read, so all logs are searched for other copies`
    if (flags.disk !== undefined) tell(`${search}. That can take hours. Ctrl-C keeps what is done.`)
  })
  await target?.finish(run.failures())
  const left = target?.earlierFailures ?? 0
  const ofEarlier = gapsOfEarlierRuns(earlier, standing, origin.index, left + (target?.added ?? 0))
  await record(wanted.length === 0 && lacksNothing(run.coverage), lacksNothing(run.coverage) && ofEarlier.length === 0)
  tell()
  const missing = `an earlier run could not return ${plural(left, 'further object')}: ${ownNames.list} lists them`
  if (left > 0) warn(surroundings, missing)
  const warnings = [...metadata.warnings(), ...(left > 0 ? [missing] : [])]
  const result: Result = {
    origin,
    run,
    coverage: { ...run.coverage, gaps: [...run.coverage.gaps, ...ofEarlier] },
    isComplete: run.isComplete && ofEarlier.length === 0,
    into: flags.into,
    renamed: target?.renamed ?? 0,
    outdated: target?.outdated ?? 0,
    warnings,
  }
  await (flags.json === true ? printJson : printText)(surroundings, result)
  return result
}

/** The target's own errors name the target, so any other lack of space is that of the scratch folder. */
function explained(error: unknown, flags: ExportFlags): unknown {
  if (!isStoreError(error) || error.code !== 'NO_SPACE' || error instanceof TargetError) return error
  const problem = `${quote(flags.scratch ?? tmpdir())} has no space for a temporary copy of the metadata`
  return new StoreError('NO_SPACE', `${problem}: give --scratch another directory`, { cause: error })
}

/** Throws DATA_LOST after the report unless the export is complete. */
export async function runExport(
  wanted: readonly string[],
  flags: ExportFlags,
  surroundings: Surroundings,
): Promise<void> {
  const controller = new AbortController()
  let interruptedWith: number | undefined
  const stopListening = surroundings.onInterrupt((exitCode) => {
    interruptedWith = exitCode
    controller.abort(new StoreError('CANCELLED', 'interrupted'))
  })
  const reporter = new WorkReporter(surroundings.stderr, flags.json === true)
  const deferred: (() => Promise<void>)[] = []
  const defer: Session['defer'] = (close) => deferred.unshift(close)
  try {
    const result = await exportAll(wanted, flags, { surroundings, reporter, signal: controller.signal, defer })
    if (!result.isComplete) throw new StoreError('DATA_LOST', lossOf(result))
  } catch (error) {
    throw interruptedWith === undefined ? explained(error, flags) : new ExitWith(interruptedWith)
  } finally {
    reporter.end()
    controller.abort(new StoreError('CANCELLED', 'the export has ended'))
    // The outcome is decided, and each of these must get its turn.
    for (const close of deferred) await close().catch(() => undefined)
    stopListening()
  }
}
