/**
 * The engine under `sync` and under `put`, `get`, `cp` and `mv` of several names.
 *
 * A run has three phases: copy, flush, delete. The deletes (the sources of `mv`, the extra names of `sync --delete`) are
 * collected during the first phase and run only if nothing failed. Each one removes only the version that was seen.
 *
 * A name that cannot be copied is reported and counted, and the others are copied. A failure that would hit the next name
 * too (a full disk, a cluster that does not answer) ends the run.
 */

import { dirname } from 'node:path'
import { assert } from '../../../base/assert.ts'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { merged } from '../../../base/merged.ts'
import { StoreError } from '../../../model/errors.ts'
import { checkStrictKey, isCleanPath, quote } from '../../../model/names.ts'
import type { PutOptions, PutResult, Store, StoredVersion } from '../../../sdk/api/types.ts'
import type { Run } from '../../context.ts'
import { Failures } from '../../failures.ts'
import { fileError } from '../local/files.ts'
import { plural, showBytes } from '../../format.ts'
import type { Progress } from '../../progress.ts'
import { attributesOfObject, hasAttributes, withoutAttributes } from '../local/attributes.ts'
import { forEachBounded, Spool, uninterrupted } from './bounded.ts'
import {
  attributesToRestore,
  checkConditions,
  ignoreNotFound,
  readObject,
  relay,
  removeEmptyDirectories,
  removeFile,
  upload,
  hasContentEtag,
} from './copy.ts'
import { DirectoryWriter } from '../local/directory-writer.ts'
import { checkListed } from '../rewind/past.ts'
import { type Entry, type FileItem, listObjects, type ObjectItem, type Pair, pairs, walk } from './entries.ts'
import type { Filter } from '../filter.ts'
import { checkedUtf8, quotePath, showPath } from '../local/names.ts'
import { checkBucket, type Place, type Stores } from '../places.ts'
import { smallFileBytes, withSource } from '../local/small-files.ts'
import { removeIfLeftover } from '../local/temporary.ts'

/** Small files need many in progress to share the cluster's syncs and commits. They hold at most 16 MiB. */
const transfersAtOnce = 128
const largeAtOnce = 16
const removalsAtOnce = 32

export interface Job {
  /** `sync` compares both sides and copies only what differs; `mv` removes the sources. */
  readonly verb: 'put' | 'get' | 'cp' | 'mv' | 'sync'
  sources(signal: AbortSignal): AsyncIterable<Entry>
  /** A directory or a prefix. */
  readonly target: Place
  readonly stores: Stores
  readonly filter: Filter
  readonly options: PutOptions
  readonly deletesExtra: boolean
  readonly dryRun: boolean
}

export interface Totals {
  copied: number
  copiedBytes: number
  same: number
  /** Files that had the right content and got another mode or time. */
  updated: number
  /** Only at the destination, and left there. */
  extra: number
  deleted: number
  skipped: number
  failed: number
}

type Item = FileItem | ObjectItem

type Removal = { readonly name: string } & (
  | { readonly kind: 'object'; readonly bucket: string; readonly key: string; readonly version: number }
  | { readonly kind: 'file'; readonly path: string; readonly root: string | undefined; readonly stamp: string }
  | { readonly kind: 'directory'; readonly path: string; readonly root: string }
)

function removalOf(item: Item | Extract<Entry, { kind: 'marker' }>): Removal {
  const { name } = item
  if (item.kind === 'file') return { kind: 'file', name, path: item.path, root: item.root, stamp: item.stamp }
  const { bucket, key, version } = item.object
  return { kind: 'object', name, bucket, key, version }
}

/** Reads an object whose own etag says nothing about its content. Undefined for other items, and if it cannot be read. */
async function contentEtagOf(store: Store, item: Item, signal: AbortSignal): Promise<string | undefined> {
  if (item.kind === 'file') return undefined
  try {
    const object = await store.get(item.object.bucket, item.object.key, { signal })
    if (hasContentEtag(object)) return undefined
    return (await store.contentTag(() => object.stream({ lend: true }), { signal })).etag
  } catch (error) {
    // The item then counts as different, and the copy replaces it or reports the problem.
    if (signal.aborted) throw error
    return undefined
  }
}

function isItem(entry: Entry | undefined): entry is Item {
  return entry?.kind === 'file' || entry?.kind === 'object'
}

export class Transfer {
  readonly totals: Totals = {
    copied: 0,
    copiedBytes: 0,
    same: 0,
    updated: 0,
    extra: 0,
    deleted: 0,
    skipped: 0,
    failed: 0,
  }
  /** The weakest guarantee that any put reported. */
  readonly guarantee: { durable?: number; zones?: number } = {}
  readonly #run: Run
  readonly #job: Job
  readonly #progress: Progress
  readonly #failures: Failures
  readonly #writer: DirectoryWriter | undefined
  readonly #removals = new Spool<Removal>()
  readonly #large = new Semaphore(largeAtOnce)
  readonly #warned = new Set<string>()
  /** Removals of files and objects that have not run. */
  #pending = 0

  constructor(run: Run, job: Job) {
    this.#run = run
    this.#job = job
    this.#progress = run.progress(job.verb, 0)
    this.#failures = new Failures(job.verb, (text) => this.#report(text))
    if (job.target.kind === 'remote') return
    this.#writer = new DirectoryWriter({
      root: job.target.text,
      filter: job.filter,
      dryRun: job.dryRun,
      replacesTypes: job.deletesExtra,
      onFailure: (name, size, error) => {
        this.totals.copied--
        this.totals.copiedBytes -= size
        this.#failures.record(showPath(name), error)
        this.totals.failed++
      },
      warn: (text) => this.#warn(text),
    })
  }

  /** The first failure of a single name. The command ends with its code. */
  get failure(): StoreError | undefined {
    return this.#failures.first
  }

  async run(): Promise<void> {
    const { signal } = this.#run.limits
    let hasDeleted = false
    try {
      const listed = pairs(this.#job.sources(signal), await this.#openTarget(signal))
      try {
        await forEachBounded(listed, transfersAtOnce, signal, (pair, inner) =>
          this.#attempt((pair.source ?? pair.target)?.name ?? '', inner, () => this.#settle(pair, inner)),
        )
      } finally {
        // A run that stops early keeps the files that are complete.
        await this.#writer?.flush()
      }
      if (this.totals.failed > 0) return
      hasDeleted = true
      // A file that replaces a directory needs all of the directory removed, so these deletes are not interrupted.
      const outer = this.#writer?.hasHeldFiles === true ? uninterrupted : signal
      await forEachBounded(this.#removals, removalsAtOnce, outer, (removal, inner) =>
        this.#attempt(removal.name, inner, () => this.#remove(removal, inner)),
      )
    } finally {
      this.#progress.end()
      this.#removals.close()
      await this.#writer?.close(hasDeleted)
      if (!hasDeleted && this.#pending > 0) {
        if (this.#job.verb === 'sync') this.totals.extra += this.#pending
        this.#report(`nothing is deleted, because not everything was copied (${plural(this.#pending, 'name')} kept)`)
      }
    }
  }

  /** Only `sync` needs to list the destination. */
  async #openTarget(signal: AbortSignal): Promise<AsyncIterable<Entry>> {
    const { target, stores, filter, verb } = this.#job
    if (target.kind === 'remote') await checkBucket(this.#run, stores.to, target)
    const exists = (await this.#writer?.open()) ?? true
    if (verb !== 'sync' || !exists) return (async function* () {})()
    if (target.kind === 'remote') return listObjects(stores.to, target, filter, signal)
    return walk({ root: target.text, filter, isDestination: true })
  }

  async #attempt(name: string, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#failures.add(showPath(name), error, signal)
      this.totals.failed++
    }
  }

  #report(text: string): void {
    this.#progress.end()
    this.#run.surroundings.stderr.write(`holdfast: ${text}\n`)
  }

  #warn(text: string): void {
    if (!this.#warned.has(text)) this.#report(text)
    this.#warned.add(text)
  }

  #skip(path: string, why: string): void {
    this.#report(`${quotePath(path)} is skipped: ${why}`)
    this.totals.skipped++
  }

  #showPlan(text: string): void {
    if (this.#job.dryRun && !this.#run.json) this.#run.print(text)
  }

  async #settle({ source, target }: Pair, signal: AbortSignal): Promise<void> {
    if (isItem(source)) {
      const release = source.size > smallFileBytes ? await this.#large.acquire(1, signal) : undefined
      return this.#transferItem(source, isItem(target) ? target : undefined, signal).finally(release)
    }
    if (source?.kind === 'failed') throw source.error
    if (source?.kind === 'marker' && source.isSelected) this.totals.skipped++
    if (source?.kind === 'skipped') this.#skip(source.path, source.why)
    if (source?.kind === 'temporary') this.#skip(source.path, 'it is the temporary file of a download')
    if (source === undefined && target !== undefined) await this.#settleExtra(target)
  }

  async #settleExtra(target: Entry): Promise<void> {
    const { deletesExtra, dryRun } = this.#job
    const { name } = target
    if (target.kind === 'failed') throw target.error
    if (target.kind === 'skipped') this.#skip(target.path, target.why)
    else if (target.kind === 'temporary' && !dryRun) await removeIfLeftover(target.path)
    else if (target.kind === 'directory' && deletesExtra && this.#job.filter.selects(name)) {
      this.#removeLater({ kind: 'directory', name, path: target.path, root: this.#job.target.text })
    } else if (target.kind === 'marker' && deletesExtra && target.isSelected) this.#removeLater(removalOf(target))
    else if (target.kind === 'file' && target.isLink) this.#skip(target.path, 'a link')
    else if (isItem(target) && deletesExtra) this.#removeLater(removalOf(target))
    else if (isItem(target)) this.totals.extra++
  }

  #removeLater(removal: Removal): void {
    try {
      this.#removals.push(removal)
    } catch (error) {
      throw fileError(error, 'write the list of deletes to the temporary directory')
    }
    if (removal.kind !== 'directory') this.#pending++
  }

  async #remove(removal: Removal, signal: AbortSignal): Promise<void> {
    const { verb, stores, dryRun } = this.#job
    if (dryRun) {
      if (verb === 'sync') this.#showPlan(`delete  ${showPath(removal.name)}`)
    } else if (removal.kind === 'object') {
      const store = verb === 'mv' ? stores.from : stores.to
      await store.delete(removal.bucket, removal.key, { signal, ifMatch: removal.version }).catch(ignoreNotFound)
    } else {
      if (removal.kind === 'file') await removeFile(removal.path, removal.stamp)
      const directory = removal.kind === 'file' ? dirname(removal.path) : removal.path
      if (removal.root !== undefined) {
        const remaining = await removeEmptyDirectories(directory, removal.root)
        await this.#writer?.removedFrom(remaining)
      }
    }
    if (removal.kind !== 'directory') this.totals.deleted++
  }

  async #transferItem(source: Item, target: Item | undefined, signal: AbortSignal): Promise<void> {
    const { verb } = this.#job
    if (source.kind === 'object' && source.hiddenBy !== undefined && this.#writer !== undefined) {
      const other = `${source.object.bucket}/${source.hiddenBy}`
      const problem = `${quote(other)} is an object too, so that name is a file, not a directory`
      throw new StoreError('IO', `${problem}: read ${quote(`${other}/`)} into another directory`, {
        outcome: 'definite',
      })
    }
    const isSame = target !== undefined && (await this.#hasSameContent(source, target, signal))
    const kept = isSame ? await this.#matchAttributes(source, target, signal) : {}
    if (kept !== undefined) {
      this.#progress.grow(source.size)
      const copied = await this.#copy(source, merged(this.#job.options, { signal, ...kept }))
      if (copied === undefined) return
      this.#showPlan(`${verb === 'mv' ? 'move' : 'copy'}  ${showPath(source.name)}  ${showBytes(copied.size)}`)
      this.totals.copied++
      this.totals.copiedBytes += copied.size
      if (verb === 'mv') this.#removeLater(removalOf(copied))
    }
    const { copied, same } = this.totals
    this.#progress.add(0, verb === 'sync' ? `${copied} copied, ${same} unchanged` : plural(copied, 'file'))
  }

  async #hasSameContent(source: Item, target: Item, signal: AbortSignal): Promise<boolean> {
    if (source.size !== target.size) return false
    // A destination file that cannot be read is replaced.
    const etag = await this.#etagOf(target, signal).catch((error: StoreError) => {
      if (error.code !== 'IO') throw error
    })
    if (etag === undefined) return false
    const sourceEtag = await this.#etagOf(source, signal)
    if (etag === sourceEtag) return true
    const { from, to } = this.#job.stores
    const targetTag = (await contentEtagOf(to, target, signal)) ?? etag
    return targetTag === ((await contentEtagOf(from, source, signal)) ?? sourceEtag)
  }

  /** A file is read to compute its etag. Sizes and times alone would take a damaged file for a good one. */
  async #etagOf(item: Item, signal: AbortSignal): Promise<string> {
    if (item.kind === 'object') return item.object.etag
    return (await withSource(item, signal, ({ body }) => this.#run.store.contentTag(body, { signal }))).etag
  }

  /**
   * Reconciles the attributes of two items with equal content. Object metadata is immutable, so an object with
   * different attributes must be stored again. Returns the options to keep for that put, or undefined if none is
   * needed.
   */
  async #matchAttributes(source: Item, target: Item, signal: AbortSignal): Promise<PutOptions | undefined> {
    const { from, to } = this.#job.stores
    const wanted =
      source.kind === 'file'
        ? source.attributes
        : attributesOfObject((await from.get(source.object.bucket, source.object.key, { signal })).metadata)
    if (target.kind === 'file') {
      // A killed run may have renamed the file without flushing its directory.
      await this.#writer?.touch(target.name)
      if (!target.isLink && !hasAttributes(target.attributes, wanted)) {
        await this.#writer?.setAttributes(target, wanted)
        this.#showPlan(`update  ${showPath(target.name)}`)
        this.totals.updated++
        return undefined
      }
    } else if (wanted.mode !== undefined) {
      const { metadata, contentType } = await to.get(target.object.bucket, target.object.key, { signal })
      const stored = attributesOfObject(metadata)
      // An object without a mode was stored by a program or an older release. Its content alone decides.
      const isComparable = source.kind === 'object' || stored.mode !== undefined
      const comparable = stored.modifiedMs === undefined ? { mode: wanted.mode } : wanted
      if (isComparable && !hasAttributes(stored, comparable))
        return { metadata: withoutAttributes(metadata), contentType }
    }
    this.totals.same++
    return undefined
  }

  /** Returns the version that was copied, or undefined for an object that was removed after it was listed. */
  async #copy(source: Item, options: PutOptions): Promise<Item | undefined> {
    const { target, stores, dryRun, verb } = this.#job
    const { name } = source
    if (!isCleanPath(name)) {
      const problem = 'the name has an empty, "." or ".." segment, so it is not copied'
      throw new StoreError(
        'INVALID_ARGUMENT',
        `${problem}: read it with "holdfast cat BUCKET/KEY", or leave it out with --exclude`,
      )
    }
    const open = async ({ object, versionId }: ObjectItem): Promise<StoredVersion | undefined> => {
      const opening = stores.from.get(object.bucket, object.key, { signal: options.signal, versionId })
      if (versionId !== undefined) return checkListed(await opening, object.etag)
      return verb === 'sync' ? opening : opening.catch(ignoreNotFound)
    }
    if (target.kind === 'local') {
      assert(source.kind === 'object' && this.#writer !== undefined, 'one side of a transfer is a cluster')
      const object = await open(source)
      if (object === undefined) return undefined
      await this.#writer.write(name, object.size, readObject(object, this.#progress), attributesToRestore(object))
      return { ...source, size: object.size, object }
    }
    const key = target.prefix + checkedUtf8(name)
    checkStrictKey(key)
    const to = { store: stores.to, bucket: target.bucket, key, options, progress: this.#progress }
    if (dryRun) await checkConditions(stores.to, to, options)
    else if (source.kind === 'file') {
      this.#note(await withSource(source, options.signal, (file) => upload(file, to, (text) => this.#warn(text))))
    } else if (stores.isWithin) {
      const { signal, timeoutMs, ifAbsent, ifMatch } = options
      await stores.to.copy(source.object, to, { signal, timeoutMs, ifAbsent, ifMatch })
      this.#progress.add(source.size)
    } else {
      const object = await open(source)
      if (object === undefined) return undefined
      this.#note(await relay(object, to))
      return { ...source, size: object.size, object }
    }
    return source
  }

  #note({ durable, zones }: PutResult): void {
    if (durable !== undefined) this.guarantee.durable = Math.min(durable, this.guarantee.durable ?? durable)
    if (zones !== undefined) this.guarantee.zones = Math.min(zones, this.guarantee.zones ?? zones)
  }
}
