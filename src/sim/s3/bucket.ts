/** A bucket of the simulated S3 store. Tests fill and inspect it directly. */

import { concatBytes, fromHex, toHex } from '../../base/bytes.ts'
import { compareKeys } from '../../core/s3/client/listing.ts'
import type { Retention, Tags } from '../../model/objects/attributes.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { HttpHeaders } from '../../ports/http/client.ts'
import type { Crypto } from '../../ports/security/crypto.ts'

export interface MemoryEnv {
  readonly clock: Clock
  readonly entropy: Entropy
  readonly crypto: Crypto
}

export interface MemoryVersion {
  readonly key: string
  readonly versionId: string
  readonly isDeleteMarker: boolean
  readonly modifiedMs: number
  readonly etag: string
  readonly bytes: Uint8Array
  /** Only a multipart upload gives them. */
  readonly partSizes?: readonly number[] | undefined
  /** Returned as they are, such as `content-type`, `x-amz-meta-*` and `x-amz-server-side-encryption`. */
  readonly headers: HttpHeaders
  tags?: Tags | undefined
  retention?: Retention | undefined
  legalHold?: boolean | undefined
}

export type VersionFields = Partial<Omit<MemoryVersion, 'key' | 'bytes'>>

export function md5Of(crypto: Crypto, bytes: Uint8Array): Uint8Array {
  const hash = crypto.md5()
  hash.update(bytes)
  return hash.digest()
}

export class MemoryBucket {
  versioning: 'Enabled' | 'Suspended' | undefined
  /** Gets the number of versions so far, and the time. Default: a random id. */
  versionIdOf: ((count: number, timeMs: number) => string) | undefined
  /** How far the store's clock is ahead. */
  skewMs: () => number = () => 0
  #count = 0
  /** Documents by their query parameter, such as `lifecycle` or `policy`. */
  readonly settings: Map<string, string> = new Map()
  /** Unfinished multipart uploads by their id. */
  readonly uploads: Map<string, { key: string; fields: VersionFields; parts: Map<number, Uint8Array> }> = new Map()
  readonly #env: MemoryEnv
  /** The newest version is the first. */
  readonly #keys = new Map<string, MemoryVersion[]>()

  constructor(env: MemoryEnv) {
    this.#env = env
  }

  enableObjectLock(): void {
    this.versioning = 'Enabled'
    this.settings.set(
      'object-lock',
      '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>',
    )
  }

  isRetained({ retention }: MemoryVersion): boolean {
    return retention !== undefined && retention.untilMs > this.#env.clock.wallMs() + this.skewMs()
  }

  /** An array is stored as the parts of a multipart upload. */
  put(key: string, body: Uint8Array | readonly Uint8Array[], fields: VersionFields = {}): MemoryVersion {
    const { clock, crypto, entropy } = this.#env
    const md5 = (bytes: Uint8Array): string => toHex(md5Of(crypto, bytes))
    const content =
      body instanceof Uint8Array
        ? { bytes: body, etag: md5(body) }
        : {
            bytes: concatBytes(body),
            etag: `${md5(fromHex(body.map(md5).join('')) as Uint8Array)}-${body.length}`,
            partSizes: body.map((part) => part.length),
          }
    const modifiedMs = Math.floor(clock.wallMs() + this.skewMs())
    const newId = (): string => this.versionIdOf?.(++this.#count, modifiedMs) ?? `v-${toHex(entropy.bytes(12))}`
    const versionId = this.versioning === 'Enabled' ? newId() : 'null'
    const made = { key, versionId, isDeleteMarker: false, modifiedMs, headers: {} }
    const version = { ...made, ...content, ...fields }
    this.remove(key, version.versionId)
    this.#keys.set(key, [version, ...this.versionsOf(key)])
    return version
  }

  /** Adds a delete marker if the bucket has versioning. */
  delete(key: string): MemoryVersion | undefined {
    if (this.versioning !== undefined) return this.put(key, new Uint8Array(0), { isDeleteMarker: true })
    this.remove(key, 'null')
    return undefined
  }

  remove(key: string, versionId: string): void {
    const left = this.versionsOf(key).filter((version) => version.versionId !== versionId)
    if (left.length === 0) this.#keys.delete(key)
    else this.#keys.set(key, left)
  }

  versionsOf(key: string): readonly MemoryVersion[] {
    return this.#keys.get(key) ?? []
  }

  /** All versions, in the order of a listing. */
  versions(): MemoryVersion[] {
    return [...this.#keys.keys()].sort(compareKeys).flatMap((key) => this.versionsOf(key))
  }

  /** The current versions, without delete markers. */
  objects(): MemoryVersion[] {
    return this.versions().filter((version) => !version.isDeleteMarker && this.versionsOf(version.key)[0] === version)
  }
}
