/**
 * `cat`, `du` and `find`: commands that only read. Each works in bounded memory on any number of objects.
 */

import type { Command } from 'commander'
import { parseDuration } from '../../config/units.ts'
import { StoreError } from '../../model/errors.ts'
import type { ObjectEntry } from '../../sdk/api/types.ts'
import { parseWrittenTime } from '../../sdk/rewind/time-syntax.ts'
import { readTime } from '../../sdk/rewind/time.ts'
import {
  type CommonOptions,
  environmentOf,
  parseTime,
  type Run,
  suggestBelow,
  suggestBucket,
  type Surroundings,
  withCommon,
  warn,
} from '../context.ts'
import { examples, showName } from '../format.ts'
import { parseSize } from '../settings/cluster.ts'
import { checkedRange } from '../ranges.ts'
import { bucketUsage, type Usage, usageBelow } from './du/measure.ts'
import { isEmpty, showUsage } from './du/text.ts'
import { ownZone, tellReading } from './rewind/given-time.ts'
import { type Found, objectsAt } from './objects-at.ts'
import { nothingBelow } from './transfer/entries.ts'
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

interface DuFlags extends CommonOptions, FilterFlags {
  readonly depth?: string
}

async function du(run: Run, place: RemotePlace | undefined, flags: DuFlags): Promise<void> {
  const { depth = '0' } = flags
  if (!/^\d{1,4}$/.test(depth)) throw new StoreError('USAGE', `--depth ${quotePath(depth)} is not a number of levels`)
  const filter = new Filter(flags)
  async function* rows(): AsyncGenerator<Usage, void, void> {
    if (place !== undefined) return yield* usageBelow(run, place, filter, Number(depth))
    for (const bucket of await run.store.buckets.list(run.limits)) {
      const { name, totalsHidden } = bucket
      if (totalsHidden === true) {
        warn(run.surroundings, `${name} is left out, because you may not list all of it: name a prefix in it`)
        continue
      }
      if (Number(depth) === 0 && flags.rules === undefined) yield await bucketUsage(run, bucket)
      else yield* usageBelow(run, remotePlace(name), filter, Number(depth))
    }
  }
  const isList = place === undefined || flags.depth !== undefined
  if (run.json && isList) return printJsonList(run, rows())
  for await (const row of rows()) {
    const { bucket, prefix } = row
    if (isEmpty(row) && prefix !== '' && flags.rules === undefined) throw nothingBelow(bucket, prefix, false)
    run.result(row, showUsage(row))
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
function conditionsOf(
  { surroundings, json }: Run,
  { name, larger, smaller, olderThan, newerThan }: FindFlags,
): (found: Found) => boolean {
  const timeAgo = (text: string, option: string): number => {
    // An age may reach before 1970 here, and leaves nothing to assume.
    if (parseDuration(text) !== undefined || parseWrittenTime(text) === undefined)
      return Date.now() - parseTime(text, option, Number.MAX_SAFE_INTEGER)
    const time = readTime(text, Date.now(), { timeZone: ownZone(environmentOf(surroundings)) })
    tellReading(surroundings, time, json)
    return time.atMs
  }
  const pattern = name === undefined ? undefined : compileGlob(name, '--name', false)
  const above = larger === undefined ? -1 : parseSize(larger, '--larger')
  const below = smaller === undefined ? Infinity : parseSize(smaller, '--smaller')
  const before = olderThan === undefined ? Infinity : timeAgo(olderThan, '--older-than')
  const after = newerThan === undefined ? -Infinity : timeAgo(newerThan, '--newer-than')
  return ({ name: relative, object: { size, modifiedMs } }) =>
    size > above && size < below && modifiedMs < before && modifiedMs > after && pattern?.test(relative) !== false
}

async function find(run: Run, place: RemotePlace, flags: FindFlags): Promise<void> {
  const [matches, filter] = [conditionsOf(run, flags), new Filter(flags)]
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
        throw new StoreError('USAGE', '--json and cat both want stdout: use "holdfast stat --json BUCKET/KEY"')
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
    .description(
      'show the size of the current objects, old versions and open uploads of each bucket, or below bucket/prefix',
    )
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
    .option('--older-than <time>', 'stored before this time or age, for example 14:00 or 30d')
    .option('--newer-than <time>', 'stored after this time or age')
    .addHelpText('after', examples("holdfast find photos --name '*.jpg' --larger 10MiB --older-than 30d"))
    .action((target: string, flags: FindFlags) => {
      const place = remotePlace(target)
      return runAt(surroundings, flags, place, (run) => suggestBucket(run, place.bucket, () => find(run, place, flags)))
    })
}
