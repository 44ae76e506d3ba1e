/**
 * From a manifest to the verified bytes of an object, in order and in bounded memory.
 *
 * Several chunks are read at once, ahead of the consumer: two at first, more with every chunk that it takes, as far as the
 * client's byte budget allows. The chunk that the consumer is at never waits for the budget, so that idle readers cannot
 * starve each other; without budget it is read in small parts, each asked for when the one before was taken. No node is
 * asked for bytes that have no room here, so a reader that stops holds up nobody else. Manifest pages are fetched one
 * ahead.
 *
 * Invariants: memory is the budget plus `partBytes` for each open stream. A read that ends, by the consumer or by a failure,
 * ends everything it started; so does one whose limits run out while nobody asks for more, and one that is forgotten half read.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { pieceMemory, unwritten } from '../../wire/byte-pool.ts'
import { sliceOfChunk, type Span } from '../../core/object/range.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { ByteBudget } from '../call/byte-budget.ts'
import { readChunk, type ReadDeps } from './chunk-read.ts'
import { targetsOf } from '../write/placements.ts'
import { locate, locatedBytes, type LocatedChunk } from './read-failures.ts'
import { limited, Scope, throwIfAborted, withSignal } from '../call/scope.ts'
import type { OperationTrace } from '../call/trace.ts'
import type { CallLimits, ObjectEntry, StreamOptions } from '../api/types.ts'

/** Chunks and bytes of one read that are on their way at once; chunks at its start. */
const aheadChunksMax = 16
const aheadBytesMax = 24 * 1024 * 1024
const aheadChunksFirst = 2
/** What a read that gets no budget has on its way. A whole number of blocks. */
const partBytes = 4 * limits.blockBytes
/** Chunks that are read at once into memory that is there for all of them. */
const wholeLanes = 6

export interface DownloadDeps extends ReadDeps {
  readonly budget: ByteBudget
}

/** One reading of an object's bytes. */
export interface Reading extends DownloadDeps {
  readonly trace: OperationTrace
}

export interface OpenedManifest {
  readonly manifest: string
  readonly pages: number
  readonly first: readonly LocatedChunk[]
  /** Length of every chunk but the last; 0: not known, as from a program of before. */
  readonly chunkBytes: number
}

/** An object as meta described it. */
export interface OpenedObject {
  readonly record: ObjectEntry
  readonly metadata: Readonly<Record<string, string>>
  readonly manifest: OpenedManifest
}

/** Roughly what it takes in memory. */
export function openedBytes({ metadata, manifest }: OpenedObject): number {
  let bytes = 512 + locatedBytes * manifest.first.length
  for (const [name, value] of Object.entries(metadata)) bytes += 2 * (name.length + value.length)
  return bytes
}

/** The chunks of a manifest page. */
export function chunksOfPage(page: holdfast.v1.ManifestPageReply | null | undefined): LocatedChunk[] {
  if (page === null || page === undefined) return []
  const targets = targetsOf(page.disks)
  return page.chunks.map((chunk) => locate(chunk, targets))
}

/** The page that has byte `at` of the object, or one before it while only reading them tells. */
function pageOf({ chunkBytes, pages }: OpenedManifest, at: number): number {
  return chunkBytes === 0 ? 0 : Math.min(pages - 1, Math.floor(at / (limits.pageChunksMax * chunkBytes)))
}

/** Rejects with CHANGED. */
async function fetchPage(
  { meta, trace }: Pick<Reading, 'meta' | 'trace'>,
  manifest: string,
  page: number,
  signal: AbortSignal,
): Promise<readonly LocatedChunk[]> {
  try {
    return chunksOfPage(await meta.call('manifestPage', { manifest, page }, { signal, trace }))
  } catch (error) {
    const failure = asStoreError(error, 'read the manifest')
    if (failure.code !== 'NOT_FOUND') throw failure
    throw new StoreError('CHANGED', 'the version that was being read is gone: open the object again', {
      cause: failure,
    })
  }
}

/** The verified bytes of one slice on their way to the consumer. */
class Slice {
  readonly #pieces: Uint8Array[] = []
  readonly #budget: ByteBudget
  /** Bytes of the budget still held: given back as pieces are taken. */
  #held: number
  /** All that will come. */
  readonly bytes: number
  #done = false
  #error: StoreError | undefined
  #wake: (() => void) | undefined

  /** `held` bytes of the budget go with it. */
  constructor(budget: ByteBudget, held: number, bytes: number) {
    this.#budget = budget
    this.#held = held
    this.bytes = bytes
  }

  push(bytes: Uint8Array): void {
    this.#pieces.push(bytes)
    this.#wake?.()
  }

  finish(error: StoreError | undefined): void {
    this.#done = true
    this.#error = error
    this.#wake?.()
  }

  #giveBack(bytes: number): void {
    const back = Math.min(bytes, this.#held)
    this.#held -= back
    if (back > 0) this.#budget.release(back)
  }

  async *read(): AsyncGenerator<Uint8Array, void, void> {
    for (;;) {
      const piece = this.#pieces.shift()
      if (piece !== undefined) {
        this.#giveBack(piece.length)
        yield piece
      } else if (this.#done) {
        if (this.#error !== undefined) throw this.#error
        return
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        this.#wake = undefined
      }
    }
  }

  /** Drops what was not read. */
  close(): void {
    this.#pieces.length = 0
    this.#giveBack(this.#held)
  }
}

/** What is taken from the manifest and not from the nodes yet. */
interface WantedSlice {
  readonly chunk: LocatedChunk
  readonly from: number
  readonly to: number
  /** Where it begins in the object. */
  readonly at: number
}

/** The slices of one read that are on their way, the one that the consumer is at first. */
class ReadAhead {
  readonly #deps: DownloadDeps
  readonly #wanted: AsyncGenerator<WantedSlice, void, void>
  readonly #signal: AbortSignal
  readonly #slices: Slice[] = []
  #bytes = 0
  #chunks = aheadChunksFirst
  /** The budget had no room for it yet. */
  #waiting: WantedSlice | undefined
  #more = true

  constructor(deps: DownloadDeps, wanted: AsyncGenerator<WantedSlice, void, void>, signal: AbortSignal) {
    this.#deps = deps
    this.#wanted = wanted
    this.#signal = signal
  }

  /** Starts what there is room for; gives the slice to consume, undefined at the end. */
  async head(): Promise<Slice | undefined> {
    while (this.#more && this.#slices.length < this.#chunks) {
      this.#waiting ??= (await withSignal(this.#wanted.next(), this.#signal)).value ?? undefined
      if (this.#waiting === undefined) this.#more = false
      else if (!this.#start(this.#waiting)) break
    }
    return this.#slices[0]
  }

  #start(wanted: WantedSlice): boolean {
    const bytes = wanted.to - wanted.from
    const isHead = this.#slices.length === 0
    if (!isHead && this.#bytes + bytes > aheadBytesMax) return false
    const admitted = this.#deps.budget.tryTake(bytes)
    if (!admitted && !isHead) return false
    const partEnd = Math.floor(wanted.from / limits.blockBytes) * limits.blockBytes + partBytes
    const to = admitted ? wanted.to : Math.min(wanted.to, partEnd)
    const slice = new Slice(this.#deps.budget, admitted ? bytes : 0, to - wanted.from)
    this.#slices.push(slice)
    this.#bytes += slice.bytes
    readChunk(this.#deps, wanted.chunk, wanted.from, to, (piece) => slice.push(piece), this.#signal).then(
      () => slice.finish(undefined),
      (error: unknown) => slice.finish(asStoreError(error, 'get')),
    )
    this.#waiting = to < wanted.to ? { ...wanted, from: to, at: wanted.at + to - wanted.from } : undefined
    return true
  }

  /** The first slice was consumed. */
  taken(): void {
    const slice = this.#slices.shift()
    if (slice === undefined) return
    this.#bytes -= slice.bytes
    slice.close()
    this.#chunks = Math.min(aheadChunksMax, 2 * this.#chunks)
  }

  close(): void {
    for (const slice of this.#slices) slice.close()
  }
}

/** How a read is ended from outside of its generator, which does nothing by itself while it waits, or is forgotten. */
class Exit {
  isLeft = false
  /** Ends what the read has started, if it has. */
  end: () => void = () => undefined

  leave(): void {
    this.isLeft = true
    this.end()
  }
}

/** Reads that nobody holds any more, half read: the others of the client need their share of its budget. */
const forgotten = new FinalizationRegistry<Exit>((exit) => exit.leave())

/** The bytes of `span` of an opened object. `begin` is called when the first of them is asked for. */
export function download(
  begin: () => Reading,
  opened: OpenedManifest,
  span: Span,
  options: CallLimits & StreamOptions,
): AsyncGenerator<Uint8Array, void, void> {
  const only = onlySlice(opened, span)
  if (only !== undefined && only.to - only.from <= partBytes) return downloadSmall(begin, only, options)
  const exit = new Exit()
  const bytes = downloadAhead(begin, opened, span, options, exit)
  forgotten.register(bytes, exit)
  // A generator that waits for a node takes note of its end only after that.
  const end = bytes.return.bind(bytes)
  const fail = bytes.throw.bind(bytes)
  bytes.return = (value) => {
    exit.leave()
    return end(value)
  }
  bytes.throw = (error) => {
    exit.leave()
    return fail(error)
  }
  return bytes
}

async function* downloadSmall(
  begin: () => Reading,
  only: WantedSlice,
  options: CallLimits & StreamOptions,
): AsyncGenerator<Uint8Array, void, void> {
  for (const piece of await downloadPart(begin(), only, options)) {
    yield piece
    if (options.lend === true) pieceMemory.giveBack(piece)
  }
}

async function* downloadAhead(
  begin: () => Reading,
  opened: OpenedManifest,
  span: Span,
  options: CallLimits & StreamOptions,
  exit: Exit,
): AsyncGenerator<Uint8Array, void, void> {
  const deps = begin()
  const scope = new Scope(deps.env.clock, options, 'get')
  const { signal } = scope
  const ahead = new ReadAhead(deps, slicesOf(deps, opened, span, signal), signal)
  // At once, and not when the next piece is asked for.
  onAbort(signal, () => ahead.close())
  let over = false
  exit.end = () => {
    if (!over) scope.abort(new StoreError('CANCELLED', 'get: the reader left'))
    ahead.close()
    scope.close()
    deps.trace.over()
  }
  let given = 0
  try {
    for (let head = await ahead.head(); head !== undefined; head = await ahead.head()) {
      for await (const piece of head.read()) {
        given += piece.length
        yield piece
        if (options.lend === true) pieceMemory.giveBack(piece)
        throwIfAborted(signal)
      }
      ahead.taken()
    }
    throwIfAborted(signal)
    checkGiven(given, span)
    over = true
  } catch (error) {
    // Who left knows that; a failure of its own (`throw`) is thrown as ever.
    if (!exit.isLeft || error !== signal.reason) throw deps.trace.failed(error)
  } finally {
    exit.end()
  }
}

/** What is no more than an open stream may hold without budget: there is nothing to read ahead, and nothing to make for it. */
async function downloadPart(deps: Reading, wanted: WantedSlice, callLimits: CallLimits): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = []
  const { chunk, from, to } = wanted
  try {
    await limited(deps.env.clock, callLimits, 'get', (signal) =>
      readChunk(deps, chunk, from, to, (piece) => void pieces.push(piece), signal),
    )
    return pieces
  } catch (error) {
    throw deps.trace.failed(error)
  } finally {
    deps.trace.over()
  }
}

/** Memory for so many bytes in one piece. Throws INVALID_ARGUMENT when there is none. */
function roomFor(bytes: number): Uint8Array {
  try {
    return unwritten(bytes)
  } catch (error) {
    const text = `get: ${bytes} bytes do not fit into memory at once: read them as a stream, or a range of them`
    throw new StoreError('INVALID_ARGUMENT', text, { cause: error })
  }
}

/** The same in one piece: chunks are read side by side, each straight to its place. */
export async function downloadWhole(
  begin: () => Reading,
  opened: OpenedManifest,
  span: Span,
  callLimits: CallLimits,
): Promise<Uint8Array> {
  const out = roomFor(span.end - span.start)
  const deps = begin()
  let given = 0
  const read = ({ chunk, from, to, at }: WantedSlice, signal: AbortSignal): Promise<void> => {
    let next = at - span.start
    const place = (piece: Uint8Array): void => {
      out.set(piece, next)
      next += piece.length
      pieceMemory.giveBack(piece)
      given += piece.length
    }
    return readChunk(deps, chunk, from, to, place, signal)
  }
  const only = onlySlice(opened, span)
  try {
    if (only !== undefined) await limited(deps.env.clock, callLimits, 'get', (signal) => read(only, signal))
    else await readAll(deps, opened, span, callLimits, read)
    checkGiven(given, span)
  } catch (error) {
    throw deps.trace.failed(error)
  } finally {
    deps.trace.over()
  }
  return out
}

/** Reads every slice of `span`, some at once. When one fails the others are given up. */
async function readAll(
  deps: Reading,
  opened: OpenedManifest,
  span: Span,
  callLimits: CallLimits,
  read: (wanted: WantedSlice, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const scope = new Scope(deps.env.clock, callLimits, 'get')
  const { signal } = scope
  const wanted = slicesOf(deps, opened, span, signal)
  const lane = async (): Promise<void> => {
    for (let next = await wanted.next(); next.value !== undefined; next = await wanted.next()) {
      await read(next.value, signal)
    }
  }
  try {
    await withSignal(Promise.all(Array.from({ length: wholeLanes }, lane)), signal)
  } catch (error) {
    scope.abort(asStoreError(error, 'get'))
    throw error
  } finally {
    scope.close()
  }
}

function checkGiven(given: number, span: Span): void {
  const promised = span.end - span.start
  if (given === promised) return
  throw new StoreError('CORRUPT', `get: the manifest holds ${given} bytes where ${promised} were promised`)
}

/** What `span` covers when that is within the first chunk, as of most small objects. */
function onlySlice(opened: OpenedManifest, span: Span): WantedSlice | undefined {
  const [chunk] = opened.first
  if (chunk === undefined || span.end > chunk.length || span.start >= span.end) return undefined
  return { chunk, from: span.start, to: span.end, at: span.start }
}

/** What `span` covers of each chunk, in order. A further page is asked for while the current one is used, if it is needed at all. */
async function* slicesOf(
  deps: Reading,
  opened: OpenedManifest,
  span: Span,
  signal: AbortSignal,
): AsyncGenerator<WantedSlice, void, void> {
  if (span.start >= span.end) return
  let page = pageOf(opened, span.start)
  let offset = page * limits.pageChunksMax * opened.chunkBytes
  let chunks = page === 0 ? opened.first : await fetchPage(deps, opened.manifest, page, signal)
  for (;;) {
    const pageEnd = chunks.reduce((at, chunk) => at + chunk.length, offset)
    const isLast = pageEnd >= span.end || ++page >= opened.pages
    const next = isLast ? undefined : fetchPage(deps, opened.manifest, page, signal)
    next?.catch(() => undefined) // thrown where it is awaited
    for (const chunk of chunks) {
      const slice = sliceOfChunk(span, offset, chunk.length)
      if (slice !== undefined) yield { chunk, ...slice, at: offset + slice.from }
      offset += chunk.length
    }
    if (next === undefined) return
    chunks = await next
  }
}
