/**
 * Lists a directory tree or a prefix of a bucket for a transfer.
 *
 * Both are listed in the byte order of their names, so two listings can be compared as they are read. A name that is not
 * transferred is still listed, as skipped or failed: the caller must never take it for absent.
 */

import { type Dirent, lstatSync, type Stats } from 'node:fs'
import { lstat, readdir, stat } from 'node:fs/promises'
import { StoreError } from '../../../model/errors.ts'
import type { ObjectEntry, Store } from '../../../sdk/api/types.ts'
import type { RewindListOptions, RewindPoint } from '../../../sdk/rewind/types.ts'
import { fileError } from '../local/files.ts'
import { type Attributes, attributesOfFile } from '../local/attributes.ts'
import { blocking } from '../local/blocking.ts'
import type { Filter } from '../filter.ts'
import { decodeName, encodeName, joinPath, notUtf8, quotePath } from '../local/names.ts'
import type { Place } from '../places.ts'
import { isTemporary } from '../local/temporary.ts'

export interface FileItem {
  readonly kind: 'file'
  /** Relative to the source or destination, with "/" between the parts. */
  readonly name: string
  readonly path: string
  /** Removing the file also removes its empty parent directories, up to but excluding this one. */
  readonly root: string | undefined
  readonly size: number
  readonly attributes: Attributes
  readonly isLink: boolean
  /** Changes when the file is written to or replaced. */
  readonly stamp: string
}

export interface ObjectItem {
  readonly kind: 'object'
  readonly name: string
  readonly size: number
  readonly object: ObjectEntry
  /** Default: the current version. */
  readonly versionId?: string | undefined
  /** The key of an object that has the name of one of this object's parent directories. */
  readonly hiddenBy?: string | undefined
}

export type Entry =
  | FileItem
  | ObjectItem
  /** An empty object whose key ends with "/", as S3 tools make for a folder. The listed prefix itself has the name "". */
  | { readonly kind: 'marker'; readonly name: string; readonly object: ObjectEntry; readonly isSelected: boolean }
  /** Listed before its contents; the name ends with "/". */
  | { readonly kind: 'directory'; readonly name: string; readonly path: string }
  | { readonly kind: 'excluded'; readonly name: string }
  | { readonly kind: 'skipped'; readonly name: string; readonly path: string; readonly why: string }
  | { readonly kind: 'temporary'; readonly name: string; readonly path: string }
  /** The name ends with "/" for a directory that cannot be read. */
  | { readonly kind: 'failed'; readonly name: string; readonly error: StoreError }

export function stampOf({ dev, ino, size, mtimeMs, mode }: Stats): string {
  return `${dev}:${ino}:${size}:${mtimeMs}:${mode}`
}

/** Examines a path that is not a directory. A link to a file counts as that file. */
export async function fileEntry(name: string, path: string, root?: string): Promise<Entry> {
  try {
    const own = (await blocking.attempt(() => lstatSync(encodeName(path)))) ?? (await lstat(encodeName(path)))
    const isLink = own.isSymbolicLink()
    const stats = isLink ? await stat(encodeName(path)) : own
    if (stats.isFile()) {
      const attributes = attributesOfFile(stats)
      return { kind: 'file', name, path, root, size: stats.size, attributes, isLink, stamp: stampOf(own) }
    }
    const why = isLink && stats.isDirectory() ? 'a link to a directory' : 'not a regular file'
    return { kind: 'skipped', name, path, why }
  } catch (error) {
    return { kind: 'failed', name, error: fileError(error, `read ${quotePath(path)}`) }
  }
}

export interface Walk {
  readonly root: string
  readonly filter: Filter
  /** At a destination, a bad name or a broken link is no failure, because nothing has to be read from it. */
  readonly isDestination?: boolean
}

interface Child {
  readonly name: string
  readonly kind: 'directory' | 'excluded' | 'temporary' | 'link' | 'other'
  readonly sortKey: Buffer
}

async function readChildren({ root, filter }: Walk, prefix: string): Promise<Child[]> {
  const path = joinPath(root, prefix.slice(0, -1))
  const { ino, dev } = await stat(encodeName(path))
  const found = await readdir(encodeName(path), { withFileTypes: true, encoding: 'buffer' })
  const kindOf = (entry: Dirent<Buffer>, own: string): Child['kind'] => {
    const name = prefix + own
    if (entry.isDirectory()) return filter.excludesAllBelow(`${name}/`) ? 'excluded' : 'directory'
    if (entry.isFile() && isTemporary(own, { path, ino, dev })) return 'temporary'
    if (!filter.selects(name)) return 'excluded'
    return entry.isSymbolicLink() ? 'link' : 'other'
  }
  const children = found.map((entry): Child => {
    const own = decodeName(entry.name)
    const kind = kindOf(entry, own)
    // A directory sorts as its contents do: `a.txt` comes before `a/b`.
    return { name: prefix + own, kind, sortKey: kind === 'directory' ? encodeName(`${own}/`) : entry.name }
  })
  return children.sort((a, b) => Buffer.compare(a.sortKey, b.sortKey))
}

/** Lists the tree below `prefix`, which is empty or ends with "/". Throws IO if the root cannot be read. */
export async function* walk(options: Walk, prefix = ''): AsyncGenerator<Entry, void, void> {
  const { root, isDestination = false } = options
  let children: Child[]
  try {
    children = await readChildren(options, prefix)
  } catch (cause) {
    const error = fileError(cause, `read ${quotePath(joinPath(root, prefix.slice(0, -1)))}`)
    if (prefix === '') throw error
    yield { kind: 'failed', name: prefix, error }
    return
  }
  for (const { name, kind } of children) {
    const path = joinPath(root, name)
    if (kind === 'excluded' || kind === 'temporary') yield { kind, name, path }
    else if (!name.isWellFormed()) {
      const listed = kind === 'directory' ? `${name}/` : name
      if (isDestination) yield { kind: 'skipped', name: listed, path, why: 'its name is not UTF-8' }
      else yield { kind: 'failed', name: listed, error: notUtf8(path) }
    } else if (kind === 'directory') {
      yield { kind, name: `${name}/`, path }
      yield* walk(options, `${name}/`)
    } else {
      const entry = await fileEntry(name, path, root)
      const isBrokenLink = entry.kind === 'failed' && kind === 'link'
      yield isBrokenLink && isDestination ? { kind: 'skipped', name, path, why: 'a broken link' } : entry
    }
  }
}

/** Remembers names that are added in byte order, as long as a later name can lie below them. */
export class Ancestors {
  /** Each name is a prefix of the next one. */
  readonly #names: string[] = []

  /** The remembered name that is a parent directory of `name`. */
  above(name: string): string | undefined {
    while (!name.startsWith(this.#names.at(-1) ?? '')) this.#names.pop()
    return this.#names.find((candidate) => name.startsWith(`${candidate}/`))
  }

  add(name: string): void {
    this.above(name)
    this.#names.push(name)
  }
}

/** Lists the objects below `prefix`, which is empty or ends with "/". For a point, those of its time. */
export async function* listObjects(
  store: Store,
  place: { readonly bucket: string; readonly prefix: string } | RewindPoint,
  filter: Filter,
  signal: AbortSignal,
  onLoss?: RewindListOptions['onLoss'],
): AsyncGenerator<Entry, void, void> {
  const keys = new Ancestors()
  const { bucket, prefix } = place
  const listed = 'atMs' in place ? store.rewind.list(place, { signal, onLoss }) : store.list(bucket, { prefix, signal })
  for await (const object of listed) {
    const name = object.key.slice(prefix.length)
    if (!('size' in object)) {
      if ('note' in object && filter.selects(name))
        yield { kind: 'failed', name, error: new StoreError('NOT_FOUND', object.note) }
      continue
    }
    // A marker is never `excluded`, because that would hide the names below it from `sync --delete`.
    if (object.size === 0 && object.key.endsWith('/')) {
      yield { kind: 'marker', name, object, isSelected: filter.selects(name) }
    } else if (filter.selects(name)) {
      const versionId = 'kind' in object ? object.versionId : undefined
      yield { kind: 'object', name, size: object.size, object, versionId, hiddenBy: keys.above(object.key) }
      keys.add(object.key)
    } else yield { kind: 'excluded', name }
  }
}

/** True for an object that the filter selects, also if it is a folder marker. */
export function isSelectedObject(entry: Entry): entry is Extract<Entry, { object: ObjectEntry }> {
  return entry.kind === 'object' || (entry.kind === 'marker' && entry.isSelected)
}

/** Lists everything below a source. */
export function listTree(source: Place, store: Store, filter: Filter, signal: AbortSignal): AsyncIterable<Entry> {
  return source.kind === 'local' ? walk({ root: source.text, filter }) : listObjects(store, source, filter, signal)
}

export function nothingBelow(bucket: string, prefix: string, isFiltered: boolean): StoreError {
  const what = isFiltered ? 'nothing that --include and --exclude select' : 'nothing'
  return new StoreError('NOT_FOUND', `${what} is stored below ${bucket}/${prefix}: check with "holdfast ls ${bucket}"`)
}

export interface Pair {
  readonly source: Entry | undefined
  readonly target: Entry | undefined
}

/**
 * Joins two listings by name. It leaves out what the destination has at or below a name that the source did not list
 * completely, and the directories and folder markers that the source has too.
 */
export async function* pairs(
  sources: AsyncIterable<Entry>,
  targets: AsyncIterable<Entry>,
): AsyncGenerator<Pair, void, void> {
  const [left, right] = [sources[Symbol.asyncIterator](), targets[Symbol.asyncIterator]()]
  const next = async (from: AsyncIterator<Entry>): Promise<Entry | undefined> => {
    const step = await from.next()
    return step.done === true ? undefined : step.value
  }
  const unknown = new Ancestors()
  try {
    let [source, target] = [await next(left), await next(right)]
    while (source !== undefined || target !== undefined) {
      const order = compareNames(source, target)
      if (order <= 0 && source !== undefined) {
        if (!['file', 'object', 'directory', 'marker'].includes(source.kind))
          unknown.add(source.name.replace(/\/$/, ''))
        yield { source, target: order === 0 ? target : undefined }
      } else if (target !== undefined && unknown.above(target.name) === undefined) {
        const isFolder = target.kind === 'directory' || target.kind === 'marker'
        const isShared = isFolder && source?.name.startsWith(target.name) === true
        if (!isShared) yield { source: undefined, target }
      }
      if (order <= 0) source = await next(left)
      if (order >= 0) target = await next(right)
    }
  } finally {
    await left.return?.()
    await right.return?.()
  }
}

/** The end of a listing sorts last. */
function compareNames(a: Entry | undefined, b: Entry | undefined): number {
  if (a === undefined || b === undefined) return a === undefined ? 1 : -1
  return Buffer.compare(encodeName(a.name), encodeName(b.name))
}
