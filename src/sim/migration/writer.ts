/** The application that keeps using the source of a simulated migration. */

import type { Clock } from '../../ports/clock.ts'
import type { MemoryBucket, MemoryVersion, VersionFields } from '../s3/bucket.ts'
import type { Seeded } from '../world/seed.ts'

const keys = ['a', 'a b', 'a/b', 'a/c', 'b', 'c+d', 'é', '😀']
const dayMs = 86_400_000

export class SourceWriter {
  readonly #bucket: MemoryBucket
  readonly #random: Seeded
  readonly #clock: Clock
  readonly #hasLocks: boolean
  done = 0

  constructor(bucket: MemoryBucket, random: Seeded, clock: Clock, hasLocks: boolean) {
    this.#bucket = bucket
    this.#random = random
    this.#clock = clock
    this.#hasLocks = hasLocks
  }

  /** Times have whole seconds and may go back, so they tell nothing about the order. */
  #fields(): VersionFields {
    const random = this.#random
    const headers = {
      'x-amz-meta-note': `write ${this.done}`,
      ...(random.chance(0.3) && { 'cache-control': 'no-store', 'content-type': 'text/plain' }),
      ...(random.chance(0.2) && { 'x-amz-server-side-encryption': 'AES256' }),
    }
    const hasOwnEtag = 'x-amz-server-side-encryption' in headers && random.chance(0.5)
    return {
      headers,
      modifiedMs: (Math.floor(this.#clock.wallMs() / 1000) - random.below(3)) * 1000,
      ...(hasOwnEtag && { etag: String(this.done).padStart(32, 'e'), partSizes: undefined }),
      ...(random.chance(0.3) && { tags: { write: String(this.done) } }),
    }
  }

  #put(key: string): void {
    const random = this.#random
    const bytes = (): Uint8Array => random.bytes(random.pick([1, 100, 3000]))
    const body = random.chance(0.2) ? [bytes(), bytes(), bytes()] : random.chance(0.1) ? new Uint8Array(0) : bytes()
    this.#bucket.put(key, body, this.#fields())
  }

  #change(version: MemoryVersion): void {
    const random = this.#random
    if (!this.#hasLocks || random.chance(0.4))
      version.tags = random.chance(0.3) ? undefined : { changed: String(this.done) }
    else if (random.chance(0.5)) version.legalHold = version.legalHold !== true
    else if (version.retention?.mode !== 'COMPLIANCE') {
      const untilMs = Math.floor(this.#clock.wallMs()) + (1 + random.below(9)) * dayMs
      version.retention = random.chance(0.2) ? undefined : { mode: random.pick(['GOVERNANCE', 'COMPLIANCE']), untilMs }
    }
  }

  step(): void {
    const [bucket, random] = [this.#bucket, this.#random]
    const key = random.pick(keys)
    const versions = bucket.versionsOf(key)
    const version = versions[random.below(Math.max(1, versions.length))]
    const choice = random.unit()
    this.done++
    if (version === undefined || choice < 0.5) this.#put(key)
    // A source without any version is a case of its own.
    else if (choice < 0.65 && key !== keys[0]) bucket.delete(key)
    else if (choice < 0.8 && key !== keys[0]) {
      if (version.legalHold !== true && version.retention?.mode !== 'COMPLIANCE') bucket.remove(key, version.versionId)
    } else if (choice > 0.97 && !this.#hasLocks)
      bucket.versioning = bucket.versioning === 'Enabled' ? 'Suspended' : 'Enabled'
    else if (!version.isDeleteMarker) this.#change(version)
  }
}
