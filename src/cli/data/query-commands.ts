/**
 * `cat`, `du` and `find`: commands that only read. Each works in bounded memory on any number of objects.
 */

import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { ObjectEntry } from '../../sdk/api/types.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  suggestBelow,
  suggestBucket,
  type Surroundings,
  withCommon,
  warn,
} from '../context.ts'
import { examples, plural, showBytes, showName } from '../format.ts'
import { parseSize } from '../settings/cluster.ts'
import { checkedRange } from '../ranges.ts'
import { ignoreNotFound } from './transfer/copy.ts'
import { isSelectedObject, listObjects, nothingBelow } from './transfer/entries.ts'
import { compileGlob, Filter, type FilterFlags, withFilter } from './filter.ts'
import { quotePath } from './local/names.ts'
import { objectAt, type RemotePlace, remotePlace, runAt } from './places.ts'
import { versionIdOption } from './versions.ts'

/** Prints a JSON array as its values arrive. */
export async function printJsonList(run: Run, values: AsyncIterable<unknown>): Promise<void> {
  let separator = '['
  for await (const value of values) {
    await run.surroundings.writeOut(Buffer.from(`${separator}${JSON.stringify(value)}`))
    separator = ',\n'
  }
  run.print(separator === '[' ? '[]' : ']')
}

interface Found {
  /** Relative to the place that was searched. */
  readonly name: string
  readonly object: ObjectEntry
}

const isDenied = (error: unknown): boolean => isStoreError(error) && error.code === 'PERMISSION_DENIED'

/** Undefined if the object does not exist, or the user may neither get nor list it, as with a grant on `key/`. */
async function visibleObject(run: Run, bucket: string, key: string): Promise<ObjectEntry | undefined> {
  try {
    return await run.store.get(bucket, key, run.limits).catch(ignoreNotFound)
  } catch (error) {
    if (!isDenied(error)) throw error
  }
  try {
    for await (const first of run.store.list(bucket, { ...run.limits, prefix: key })) {
      return first.key === key ? first : undefined
    }
  } catch (error) {
    if (!isDenied(error)) throw error
  }
  return undefined
}

/** The object that `place` names, if there is one, and the objects below it. */
async function* objectsAt(run: Run, place: RemotePlace, filter: Filter): AsyncGenerator<Found, void, void> {
  const { bucket, key, prefix } = place
  const name = key.slice(key.lastIndexOf('/') + 1)
  if (key !== prefix && name !== '' && filter.selects(name)) {
    const found = await visibleObject(run, bucket, key)
    if (found !== undefined) {
      const { size, etag, version, modifiedMs, contentType, chunks } = found
      yield { name, object: { bucket, key, size, etag, version, modifiedMs, contentType, chunks } }
    }
  }
  for await (const entry of listObjects(run.store, place, filter, run.limits.signal)) {
    if (isSelectedObject(entry)) yield entry
  }
}

interface Usage {
  readonly bucket: string
  readonly prefix: string
  objects: number
  bytes: number
}

/** Yields each directory down to `depth` when the listing leaves it, and the total last. */
async function* usageOf(
  run: Run,
  place: RemotePlace,
  filter: Filter,
  depth: number,
): AsyncGenerator<Usage, void, void> {
  const { bucket } = place
  const total = { bucket, prefix: place.key, objects: 0, bytes: 0 }
  const open: Usage[] = []
  for await (const { name, object } of objectsAt(run, place, filter)) {
    const left = open.findIndex(({ prefix }) => !object.key.startsWith(prefix))
    if (left >= 0) yield* open.splice(left).reverse()
    for (const part of name.split('/').slice(0, -1).slice(open.length, depth)) {
      open.push({ bucket, prefix: `${open.at(-1)?.prefix ?? place.prefix}${part}/`, objects: 0, bytes: 0 })
    }
    for (const usage of [total, ...open]) {
      usage.objects++
      usage.bytes += object.size
    }
  }
  yield* [...open.reverse(), total]
}

interface DuFlags extends CommonOptions, FilterFlags {
  readonly depth?: string
}

async function du(run: Run, place: RemotePlace | undefined, flags: DuFlags): Promise<void> {
  const { depth = '0' } = flags
  if (!/^\d{1,4}$/.test(depth)) throw new StoreError('USAGE', `--depth ${quotePath(depth)} is not a number of levels`)
  const filter = new Filter(flags)
  async function* rows(): AsyncGenerator<Usage, void, void> {
    if (place !== undefined) return yield* usageOf(run, place, filter, Number(depth))
    for (const { name, objects, bytes, totalsHidden } of await run.store.buckets.list(run.limits)) {
      if (totalsHidden === true) {
        warn(run.surroundings, `${name} is left out, because you may not list all of it: name a prefix in it`)
        continue
      }
      // The cluster keeps the totals of whole buckets.
      if (Number(depth) === 0 && flags.rules === undefined) yield { bucket: name, prefix: '', objects, bytes }
      else yield* usageOf(run, remotePlace(name), filter, Number(depth))
    }
  }
  const isList = place === undefined || flags.depth !== undefined
  if (run.json && isList) return printJsonList(run, rows())
  for await (const row of rows()) {
    const { bucket, prefix, objects, bytes } = row
    if (objects === 0 && prefix !== '' && flags.rules === undefined) throw nothingBelow(bucket, prefix, false)
    run.result(
      row,
      `${showBytes(bytes).padStart(10)}  ${plural(objects, 'object').padStart(16)}  ${bucket}/${showName(prefix)}`,
    )
  }
}

interface FindFlags extends CommonOptions, FilterFlags {
  readonly name?: string
  readonly larger?: string
  readonly smaller?: string
  readonly olderThan?: string
  readonly newerThan?: string
}

/** Throws USAGE. */
function conditionsOf({ name, larger, smaller, olderThan, newerThan }: FindFlags): (found: Found) => boolean {
  const timeAgo = (age: string, option: string): number => Date.now() - parseTime(age, option, Number.MAX_SAFE_INTEGER)
  const pattern = name === undefined ? undefined : compileGlob(name, '--name', false)
  const above = larger === undefined ? -1 : parseSize(larger, '--larger')
  const below = smaller === undefined ? Infinity : parseSize(smaller, '--smaller')
  const before = olderThan === undefined ? Infinity : timeAgo(olderThan, '--older-than')
  const after = newerThan === undefined ? -Infinity : timeAgo(newerThan, '--newer-than')
  return ({ name: relative, object: { size, modifiedMs } }) =>
    size > above && size < below && modifiedMs < before && modifiedMs > after && pattern?.test(relative) !== false
}

async function find(run: Run, place: RemotePlace, flags: FindFlags): Promise<void> {
  const [matches, filter] = [conditionsOf(flags), new Filter(flags)]
  async function* found(): AsyncGenerator<ObjectEntry, void, void> {
    for await (const one of objectsAt(run, place, filter)) if (matches(one)) yield one.object
  }
  if (run.json) return printJsonList(run, found())
  for await (const { bucket, key } of found())
    await run.surroundings.writeOut(Buffer.from(`${bucket}/${showName(key)}\n`))
}

export function addQueryCommands(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('cat <object...>'))
    .description('verify objects and write them to stdout, in order')
    .option('--range <a-b>', 'bytes a to b of each object, both included; "a-" to the end')
    .addOption(versionIdOption('read this version of a single object'))
    .action(async (words: string[], flags: CommonOptions & { range?: string; versionId?: string }) => {
      const { versionId } = flags
      if (versionId !== undefined && words.length > 1)
        throw new StoreError('USAGE', '--version-id needs a single object')
      if (flags.json === true)
        throw new StoreError('USAGE', '--json and cat both want stdout: use "holdfast stat --json"')
      const range = flags.range === undefined ? undefined : checkedRange(flags.range)
      const places = words.map(remotePlace)
      if (places.some(({ meta }) => meta !== places[0]?.meta))
        throw new StoreError('USAGE', 'the objects must be in one cluster')
      for (const place of places) if (place.key === '') objectAt(place)
      await runAt(surroundings, flags, places[0], async (run) => {
        for (const name of places) {
          const object = await suggestBelow(run, name, 'use ls', () =>
            run.store.get(name.bucket, name.key, { ...run.limits, range, versionId }),
          ).catch((error: StoreError) => {
            // A key may end with "/". Without such an object, the user meant a directory.
            if (error.code === 'NOT_FOUND' || error.code === 'INVALID_ARGUMENT') objectAt(name)
            throw error
          })
          for await (const piece of object.stream({ lend: true })) await run.surroundings.writeOut(piece)
        }
      })
    })
  withFilter(withCommon(program.command('du [target]')))
    .description('show the size and the number of objects of each bucket, or below bucket/prefix')
    .option('-d, --depth <n>', 'also show the directories down to this depth')
    .action((target: string | undefined, flags: DuFlags) => {
      const place = target === undefined ? undefined : remotePlace(target)
      return runAt(surroundings, flags, place, (run) =>
        suggestBucket(run, place?.bucket ?? '', () => du(run, place, flags)),
      )
    })
  withFilter(withCommon(program.command('find <target>')))
    .description('list the objects below bucket/prefix that meet all conditions')
    .option('--name <glob>', 'the last part of the name matches this pattern')
    .option('--larger <size>', 'larger than this, for example 10MiB')
    .option('--smaller <size>', 'smaller than this')
    .option('--older-than <time>', 'stored longer ago than this, for example 12h or 30d')
    .option('--newer-than <time>', 'stored more recently than this')
    .addHelpText('after', examples("holdfast find photos --name '*.jpg' --larger 10MiB --older-than 30d"))
    .action((target: string, flags: FindFlags) => {
      const place = remotePlace(target)
      return runAt(surroundings, flags, place, (run) => suggestBucket(run, place.bucket, () => find(run, place, flags)))
    })
}
