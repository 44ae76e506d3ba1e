/**
 * Object operations. Mutations end in a commit (write/commits.ts). Reads open one immutable version and download it
 * (read/download.ts).
 */

import { Semaphore } from '../base/async/semaphore.ts'
import { TurnEnd } from '../base/async/turn-end.ts'
import { asStoreError, type ErrorCode, StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { holdfast } from '../wire/messages.ts'
import type { Commits } from './write/commits.ts'
import { type DownloadDeps, openedBytes, type OpenedObject } from './read/download.ts'
import { chunksOfPage } from './read/manifest-pages.ts'
import { CacheAdmission } from './read/cache-admission.ts'
import { OpenedVersion } from './read/opened-version.ts'
import { Prefetch } from './read/prefetch.ts'
import { copyObject } from './copy.ts'
import { headOf } from './attributes/from-wire.ts'
import { cryptoOf, dataKeyOf } from './encryption/keys.ts'
import type { AttributeOptions, DigestOptions, HeadOptions, ObjectHead } from './api/object-types.ts'
import { present } from './call/required-fields.ts'
import { chunksOf, objectOf } from './entries.ts'
import type { MetaCallOptions, MetaRequestOf, OnUnconfirmed } from './meta/calls.ts'
import { checkBucket, checkFilledText, checkObjectName, checkText } from './call/validate.ts'
import { TtlCache } from './meta/ttl-cache.ts'
import { abortReason, limited } from './call/scope.ts'
import type {
  Body,
  CallLimits,
  ChunkEntry,
  CommitOperation,
  Conditions,
  CopyOptions,
  CopySource,
  FlatListEntry,
  FlatListOptions,
  GetOptions,
  ListEntry,
  ListOptions,
  ObjectDetails,
  PutOptions,
  PutResult,
  StoredVersion,
  WriteResult,
} from './api/types.ts'
import type { Call, OperationName, Subject, Traces } from './call/trace.ts'
import type { UploadDeps } from './write/upload.ts'

export interface ObjectDeps {
  readonly traces: Traces
  readonly upload: UploadDeps
  readonly download: DownloadDeps
  readonly commits: Commits
}

/** Opens in flight. Together with commits they stay below meta's limit of 1,024 concurrent calls per client. */
const opensMax = 384
/** Allows for reading 1,000 records from a busy disk. The keepalive detects a silent node much sooner. */
export const listMs = 15_000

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

export function openedOf(deps: DownloadDeps, bucket: string, reply: holdfast.v1.OpenObjectReply): OpenedObject {
  const entry = present(reply.object, 'object')
  const record = objectOf(entry, bucket)
  return {
    record,
    entry,
    manifest: {
      manifest: reply.manifest,
      pages: record.size === 0 ? 0 : Math.max(1, reply.pages),
      first: chunksOfPage(deps, { manifest: reply.manifest, page: 0 }, reply.first),
      chunkBytes: reply.chunkBytes,
      hasParts: (entry.attributes?.parts ?? 0) > 0,
    },
  }
}

export class Objects {
  readonly #deps: ObjectDeps
  readonly #commits: Commits
  readonly #opens = new Semaphore(opensMax)
  readonly #turnEnd: TurnEnd
  /** Recently opened objects by name. An entry is reused when meta confirms its version. */
  readonly #opened: TtlCache<string, OpenedObject>
  readonly #admission = new CacheAdmission()

  constructor(deps: ObjectDeps) {
    this.#deps = deps
    this.#commits = deps.commits
    this.#turnEnd = new TurnEnd(deps.upload.env.clock)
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
    return await limited(upload.env.clock, callLimits, trace.doing, async (signal) => {
      try {
        return await work({ signal, trace })
      } catch (error) {
        throw trace.failed(failureOf(error, signal, trace.doing))
      } finally {
        trace.over()
      }
    })
  }

  put(
    bucket: string,
    key: string,
    body: Body,
    options: PutOptions & AttributeOptions & DigestOptions = {},
  ): Promise<WriteResult> {
    return this.#within(options, 'put', { bucket, key }, async (call) => {
      const { replicas, write, contentType, metadata, size, onProgress, ifAbsent, ifMatch, ifS3Match } = options
      const { headers, tags, owner, writer, acl, retention, legalHold, encryption, md5, digests, sourceIp } = options
      const put = {
        bucket,
        key,
        replicas,
        write,
        ifAbsent,
        ifMatch,
        ifS3Match,
        body,
        size,
        contentType,
        metadata,
        onProgress,
        headers,
        tags,
        owner,
        writer,
        acl,
        retention,
        legalHold,
        encryption,
        md5,
        digests,
        sourceIp,
        signer: options.signer,
      }
      return await this.#commitOne({ put }, call)
    })
  }

  async #commitOne(operation: CommitOperation, call: Call): Promise<WriteResult> {
    const [result] = await this.#commits.run([operation], call)
    return present(result, 'objects')
  }

  async commit(operations: readonly CommitOperation[], options: CallLimits = {}): Promise<(PutResult | undefined)[]> {
    return this.#within(options, 'commit', {}, (call) => this.#commits.run(operations, call))
  }

  async copy(from: CopySource, to: ObjectName, options: CopyOptions = {}): Promise<WriteResult> {
    return this.#within(options, 'copy', {}, async (call) => {
      checkedName(from)
      checkedName(to)
      const { versionId, customerKey } = from
      const steps = {
        env: this.#deps.upload.env,
        open: () => this.#openVersion(from, { versionId, customerKey, signal: call.signal }, call),
        commit: (operation: CommitOperation) => this.#commitOne(operation, call),
      }
      return copyObject(steps, from, to, options)
    })
  }

  async delete(bucket: string, key: string, options: CallLimits & Pick<Conditions, 'ifMatch'> = {}): Promise<void> {
    await this.#within(options, 'delete', { bucket, key }, (call) =>
      this.#commits.run([{ delete: { bucket, key, ifMatch: options.ifMatch } }], call),
    )
  }

  /** The lookups of one event-loop iteration leave in one write, so they also share the leader's read barrier. */
  async #open(
    request: MetaRequestOf<'openObject'>,
    call: MetaCallOptions<'openObject'>,
  ): Promise<holdfast.v1.OpenObjectReply> {
    const release = this.#opens.tryAcquire() ?? (await this.#opens.acquire(1, call.signal))
    try {
      await this.#turnEnd.wait()
      return await this.#deps.upload.meta.call('openObject', request, call)
    } finally {
      release()
    }
  }

  async #requireVersions(versionId: string, call: Call): Promise<void> {
    checkFilledText(versionId, 'the version id')
    await this.#deps.upload.version.requireS3('a version id', call)
  }

  /** Opens a version, from the cache if meta reports it unchanged. A change of its attributes raises its `version`. */
  async #openVersion(name: ObjectName, options: GetOptions & HeadOptions, call: Call): Promise<OpenedVersion> {
    const { bucket, key } = name
    const { versionId, signal, timeoutMs } = options
    const deps = this.#deps.download
    checkObjectName(bucket, key)
    if (versionId !== undefined) await this.#requireVersions(versionId, call)
    const cacheKey = versionId === undefined ? `${bucket}/${key}` : `${bucket}/${key}\0${versionId}`
    const known = this.#opened.get(cacheKey)
    // A client with other lookups in flight has work to do while it waits.
    const prefetch = options.prefetch === true && this.#opens.isIdle ? new Prefetch(deps, call.trace) : undefined
    const request = {
      bucket,
      key,
      withChunks: true,
      knownVersion: known?.record.version ?? 0,
      knownManifest: known?.manifest.manifest ?? '',
      versionId: versionId ?? '',
      canDecrypt: true,
      wantsUnconfirmed: prefetch !== undefined,
    }
    const onUnconfirmed: OnUnconfirmed = (page) => prefetch?.startUnconfirmed(page)
    const opening = this.#open(request, { signal: call.signal, trace: call.trace, onUnconfirmed })
    if (known !== undefined && !known.entry.attributes?.encryption) prefetch?.start(known.manifest.first)
    let opened: OpenedObject | undefined
    try {
      const reply = await opening
      opened = reply.unchanged && known !== undefined ? known : openedOf(deps, bucket, reply)
    } finally {
      prefetch?.keepFor(opened?.manifest.first ?? [])
    }
    if (known !== undefined) this.#admission.hit()
    if (opened !== known && (known !== undefined || this.#admission.admits())) this.#opened.set(cacheKey, opened)
    const dataKey = this.#dataKeyOf(name, opened.entry, options.customerKey)
    if (dataKey !== undefined) {
      const objectKey = { cipher: cryptoOf(this.#deps.upload.env), dataKey, size: opened.record.size }
      opened = { ...opened, manifest: { ...opened.manifest, key: objectKey } }
    }
    return new OpenedVersion({ deps, trace: call.trace, opened, signal, timeoutMs, prefetch }, options.range)
  }

  #dataKeyOf(name: ObjectName, entry: holdfast.v1.ObjectEntry, customerKey?: Uint8Array): Uint8Array | undefined {
    const stored = entry.attributes?.encryption
    if (!stored && customerKey === undefined) return undefined
    return dataKeyOf(this.#deps.upload.env, stored, customerKey, `object ${quote(`${name.bucket}/${name.key}`)}`)
  }

  get(bucket: string, key: string, options: GetOptions & HeadOptions = {}): Promise<StoredVersion> {
    return this.#within(options, 'get', { bucket, key }, (call) => this.#openVersion({ bucket, key }, options, call))
  }

  head(bucket: string, key: string, options: HeadOptions = {}): Promise<ObjectHead> {
    return this.#within(options, 'head', { bucket, key }, async (call) => {
      const { versionId, customerKey } = options
      checkObjectName(bucket, key)
      if (versionId !== undefined) await this.#requireVersions(versionId, call)
      const reply = await this.#open({ bucket, key, versionId: versionId ?? '', head: true }, call)
      const entry = present(reply.object, 'object')
      if (customerKey !== undefined) this.#dataKeyOf({ bucket, key }, entry, customerKey)
      return headOf(entry, bucket)
    })
  }

  async stat(bucket: string, key: string, options: CallLimits = {}): Promise<ObjectDetails> {
    return this.#within(options, 'stat', { bucket, key }, async (call) => {
      checkObjectName(bucket, key)
      const reply = await this.#open({ bucket, key, withChunks: true, canDecrypt: true }, call)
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
      const request = { bucket, prefix, after, delimiter, limit: 0, index, goesOn: true, anyKeys: true }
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
