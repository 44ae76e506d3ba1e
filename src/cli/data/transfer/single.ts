/** `put`, `get`, `cp` and `mv` of one file or object. */

import { lstat, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { assert } from '../../../base/assert.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { ByteRange, PutOptions, PutResult, StoredVersion } from '../../../sdk/api/types.ts'
import { type Run, suggestBelow, suggestBucket } from '../../context.ts'
import { makeDirectory, openSource, sourceOf, writeTarget } from '../local/files.ts'
import { plural, showBytes } from '../../format.ts'
import { attributesToRestore, checkConditions, progressOf, readObject, relay, removeFile, upload } from './copy.ts'
import { checkListed } from '../rewind/past.ts'
import { fileEntry } from './entries.ts'
import { encodeName, quotePath, showPath } from '../local/names.ts'
import { checkBucket, hintIfMissing, objectAt, type RemotePlace, type Stores } from '../places.ts'

export interface Single {
  readonly run: Run
  readonly stores: Stores
  readonly moves: boolean
  readonly dryRun: boolean
  readonly options: PutOptions
}

function showPlan(
  { run, moves }: Single,
  from: string,
  to: string,
  facts: { readonly size: number | undefined },
): void {
  const size = facts.size === undefined ? '' : `  ${showBytes(facts.size)}`
  run.result({ ...facts, dryRun: true }, `would ${moves ? 'move' : 'copy'} ${showPath(from)} to ${showPath(to)}${size}`)
}

function showStored({ bucket, key, size, etag, version }: PutResult): string {
  return `${bucket}/${showPath(key)}  ${showBytes(size)}  etag ${etag}  version ${version}`
}

function cannotMove(path: string): StoreError {
  return new StoreError('USAGE', `${quotePath(path)} is not a regular file: use cp`)
}

/** Stores the file `path`, or stdin for "-". */
export async function putOne(single: Single, path: string, target: RemotePlace): Promise<void> {
  const { run, stores, moves, dryRun } = single
  const { bucket, key } = objectAt(target)
  const options = { ...single.options, ...run.limits }
  // Stat the file before reading it. If it changes after this point, `mv` does not remove it.
  const seen = moves && path !== '-' ? await fileEntry('', path) : undefined
  const file = path === '-' ? undefined : await openSource(path)
  const progress = run.progress(`put ${showPath(key)}`, file?.size)
  try {
    if (moves && seen?.kind !== 'file') throw cannotMove(path)
    if (dryRun) {
      await checkBucket(run, stores.to, target)
      await checkConditions(stores.to, target, options)
      return showPlan(single, path, target.text, { ...objectAt(target), size: file?.size })
    }
    const warn = (text: string): unknown => run.surroundings.stderr.write(`holdfast: ${text}\n`)
    const result = await suggestBucket(run, bucket, () =>
      file === undefined
        ? stores.to.put(bucket, key, run.surroundings.stdin, { ...options, onProgress: progressOf(progress) })
        : upload(sourceOf(file), { store: stores.to, bucket, key, options, progress }, warn),
    )
    progress.end()
    if (seen?.kind === 'file') await removeFile(path, seen.stamp)
    const { size, etag, version, chunks, durable, zones } = result
    const copies = durable === undefined ? '' : `, ${plural(chunks, 'chunk')} on at least ${plural(durable, 'disk')}`
    const spread = zones === 1 ? ' in 1 zone' : ''
    run.result({ bucket, key, size, etag, version, chunks, durable, zones }, showStored(result) + copies + spread)
  } finally {
    progress.end()
    await file?.close()
  }
}

/** Runs `work` on the object `source`, and adds advice if there is no such object. */
function withAdvice<T>(
  { run, stores }: Single,
  source: RemotePlace,
  advice: string,
  work: () => Promise<T>,
): Promise<T> {
  return suggestBelow({ ...run, store: stores.from }, objectAt(source), advice, work).catch((error: unknown) => {
    throw hintIfMissing(error, source)
  })
}

export interface FileTarget {
  readonly path: string
  /** The file's name comes from the key. A link there is not followed, and a missing directory is created. */
  readonly isDerived: boolean
  readonly range?: ByteRange | undefined
  readonly versionId?: string | undefined
  /** Of the version, if it was listed. */
  readonly etag?: string
}

/** Reads an object into a file, or to stdout for "-". */
export async function getOne(single: Single, source: RemotePlace, target: FileTarget, verb: string): Promise<void> {
  const { run, stores, moves, dryRun } = single
  const { path, isDerived, range, versionId } = target
  const { bucket, key } = objectAt(source)
  if (run.json && path === '-') throw new StoreError('USAGE', '--json and "-" both want stdout: name a file')
  const there = await (isDerived ? lstat : stat)(encodeName(path)).catch(() => undefined)
  if (moves && (path === '-' || there?.isFile() === false)) throw cannotMove(path)
  if (isDerived && there?.isFile() === false) {
    const problem = 'something that is not a file is there: move it away'
    throw new StoreError('IO', `write ${quotePath(path)}: ${problem}`, { outcome: 'definite' })
  }
  const object = await withAdvice(single, source, `use ${verb} -r`, () =>
    stores.from.get(bucket, key, { ...run.limits, range, versionId }),
  )
  if (target.etag !== undefined) checkListed(object, target.etag)
  const { size, etag, version, length } = object
  const result = { bucket, key, size, etag, version, bytes: length, file: path }
  if (dryRun) return showPlan(single, source.text, path, result)
  const progress = run.progress(`get ${showPath(key)}`, length)
  try {
    if (path === '-') {
      for await (const piece of readObject(object, progress)) await run.surroundings.writeOut(piece)
      return
    }
    if (isDerived) await makeDirectory(dirname(path))
    const { mode, modifiedMs } = attributesToRestore(object)
    // A byte range keeps the file's mode, but not its modification time.
    const attributes = range === undefined ? { mode, modifiedMs } : { mode }
    await writeTarget(path, readObject(object, progress), { ...run.limits, attributes })
  } finally {
    progress.end()
  }
  if (moves) await stores.from.delete(bucket, key, { ...run.limits, ifMatch: version })
  run.result(result, `${showPath(path)}  ${showBytes(length)}  etag ${etag}  version ${version}`)
}

/** Copies or moves an object: by reference within a cluster, through this process between two. */
export async function copyOne(single: Single, source: RemotePlace, target: RemotePlace): Promise<void> {
  const { run, stores, moves, dryRun } = single
  const [from, to] = [objectAt(source), objectAt(target)]
  const options = { ...single.options, ...run.limits }
  if (moves && stores.isWithin && from.bucket === to.bucket && from.key === to.key) {
    throw new StoreError('USAGE', `${quotePath(source.text)} and ${quotePath(target.text)} are the same object`)
  }
  const advice = `use ${moves ? 'mv' : 'cp'} -r`
  const open = (): Promise<StoredVersion> =>
    withAdvice(single, source, advice, () => stores.from.get(from.bucket, from.key, run.limits))
  // The options of a put would replace the source's metadata.
  const conditions = { ...run.limits, ifAbsent: options.ifAbsent, ifMatch: options.ifMatch }
  let result: PutResult | undefined
  if (dryRun) {
    const { size } = await open()
    await checkBucket(run, stores.to, target)
    await checkConditions(stores.to, to, options)
    return showPlan(single, source.text, target.text, { ...to, size })
  }
  if (!stores.isWithin) {
    const object = await open()
    const progress = run.progress(`copy ${showPath(from.key)}`, object.size)
    result = await relay(object, { ...to, store: stores.to, options, progress }).finally(() => progress.end())
    if (moves) await stores.from.delete(from.bucket, from.key, { ...run.limits, ifMatch: object.version })
  } else if (moves) {
    // One commit, so the version that is deleted is the version that is copied.
    const copy = {
      fromBucket: from.bucket,
      fromKey: from.key,
      ...to,
      ifAbsent: options.ifAbsent,
      ifMatch: options.ifMatch,
    }
    ;[result] = await withAdvice(single, source, advice, () =>
      stores.to.commit([{ copy }, { delete: from }], run.limits),
    ).catch(async (error: unknown) => {
      if (!isStoreError(error) || error.details.reason !== 'encryption-required') throw error
      // Plain chunks cannot move into a bucket with default encryption, so the copy stores the bytes again.
      const { version } = await open()
      const copied = await stores.to.copy(from, to, conditions)
      await stores.from.delete(from.bucket, from.key, { ...run.limits, ifMatch: version })
      return [copied]
    })
  } else result = await withAdvice(single, source, advice, () => stores.to.copy(from, to, conditions))
  assert(result !== undefined, 'a copy has a result')
  run.result(result, showStored(result))
}
