/** A step makes one key of an S3 store match the source's current object. Repeating a step has no effect. */

import { S3Failure } from '../../core/s3/client/failure.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { type Origin, withOrigin } from '../../core/s3/client/origin.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import { storageClassHeader, storageClassOf } from '../../model/objects/storage-class.ts'
import type { Change } from '../../model/replication/changes.ts'
import type { SourceObject } from '../../sdk/api/replication/replica-types.ts'
import type { Step } from '../flow/step.ts'
import type { CallOptions } from '../s3/connection.ts'
import { areOtherMd5s, carriedOrigin, compareTags, countOf, isCopyOf, originOf } from './compare.ts'
import { AmbiguousKey, type Destination } from './destination.ts'
import { NestedKeys } from './nested-keys.ts'
import { partBytesMin, Sender } from './sender.ts'

/**
 * What a step may do. With the action `remove`, it also deletes a copy whose object is gone. With `replace: 'older'`, it
 * leaves a copy alone unless it is older than the object or is that of `versionId`. Only `always` touches an object that no
 * rule wrote.
 */
export type KeyStep = Pick<Step, 'key' | 'versionId' | 'action' | 'replace' | 'bytes' | 'timeMs'>

const httpDate = /^\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT$/
const repair = '"holdfast replication verify BUCKET --repair" replaces it'

/** `isMirror`: the destination has nothing that the source has lost. */
export function stepOfChange(change: Change, deletes: boolean, isMirror: boolean): KeyStep {
  const { key, kind, versionId = nullVersionId, timeMs } = change
  const removes = deletes && (kind === 'delete' || kind === 'delete-marker')
  // The expiry or the tags of an old version do not justify destroying a newer copy.
  const isOfOneVersion = kind === 'update' || (kind === 'delete' && change.versionId !== undefined)
  return {
    key,
    versionId,
    action: removes ? 'remove' : kind === 'update' ? 'update' : 'copy',
    replace: isOfOneVersion && !isMirror ? 'older' : undefined,
    bytes: kind === 'put' ? change.size : 0,
    timeMs,
  }
}

/** A step that also does the work of an earlier one. */
export function merged(step: KeyStep, earlier: KeyStep): KeyStep {
  const both = [step, earlier]
  const action = (['remove', 'update'] as const).find((one) => both.some((each) => each.action === one)) ?? 'copy'
  const isCareful = both.every(({ replace }) => replace === 'older')
  const replace = both.some((each) => each.replace === 'always') ? 'always' : isCareful ? 'older' : undefined
  return { ...step, action, replace, timeMs: Math.min(step.timeMs, earlier.timeMs) }
}

/** Why the step must leave the copy as it is, if it must. */
function obstacle({ replace, versionId }: KeyStep, head: ObjectHead, modifiedMs: number): string | undefined {
  const origin = carriedOrigin(head)
  if (replace === 'always') return undefined
  if (origin === undefined) return 'the destination has an object of its own under this key'
  const isNamed = origin.versionId === versionId && versionId !== nullVersionId
  return replace === 'older' && !isNamed && origin.modifiedMs > modifiedMs
    ? 'the copy is newer than the object'
    : undefined
}

function refusesTags(error: unknown): boolean {
  return (
    error instanceof S3Failure && (error.isNotImplemented || (error.status === 400 && /tagging/i.test(error.message)))
  )
}

export class StepRunner {
  readonly #destination: Destination
  readonly #sender: Sender
  readonly #nested: NestedKeys
  /** A store without tags may accept them in a put and drop them. Undefined until the first tagged object has shown it. */
  #keepsTags: boolean | undefined
  /** False once the store has given the same bytes two ETags. */
  #hasMd5Etags = true

  constructor(destination: Destination, onContent: (bytes: number) => void) {
    this.#destination = destination
    this.#sender = new Sender(destination, onContent)
    this.#nested = new NestedKeys(destination)
  }

  /** `object` is the key's current object, read after the step's change. */
  async run(step: KeyStep, object: SourceObject | undefined, options: CallOptions): Promise<void> {
    const { key, action } = step
    if (object === undefined) return action === 'remove' ? this.#remove(step, options) : undefined
    const head = await this.#destination.head(key, options)
    if (head === undefined) return this.#nested.guard(key, options, () => this.#copy(object, options))
    const { version, tags } = object.attributes
    if (isCopyOf(version, head, this.#destination)) {
      // Not every store counts the tags in its answer to a HEAD.
      const hadTags = head.tagCount || carriedOrigin(head)?.tags
      if (action === 'update' || countOf(tags) > 0 || hadTags) await this.#alignTags(object, head, options)
      return
    }
    const reason = obstacle(step, head, version.modifiedMs)
    if (reason !== undefined) throw new StoreError('CONFLICT', `${reason}: ${repair}`)
    await this.#copy(object, options)
  }

  /** For a copy that names the right origin, and is damaged. */
  sendAgain(object: SourceObject, options: CallOptions): Promise<void> {
    return this.#copy(object, options)
  }

  /** The store can neither encrypt nor tag it. */
  #isDirectory({ attributes: { version } }: SourceObject): boolean {
    return this.#destination.hasDirectories && version.key.endsWith('/') && version.size === 0
  }

  async #remove(step: KeyStep, options: CallOptions): Promise<void> {
    const { writer, spec } = this.#destination
    const head = await this.#destination.head(step.key, options).catch(async (error: unknown) => {
      // A key that the store cannot hold has no copy to remove.
      if (error instanceof AmbiguousKey) return undefined
      const isRefused = isStoreError(error) && error.code === 'INVALID_ARGUMENT'
      if (isRefused && !(await this.#destination.isListed(step.key, options))) return undefined
      throw error
    })
    if (head !== undefined && obstacle(step, head, 0) === undefined)
      await writer.delete(spec.bucket, spec.prefix + step.key, options)
  }

  async #copy(object: SourceObject, options: CallOptions): Promise<void> {
    if (!this.#destination.spec.copiesTags || countOf(object.attributes.tags) === 0)
      return this.#send(object, {}, options)
    if (this.#keepsTags === false || this.#destination.isGoogle) return this.#carryTags(object, options)
    try {
      await this.#send(object, {}, options)
    } catch (error) {
      if (!refusesTags(error)) throw error
      return this.#carryTags(object, options)
    }
    if (this.#keepsTags !== true) await this.#alignTags(object, undefined, options)
  }

  /** Sends the object with its tags in its metadata. */
  async #carryTags(object: SourceObject, options: CallOptions): Promise<void> {
    await this.#send(object, { tags: object.attributes.tags }, options)
    this.#keepsTags ??= false
  }

  async #send(object: SourceObject, carried: Pick<Origin, 'tags' | 'md5'>, options: CallOptions): Promise<void> {
    const { allowsUnencrypted, copiesTags } = this.#destination.spec
    const { version, contentType, metadata, headers, tags } = object.attributes
    const content = object.content()
    const isSecret = version.isEncrypted && !this.#isDirectory(object)
    const encryption = isSecret ? await this.#destination.encryption(options) : undefined
    const advice = 'enable encryption there, or give the rule --allow-unencrypted'
    if (encryption === 'none' && !allowsUnencrypted) {
      throw new StoreError('CONDITION_FAILED', `the object is encrypted, and the store does not encrypt: ${advice}`)
    }
    // Here the class is a label. Another store may refuse it, or keep the copy with less redundancy.
    const { [storageClassHeader]: _label, expires, ...otherHeaders } = headers ?? {}
    const isDate = expires !== undefined && httpDate.test(expires)
    const copy = {
      contentType,
      headers: isDate ? { ...otherHeaders, expires } : otherHeaders,
      metadata: withOrigin(metadata, {
        ...originOf(version),
        ...carried,
        storageClass: storageClassOf(headers),
        isBinary: contentType === 'application/octet-stream',
        expires: isDate ? undefined : expires,
      }),
      tags: copiesTags && carried.tags === undefined ? tags : undefined,
      encrypts: encryption === 'on-request',
    }
    await this.#destination.checkName(version.key, options)
    const written = await this.#sender.send(version.key, copy, content, options)
    await this.#destination.confirmName(version.key, options)
    if (isSecret && !allowsUnencrypted && encryption !== 'silent' && written.encryption === undefined) {
      throw new StoreError(
        'CONDITION_FAILED',
        `the store has stopped encrypting, and has this copy in plain text: ${advice}`,
      )
    }
    if (version.isEncrypted || written.encryption !== undefined || version.size > partBytesMin) return
    if (!this.#hasMd5Etags || !areOtherMd5s(written.etag, carried.md5 ?? version.s3Etag)) return
    // The store has checked the bytes, so the ETag that the object brought from another store is no MD5.
    if (carried.md5 === undefined) await this.#send(object, { ...carried, md5: written.etag }, options)
    else this.#hasMd5Etags = false
  }

  async #alignTags(object: SourceObject, head: ObjectHead | undefined, options: CallOptions): Promise<void> {
    const { writer, spec } = this.#destination
    const { version, tags } = object.attributes
    if (!spec.copiesTags || this.#isDirectory(object)) return
    let found = await compareTags(object.attributes, head, this.#destination, options)
    if (found === 'other') {
      await writer.setTags(spec.bucket, spec.prefix + version.key, tags, options).catch((error: unknown) => {
        if (!refusesTags(error)) throw error
      })
      found = await compareTags(object.attributes, head, this.#destination, options)
    }
    if (found !== 'same') await this.#carryTags(object, options)
    else if (head === undefined) this.#keepsTags = true
  }
}
