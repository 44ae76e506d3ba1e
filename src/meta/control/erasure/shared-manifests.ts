/**
 * The references to shared manifests that walks have found in buckets with a policy.
 *
 * A copy of an object shares its chunks, and a bucket without a policy must not get coded data. No index leads from a
 * manifest to its objects, so the walks collect them. The map is bounded: a manifest that is evicted stays replicated.
 */

import type { LeaderContext } from '../runtime/leader-context.ts'

export interface Reference {
  readonly bucket: number
  readonly key: string
  readonly versionId: string
}

const referencesMax = 65_536
/** Synchronous reads between two turns of the event loop. */
const readsAtOnce = 128

export class SharedManifests {
  readonly #context: LeaderContext
  readonly #hasPolicy: (bucket: number) => boolean
  /** Oldest first. */
  readonly #seen = new Map<string, Map<string, Reference>>()
  #size = 0

  constructor(context: LeaderContext, hasPolicy: (bucket: number) => boolean) {
    this.#context = context
    this.#hasPolicy = hasPolicy
  }

  /** Notes the reference. True if all `references` of the manifest are known and still in buckets with a policy. */
  async covers(manifest: string, references: number, found: Reference): Promise<boolean> {
    const known = this.#note(manifest, found)
    if (known.size < references) return false
    let reads = 0
    for (const [name, { bucket, key, versionId }] of known) {
      if (++reads % readsAtOnce === 0) await this.#context.turn()
      const version = this.#context.points.version(bucket, key, versionId)
      if (version?.object.manifest === manifest && this.#hasPolicy(bucket)) continue
      if (known.delete(name) && this.#seen.get(manifest) === known) this.#size--
    }
    return known.size >= references
  }

  forget(manifest: string): void {
    this.#size -= this.#seen.get(manifest)?.size ?? 0
    this.#seen.delete(manifest)
  }

  #note(manifest: string, found: Reference): Map<string, Reference> {
    const known = this.#seen.get(manifest) ?? new Map<string, Reference>()
    const name = `${found.bucket}/${found.versionId}/${found.key}`
    if (!known.has(name)) this.#size++
    this.#seen.set(manifest, known.set(name, found))
    for (const oldest of this.#seen.keys()) {
      if (this.#size <= referencesMax) break
      this.forget(oldest)
    }
    return known
  }
}
