/**
 * The list of a target, `_objects.jsonl`. It tells a repeat which files are finished.
 *
 * A run appends a line after it has given a file its name. A lost line only costs a second read of that object.
 * At its end, a run replaces the list with a sorted one that also has its failures, and the earlier ones that still hold.
 */

import { constants, createReadStream } from 'node:fs'
import { type FileHandle, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import { flushDirectory, flushFile } from '../../../cli/data/local/flush.ts'
import { type Directory, writeTemporary } from '../../../cli/data/local/temporary.ts'
import type { Failure } from '../../../export/run/run.ts'
import type { ObjectFacts } from '../../../export/run/target.ts'
import { scratchKeys } from '../../../export/scratch.ts'
import { parsedObject } from '../../../model/archive/spec.ts'
import { ownNames } from '../../../model/rescue/export-names.ts'
import type { Kv } from '../../../ports/kv.ts'
import { openWithFinalizer } from '../../../drivers/fs/open-file.ts'

const batchLines = 2048
const pieceChars = 256 * 1024

export interface ListedFile extends ObjectFacts {
  readonly bucket: string
  readonly key: string
  readonly outcome: 'exported' | 'renamed'
  /** Below the target. */
  readonly file: string
  readonly size: number
  readonly modifiedMs: number
  readonly content: string
  /** As the filesystem has stored it. With the size, it shows that the file has not changed since. */
  readonly fileModifiedMs: number
  /** A later run found this version deleted or replaced. Its file is in `_renamed`. */
  readonly outdated?: true | undefined
}

export type Name = Pick<ListedFile, 'bucket' | 'key'>

function parseLine(line: string): ListedFile | undefined {
  const found: Partial<ListedFile> = parsedObject(line) ?? {}
  const isFile = [found.bucket, found.key, found.file, found.content].every((field) => typeof field === 'string')
  return isFile ? (found as ListedFile) : undefined
}

function parseFiles(value: Uint8Array): ListedFile[] {
  return (fromUtf8(value) as string).split('\n').map((line) => JSON.parse(line) as ListedFile)
}

function parseFailure(line: string): Failure | undefined {
  const found: Partial<Failure & { outcome: string }> = parsedObject(line) ?? {}
  const isFailure = found.outcome === 'failed' && typeof found.bucket === 'string' && typeof found.key === 'string'
  return isFailure ? (found as Failure) : undefined
}

export function failureLine({ bucket, key, ...rest }: Failure): string {
  return JSON.stringify({ bucket, key, outcome: 'failed', ...rest })
}

function earlierKey({ bucket, key }: Name): Uint8Array {
  return scratchKeys.named('failedEarlier', bucket, key)
}

export class ObjectList {
  /** The failures of earlier runs that the last `rewrite` has kept. */
  earlierFailures = 0
  /** The time of the latest object that the list had when it was opened. Undefined if it was empty. */
  latestMs: number | undefined
  readonly #root: string
  readonly #scratch: Kv
  readonly #handle: FileHandle
  /** What `save` has yet to write. */
  readonly #changed = new Map<string, Name & { readonly files: readonly ListedFile[] }>()
  #unsaved = ''

  private constructor(root: string, scratch: Kv, handle: FileHandle) {
    this.#root = root
    this.#scratch = scratch
    this.#handle = handle
  }

  static async open(root: string, scratch: Kv): Promise<ObjectList> {
    const { O_APPEND, O_CREAT, O_NOFOLLOW, O_RDWR } = constants
    const path = join(root, ownNames.list)
    const list = new ObjectList(root, scratch, await openWithFinalizer(path, O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW))
    let isTorn = false
    for await (const line of createInterface({ input: createReadStream(path), crlfDelay: Number.POSITIVE_INFINITY })) {
      const listed = parseLine(line)
      const failure = listed === undefined ? parseFailure(line) : undefined
      isTorn = listed === undefined && failure === undefined
      if (!isTorn) list.latestMs = Math.max(list.latestMs ?? 0, (listed ?? failure)?.modifiedMs ?? 0)
      if (failure !== undefined)
        await scratch.batch([{ type: 'put', key: earlierKey(failure), value: utf8(line) }], { sync: false })
      if (listed !== undefined) list.#remember(listed)
      if (list.#changed.size >= batchLines) await list.save()
    }
    if (isTorn) list.#unsaved = '\n'
    await list.save()
    return list
  }

  /** A key has several files if the runs saw several of its versions. */
  filesOf({ bucket, key }: Name): readonly ListedFile[] {
    const changed = this.#changed.get(`${bucket}/${key}`)
    if (changed !== undefined) return changed.files
    const value = this.#scratch.getSync(scratchKeys.named('listed', bucket, key))
    return value === undefined ? [] : parseFiles(value)
  }

  /** Those that were saved. */
  async *files(): AsyncGenerator<ListedFile> {
    for await (const { value } of this.#scratch.iterate(scratchKeys.all('listed'))) yield* parseFiles(value)
  }

  /** True if an earlier run has failed on exactly this version. */
  hasFailed(file: Name & Pick<ListedFile, 'modifiedMs'>): boolean {
    const line = this.#scratch.getSync(earlierKey(file))
    return line !== undefined && parseFailure(fromUtf8(line) as string)?.modifiedMs === file.modifiedMs
  }

  /** For the objects that this run tries again, or that no longer exist. */
  async forgetFailures(isWanted: (name: Name) => boolean): Promise<void> {
    for await (const { key, value } of this.#scratch.iterate(scratchKeys.all('failedEarlier'))) {
      if (isWanted(JSON.parse(fromUtf8(value) as string) as Failure))
        await this.#scratch.batch([{ type: 'del', key }], { sync: false })
    }
  }

  /** Its line goes at the next `rewrite`. */
  forget({ bucket, key, file }: ListedFile): void {
    const files = this.filesOf({ bucket, key }).filter((one) => one.file !== file)
    this.#changed.set(`${bucket}/${key}`, { bucket, key, files })
  }

  add(listed: ListedFile): void {
    this.#remember(listed)
    this.#unsaved += `${JSON.stringify(listed)}\n`
  }

  /** No `add` may run meanwhile. */
  async save(): Promise<void> {
    const writes = Array.from(this.#changed.values(), ({ bucket, key, files }) => {
      if (files.length === 0) return { type: 'del', key: scratchKeys.named('listed', bucket, key) } as const
      const value = utf8(files.map((file) => JSON.stringify(file)).join('\n'))
      return { type: 'put', key: scratchKeys.named('listed', bucket, key), value } as const
    })
    await this.#scratch.batch(writes, { sync: false })
    this.#changed.clear()
    const text = this.#unsaved
    this.#unsaved = ''
    await this.#handle.writeFile(text)
  }

  /** Durable when it resolves. */
  async rewrite(partial: Directory, failures: AsyncIterable<Failure>): Promise<void> {
    const { path } = await writeTemporary(partial, this.#pieces(failures), {}, undefined)
    await flushFile(path)
    await rename(path, join(this.#root, ownNames.list))
    await flushDirectory(this.#root)
  }

  close(): Promise<void> {
    return this.#handle.close()
  }

  #remember(listed: ListedFile): void {
    const others = this.filesOf(listed).filter(
      ({ file, content }) => file !== listed.file && content !== listed.content,
    )
    const { bucket, key } = listed
    this.#changed.set(`${bucket}/${key}`, { bucket, key, files: [...others, listed] })
  }

  async *#lines(failures: AsyncIterable<Failure>): AsyncGenerator<string> {
    for await (const failure of failures) {
      const key = earlierKey(failure)
      if (this.#scratch.getSync(key) !== undefined) await this.#scratch.batch([{ type: 'del', key }], { sync: false })
      yield failureLine(failure)
    }
    this.earlierFailures = 0
    for await (const { value } of this.#scratch.iterate(scratchKeys.all('failedEarlier'))) {
      const failure = JSON.parse(fromUtf8(value) as string) as Failure
      // An older version, as from an archive, does not stand in for the one that failed.
      if (this.filesOf(failure).some(({ modifiedMs }) => modifiedMs >= failure.modifiedMs)) continue
      this.earlierFailures++
      yield failureLine(failure)
    }
    for await (const { value } of this.#scratch.iterate(scratchKeys.all('listed'))) yield fromUtf8(value) as string
  }

  async *#pieces(failures: AsyncIterable<Failure>): AsyncGenerator<Uint8Array> {
    let text = ''
    for await (const line of this.#lines(failures)) {
      text += `${line}\n`
      if (text.length < pieceChars) continue
      yield Buffer.from(text)
      text = ''
    }
    yield Buffer.from(text)
  }
}
