/**
 * A local directory as the target of an export. Files are written in `_partial`, and get their names in batches: one flush,
 * then the renames.
 *
 * Invariants: a named file is whole and durable. No byte that the target already has is overwritten or deleted. A file whose
 * name is unsafe, refused or taken goes to `_renamed`.
 */

import { createHash } from 'node:crypto'
import { chmod, mkdir, rename, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import type { Batches } from '../../../archive/types.ts'
import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import { fileError, makeDirectory } from '../../../cli/data/local/files.ts'
import { flushAll, flushDirectory, flushFile } from '../../../cli/data/local/flush.ts'
import { quotePath } from '../../../cli/data/local/names.ts'
import { type Directory, discard, removeLeftovers, writeTemporary } from '../../../cli/data/local/temporary.ts'
import { ignoring } from '../../../drivers/fs/folder.ts'
import type { Piece } from '../../../export/objects/volumes.ts'
import type { Failure } from '../../../export/run/run.ts'
import type { ExportFile, ExportTarget } from '../../../export/run/target.ts'
import { scratchKeys } from '../../../export/scratch.ts'
import { systemCode } from '../../../model/disks/file-errors.ts'
import { StoreError } from '../../../model/errors.ts'
import { ownNames } from '../../../model/rescue/export-names.ts'
import type { Kv } from '../../../ports/kv.ts'
import type { Marker } from './layout.ts'
import { type ListedFile, type Name, ObjectList } from './list.ts'
import { stage } from './stage.ts'
import { Tree } from './tree.ts'

/** A batch ends at the first of these bounds. They limit the memory, the last flush, and the work that a killed run loses. */
const batchMax = { files: 4096, bytes: 64 * 2 ** 20, ms: 5000 }
/** The blocking calls of this many files run without a pause. */
const filesPerTurn = 64
const suffixesMax = 100

type Described = Omit<ListedFile, 'outcome' | 'file' | 'fileModifiedMs'>

interface Staged extends Pick<ExportFile, 'kind' | 'path'> {
  readonly described: Described
  readonly temporary: string
}

/** The same in every run, whatever else it exports. It ends like the key, so that the file's type shows. */
function renamedPath({ bucket, key, content }: Described, attempt: number): string {
  const number = createHash('sha256').update(`${bucket}\0${key}\0${content}\0${attempt}`).digest('hex').slice(0, 16)
  const end = key
    .slice(-64)
    .replace(/[^\w.-]/g, '_')
    .replace(/\.$/, '_')
  return `${ownNames.renamed}/${number}-${end}`
}

async function writeMarker(root: string, partial: Directory, marker: Marker): Promise<void> {
  const written = await writeTemporary(partial, [Buffer.from(`${JSON.stringify(marker)}\n`)], {}, undefined)
  await flushFile(written.path)
  await rename(written.path, join(root, ownNames.marker))
  await flushDirectory(root)
}

export class DirectoryTarget implements ExportTarget {
  /** The wanted files that are in `_renamed`, also from earlier runs. */
  renamed = 0
  /** The files of earlier runs that `setAsideOutdated` has found deleted or replaced. */
  outdated = 0
  /** The written files of versions that no earlier run has listed. */
  added = 0
  readonly #root: string
  readonly #partial: Directory
  readonly #tree: Tree
  readonly #list: ObjectList
  readonly #scratch: Kv
  readonly #folders: readonly string[]
  /** This run has the latest metadata, so a version that is current again gets its name back. */
  #isNewest = false
  #batch: Staged[] = []
  #batchBytes = 0
  #batchStartMs = 0
  /** Once it has rejected, every later commit does. */
  #committing: Promise<void> = Promise.resolve()

  private constructor(root: string, partial: Directory, list: ObjectList, scratch: Kv, folders: readonly string[]) {
    this.#scratch = scratch
    this.#folders = folders
    this.#root = root
    this.#partial = partial
    this.#tree = new Tree(root)
    this.#list = list
  }

  /** `root` has passed `readMarker`. `folders` are made even if they stay empty. */
  static async open(root: string, marker: Marker, folders: readonly string[], scratch: Kv): Promise<DirectoryTarget> {
    try {
      await makeDirectory(dirname(root))
      // It gets the objects of all users, decrypted.
      await ignoring('EEXIST', mkdir(root, { mode: 0o700 }))
      await flushDirectory(dirname(root))
      const path = join(root, ownNames.partial)
      await ignoring('EEXIST', mkdir(path))
      const { ino, dev } = await stat(path)
      const partial = { path, ino, dev }
      await removeLeftovers(partial)
      if ((await ignoring('ENOENT', stat(join(root, ownNames.marker)))) === undefined) {
        // An empty directory or a mount point may be open to all. Some filesystems have no modes.
        await chmod(root, 0o700).catch(() => undefined)
        await writeMarker(root, partial, marker)
      }
      const target = new DirectoryTarget(root, partial, await ObjectList.open(root, scratch), scratch, folders)
      for (const folder of folders) target.#tree.makeFolder(folder)
      return target
    } catch (error) {
      throw targetError(error, root)
    }
  }

  get earlierFailures(): number {
    return this.#list.earlierFailures
  }

  /** The time of the latest object of the earlier runs. */
  get listedMs(): number {
    return this.#list.latestMs ?? 0
  }

  async saveMarker(marker: Marker): Promise<void> {
    await writeMarker(this.#root, this.#partial, marker).catch((error: unknown) => {
      throw targetError(error, this.#root)
    })
  }

  /**
   * Call it before the first write of a run whose metadata is the latest so far. The wanted files of earlier runs move to
   * `_renamed` unless they are among `current`. So the names below the buckets are exactly those of that metadata.
   */
  async setAsideOutdated(current: Batches<ExportFile>, isWanted: (name: Name) => boolean): Promise<void> {
    this.#isNewest = true
    if (this.#list.latestMs === undefined) return
    await this.#list.forgetFailures(isWanted)
    for await (const batch of current) await this.#noteCurrent(batch)
    let changes = 0
    try {
      for await (const listed of this.#list.files()) {
        const content = this.#scratch.getSync(scratchKeys.named('current', listed.bucket, listed.key))
        if (listed.outdated || !isWanted(listed) || (content && fromUtf8(content)) === listed.content) continue
        await this.#setAside(listed)
        if (++changes % batchMax.files === 0) await this.flush()
      }
      for (const folder of this.#folders) this.#tree.makeFolder(folder)
      await this.flush()
    } catch (error) {
      throw targetError(error, this.#root)
    }
  }

  async has(file: ExportFile): Promise<boolean> {
    const listed = this.#listed(file)
    if (listed === undefined || (listed.outdated && this.#isNewest) || !this.#isUnchanged(listed)) return false
    if (listed.outcome === 'renamed') this.renamed++
    return true
  }

  async write(file: ExportFile, pieces: AsyncIterable<Piece>): Promise<void> {
    const { kind, path, bucket, key, size, modifiedMs, content } = file
    const facts = file.facts()
    const temporary = await stage(this.#partial, file, facts, pieces).catch((error: unknown) => {
      if (systemCode(error) !== 'EFBIG') throw targetError(error, this.#root)
      throw new StoreError('DATA_LOST', "it is too large for the target's filesystem")
    })
    if (!this.#list.hasFailed(file) && !this.#list.filesOf(file).some((one) => one.content === content)) this.added++
    const described = { bucket, key, size, modifiedMs, ...facts, content }
    if (this.#batch.push({ kind, path, described, temporary }) === 1) this.#batchStartMs = performance.now()
    this.#batchBytes += size
    if (!this.#isDue()) return
    // The next batch is written while this one is flushed, but no further one.
    await this.#committing
    if (this.#isDue()) this.#commit().catch(() => undefined) // thrown by the next call
  }

  /** Gives all written files their names, durably. */
  async flush(): Promise<void> {
    await this.#commit()
  }

  /** Ends a run that has tried every object. */
  async finish(failures: AsyncIterable<Failure>): Promise<void> {
    await this.flush()
    await this.#list.rewrite(this.#partial, failures).catch((error: unknown) => {
      throw targetError(error, this.#root)
    })
  }

  /** After a failure, it keeps the files that are whole. */
  async close(): Promise<void> {
    await this.flush().catch(() => undefined)
    await this.#list.close()
    await rmdir(this.#partial.path).catch(() => undefined)
  }

  async #noteCurrent(files: readonly ExportFile[]): Promise<void> {
    const writes = files.flatMap((file) => {
      const listed = this.#listed(file)
      if (listed === undefined) return []
      // The same bytes may have other tags or metadata now.
      const updated = { ...listed, modifiedMs: file.modifiedMs, ...file.facts() }
      if (JSON.stringify(updated) !== JSON.stringify(listed)) this.#list.add(updated)
      return {
        type: 'put',
        key: scratchKeys.named('current', file.bucket, file.key),
        value: utf8(file.content),
      } as const
    })
    await this.#scratch.batch(writes, { sync: false })
    await this.#list.save().catch((error: unknown) => {
      throw targetError(error, this.#root)
    })
  }

  async #setAside(listed: ListedFile): Promise<void> {
    const { file, outcome } = listed
    this.#list.forget(listed)
    if (file.endsWith('/')) return this.#tree.removeEmpty(file.slice(0, -1))
    // A file that was changed since is the user's.
    if (!this.#tree.isInside(file) || !this.#isUnchanged(listed)) return
    const aside = outcome === 'renamed' ? file : await this.#takeOtherName(join(this.#root, file), listed)
    this.#addLine({ ...listed, outdated: true }, aside)
    this.#tree.removeEmpty(dirname(file))
    this.outdated++
  }

  #isDue(): boolean {
    const isOld = this.#batch.length > 0 && performance.now() - this.#batchStartMs >= batchMax.ms
    return isOld || this.#batch.length >= batchMax.files || this.#batchBytes >= batchMax.bytes
  }

  #listed(file: ExportFile): ListedFile | undefined {
    return this.#list.filesOf(file).find(({ content }) => content === file.content)
  }

  #isUnchanged({ file, size, fileModifiedMs }: ListedFile): boolean {
    const stats = this.#tree.stats(file)
    if (file.endsWith('/')) return stats?.isDirectory() === true
    return stats?.isFile() === true && stats.size === size && stats.mtimeMs === fileModifiedMs
  }

  #commit(): Promise<void> {
    const batch = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    this.#committing = this.#committing
      .then(() => this.#install(batch))
      .catch(async (error: unknown) => {
        for (const { temporary } of batch) await discard(temporary)
        throw targetError(error, this.#root)
      })
    return this.#committing
  }

  async #install(batch: readonly Staged[]): Promise<void> {
    const { dev } = this.#partial
    await flushAll(
      batch.map(({ temporary }) => [temporary, dev]),
      flushFile,
    )
    for (const [at, staged] of batch.entries()) {
      const path = staged.path === undefined ? undefined : await this.#takeOwnName(staged, staged.path)
      if (path === undefined) this.renamed++
      this.#addLine(staged.described, path ?? (await this.#takeOtherName(staged.temporary, staged.described)))
      if (at % filesPerTurn === 0) await nextIteration()
    }
    await flushAll(
      this.#tree.takeChanged().map((path) => [path, dev]),
      flushDirectory,
    )
    await this.#list.save()
  }

  #addLine(described: Described, file: string): void {
    const { bucket, key } = described
    const outcome = file.startsWith(`${ownNames.renamed}/`) ? 'renamed' : 'exported'
    const fileModifiedMs = this.#tree.stats(file)?.mtimeMs ?? 0
    // The first object gives the order of the fields.
    this.#list.add(Object.assign({ bucket, key, outcome, file }, described, { outcome, file, fileModifiedMs } as const))
  }

  /** Undefined if the name is not available. */
  async #takeOwnName({ kind, temporary, described }: Staged, path: string): Promise<string | undefined> {
    if (kind === 'folder') {
      if (!this.#tree.makeFolder(path)) return undefined
      await discard(temporary)
      return `${path}/`
    }
    const outcome = await this.#put(temporary, path)
    if (outcome !== 'taken') return outcome === 'refused' ? undefined : path
    // An added disk may have later metadata. The later version then gets the name, and the earlier one stays too.
    const earlier = this.#list.filesOf(described).find(({ file }) => file === path)
    if (earlier === undefined || earlier.modifiedMs >= described.modifiedMs || !this.#isUnchanged(earlier))
      return undefined
    this.#addLine({ ...earlier, outdated: true }, await this.#takeOtherName(join(this.#root, path), earlier))
    return (await this.#put(temporary, path)) === 'moved' ? path : undefined
  }

  async #takeOtherName(from: string, described: Described): Promise<string> {
    for (let attempt = 0; attempt < suffixesMax; attempt++) {
      const path = renamedPath(described, attempt)
      if ((await this.#put(from, path)) === 'moved') return path
    }
    throw new StoreError(
      'IO',
      `cannot create a file in ${quotePath(join(this.#root, ownNames.renamed))}: check its permissions`,
    )
  }

  /** A file with the same bytes counts as this one. A run that was killed may have named it, and lost its line. */
  async #put(from: string, path: string): Promise<ReturnType<Tree['move']>> {
    const outcome = this.#tree.move(from, path)
    if (outcome !== 'taken' || !(await this.#tree.hasBytesOf(path, from))) return outcome
    await discard(from)
    return 'moved'
  }
}

/** A write into the target has failed. */
export class TargetError extends StoreError {}

function targetError(error: unknown, root: string): StoreError {
  const failure = fileError(error, `write into ${quotePath(root)}`)
  if (failure === error) return failure
  const advice = failure.code === 'NO_SPACE' ? 'Free some space' : 'Check that directory'
  return new TargetError(failure.code, `${failure.message}. ${advice}, and repeat the command to continue`, {
    cause: error,
  })
}
