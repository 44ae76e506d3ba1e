/**
 * Object operations. Mutations end in a commit (write/commits.ts). Reads open one immutable version and download it
 * (read/download.ts).
 */

import { Semaphore } from '../base/async/semaphore.ts'
import { fromUtf8 } from '../base/bytes.ts'
import { spanOfRange } from '../core/object/range.ts'
import { asStoreError, type ErrorCode, StoreError } from '../model/errors.ts'
import type { holdfast } from '../wire/messages.ts'
import { Commits } from './write/commits.ts'
import {
  chunksOfPage,
  download,
  type DownloadDeps,
  downloadWhole,
  openedBytes,
  type OpenedObject,
  type Reading,
} from './read/download.ts'
import { present } from './call/required-fields.ts'
import { chunksOf, objectOf } from './entries.ts'
import type { MetaRequestOf } from './meta/calls.ts'
import { checkBucket, checkObjectName, checkText } from './call/validate.ts'
import { TtlCache } from './meta/ttl-cache.ts'
import { abortReason, limited } from './call/scope.ts'
import type {
  Body,
  CallLimits,
  ChunkEntry,
  CommitOperation,
  Conditions,
  FlatListEntry,
  FlatListOptions,
  GetOptions,
  ListEntry,
  ListOptions,
  ObjectDetails,
  PutOptions,
  PutResult,
  StoredObject,
} from './api/types.ts'
import type { Call, OperationName, Subject, Traces } from './call/trace.ts'
import type { UploadDeps } from './write/upload.ts'

export interface ObjectDeps {
  readonly traces: Traces
  readonly upload: UploadDeps
  readonly download: DownloadDeps
}

/** Opens in flight. Together with commits they stay below meta's limit of 1,024 concurrent calls per client. */
const opensMax = 384
/** Allows for reading 1,000 records from a busy disk. The keepalive detects a silent node much sooner. */
const listMs = 15_000

interface ObjectName {
  readonly bucket: string
  readonly key: string
}

/** Validates a bucket and key. Untyped callers may pass something other than an object. */
function checkedName(value: ObjectName): ObjectName {
  const place = (value ?? {}) as ObjectName
  checkObjectName(place.bucket, place.key)
  return place
}

/** Throws INVALID_ARGUMENT when `bytes` are not UTF-8 or too long for a string. */
export function textOf(bytes: Uint8Array, doing: string): string {
  let text: string | undefined
  try {
    text = fromUtf8(bytes)
  } catch (error) {
    const why = `${bytes.length} bytes of text are more than a string can hold: read them with stream() or bytes()`
    throw new StoreError('INVALID_ARGUMENT', `${doing}: ${why}`, { cause: error })
  }
  if (text === undefined) throw new StoreError('INVALID_ARGUMENT', `${doing}: the bytes are not UTF-8 text`)
  return text
}

export class Objects {
  readonly #deps: ObjectDeps
  readonly #commits: Commits
  readonly #opens = new Semaphore(opensMax)
  /** Recently opened objects by name. An entry is reused when meta confirms its version. */
  readonly #opened: TtlCache<string, OpenedObject>

  constructor(deps: ObjectDeps) {
    this.#deps = deps
    this.#commits = new Commits(deps.upload)
    this.#opened = new TtlCache(deps.upload.env.clock, openedBytes)
  }

  /** Runs one operation with its limits, trace and error mapping. */
  async #within<T>(
    callLimits: CallLimits,
    name: OperationName,
    subject: Subject,
    work: (call: Call) => Promise<T>,
  ): Promise<T> {
    const { traces, upload } = this.#deps
    const trace = traces.begin(name, subject)
    return limited(upload.env.clock, callLimits, trace.doing, async (signal) => {
      try {
        return await work({ signal, trace })
      } catch (error) {
        throw trace.failed(failureOf(error, signal, trace.doing))
      } finally {
        trace.over()
      }
    })
  }

  async put(bucket: string, key: string, body: Body, options: PutOptions = {}): Promise<PutResult> {
    return this.#within(options, 'put', { bucket, key }, async (call) => {
      const { replicas, write, contentType, metadata, size, onProgress, ifAbsent, ifMatch } = options
      const content = { body, size, contentType, metadata, onProgress }
      const put = { bucket, key, replicas, write, ifAbsent, ifMatch, ...content }
      const [result] = await this.#commits.run([{ put }], call)
      return present(result, 'objects')
    })
  }

  async commit(operations: readonly CommitOperation[], options: CallLimits = {}): Promise<(PutResult | undefined)[]> {
    return this.#within(options, 'commit', {}, (call) => this.#commits.run(operations, call))
  }

  async copy(from: ObjectName, to: ObjectName, options: CallLimits & Conditions = {}): Promise<PutResult> {
    const { ifAbsent, ifMatch } = options
    return this.#within(options, 'copy', {}, async (call) => {
      checkedName(from)
      checkedName(to)
      const copy = { fromBucket: from.bucket, fromKey: from.key, bucket: to.bucket, key: to.key, ifAbsent, ifMatch }
      const [result] = await this.#commits.run([{ copy }], call)
      return present(result, 'objects')
    })
  }

  async delete(bucket: string, key: string, options: CallLimits & Pick<Conditions, 'ifMatch'> = {}): Promise<void> {
    await this.#within(options, 'delete', { bucket, key }, (call) =>
      this.#commits.run([{ delete: { bucket, key, ifMatch: options.ifMatch } }], call),
    )
  }

  async #open(request: MetaRequestOf<'openObject'>, call: Call): Promise<holdfast.v1.OpenObjectReply> {
    const release = await this.#opens.acquire(1, call.signal)
    try {
      return await this.#deps.upload.meta.call('openObject', request, call)
    } finally {
      release()
    }
  }

  /** Opens the current version, from the cache if meta reports it unchanged. */
  async #openCached({ bucket, key }: ObjectName, call: Call): Promise<OpenedObject> {
    checkObjectName(bucket, key)
    const name = `${bucket}/${key}`
    const known = this.#opened.get(name)
    const knownVersion = known?.record.version ?? 0
    const knownManifest = known?.manifest.manifest ?? ''
    const request = { bucket, key, withChunks: true, knownVersion, knownManifest }
    const reply = await this.#open(request, call)
    if (reply.unchanged && known !== undefined) return known
    const entry = present(reply.object, 'object')
    const record = objectOf(entry, bucket)
    const opened: OpenedObject = {
      record,
      metadata: { ...entry.metadata },
      manifest: {
        manifest: reply.manifest,
        pages: record.size === 0 ? 0 : Math.max(1, reply.pages),
        first: chunksOfPage(this.#deps.download, reply.manifest, 0, reply.first),
        chunkBytes: reply.chunkBytes,
      },
    }
    this.#opened.set(name, opened)
    return opened
  }

  async get(bucket: string, key: string, options: GetOptions = {}): Promise<StoredObject> {
    return this.#within(options, 'get', { bucket, key }, async (call) => {
      const { record, metadata, manifest } = await this.#openCached({ bucket, key }, call)
      const span = spanOfRange(record.size, options.range)
      const { signal, timeoutMs } = options
      const { env, meta, streams, retryMs, budget } = this.#deps.download
      const begin = (): Reading => ({ env, meta, streams, retryMs, budget, trace: call.trace.part('read') })
      const bytes = (): Promise<Uint8Array> => downloadWhole(begin, manifest, span, options)
      // Field by field, because V8 is several times slower for a spread followed by more fields.
      const { size, etag, version, modifiedMs, contentType, chunks } = record
      return {
        bucket,
        key,
        size,
        etag,
        version,
        modifiedMs,
        contentType,
        chunks,
        metadata: { ...metadata },
        length: span.end - span.start,
        stream: ({ lend = false } = {}) => download(begin, manifest, span, { lend, signal, timeoutMs }),
        bytes,
        text: async () => textOf(await bytes(), `get ${bucket}/${key}`),
      }
    })
  }

  async stat(bucket: string, key: string, options: CallLimits = {}): Promise<ObjectDetails> {
    return this.#within(options, 'stat', { bucket, key }, async (call) => {
      checkObjectName(bucket, key)
      const reply = await this.#open({ bucket, key, withChunks: true }, call)
      const entry = present(reply.object, 'object')
      const chunks: ChunkEntry[] = chunksOf(reply.first)
      for (let page = 1; page < reply.pages; page++) {
        const next = await this.#deps.upload.meta.call('manifestPage', { manifest: reply.manifest, page }, call)
        chunks.push(...chunksOf(next))
      }
      return { ...objectOf(entry, bucket), metadata: { ...entry.metadata }, chunks }
    })
  }

  list(bucket: string, options?: FlatListOptions): AsyncGenerator<FlatListEntry, void, void>
  list(bucket: string, options: ListOptions): AsyncGenerator<ListEntry, void, void>
  async *list(bucket: string, options: ListOptions = {}): AsyncGenerator<ListEntry, void, void> {
    checkBucket(bucket)
    for (const name of ['prefix', 'after', 'delimiter'] as const) {
      if (options[name] !== undefined) checkText(options[name], name)
    }
    const { prefix = '', delimiter = '' } = options
    let after = options.after ?? ''
    let index = 0
    for (;;) {
      const request = { bucket, prefix, after, delimiter, limit: 0, index, goesOn: true }
      const page = await this.#within(options, 'list', { bucket }, (call) =>
        this.#deps.upload.meta.call('listObjects', request, { ...call, attemptMs: listMs }),
      )
      if (options.consistent === true && index !== 0 && page.index !== index) {
        const why = 'its snapshot expired or the meta leader changed'
        throw new StoreError('CHANGED', `list ${bucket}: ${why}: list again`)
      }
      for (const entry of page.entries) {
        if (entry.isPrefix) yield { isPrefix: true, bucket, key: entry.key }
        else yield { isPrefix: false, ...objectOf(entry, bucket) }
      }
      if (page.next === '') return
      after = page.next
      index = page.index
    }
  }
}

/** Errors that are more informative than the caller's timeout. */
const informativeCodes: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'NO_QUORUM', 'NO_PLACEMENT', 'NO_SPACE'])

/** The error to report: the signal's reason if an abort caused the failure. */
function failureOf(error: unknown, signal: AbortSignal, doing: string): StoreError {
  const failure = asStoreError(error, doing)
  if (!signal.aborted) return failure
  const reason = abortReason(signal)
  if (failure === reason || (reason.code === 'TIMEOUT' && informativeCodes.has(failure.code))) return failure
  return new StoreError(reason.code, reason.message, { cause: error, outcome: failure.outcome })
}
