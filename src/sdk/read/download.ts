/**
 * Streams an object's verified bytes from its manifest, in order and in bounded memory.
 *
 * Read-ahead starts at two chunks and grows as the consumer takes them, within the client's byte budget. The consumer's
 * current chunk never waits for budget, so idle readers cannot starve others: without budget it is read in small parts.
 * Only bytes that fit in memory are requested, so a stalled reader blocks nobody. Manifest pages are fetched one ahead.
 *
 * Invariants: memory is both budgets plus one block per large stream, and the budgets for stripes. A read cancels everything that it started when it
 * ends, fails, times out while idle, or is garbage collected half read.
 */

import { shortLived } from '../../base/async/short-lived.ts'
import { LightSignal } from '../../base/async/light-signal.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { pieceMemory, allocateUninitialized } from '../../wire/byte-pool.ts'
import { sliceOfChunk, type Span } from '../../core/object/range.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { ByteBudget } from '../call/byte-budget.ts'
import { readChunk, type ReadDeps } from './chunk-read.ts'
import type { ReadClaim, ReadClaims } from './claims.ts'
import { chunksOfSpan, lengthIn, type OpenedManifest } from './manifest-pages.ts'
import { locatedBytes } from './read-failures.ts'
import type { Prefetch } from './prefetch.ts'
import { Slice } from './slice.ts'
import { SpanBuffer } from './span-buffer.ts'
import { linkMates, type MemberSlice, SharedMembers } from './stripes/shared-members.ts'
import type { StripeReads } from './stripes/stripe-reads.ts'
import { limited, Scope, throwIfAborted, withSignal } from '../call/scope.ts'
import type { OperationTrace } from '../call/trace.ts'
import { blocksOfSlice, SpanDecryptor } from '../encryption/decrypt.ts'
import type { DownloadReports } from '../usage/download-reports.ts'
import type { PageCheck } from '../../core/volume/page-check.ts'
import type { CallLimits, ObjectEntry, StreamOptions } from '../api/types.ts'

/** Read-ahead limits of one read. */
const aheadChunksMax = 16
const aheadBytesMax = 24 * 1024 * 1024
const aheadChunksFirst = 2
/** Bytes in flight for a read without budget. A whole number of blocks. */
const partBytes = 4 * limits.blockBytes
/** Concurrent chunk reads when downloading into one buffer. */
const wholeWorkers = 6

export interface DownloadDeps extends ReadDeps {
  readonly budget: ByteBudget
  /** For reads that get nothing of `budget`. A read that gets nothing here either takes one block at a time. */
  readonly parts: ByteBudget
  readonly stripes: StripeReads
  readonly claims: ReadClaims
  readonly reports?: DownloadReports | undefined
}

export interface Reading extends DownloadDeps {
  readonly bucket: string
  readonly trace: OperationTrace
  readonly claim: ReadClaim | undefined
  readonly prefetch?: Prefetch | undefined
}

export interface OpenedObject {
  readonly record: ObjectEntry
  readonly manifest: OpenedManifest
  /** The record as meta sent it. */
  readonly entry: holdfast.v1.ObjectEntry
}

/** Approximate size in memory. */
export function openedBytes({ entry, manifest }: OpenedObject): number {
  const { headers, tags, acl } = entry.attributes ?? {}
  const texts = textBytes(entry.metadata) + textBytes(headers?.entries) + textBytes(tags?.entries)
  return 512 + locatedBytes * manifest.first.length + texts + 256 * (acl?.grants.length ?? 0)
}

function textBytes(map: Readonly<Record<string, string>> = {}): number {
  let bytes = 0
  for (const [name, value] of Object.entries(map)) bytes += 2 * (name.length + value.length)
  return bytes
}

/** A range of a chunk that is still to be read. */
interface WantedSlice extends MemberSlice {
  /** Offset in the object. */
  readonly at: number
}

/** The slices in flight for one read, starting with the consumer's current one. */
class ReadAhead {
  readonly #deps: DownloadDeps
  readonly #wanted: AsyncGenerator<WantedSlice, void, void>
  readonly #signal: AbortSignal
  readonly #members: SharedMembers
  readonly #slices: Slice[] = []
  #bytes = 0
  #chunks = aheadChunksFirst
  /** The next slice, which has not fitted the budget yet. */
  #waiting: WantedSlice | undefined
  #more = true
  /** Whether the first slice counts against `parts`. It does until the consumer is done with its last piece. */
  #hasPart = false

  constructor(deps: DownloadDeps, wanted: AsyncGenerator<WantedSlice, void, void>, signal: AbortSignal) {
    this.#deps = deps
    this.#wanted = wanted
    this.#signal = signal
    this.#members = new SharedMembers(deps, signal)
  }

  /** Starts the reads that fit, and returns the slice to consume; undefined at the end. */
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
    if (!admitted) this.#hasPart = this.#deps.parts.tryTake(partBytes)
    const blockStart = Math.floor(wanted.from / limits.blockBytes) * limits.blockBytes
    const partEnd = blockStart + (this.#hasPart ? partBytes : limits.blockBytes)
    const to = admitted ? wanted.to : Math.min(wanted.to, partEnd)
    const slice = new Slice(this.#deps.budget, admitted ? bytes : 0, to - wanted.from, wanted.at)
    this.#slices.push(slice)
    this.#bytes += slice.bytes
    this.#members
      .read({ ...wanted, to }, (piece) => slice.push(piece))
      .then(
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
    this.#releasePart()
    this.#chunks = Math.min(aheadChunksMax, 2 * this.#chunks)
  }

  close(): void {
    for (const slice of this.#slices) slice.close()
    this.#members.close()
    this.#releasePart()
  }

  #releasePart(): void {
    if (this.#hasPart) this.#deps.parts.release(partBytes)
    this.#hasPart = false
  }
}

/** Ends a read from outside its generator, which cannot clean up while it is suspended or abandoned. */
class Exit {
  isLeft = false
  /** Cancels whatever the read has started. */
  end: () => void = () => undefined

  leave(): void {
    this.isLeft = true
    this.end()
  }
}

/** Releases the budget of half-read streams that were garbage collected. */
const forgotten = new FinalizationRegistry<Exit>((exit) => exit.leave())

/** Streams `span` of an opened object. `begin` is called when the first bytes are requested. */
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
  forgotten.register(bytes, exit, exit)
  // A generator that awaits a node would handle `return` and `throw` only afterwards, so cancel first.
  const end = bytes.return.bind(bytes)
  const fail = bytes.throw.bind(bytes)
  bytes.return = shortLived((value) => {
    exit.leave()
    return end(value)
  })
  bytes.throw = shortLived((error) => {
    exit.leave()
    return fail(error)
  })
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
  const scope = new Scope(deps.env.clock, options, 'get', new LightSignal())
  const { signal } = scope
  const ahead = new ReadAhead(deps, slicesOf(deps, opened, span, signal), signal)
  // Release the budget immediately, not when the next piece is requested.
  onAbort(signal, () => {
    ahead.close()
    deps.claim?.end(false)
  })
  let over = false
  exit.end = shortLived(() => {
    // The registry would keep all objects of the read until a full collection.
    forgotten.unregister(exit)
    if (!over) scope.abort(new StoreError('CANCELLED', 'get: the reader left'))
    ahead.close()
    scope.close()
    deps.claim?.end(over)
    deps.trace.over()
  })
  const decryptor = opened.key && new SpanDecryptor(opened.key, span)
  let given = 0
  try {
    for (let head = await ahead.head(); head !== undefined; head = await ahead.head()) {
      for await (const piece of decryptor?.plain(head.read(), head.bytes, head.at) ?? head.read()) {
        given += piece.length
        deps.reports?.add(deps.bucket, piece.length)
        yield piece
        deps.claim?.progress()
        if (options.lend === true) pieceMemory.giveBack(piece)
        throwIfAborted(signal)
      }
      ahead.taken()
    }
    throwIfAborted(signal)
    checkGiven(given, span)
    over = true
  } catch (error) {
    // Suppress only the abort that the consumer caused by leaving.
    if (!exit.isLeft || error !== signal.reason) throw deps.trace.failed(error)
  } finally {
    exit.end()
  }
}

function readSlice(
  deps: Reading,
  { chunk, from, to }: WantedSlice,
  give: (piece: Uint8Array) => void,
  signal: AbortSignal,
  pageCheck?: PageCheck,
): Promise<void> {
  const read = (): Promise<void> => readChunk(deps, chunk, from, to, give, signal, pageCheck)
  if (deps.prefetch === undefined || to - from < chunk.length) return read()
  return deps.prefetch.deliver(give, signal).then((isDelivered) => (isDelivered ? undefined : read()))
}

/** Fast path for at most `partBytes`, which needs no budget and no read-ahead. */
async function downloadPart(deps: Reading, wanted: WantedSlice, callLimits: CallLimits): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = []
  const { from, to } = wanted
  try {
    await limited(deps.env.clock, callLimits, 'get', (signal) =>
      readSlice(deps, wanted, (piece) => void pieces.push(piece), signal),
    )
    deps.reports?.add(deps.bucket, to - from)
    return pieces
  } catch (error) {
    throw deps.trace.failed(error)
  } finally {
    deps.claim?.end(true)
    deps.trace.over()
  }
}

/** Allocates one buffer. Throws INVALID_ARGUMENT if that fails. */
function allocateOutput(bytes: number): Uint8Array {
  try {
    return allocateUninitialized(bytes)
  } catch (error) {
    const text = `get: ${bytes} bytes do not fit into memory at once: read them as a stream, or a range of them`
    throw new StoreError('INVALID_ARGUMENT', text, { cause: error })
  }
}

/** Returns the consumer of a slice's bytes. */
type Placer = (wanted: WantedSlice) => (piece: Uint8Array) => void

/** Reads `span` into one buffer. Chunks are read concurrently, each directly to its offset. */
export async function downloadWhole(
  begin: () => Reading,
  opened: OpenedManifest,
  span: Span,
  callLimits: CallLimits,
  out: SpanBuffer = new SpanBuffer(span.end - span.start, allocateOutput(span.end - span.start)),
  pageCheck?: PageCheck,
): Promise<Uint8Array> {
  let given = 0
  if (opened.key !== undefined) {
    // Blocks are decrypted in order, so that their sequence is checked.
    const { signal, timeoutMs } = callLimits
    for await (const piece of download(begin, opened, span, { signal, timeoutMs })) {
      out.bytes.set(piece, given)
      given += piece.length
    }
    return out.bytes
  }
  const deps = begin()
  const placeOf: Placer = ({ at }) => {
    let next = at - span.start
    return (piece) => {
      out.place(piece, next)
      next += piece.length
      deps.claim?.progress()
      given += piece.length
    }
  }
  const only = onlySlice(opened, span)
  try {
    if (only === undefined) await readAll(deps, opened, span, callLimits, placeOf)
    else {
      await limited(deps.env.clock, callLimits, 'get', (signal) =>
        readSlice(deps, only, placeOf(only), signal, pageCheck),
      )
    }
    checkGiven(given, span)
    deps.reports?.add(deps.bucket, given)
  } catch (error) {
    throw deps.trace.failed(error)
  } finally {
    deps.claim?.end(true)
    deps.trace.over()
  }
  return out.bytes
}

/** Reads every slice of `span`, several at once. A failure cancels the others. */
async function readAll(
  deps: Reading,
  opened: OpenedManifest,
  span: Span,
  callLimits: CallLimits,
  placeOf: Placer,
): Promise<void> {
  const scope = new Scope(deps.env.clock, callLimits, 'get', new LightSignal())
  const { signal } = scope
  const wanted = slicesOf(deps, opened, span, signal)
  const members = new SharedMembers(deps, signal)
  const worker = async (): Promise<void> => {
    for (let next = await wanted.next(); next.value !== undefined; next = await wanted.next()) {
      await members.read(next.value, placeOf(next.value))
    }
  }
  try {
    const workers = Math.min(wholeWorkers, Math.ceil((span.end - span.start) / limits.blockBytes))
    await withSignal(Promise.all(Array.from({ length: workers }, worker)), signal)
  } catch (error) {
    scope.abort(asStoreError(error, 'get'))
    throw error
  } finally {
    members.close()
    scope.close()
  }
}

function checkGiven(given: number, span: Span): void {
  const promised = span.end - span.start
  if (given === promised) return
  throw new StoreError('CORRUPT', `get: the manifest holds ${given} bytes where ${promised} were promised`)
}

/** The single slice of a `span` that lies within one chunk of the first page, as for small objects and short ranges. */
function onlySlice(opened: OpenedManifest, span: Span): WantedSlice | undefined {
  if (opened.key !== undefined || span.start >= span.end) return undefined
  let offset = 0
  for (const chunk of opened.first) {
    if (span.start < offset) return undefined
    if (span.end <= offset + chunk.length) {
      return { chunk, from: span.start - offset, to: span.end - offset, at: span.start }
    }
    offset += chunk.length
  }
  return undefined
}

/** Yields the slices of `span` in order. */
async function* slicesOf(
  deps: Reading,
  opened: OpenedManifest,
  span: Span,
  signal: AbortSignal,
): AsyncGenerator<WantedSlice, void, void> {
  if (span.start >= span.end) return
  for await (const run of chunksOfSpan(deps, opened, span, signal)) {
    const { chunks } = run
    let { offset } = run
    const slices: WantedSlice[] = []
    for (const chunk of chunks) {
      const length = lengthIn(opened, chunk.length)
      const slice = sliceOfChunk(span, offset, length)
      if (slice !== undefined) {
        const { from, to, at } = opened.key ? blocksOfSlice(slice, chunk.length) : { ...slice, at: slice.from }
        slices.push({ chunk, from, to, at: offset + at })
      }
      offset += length
    }
    linkMates(slices)
    for (const slice of slices) yield slice
  }
}
