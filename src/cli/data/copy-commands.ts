/**
 * `put`, `get`, `cp` and `mv`. They differ only in how they read their arguments and word their results.
 */

import { lstat, rmdir, stat } from 'node:fs/promises'
import { basename } from 'node:path'
import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { type Run, type Surroundings, withCommon } from '../context.ts'
import { fileError } from './local/files.ts'
import { examples, plural, showBytes, showSingleZone } from '../format.ts'
import { type PutFlags, putOptions, withPutOptions } from '../put-options.ts'
import { checkedRange } from '../ranges.ts'
import { type Entry, fileEntry, listObjects, listTree, nothingBelow } from './transfer/entries.ts'
import { Filter, type FilterFlags, refuseFilter, withFilter } from './filter.ts'
import { warnOfExport } from './from-export/marker.ts'
import { encodeName, joinPath, quotePath, showPath } from './local/names.ts'
import {
  checkBucket,
  localHint,
  localPlace,
  objectAt,
  type Place,
  parsePlace,
  refuseOverlap,
  remotePlace,
  runWithPlaces,
  type Stores,
} from './places.ts'
import { copyOne, getOne, putOne } from './transfer/single.ts'
import { Transfer } from './transfer/transfer.ts'
import { atOption, beginAt, type Gaps, refuseGaps, versionAt } from './rewind/past.ts'
import { versionIdOption } from './versions.ts'
import { noneIfDenied } from '../../sdk/buckets.ts'

interface CopyFlags extends PutFlags, FilterFlags {
  readonly recursive?: boolean
  readonly dryRun?: boolean
  readonly range?: string
  readonly versionId?: string
  readonly at?: string
}

interface Request {
  readonly verb: 'put' | 'get' | 'cp' | 'mv'
  readonly sources: readonly Place[]
  readonly target: Place
  readonly flags: CopyFlags
}

function usage(message: string): StoreError {
  return new StoreError('USAGE', message)
}

/** The name that a source gets inside a directory. Throws USAGE if it has none. */
function nameOf(place: Place): string {
  const name = place.kind === 'local' ? basename(place.text) : basename(`${place.bucket}/${place.key}`)
  if (place.text !== '-' && !['', '.', '..'].includes(name)) return name
  throw usage(`${quotePath(place.text)} has no name of its own: give the full name of the destination`)
}

/** A link to a directory counts only with a "/" at its end. */
async function isDirectory(place: Place): Promise<boolean> {
  if (place.text.endsWith('/')) return true
  if (place.kind === 'remote' || place.text === '-') return false
  return (await lstat(encodeName(place.text)).catch(() => undefined))?.isDirectory() === true
}

/** Lists one of several sources under its own name, which the rules see too. */
async function* listNamed(source: Place, stores: Stores, flags: CopyFlags, signal: AbortSignal): AsyncGenerator<Entry> {
  const name = nameOf(source)
  const failed = (error: unknown): Entry => ({
    kind: 'failed',
    name,
    error: fileError(error, `read ${quotePath(source.text)}`),
  })
  const isTree =
    source.kind === 'remote' || (await stat(encodeName(source.text)).catch(() => undefined))?.isDirectory() === true
  let isEmpty = true
  if (flags.recursive === true && isTree) {
    for await (const entry of listTree(source, stores.from, new Filter(flags, `${name}/`), signal)) {
      isEmpty = false
      yield { ...entry, name: `${name}/${entry.name}` }
    }
    if (!isEmpty || source.kind === 'local') return
  }
  if (!new Filter(flags).selects(name)) return
  if (source.kind === 'remote') {
    yield await stores.from
      .get(source.bucket, source.key, { signal })
      .then((object): Entry => ({ kind: 'object', name, size: object.size, object }), failed)
    return
  }
  const entry = await fileEntry(name, source.text)
  if (entry.kind !== 'skipped') yield entry
  else yield failed(new Error(isTree ? 'it is a directory: use -r' : 'it is not a regular file'))
}

function report(run: Run, { verb, sources, target, flags }: Request, { totals, guarantee, failure }: Transfer): void {
  const { copied: files, copiedBytes: bytes, skipped, failed, deleted } = totals
  const dryRun = flags.dryRun === true
  const [source] = sources
  const remote = target.kind === 'remote' ? target : source?.kind === 'remote' ? source : undefined
  const where = target.kind === 'remote' ? { prefix: target.key } : { prefix: remote?.prefix, dir: target.text }
  const removed = verb === 'mv' ? { removed: deleted } : {}
  const moved = deleted > 0 || failed === 0 ? 'moved' : 'copied'
  const done = { put: 'stored', get: 'read', cp: 'copied', mv: moved }[verb]
  const place = target.kind === 'remote' ? `${target.bucket}/${target.key}` : target.text
  const preposition = { put: 'in', get: 'into', cp: 'to', mv: 'to' }[verb]
  run.result(
    { bucket: remote?.bucket, ...where, files, bytes, ...guarantee, ...removed, skipped, failed, dryRun },
    `${dryRun ? 'would have ' : ''}${done} ${plural(files, 'file')}, ${showBytes(bytes)}, ${preposition} ${showPath(place)}${showSingleZone(guarantee)}`,
  )
  if (failure === undefined) return
  const noun = source?.kind === 'remote' ? 'object' : 'file'
  throw new StoreError(
    failure.code,
    `${plural(failed, noun)} could not be ${verb === 'mv' ? 'moved' : done} (see above)`,
  )
}

/** One recursive source gives its contents to the target. Several sources each keep their own name, as with cp(1). */
async function copyMany(run: Run, stores: Stores, request: Request, filter: Filter): Promise<void> {
  const { verb, sources, target, flags } = request
  const only = sources.length === 1 ? sources[0] : undefined
  const remote = sources.filter((source) => source.kind === 'remote')
  const onePerBucket = new Map(remote.map((source) => [source.bucket, source]))
  // The bucket of a past time may be removed.
  if (flags.at === undefined) for (const source of onePerBucket.values()) await checkBucket(run, stores.from, source)
  if (stores.isWithin && target.kind === 'remote') {
    // The copy of one source must not overwrite another source either.
    for (const named of remote) {
      const written = only === undefined ? { ...target, prefix: `${target.prefix}${nameOf(named)}/` } : target
      for (const source of remote) refuseOverlap(source, written)
    }
  }
  const { at } = flags
  const point =
    at !== undefined &&
    only?.kind === 'remote' &&
    (await beginAt({ ...run, store: stores.from }, only.bucket, { at, prefix: only.prefix }, flags))
  const gaps: Gaps = { unknown: 0 }
  async function* list(signal: AbortSignal): AsyncGenerator<Entry> {
    if (point) return yield* listObjects(stores.from, point, filter, signal, (loss) => (gaps.loss = loss))
    if (only !== undefined) return yield* listTree(only, stores.from, filter, signal)
    for (const source of sources) yield* listNamed(source, stores, flags, signal)
  }
  const dryRun = flags.dryRun === true
  const options = putOptions(flags)
  const transfer = new Transfer(run, {
    verb,
    sources: list,
    target,
    stores,
    filter,
    options,
    deletesExtra: false,
    dryRun,
  })
  await transfer.run()
  const { copied, failed, skipped, deleted } = transfer.totals
  if (only?.kind === 'remote' && copied + failed + skipped === 0 && gaps.loss === undefined)
    throw point
      ? new StoreError(
          'NOT_FOUND',
          `nothing to read below ${quotePath(only.text)} at that time: check with "holdfast ls BUCKET --at TIME"`,
        )
      : nothingBelow(only.bucket, only.prefix, flags.rules !== undefined)
  if (deleted > 0 && !dryRun) {
    // A moved directory goes too, unless something is left in it.
    for (const { kind, text } of sources) if (kind === 'local') await rmdir(encodeName(text)).catch(() => undefined)
  }
  try {
    report(run, request, transfer)
  } finally {
    // The loss replaces the error of single objects, which were printed already.
    if (point) await refuseGaps({ ...run, store: stores.from }, point, gaps, flags)
  }
}

async function copySingle(run: Run, stores: Stores, { verb, target, flags }: Request, source: Place): Promise<void> {
  const single = { run, stores, moves: verb === 'mv', dryRun: flags.dryRun === true, options: putOptions(flags) }
  if (source.kind === 'remote') objectAt(source)
  const isDerived = await isDirectory(target)
  const text = isDerived ? joinPath(target.text, nameOf(source)) : target.text
  if (target.kind === 'remote') {
    if (target.mayBeLocal === true && localHint(target.text) !== '') await checkBucket(run, stores.to, target)
    const object = remotePlace(text)
    return source.kind === 'local' ? putOne(single, source.text, object) : copyOne(single, source, object)
  }
  if (source.kind === 'local') return
  const word = target.text
  const isAmbiguous = verb !== 'get' && !word.includes('/')
  if (
    isAmbiguous &&
    (await stores.from.buckets.list(run.limits).catch(noneIfDenied)).some(({ name }) => name === word)
  ) {
    throw usage(
      `${quotePath(word)} is also the name of a bucket: write ${word}/ for the bucket, or ./${word} for a file`,
    )
  }
  const range = flags.range === undefined ? undefined : checkedRange(flags.range)
  const version =
    flags.at === undefined
      ? { versionId: flags.versionId }
      : await versionAt({ ...run, store: stores.from }, source.bucket, source.key, flags.at, flags)
  return getOne(single, source, { path: text, isDerived, range, ...version }, verb)
}

/** A shell pattern can name such a link by accident, and `mv` would empty a directory that lies elsewhere. */
async function refuseDirectoryLinks(sources: readonly Place[]): Promise<void> {
  for (const source of sources) {
    if (source.kind === 'remote' || (await isDirectory(source))) continue
    if ((await stat(encodeName(source.text)).catch(() => undefined))?.isDirectory() !== true) continue
    const advice = `write ${quotePath(`${source.text}/`)} to move the files in that directory`
    throw usage(`${quotePath(source.text)} is a link to a directory: ${advice}`)
  }
}

/** Throws USAGE for arguments that make no sense together, before anything is changed. */
async function checkRequest({ sources, target, flags }: Request, source: Place): Promise<void> {
  const isRecursive = flags.recursive === true
  const options = putOptions(flags)
  const clusterOf = (place: Place): string => (place.kind === 'local' ? 'local' : `remote ${place.meta ?? ''}`)
  if (!isRecursive) refuseFilter(flags)
  if (flags.range !== undefined) checkedRange(flags.range)
  if (flags.range !== undefined && isRecursive) throw usage('--range and -r cannot be used together')
  if (flags.range !== undefined && sources.length > 1) throw usage('--range needs a single object')
  if (flags.at !== undefined && sources.length > 1) throw usage('--at needs a single object or prefix')
  if (flags.versionId !== undefined && (isRecursive || sources.length > 1))
    throw usage('--version-id needs a single object')
  if (source.kind === 'local' && target.kind === 'local') {
    throw usage('both sides are local: write one of them as bucket/name, or as bucket/ to keep the name')
  }
  if (sources.some((one) => clusterOf(one) !== clusterOf(source))) {
    throw usage('the sources must be all local, or all in one cluster')
  }
  if (source.kind === 'remote' && (flags.type ?? flags.metadata) !== undefined) {
    throw usage('--type and --metadata apply only when a file is stored')
  }
  if (
    target.kind === 'local' &&
    (options.ifAbsent ?? options.ifMatch ?? options.replicas ?? options.write) !== undefined
  ) {
    throw usage('--if-absent, --if-match, --replicas and --write apply only when the destination is in a bucket')
  }
  if (!isRecursive && sources.length === 1) return
  if (target.text === '-')
    throw usage('only one object can be written to stdout: use "holdfast cat BUCKET/KEY" for several')
  if (sources.length === 1) return
  if (!(await isDirectory(target))) {
    throw usage(`several sources need a directory as their destination: write ${quotePath(`${target.text}/`)}`)
  }
  const names = new Set<string>()
  for (const name of sources.map(nameOf)) {
    if (names.has(name)) throw usage(`two sources are named ${quotePath(name)}, and one would overwrite the other`)
    names.add(name)
  }
}

async function copy(surroundings: Surroundings, request: Request): Promise<void> {
  const { sources, target, flags } = request
  const [source] = sources
  if (source === undefined) throw usage('name a source')
  await checkRequest(request, source)
  if (request.verb === 'mv' && flags.recursive === true) await refuseDirectoryLinks(sources)
  const filter = new Filter(flags)
  const isFile =
    source.kind === 'local' && flags.rules === undefined && (await fileEntry('', source.text)).kind === 'file'
  const isSingle = sources.length === 1 && (flags.recursive !== true || isFile)
  if (isSingle && target.kind === 'remote' && target.key === '' && !target.text.endsWith('/')) {
    const advice = `write ${target.text}/NAME, or ${target.text}/ to keep the name`
    throw usage(`${quotePath(target.text)} names no object: ${advice}`)
  }
  if (!isSingle) warnOfExport(surroundings, source)
  // The commit id already protects an upload, so a script that runs thousands of them uses no session.
  const sessions = source.kind === 'remote'
  await runWithPlaces(surroundings, flags, [source, target], sessions, (run, stores) => {
    if (stores.isWithin && (flags.replicas ?? flags.write) !== undefined) {
      throw usage('--replicas and --write do not apply within a cluster: the copy shares the chunks of its source')
    }
    return isSingle ? copySingle(run, stores, request, source) : copyMany(run, stores, request, filter)
  })
}

function withCopyOptions(command: Command, recursive: string): Command {
  return withFilter(withCommon(command).option('-r, --recursive', recursive)).option(
    '--dry-run',
    'show what would be done, and change nothing',
  )
}

function addPutAndGet(program: Command, surroundings: Surroundings): void {
  withPutOptions(withCopyOptions(program.command('put <source> <target> [more...]'), 'store a whole directory'))
    .usage('[options] <source...> <target>')
    .description('store files (or - for stdin) as bucket/name or in bucket/dir/; -r: a directory as bucket/prefix')
    .addHelpText(
      'after',
      examples(
        'holdfast put cat.jpg photos/',
        'holdfast put a.jpg b.jpg photos/2026/',
        "holdfast put -r ./docs photos/docs --exclude '*.tmp'",
      ),
    )
    .action((first: string, second: string, more: string[], flags: CopyFlags) => {
      const words = [first, second, ...more]
      const target = remotePlace(words.pop() ?? '')
      return copy(surroundings, { verb: 'put', sources: words.map(localPlace), target, flags })
    })
  withCopyOptions(program.command('get <source> [target...]'), 'read a whole prefix')
    .usage('[options] <source...> [target]')
    .description(
      'download and verify bucket/name to a file, a directory or - for stdout; -r: bucket/prefix to a directory',
    )
    .option('--range <a-b>', 'bytes a to b, both included; "a-" to the end')
    .addOption(versionIdOption('read this version'))
    .addOption(atOption('read what was current at this time').conflicts('versionId'))
    .addHelpText(
      'after',
      examples(
        'holdfast get photos/cat.jpg',
        'holdfast get photos/cat.jpg downloads/',
        'holdfast get -r photos/docs ./docs',
      ),
    )
    .action((first: string, more: string[], flags: CopyFlags) => {
      const sources = [first, ...more.slice(0, -1)].map(remotePlace)
      const target = more.at(-1) ?? `./${flags.recursive === true ? nameOf(remotePlace(first)) : ''}`
      return copy(surroundings, { verb: 'get', sources, target: localPlace(target), flags })
    })
}

const placesHelp = `
A local path begins with "/", "./" or "../". Without -r, a name that has no "/"
is a local file too. Everything else is bucket/name, or
holdfast://host:port/bucket/name in another cluster. A destination that ends
with "/" is a directory.`

export function addCopyCommands(program: Command, surroundings: Surroundings): void {
  addPutAndGet(program, surroundings)
  const descriptions = {
    cp: 'copy between files and objects; within a cluster, the copy shares the chunks of its source',
    mv: 'move between files and objects; the source is removed when its copy is durable',
  }
  for (const verb of ['cp', 'mv'] as const) {
    withPutOptions(
      withCopyOptions(
        program.command(`${verb} <from> <to> [more...]`),
        'include everything under a directory or prefix',
      ),
    )
      .usage('[options] <from...> <to>')
      .description(descriptions[verb])
      .addHelpText(
        'after',
        placesHelp +
          examples(
            `holdfast ${verb} cat.jpg photos/`,
            `holdfast ${verb} photos/cat.jpg photos/old/cat.jpg`,
            `holdfast ${verb} -r photos/2025 ./archive`,
          ),
      )
      .action((first: string, second: string, more: string[], flags: CopyFlags) => {
        // A word without "/" cannot name an object. With -r it names a bucket.
        const isFile = (word: string): boolean => flags.recursive !== true && !word.includes('/')
        const sources = [first, second, ...more].map((word) => (isFile(word) ? localPlace(word) : parsePlace(word)))
        return copy(surroundings, { verb, target: sources.pop() ?? localPlace(''), sources, flags })
      })
  }
}
