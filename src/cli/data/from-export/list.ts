/**
 * Reads the list of an export in bounded memory, and chooses one file for each key. It reads the lists of all releases.
 *
 * An export that ends rewrites its list: first the failures, then the files in the order of their keys. One that is
 * interrupted leaves appended lines in any order, and a later line then corrects an earlier one.
 */

import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { parsedObject } from '../../../model/archive/spec.ts'
import { isCleanPath } from '../../../model/names.ts'
import { ownNames } from '../../../model/rescue/export-names.ts'
import { fileError } from '../local/files.ts'
import { quotePath } from '../local/names.ts'
import { sorted } from './sort.ts'

type Pairs = Readonly<Record<string, string>>

interface Version {
  readonly bucket: string
  readonly key: string
  readonly modifiedMs: number
}

export interface FileLine extends Version {
  readonly outcome: 'exported' | 'renamed'
  /** Below the export. That of a folder marker ends with "/". */
  readonly file: string
  readonly size: number
  readonly content: string
  readonly outdated?: true
  readonly etag?: string
  readonly contentTag?: string
  readonly contentType?: string
  readonly metadata?: Pairs
  readonly tags?: Pairs
  readonly headers?: Pairs
  readonly encryption?: 'cluster' | 'customer'
}

interface FailureLine extends Version {
  readonly outcome: 'failed'
  readonly reason: string
}

export type Line = FileLine | FailureLine

export interface ListFacts {
  /** False if the export was interrupted. */
  readonly isSorted: boolean
  readonly damagedLines: number
}

/** Far above the longest line, whose metadata, tags and headers have limits. */
const lineCharsMax = 2 ** 20
const runBytesDefault = 64 * 2 ** 20

function isPairs(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.values(value).every((one) => typeof one === 'string')
}

function parseLine(text: string): Line | undefined {
  const line: Partial<Record<keyof FileLine | keyof FailureLine, unknown>> = parsedObject(text) ?? {}
  const { bucket, key, modifiedMs, outcome, file, content, etag = '', contentType = '' } = line
  if (typeof bucket !== 'string' || typeof key !== 'string' || typeof modifiedMs !== 'number') return undefined
  if (outcome === 'failed') return typeof line.reason === 'string' ? (line as FailureLine) : undefined
  const isFile =
    typeof file === 'string' &&
    // A path from the list must not lead out of the export.
    isCleanPath(file.replace(/\/$/, '')) &&
    Number.isSafeInteger(line.size) &&
    [content, etag, contentType].every((field) => typeof field === 'string') &&
    [line.metadata, line.tags, line.headers].every((pairs = {}) => isPairs(pairs))
  return isFile ? (line as FileLine) : undefined
}

/** Undefined stands for a damaged line. Only "\n" ends a line: a key may hold the other separators that readline knows. */
async function* readLines(root: string, signal: AbortSignal): AsyncGenerator<Line | undefined, void, void> {
  const path = join(root, ownNames.list)
  let rest = ''
  try {
    for await (const piece of createReadStream(path, 'utf8')) {
      signal.throwIfAborted()
      const texts = (rest + String(piece)).split('\n')
      rest = (texts.pop() ?? '').slice(0, lineCharsMax)
      for (const text of texts) if (text !== '') yield parseLine(text)
    }
  } catch (error) {
    throw fileError(error, `read ${quotePath(path)}`)
  }
  if (rest !== '') yield parseLine(rest)
}

function keyOf({ bucket, key }: Version): Buffer {
  return Buffer.from(`${bucket}\0${key}`)
}

/** Reads the whole list once. Throws IO. */
export async function examineList(root: string, signal: AbortSignal): Promise<ListFacts> {
  let [isSorted, damagedLines] = [true, 0]
  let last: Buffer = Buffer.alloc(0)
  for await (const line of readLines(root, signal)) {
    if (line === undefined) damagedLines++
    else if (line.outcome !== 'failed') {
      const key = keyOf(line)
      isSorted &&= Buffer.compare(last, key) <= 0
      last = key
    }
  }
  return { isSorted, damagedLines }
}

/** The latest file of one key, and the failures that it does not make up for. Release 0.6 marks no file as outdated. */
function currentOf(lines: readonly Line[]): Line[] {
  const files = lines.filter((line) => line.outcome !== 'failed')
  const isCorrected = ({ file, content }: FileLine, at: number): boolean =>
    files.slice(at + 1).some((later) => later.file === file || later.content === content)
  const latest = files
    .filter((line, at) => line.outdated !== true && !isCorrected(line, at))
    .sort((a, b) => a.modifiedMs - b.modifiedMs)
    .slice(-1)
  const isOpen = (line: Line): boolean =>
    line.outcome === 'failed' && !latest.some(({ modifiedMs }) => modifiedMs >= line.modifiedMs)
  return [...lines.filter(isOpen).slice(-1), ...latest]
}

/** Each key's current file, and each object that the export could not read. Throws IO or NO_SPACE. */
export async function* currentLines(
  root: string,
  { isSorted }: ListFacts,
  signal: AbortSignal,
  runBytes: number = runBytesDefault,
): AsyncGenerator<Line, void, void> {
  async function* intact(): AsyncGenerator<Line, void, void> {
    for await (const line of readLines(root, signal)) if (line !== undefined) yield line
  }
  const bytesOf = (line: Line): number => JSON.stringify(line).length
  const ofKey: Line[] = []
  try {
    for await (const line of isSorted ? intact() : sorted(intact(), { keyOf, bytesOf, runBytes })) {
      const [first = line] = ofKey
      if (first.key !== line.key || first.bucket !== line.bucket) yield* currentOf(ofKey.splice(0))
      ofKey.push(line)
    }
  } catch (error) {
    throw fileError(error, `sort ${ownNames.list} in TMPDIR`)
  }
  yield* currentOf(ofKey)
}
