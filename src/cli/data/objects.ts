/** `ls`, `stat`, `rm`, `mb` and `rb`. */

import { type Command, Option } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import type { ListEntry } from '../../sdk/api/types.ts'
import {
  type CommonOptions,
  parseObject,
  parseTarget,
  type Run,
  runWithStore,
  suggestBelow,
  suggestBucket,
  type Surroundings,
  withCommon,
} from '../context.ts'
import { forEachBounded } from './transfer/bounded.ts'
import { addCopyCommands } from './copy-commands.ts'
import { checkConditions, ignoreNotFound } from './transfer/copy.ts'
import { isSelectedObject, listObjects, nothingBelow } from './transfer/entries.ts'
import { Filter, type FilterFlags, refuseFilter, withFilter } from './filter.ts'
import { checkedUtf8 } from './local/names.ts'
import { atOption, beginAt, type Gaps, listAt, refuseGaps } from './rewind/past.ts'
import { addQueryCommands, printJsonList } from './query-commands.ts'
import {
  addRevertCommand,
  hasVersioning,
  printVersions,
  removeVersion,
  statVersion,
  versionIdOption,
  versionsBelow,
} from './versions.ts'
import { plural, showBytes, showName, showTime, table } from '../format.ts'
import { showNodes, showStripes, stripesOf } from './stripes.ts'
import { noneIfDenied } from '../../sdk/buckets.ts'

const removalsAtOnce = 32
const dryRunHelp = 'show what would be done, and change nothing'

interface ListFlags extends CommonOptions, FilterFlags {
  readonly recursive?: boolean
  readonly versions?: boolean
  readonly at?: string
  readonly deleted?: boolean
}

interface ChangeFlags extends CommonOptions {
  readonly dryRun?: boolean
}

interface MakeFlags extends ChangeFlags {
  readonly ignoreExisting?: boolean
}

interface RemoveFlags extends ListFlags, ChangeFlags {
  readonly yes?: boolean
  readonly ifMatch?: string
  readonly versionId?: string
  readonly bypassGovernance?: boolean
}

async function listBuckets(run: Run): Promise<void> {
  const buckets = (await run.store.buckets.list(run.limits)).map((bucket) =>
    bucket.totalsHidden === true ? { ...bucket, objects: null, bytes: null } : bucket,
  )
  const rows = buckets.map((bucket) => [
    bucket.name,
    String(bucket.objects ?? '-'),
    bucket.bytes === null ? '-' : showBytes(bucket.bytes),
    showTime(bucket.createdMs),
  ])
  const text = table(['BUCKET', 'OBJECTS', 'SIZE', 'CREATED'], rows, ['OBJECTS', 'SIZE'])
  run.result(buckets, rows.length === 0 ? 'no buckets: make one with "holdfast mb NAME"' : text)
}

const listRows = 200

/** Prints a listing as it comes in, so that millions of entries need no memory. */
async function listPrefix(run: Run, target: string, flags: ListFlags): Promise<void> {
  const { bucket, key: prefix } = parseTarget(checkedUtf8(target))
  const filter = new Filter(flags)
  const delimiter = flags.recursive === true ? undefined : '/'
  async function* selected<T extends { readonly key: string }>(all: AsyncIterable<T>): AsyncGenerator<T, void, void> {
    for await (const entry of all) {
      if (filter.selects(entry.key.slice(prefix.lastIndexOf('/') + 1))) yield entry
    }
  }
  if (flags.deleted === true) {
    const { listDeleted, printDeleted } = await import('../undo/deleted.ts')
    return (run.json ? printJsonList : printDeleted)(run, selected(listDeleted(run, bucket, prefix, delimiter)))
  }
  const point = flags.at === undefined ? undefined : await beginAt(run, bucket, { at: flags.at, prefix }, flags)
  const gaps: Gaps = { unknown: 0 }
  await suggestBucket(run, bucket, () => {
    if (flags.versions === true) {
      const versions = selected(versionsBelow(run, bucket, { prefix, delimiter }))
      return run.json ? printJsonList(run, versions) : printVersions(run, versions)
    }
    const entries = selected(
      point ? listAt(run, point, delimiter, gaps) : run.store.list(bucket, { ...run.limits, prefix, delimiter }),
    )
    return run.json ? printJsonList(run, entries) : printList(run, entries)
  })
  if (point) await refuseGaps(run, point, gaps, flags)
}

async function printList(run: Run, entries: AsyncIterable<ListEntry>): Promise<void> {
  let rows: string[][] = []
  const flush = async (): Promise<void> => {
    if (rows.length > 0)
      await run.surroundings.writeOut(
        Buffer.from(`${table(['SIZE', 'MODIFIED', 'NAME'], rows, ['SIZE']).split('\n').slice(1).join('\n')}\n`),
      )
    rows = []
  }
  for await (const entry of entries) {
    if (entry.isPrefix) rows.push(['', '', showName(entry.key)])
    else rows.push([showBytes(entry.size).padStart(10), showTime(entry.modifiedMs), showName(entry.key)])
    if (rows.length >= listRows) await flush()
  }
  await flush()
}

async function statOne(run: Run, target: string, versionId: string | undefined): Promise<void> {
  const place = parseObject(checkedUtf8(target))
  if (versionId !== undefined) return statVersion(run, { ...place, versionId })
  const { bucket, key } = place
  const object = await suggestBelow(run, place, 'use ls', () => run.store.stat(bucket, key, run.limits))
  const facts = [
    ['object', `${bucket}/${showName(key)}`],
    ['size', `${showBytes(object.size)} (${object.size} bytes)`],
    ['etag', object.etag],
    ['version', String(object.version)],
    ['modified', `${showTime(object.modifiedMs)} UTC`],
    ['type', showName(object.contentType)],
    ...Object.entries(object.metadata).map(([name, value]) => [`meta ${showName(name)}`, showName(value)]),
  ]
  const text = table([], facts)
  const { chunks } = object
  if (chunks.length === 0) return run.result(object, text)
  const isCoded = chunks.some(({ stripe }) => stripe !== undefined)
  const rows = chunks.map(({ id, size, replicas, stripe = '-' }) => [
    id,
    showBytes(size),
    showNodes(replicas),
    ...(isCoded ? [stripe] : []),
  ])
  const listed = table(['CHUNK', 'SIZE', 'REPLICAS', ...(isCoded ? ['STRIPE'] : [])], rows, ['SIZE'])
  const stripes = await stripesOf(run, chunks)
  run.result(isCoded ? { ...object, stripes } : object, `${text}\n\n${listed}${showStripes(stripes, chunks)}`)
}

async function removeOne(run: Run, target: string, flags: RemoveFlags): Promise<void> {
  refuseFilter(flags)
  const place = parseObject(checkedUtf8(target))
  const { bucket, key } = place
  if (flags.versionId !== undefined) return removeVersion(run, { ...place, versionId: flags.versionId }, flags)
  const options = { ...run.limits, ifMatch: flags.ifMatch }
  if (flags.dryRun === true) {
    await suggestBelow(run, place, 'use rm -r', () => run.store.get(bucket, key, run.limits))
    await checkConditions(run.store, place, options)
    return run.result({ bucket, key, removed: false, dryRun: true }, `would remove ${bucket}/${showName(key)}`)
  }
  await suggestBelow(run, place, 'use rm -r', () => run.store.delete(bucket, key, options))
  run.result({ bucket, key, removed: true }, `removed ${bucket}/${showName(key)}`)
}

/** A whole bucket needs --yes, because an unset variable in a script names one. */
async function removeTree(run: Run, target: string, flags: RemoveFlags): Promise<void> {
  if (flags.ifMatch !== undefined) throw new StoreError('USAGE', '--if-match and -r cannot be used together')
  const { bucket, key } = parseTarget(checkedUtf8(target))
  const dryRun = flags.dryRun === true
  if (key === '' && flags.yes !== true && !dryRun) {
    throw new StoreError(
      'CONDITION_FAILED',
      `not done: this is everything in bucket ${bucket}: name a prefix, or give --yes`,
    )
  }
  const prefix = key === '' || key.endsWith('/') ? key : `${key}/`
  const entries = listObjects(run.store, { bucket, prefix }, new Filter(flags), run.limits.signal)
  let removed = 0
  await suggestBucket(run, bucket, () =>
    forEachBounded(entries, removalsAtOnce, run.limits.signal, async (entry, signal) => {
      if (!isSelectedObject(entry)) return
      if (!dryRun) await run.store.delete(bucket, entry.object.key, { signal }).catch(ignoreNotFound)
      else if (!run.json) run.print(`delete  ${showName(entry.name)}`)
      removed++
    }),
  )
  if (removed === 0) throw nothingBelow(bucket, prefix, flags.rules !== undefined)
  const text = `${dryRun ? 'would remove' : 'removed'} ${plural(removed, 'object')} below ${bucket}/${showName(prefix)}`
  run.result({ bucket, prefix, removed, ...(dryRun ? { dryRun } : {}) }, text)
}

async function makeBucket(run: Run, bucket: string, { dryRun, ignoreExisting = false }: MakeFlags): Promise<void> {
  if (dryRun !== true) {
    const made = await run.store.buckets.create(bucket, { ...run.limits, ignoreExisting })
    return run.result(made, ignoreExisting ? `bucket ${made.name} is ready` : `made bucket ${made.name}`)
  }
  checkBucketName(bucket)
  if ((await run.store.buckets.list(run.limits).catch(noneIfDenied)).some(({ name }) => name === bucket)) {
    if (ignoreExisting) return run.result({ name: bucket, dryRun }, `would leave bucket ${bucket} as it is`)
    throw new StoreError('ALREADY_EXISTS', `bucket ${bucket} already exists`)
  }
  run.result({ name: bucket, dryRun }, `would make bucket ${bucket}`)
}

async function removeBucket(run: Run, bucket: string, { dryRun }: ChangeFlags): Promise<void> {
  const checkEmpty = async (): Promise<void> => {
    for await (const _ of run.store.list(bucket, run.limits)) {
      throw new StoreError('CONDITION_FAILED', `bucket ${bucket} is not empty: remove its objects first`)
    }
    if (!(await hasVersioning(run, bucket))) return
    for await (const _ of versionsBelow(run, bucket, { limit: 1 })) {
      throw new StoreError('CONDITION_FAILED', `bucket ${bucket} is not empty: remove its objects first`)
    }
  }
  const work = dryRun === true ? checkEmpty : () => run.store.buckets.delete(bucket, run.limits)
  await suggestBucket(run, bucket, work).catch(async (error: unknown) => {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
    const isVersioned = await hasVersioning(run, bucket)
    const advice = `with "holdfast rm -r ${bucket} --yes"`
    const older = isVersioned ? `, and then each version that "holdfast ls -r --versions ${bucket}" shows` : ''
    throw new StoreError(error.code, `${error.message}, ${advice}${older}`, { cause: error })
  })
  if (dryRun === true) run.result({ bucket, removed: false, dryRun }, `would remove bucket ${bucket}`)
  else run.result({ bucket, removed: true }, `removed bucket ${bucket}`)
}

export function addObjectCommands(program: Command, surroundings: Surroundings): void {
  addCopyCommands(program, surroundings)
  withFilter(withCommon(program.command('ls [target]')))
    .description('list buckets, or the objects of bucket[/prefix]')
    .option('-r, --recursive', 'list all objects under the prefix, without grouping by "/"')
    .option('--versions', 'list every version and delete marker, newest first')
    .addOption(
      new Option('--deleted', 'list the deleted and overwritten objects that "holdfast undo" can bring back').conflicts(
        ['versions', 'at'],
      ),
    )
    .addOption(atOption('list the objects of this time').conflicts('versions'))
    .action((target: string | undefined, flags: ListFlags) =>
      runWithStore(surroundings, flags, async (run) => {
        if (flags.recursive !== true) refuseFilter(flags)
        if (target !== undefined) return listPrefix(run, target, flags)
        if (flags.rules !== undefined) throw new StoreError('USAGE', '--include and --exclude need a bucket')
        if (flags.versions === true) throw new StoreError('USAGE', '--versions needs a bucket')
        if (flags.at !== undefined) throw new StoreError('USAGE', '--at needs a bucket')
        return flags.deleted === true ? (await import('../undo/deleted.ts')).listRemovedBuckets(run) : listBuckets(run)
      }),
    )
  addQueryCommands(program, surroundings)
  withCommon(program.command('stat <target>'))
    .description('show one object, its chunks and the locations of their replicas')
    .addOption(versionIdOption('show this version, with its tags and lock but without its chunks'))
    .action((target: string, flags: CommonOptions & { readonly versionId?: string }) =>
      runWithStore(surroundings, flags, (run) => statOne(run, target, flags.versionId)),
    )
  withFilter(withCommon(program.command('rm <target>')))
    .description('remove one object; -r: everything below bucket/prefix')
    .option('-r, --recursive', 'remove a whole prefix')
    .option('--yes', 'with -r: confirm the removal of everything in a bucket')
    .option('--if-match <etag>', 'only when the object has this etag or version')
    .addOption(
      versionIdOption('remove this version or delete marker; only undo can bring it back').conflicts([
        'recursive',
        'ifMatch',
      ]),
    )
    .option('--bypass-governance', 'with --version-id: remove a version under GOVERNANCE retention')
    .option('--dry-run', dryRunHelp)
    .action((target: string, flags: RemoveFlags) => {
      if (flags.bypassGovernance === true && flags.versionId === undefined) {
        throw new StoreError('USAGE', '--bypass-governance needs --version-id')
      }
      return runWithStore(surroundings, flags, (run) =>
        (flags.recursive === true ? removeTree : removeOne)(run, target, flags),
      )
    })
  addRevertCommand(program, surroundings)
  withCommon(program.command('mb <bucket>'))
    .description('make a bucket')
    .option('-p, --ignore-existing', 'succeed if the bucket exists already')
    .option('--dry-run', dryRunHelp)
    .action((bucket: string, flags: MakeFlags) =>
      runWithStore(surroundings, flags, (run) => makeBucket(run, bucket, flags)),
    )
  withCommon(program.command('rb <bucket>'))
    .description('remove an empty bucket')
    .option('--dry-run', dryRunHelp)
    .action((bucket: string, flags: ChangeFlags) =>
      runWithStore(surroundings, flags, (run) => removeBucket(run, bucket, flags)),
    )
}
