/** An import session. Its writes take the paths of ordinary puts and uploads, and carry the session's epoch. */

import { Semaphore } from '../../base/async/semaphore.ts'
import { toHex } from '../../base/bytes.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import type {
  Imported,
  ImportedObject,
  ImportedPart,
  ImportOptions,
  ImportPartsOptions,
  ImportPutOptions,
  ImportSession,
  Pairing,
  RemovedVersion,
  ReplicaVersion,
  VersionName,
} from '../api/replication/replica-types.ts'
import type { Body, CallLimits } from '../api/types.ts'
import { checkAttributes } from '../attributes/check.ts'
import { wireAttributes } from '../attributes/to-wire.ts'
import { checkRecord } from '../call/shapes.ts'
import type { Call } from '../call/trace.ts'
import { checkText, checkWholeNumber } from '../call/validate.ts'
import type { ObjectDeps } from '../objects.ts'
import { checkWithin } from '../uploads/checks.ts'
import { closeUnread, holdBody, isInMemory } from '../write/body.ts'
import { runCall } from './calls.ts'
import { checkVersionName, importedOf, withStamps } from './entries.ts'
import { cipherPut } from '../encryption/cipher-text.ts'
import { clusterEncryption } from '../encryption/keys.ts'
import { PartImports } from './part-imports.ts'

type WireImport = holdfast.v1.VersionImport.$Properties

/** Each stream gathers a chunk outside the client's upload budget. This bounds those chunks of one session. */
const gatheredBytesMax = 12 * limits.chunkBytesDefault

interface Opened {
  readonly pairing: Pairing
  readonly epoch: number
  readonly stranded: boolean
}

export class Imports implements ImportSession {
  readonly pairing: Pairing
  readonly stranded: boolean
  readonly #deps: ObjectDeps
  readonly #bucket: string
  readonly #epoch: number
  readonly #gathering = new Semaphore(gatheredBytesMax)
  readonly #parts: PartImports

  constructor(deps: ObjectDeps, bucket: string, { pairing, epoch, stranded }: Opened) {
    this.pairing = pairing
    this.stranded = stranded
    this.#deps = deps
    this.#bucket = bucket
    this.#epoch = epoch
    this.#parts = new PartImports(deps, bucket, (size, signal) => this.#reserve(size, signal))
    deps.upload.background(this.#parts.sweep(pairing.prefix, epoch))
  }

  #reserve(size: number, signal: AbortSignal): Promise<() => void> {
    return this.#gathering.acquire(Math.max(1, Math.min(size, limits.chunkBytesDefault)), signal)
  }

  #wire(
    version: VersionName & Pick<ReplicaVersion, 'sequence'> & Partial<ReplicaVersion>,
    { replace = 'older', isUnversioned, follows = '', keepsAge }: ImportOptions,
  ): WireImport {
    checkVersionName(this.#bucket, version)
    const { versionId, sequence, stamps, updated = stamps?.updated ?? 0, modifiedMs = 0, expired = 0 } = version
    checkWholeNumber(sequence, 'sequence')
    checkWholeNumber(updated, 'updated')
    checkWholeNumber(modifiedMs, 'modifiedMs')
    checkText(replace, 'replace')
    checkWholeNumber(expired, 'expired')
    checkText(follows, 'follows')
    const foreign = { isForeign: version.isForeign === true, follows, keepsAge: keepsAge === true }
    const origin = { ...withStamps(stamps), expired, isUnversioned: isUnversioned === true, ...foreign }
    for (const stamp of Object.values(origin.stamps ?? {})) checkWholeNumber(stamp as number, 'a stamp')
    return { epoch: this.#epoch, versionId, sequence, updated, modifiedMs, replace, ...origin }
  }

  #wireObject(object: ImportedObject, options: ImportOptions): WireImport {
    checkRecord(object as unknown, 'the object')
    const imported = this.#wire(object.version, options)
    if (object.version.isDeleteMarker) {
      throw new StoreError('INVALID_ARGUMENT', 'the version is a delete marker: import it with putMarker')
    }
    checkWholeNumber(object.version.size, 'size')
    return imported
  }

  #subject(version: VersionName | undefined): { readonly bucket: string; readonly key: string } {
    return { bucket: this.#bucket, key: String(version?.key) }
  }

  async put(object: ImportedObject, body: Body, options: ImportPutOptions = {}): Promise<Imported> {
    try {
      if (body) holdBody(body)
      return await runCall(this.#deps, options, 'put', this.#subject(object?.version), (call) =>
        this.#put(object, body, options, call),
      )
    } finally {
      closeUnread(body)
    }
  }

  async #put(object: ImportedObject, body: Body, options: ImportPutOptions, call: Call): Promise<Imported> {
    const imported = this.#wireObject(object, options)
    const chunkSizes = checkedSizes(options.chunkSizes)
    const { version, contentType, metadata, headers, tags, retention, legalHold, checksum } = object
    const { key, size, s3Etag } = version
    const put = {
      bucket: this.#bucket,
      key,
      body,
      // Without a declared size, an empty put needs no writer lease.
      size: size === 0 && body instanceof Uint8Array && body.length === 0 ? undefined : size,
      contentType,
      metadata,
      headers,
      tags,
      retention,
      legalHold,
      encryption: version.isEncrypted ? clusterEncryption(version.kms) : undefined,
      digests: () => ({ s3Etag, checksum }),
      ...cipherPut(object, size),
    }
    const release = isInMemory(body) ? undefined : await this.#reserve(size, call.signal)
    try {
      return importedOf((await this.#deps.commits.runImport(put, { imported, chunkSizes }, call)).importResult)
    } finally {
      release?.()
    }
  }

  putParts(
    object: ImportedObject,
    parts: Iterable<ImportedPart> | AsyncIterable<ImportedPart>,
    options: ImportPartsOptions = {},
  ): Promise<Imported> {
    return runCall(this.#deps, options, 'put', this.#subject(object?.version), async (call) => {
      try {
        return await this.#parts.run(object, parts, this.#wireObject(object, options), call, options.beforeCommit)
      } catch (error) {
        // A newer session aborts this one's uploads. The report then gives FENCED, and otherwise changes nothing.
        if (isStoreError(error) && error.details.reason === 'no-upload') await this.reportComplete(0, call)
        throw error
      }
    })
  }

  putMarker(version: ReplicaVersion, options: ImportOptions = {}): Promise<Imported> {
    return runCall(this.#deps, options, 'delete', this.#subject(version), (call) =>
      this.#change({ kind: 'marker', version: this.#wire(version, options), key: version.key }, call),
    )
  }

  update(object: ImportedObject, options: ImportOptions = {}): Promise<Imported> {
    return runCall(this.#deps, options, 'update', this.#subject(object?.version), (call) => {
      const version = this.#wireObject(object, options)
      const { key, s3Etag } = object.version
      const change = { tags: object.tags, retention: object.retention, legalHold: object.legalHold }
      checkAttributes(change)
      checkText(s3Etag, 's3Etag')
      return this.#change({ kind: 'update', version, key, attributes: wireAttributes(change, { s3Etag }) }, call)
    })
  }

  remove(version: RemovedVersion, options: Omit<ImportOptions, 'replace'> = {}): Promise<Imported> {
    return runCall(this.#deps, options, 'delete', this.#subject(version), (call) =>
      this.#change(
        { kind: 'remove', version: this.#wire(version, { isUnversioned: options.isUnversioned }), key: version.key },
        call,
      ),
    )
  }

  async #change(change: holdfast.v1.ImportChangeRequest.$Properties, call: Call): Promise<Imported> {
    const { env, meta } = this.#deps.upload
    const request = { commitId: toHex(env.entropy.bytes(16)), bucket: this.#bucket, ...change }
    return importedOf(await meta.call('importChange', request, call))
  }

  reportComplete(completeToMs: number, options: CallLimits = {}): Promise<void> {
    return runCall(this.#deps, options, 'configure bucket', { bucket: this.#bucket }, async (call) => {
      checkWholeNumber(completeToMs, 'completeToMs')
      const reportComplete = { epoch: this.#epoch, completeToMs }
      await this.#deps.upload.meta.call('changePairing', { bucket: this.#bucket, reportComplete }, call)
    })
  }
}

function checkedSizes(sizes: readonly number[] | undefined): readonly number[] | undefined {
  if (sizes === undefined) return undefined
  if (!Array.isArray(sizes as unknown)) throw new StoreError('INVALID_ARGUMENT', 'chunkSizes is not a list')
  for (const size of sizes) checkWithin(size, 'the chunk size', limits.chunkBytesMax)
  return sizes.length === 0 ? undefined : sizes
}
