/**
 * Writes downloads into a directory tree, durably and with few flushes.
 *
 * Files are written under temporary names and committed in batches: one flush, then the renames. A crash therefore leaves
 * the old file or the whole new one. A last flush makes the renames durable.
 *
 * Nothing is written outside the root: names are checked as keys, and no link below the root is followed.
 */

import { lstatSync, type Stats } from 'node:fs'
import { chmod, lstat, mkdir, rename, stat, utimes } from 'node:fs/promises'
import { dirname } from 'node:path'
import { StoreError } from '../../../model/errors.ts'
import { checkStrictKey } from '../../../model/names.ts'
import { fileError, makeDirectory } from './files.ts'
import { type Attributes, utimesValue } from './attributes.ts'
import { blocking } from './blocking.ts'
import { forEachBounded, Spool, uninterrupted } from '../transfer/bounded.ts'
import { type FileItem, walk } from '../transfer/entries.ts'
import type { Filter } from '../filter.ts'
import { flushAll, flushDirectory, flushFile } from './flush.ts'
import { encodeName, joinPath, quotePath } from './names.ts'
import { smallFileBytes, writeSmallTemporary } from './small-files.ts'
import { type Directory, discard, permitted, removeLeftovers, type TemporaryFile, writeTemporary } from './temporary.ts'

/** A batch ends at the first of these bounds. They limit the extra disk space, and the work that a killed run loses. */
const batchMax = { files: 10_000, bytes: 256 * 2 ** 20, ms: 5000 }
const directoriesMax = 10_000
const renamesAtOnce = 8

/** A downloaded file that does not have its name yet. */
interface Staged extends TemporaryFile {
  readonly name: string
  readonly size: number
  readonly dev: number
}

export interface WriterOptions {
  readonly root: string
  readonly filter: Filter
  readonly dryRun: boolean
  /** A file may take the place of a directory, and the reverse, once the caller has deleted the old entry. */
  readonly replacesTypes: boolean
  /** A file that `write` accepted could not be renamed. */
  onFailure(name: string, size: number, error: StoreError): void
  warn(text: string): void
}

function inTheWay(path: string, what: string, advice = 'move it away'): StoreError {
  return new StoreError('IO', `${quotePath(path)} is ${what}: ${advice}`, { outcome: 'definite' })
}

async function ifPresent(path: string): Promise<Stats | undefined> {
  const found = await blocking.attempt(() => ({ stats: lstatSync(encodeName(path), { throwIfNoEntry: false }) }))
  if (found !== undefined) return found.stats
  return lstat(encodeName(path)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
    return undefined
  })
}

function parentOf(name: string): string {
  return name.slice(0, Math.max(0, name.lastIndexOf('/')))
}

/** The deepest directory on the way to a name, and the file that blocks the rest of the way. */
interface Reached {
  readonly directory: Directory
  readonly blockedBy?: string
}

export class DirectoryWriter {
  readonly #options: WriterOptions
  readonly #reached = new Map<string, Promise<Reached>>()
  /** Directories with changed entries and files with changed attributes, with their devices. */
  #dirty = new Map<string, number>()
  #batch: Staged[] = []
  #batchBytes = 0
  #batchStartMs = 0
  #committing: Promise<void> = Promise.resolve()
  /** Files that wait until an entry of the other type is deleted. */
  readonly #held = new Spool<Staged>()

  constructor(options: WriterOptions) {
    this.#options = options
  }

  get root(): string {
    return this.#options.root
  }

  get hasHeldFiles(): boolean {
    return this.#held.length > 0
  }

  /** Creates the root, except in a dry run. Returns whether it exists. Throws IO. */
  async open(): Promise<boolean> {
    if (!this.#options.dryRun) await makeDirectory(this.root)
    const stats = await ifPresent(joinPath(this.root, '.')).catch((error: unknown) => {
      throw fileError(error, `open the directory ${quotePath(this.root)}`)
    })
    return stats !== undefined
  }

  #reach(name: string): Promise<Reached> {
    let reached = this.#reached.get(name)
    if (reached === undefined) {
      if (this.#reached.size >= directoriesMax) this.#reached.clear()
      reached = this.#enter(name)
      this.#reached.set(name, reached)
    }
    return reached
  }

  async #enter(name: string): Promise<Reached> {
    const { dryRun } = this.#options
    const path = joinPath(this.root, name)
    const parent = name === '' ? undefined : await this.#reach(parentOf(name))
    if (parent?.blockedBy !== undefined) return parent
    let stats = await ifPresent(parent === undefined ? joinPath(path, '.') : path)
    if (stats === undefined && dryRun) return { directory: { path, ino: 0, dev: 0 } }
    const isNew = stats === undefined
    if (stats === undefined) {
      await mkdir(encodeName(path)).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'EEXIST') throw error
      })
      stats = await lstat(encodeName(path))
    }
    if (parent !== undefined && stats.isFile()) return { ...parent, blockedBy: name }
    if (!stats.isDirectory()) throw inTheWay(path, `a ${stats.isSymbolicLink() ? 'link' : 'file'}, not a directory`)
    const directory = { path, ino: stats.ino, dev: stats.dev }
    if (!isNew && !dryRun) await removeLeftovers(directory)
    if (parent !== undefined) this.#dirty.set(parent.directory.path, parent.directory.dev)
    return { directory }
  }

  /** Throws IO unless the deletes of this run will clear `name`, which has the wrong type. */
  async #checkReplaceable(name: string, isDirectory: boolean): Promise<void> {
    const { root, filter, replacesTypes } = this.#options
    const path = joinPath(root, name)
    const what = isDirectory ? 'a directory, not a file' : 'a file, not a directory'
    if (!replacesTypes) throw inTheWay(path, what, 'move it away, or use sync --delete')
    if (!filter.selects(isDirectory ? `${name}/` : name)) throw inTheWay(path, `${what}, and it is excluded`)
    if (!isDirectory) return
    for await (const entry of walk({ root, filter, isDestination: true }, `${name}/`)) {
      const isDeleted = entry.kind === 'file' ? !entry.isLink : ['directory', 'temporary'].includes(entry.kind)
      if (!isDeleted) throw inTheWay(path, `${what}, and ${quotePath(entry.name)} in it is never deleted`)
    }
  }

  /** Downloads one file; it gets its name in a later commit. A dry run only checks the place. Throws IO and NO_SPACE. */
  async write(name: string, size: number, pieces: AsyncIterable<Uint8Array>, attributes: Attributes): Promise<void> {
    checkStrictKey(name)
    const path = joinPath(this.root, name)
    try {
      const { directory, blockedBy } = await this.#reach(parentOf(name))
      const old = blockedBy === undefined ? await ifPresent(path) : undefined
      const isHeld = blockedBy !== undefined || old?.isDirectory() === true
      if (isHeld) await this.#checkReplaceable(blockedBy ?? name, blockedBy === undefined)
      else if (old?.isFile() === false) throw inTheWay(path, 'something that is not a file')
      if (this.#options.dryRun) return
      const write = size <= smallFileBytes ? writeSmallTemporary : writeTemporary
      const written = await write(directory, pieces, attributes, isHeld ? undefined : old)
      if (!written.hasAttributes) this.#warnOfAttributes()
      const staged = { name, size, dev: directory.dev, ...written }
      if (isHeld) this.#held.push(staged)
      else await this.#add(staged)
    } catch (error) {
      throw fileError(error, `write ${quotePath(path)}`)
    }
  }

  async #add(staged: Staged): Promise<void> {
    if (this.#batch.push(staged) === 1) this.#batchStartMs = Date.now()
    this.#batchBytes += staged.size
    const isDue = Date.now() - this.#batchStartMs >= batchMax.ms
    if (isDue || this.#batch.length >= batchMax.files || this.#batchBytes >= batchMax.bytes) await this.#commit()
  }

  #warnOfAttributes(): void {
    this.#options.warn(`some modes or modification times cannot be set in ${quotePath(this.root)}`)
  }

  /** Gives a file with the right content the right attributes. */
  async setAttributes({ path }: FileItem, { mode, modifiedMs }: Attributes): Promise<void> {
    if (this.#options.dryRun) return
    try {
      const time = modifiedMs === undefined ? undefined : utimesValue(modifiedMs)
      const applied = [
        time === undefined || (await permitted(utimes(encodeName(path), time, time))),
        mode === undefined || (await permitted(chmod(encodeName(path), mode))),
      ]
      if (applied.includes(false)) this.#warnOfAttributes()
      else this.#dirty.set(path, (await lstat(encodeName(path))).dev)
    } catch (error) {
      throw fileError(error, `set the mode and time of ${quotePath(path)}`)
    }
  }

  /** Includes the directory of `name` in the last flush. */
  async touch(name: string): Promise<void> {
    if (this.#options.dryRun) return
    const { directory } = await this.#reach(parentOf(name))
    this.#dirty.set(directory.path, directory.dev)
    if (this.#dirty.size >= directoriesMax) await this.#flushDirectories()
  }

  #commit(): Promise<void> {
    const batch = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    this.#committing = this.#committing.then(async () => {
      const unflushed = new Set<string>()
      const byPath = new Map(batch.map((staged) => [staged.path, staged]))
      await this.#flushFiles(batch, (path, error) => {
        unflushed.add(path)
        return this.#fail(byPath.get(path), error)
      })
      const flushed = batch.filter(({ path }) => !unflushed.has(path))
      await forEachBounded(flushed, renamesAtOnce, uninterrupted, (staged) => this.#install(staged))
    })
    return this.#committing
  }

  #flushFiles(files: readonly Staged[], onError: (path: string, error: unknown) => Promise<void>): Promise<void> {
    const paths = files.filter(({ isFlushed }) => !isFlushed).map(({ path, dev }) => [path, dev] as const)
    return flushAll(paths, (path) => flushFile(path).catch((error: unknown) => onError(path, error)))
  }

  async #install(staged: Staged): Promise<void> {
    try {
      const { blockedBy } = await this.#reach(parentOf(staged.name))
      if (blockedBy !== undefined) throw inTheWay(joinPath(this.root, blockedBy), 'a file, not a directory')
      await rename(encodeName(staged.path), encodeName(joinPath(this.root, staged.name)))
    } catch (error) {
      return this.#fail(staged, error)
    }
    await this.touch(staged.name)
  }

  async #fail(staged: Staged | undefined, error: unknown): Promise<void> {
    if (staged === undefined) return
    await discard(staged.path)
    const { name, size } = staged
    this.#options.onFailure(name, size, fileError(error, `write ${quotePath(joinPath(this.root, name))}`))
  }

  async #flushDirectories(): Promise<void> {
    const dirty = this.#dirty
    this.#dirty = new Map()
    await flushAll(dirty, (path) =>
      flushDirectory(path).catch((error: unknown) => {
        throw fileError(error, `flush ${quotePath(path)}`)
      }),
    )
  }

  /** Makes everything that was written durable. Held files are durable too, under their temporary names. */
  async flush(): Promise<void> {
    if (this.#options.dryRun) return
    await this.#commit()
    let files: Staged[] = []
    const flushHeld = (): Promise<void> =>
      this.#flushFiles(files, (path, error) => Promise.reject(fileError(error, `flush ${quotePath(path)}`)))
    for await (const staged of this.#held) {
      this.#dirty.set(dirname(staged.path), staged.dev)
      if (files.push(staged) < batchMax.files) continue
      await flushHeld()
      files = []
    }
    await flushHeld()
    await this.#flushDirectories()
  }

  /** Includes a directory from which the caller removed an entry in the last flush. */
  async removedFrom(path: string): Promise<void> {
    const stats = await stat(encodeName(path)).catch(() => undefined)
    if (stats !== undefined) this.#dirty.set(path, stats.dev)
    if (this.#dirty.size >= directoriesMax) await this.#flushDirectories()
  }

  /** Ends the run. After the caller's deletes the held files get their names; without deletes they are discarded. */
  async close(hasDeleted: boolean): Promise<void> {
    try {
      this.#reached.clear()
      for await (const staged of this.#held) {
        if (hasDeleted) await this.#install(staged)
        else await this.#fail(staged, new Error('an entry of another type has this name, and nothing is deleted'))
      }
      if (!this.#options.dryRun) await this.#flushDirectories()
    } finally {
      this.#held.close()
    }
  }
}
