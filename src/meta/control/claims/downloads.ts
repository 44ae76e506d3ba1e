/**
 * The manifests that clients are downloading. The claims live in the leader's memory, so they cost no log entry and work
 * at every cluster version. A new leader learns them from the next renewals.
 */

import { downloadClaimLimits } from '../../../model/objects/claim-limits.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'

const claimsMax = 65_536
/** Leaves room for the other users. */
const userClaimsMax = claimsMax / 8
const sweepMs = 5000

interface Claim {
  readonly user: string | undefined
  expiresMs: number
}

export class DownloadClaims {
  readonly #context: LeaderContext
  readonly #released: (trashedMs: number) => void
  /** By manifest, and then by reader. */
  readonly #claims = new Map<string, Map<string, Claim>>()
  readonly #countOf = new Map<string, number>()
  readonly #sweep: Alarm
  #count = 0

  /** `released` is called when a manifest in the trash has lost its last claim. */
  constructor(context: LeaderContext, released: (trashedMs: number) => void) {
    this.#context = context
    this.#released = released
    this.#sweep = new Alarm(context, () => this.#expire())
  }

  get count(): number {
    return this.#count
  }

  covers(manifest: string): boolean {
    return this.#claims.has(manifest)
  }

  /** A download beyond the limits has only the grace period, until one of its renewals fits. */
  keep(reader: string, manifests: readonly string[], user: string | undefined): void {
    const nowMs = this.#context.nowMs()
    const expiresMs = nowMs + downloadClaimLimits.lifeMs
    for (const manifest of manifests) this.#keep(reader, manifest, { user, expiresMs })
    this.#sweep.setEarlier(nowMs + sweepMs)
  }

  release(reader: string, manifest: string): void {
    const readers = this.#claims.get(manifest)
    const claim = readers?.get(reader)
    if (readers === undefined || claim === undefined) return
    readers.delete(reader)
    this.#add(claim, -1)
    if (readers.size > 0) return
    this.#claims.delete(manifest)
    const record = this.#context.points.manifest(manifest)
    if (record?.state === 'dropping') this.#released(record.trashedMs)
  }

  #keep(reader: string, manifest: string, claim: Claim): void {
    const readers = this.#claims.get(manifest) ?? new Map<string, Claim>()
    const known = readers.get(reader)
    if (known !== undefined) known.expiresMs = claim.expiresMs
    if (known !== undefined || this.#context.points.manifest(manifest) === undefined) return
    if (this.#count >= claimsMax || (this.#countOf.get(claim.user ?? '') ?? 0) >= userClaimsMax) return
    this.#claims.set(manifest, readers.set(reader, claim))
    this.#add(claim, 1)
  }

  #add({ user }: Claim, change: number): void {
    this.#count += change
    if (user === undefined) return
    const count = (this.#countOf.get(user) ?? 0) + change
    if (count === 0) this.#countOf.delete(user)
    else this.#countOf.set(user, count)
  }

  #expire(): void {
    const nowMs = this.#context.nowMs()
    for (const [manifest, readers] of this.#claims) {
      for (const [reader, { expiresMs }] of readers) if (expiresMs <= nowMs) this.release(reader, manifest)
    }
    if (this.#count > 0) this.#sweep.set(nowMs + sweepMs)
  }
}
