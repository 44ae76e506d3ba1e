/** What a get returns: one range of an opened version. */

import { shortLived } from '../../base/async/short-lived.ts'
import { fromUtf8 } from '../../base/bytes.ts'
import { type ByteRange, type Span, spanOfRange } from '../../core/object/range.ts'
import { StoreError } from '../../model/errors.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'
import type { ObjectHead } from '../api/object-types.ts'
import type { CallLimits, StoredVersion } from '../api/types.ts'
import { headOf } from '../attributes/from-wire.ts'
import type { OperationTrace } from '../call/trace.ts'
import { checkWholeNumber } from '../call/validate.ts'
import type { PageCheck } from '../../core/volume/page-check.ts'
import type { ReadClaim } from './claims.ts'
import type { Prefetch } from './prefetch.ts'
import { download, type DownloadDeps, downloadWhole, type OpenedObject, type Reading } from './download.ts'
import { SpanBuffer } from './span-buffer.ts'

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

/** The limits apply to each read. */
interface Source extends CallLimits {
  readonly deps: DownloadDeps
  readonly trace: OperationTrace
  readonly opened: OpenedObject
  readonly prefetch?: Prefetch | undefined
}

export class OpenedVersion implements StoredVersion {
  readonly #source: Source
  readonly #begin: () => Reading
  #head: ObjectHead | undefined
  readonly bucket: string
  readonly key: string
  readonly size: number
  readonly etag: string
  readonly version: number
  readonly modifiedMs: number
  readonly contentType: string
  readonly chunks: number
  readonly metadata: StoredVersion['metadata']
  readonly length: number
  // These are closures, because callers may destructure them.
  readonly stream: StoredVersion['stream']
  readonly bytes: StoredVersion['bytes']
  readonly text: StoredVersion['text']
  readonly range: StoredVersion['range']

  /** Throws INVALID_ARGUMENT for a bad range. */
  constructor(source: Source, range: ByteRange | undefined, openedMs: number = source.deps.env.clock.monotonicMs()) {
    const { opened, trace, signal, timeoutMs } = source
    const { record, manifest } = opened
    const { env, meta, streams, retryMs, budget, parts, stripes, claims, reports } = source.deps
    const span = spanOfRange(record.size, range)
    const begin = (claim?: ReadClaim, prefersOneReplica = false): Reading => ({
      env,
      meta,
      streams,
      retryMs,
      budget,
      parts,
      stripes,
      claims,
      claim,
      prefetch: source.prefetch,
      reports,
      bucket: record.bucket,
      trace: trace.part('read'),
      prefersOneReplica,
    })
    const isRange = span.end - span.start < record.size
    const claimed = (idleMs: number = downloadClaimLimits.idleMs): Reading =>
      begin(claims.begin({ manifest: manifest.manifest, openedMs, isRange, idleMs }))
    const bytes = (): Promise<Uint8Array> => downloadWhole(claimed, manifest, span, source)
    this.#source = source
    this.#begin = shortLived(() => begin(undefined, true))
    this.bucket = record.bucket
    this.key = record.key
    this.size = record.size
    this.etag = record.etag
    this.version = record.version
    this.modifiedMs = record.modifiedMs
    this.contentType = record.contentType
    this.chunks = record.chunks
    this.metadata = { ...opened.entry.metadata }
    this.length = span.end - span.start
    this.stream = shortLived(({ lend = false, idleMs } = {}) => {
      if (idleMs !== undefined) checkWholeNumber(idleMs, 'idleMs')
      return download(() => claimed(idleMs), manifest, span, { lend, signal, timeoutMs })
    })
    this.bytes = bytes
    this.text = shortLived(async () => textOf(await bytes(), `get ${record.bucket}/${record.key}`))
    this.range = shortLived(
      (first, last = Number.MAX_SAFE_INTEGER) => new OpenedVersion(source, [first, last], openedMs),
    )
  }

  /** Built on demand, because most gets do not need it. */
  get head(): ObjectHead {
    return (this.#head ??= headOf(this.#source.opened.entry, this.bucket))
  }

  /**
   * Reads a span that the caller has checked, and claims nothing. The last user of the result may return it to
   * `pieceMemory`. Static for the same reason as `dataKeyOf`.
   *
   * It moves no whole blocks if the bytes match `pageCheck`, which must come from verified data. Otherwise they are
   * verified against the manifest as usual.
   */
  static readSpan(version: OpenedVersion, span: Span, pageCheck?: PageCheck): Promise<Uint8Array> {
    const source = version.#source
    const out = new SpanBuffer(span.end - span.start)
    return downloadWhole(version.#begin, source.opened.manifest, span, source, out, pageCheck)
  }

  /** Claims the version for reads with `readSpan`. */
  static claim(version: OpenedVersion, idleMs: number): ReadClaim {
    const { deps, opened } = version.#source
    const openedMs = deps.env.clock.monotonicMs()
    return deps.claims.begin({ manifest: opened.manifest.manifest, openedMs, isRange: false, idleMs })
  }

  /** The data key of an encrypted version. Static, so that it is no member of what the caller gets. */
  static dataKeyOf(version: OpenedVersion): Uint8Array | undefined {
    return version.#source.opened.manifest.key?.dataKey
  }
}
