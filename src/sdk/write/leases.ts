/**
 * A client's writer leases: the ranges that its chunk ids come from.
 *
 * Uploads share one lease, which is prefetched so that puts do not wait. Each upload reserves ids for one manifest page
 * at a time. If a lease cannot cover more reservations, another is fetched. A lease in use is renewed after a third of
 * its TTL. It is released when idle, after ten minutes of use, after a failed upload (so that the orphans are
 * collected) and on close. If other uploads keep it open, a failed upload abandons its ids at meta.
 *
 * Invariants: an id is handed out once, and reservations are honoured. A lease is not released while an upload uses it.
 * No id is taken after a refused renewal or a full TTL without one. Meta decides whether a commit under it is valid.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { Capabilities, type NodeCapability } from '../transport/capabilities.ts'
import type { SpaceWaits } from '../call/space-waits.ts'
import { Scope, withSignal } from '../call/scope.ts'

const ttlMs = 60_000
/** The next lease is fetched when fewer ids are left. */
const aheadIds = 16_384
/**
 * The next lease is also fetched at this age. Replicas that no commit lists are collected only with their lease. Below
 * cluster version 4, so are the chunks of deleted objects.
 */
const ageMaxMs = 10 * 60_000
/** The same while a disk is short of space. */
const shortAgeMaxMs = 2000
/** A page's chunks, and as many again for their parity. */
const pageIdsMax = 2 * limits.pageChunksMax
/** An upload has at most two pages that are not staged. If those have parity, their first chunks go with the lease. */
const unstagedMax = 2 * limits.pageChunksMax

interface LeaseState {
  readonly id: number
  next: number
  readonly end: number
  /** Ids reserved by uploads and not yet taken. */
  reserved: number
  readonly grantedMs: number
  renewedMs: number
  ttlMs: number
  users: number
  used: boolean
  retired: boolean
  lost: boolean
  timer: Timer | undefined
  readonly capabilities: Capabilities
}

/** The ids of one upload. */
export interface LeaseUse {
  /** Lease of the ids given since the last `turnPage`. */
  readonly lease: number
  /** Those of that lease. */
  readonly capabilities: Capabilities
  /** Set to the commit id before a page is staged. */
  stagedUpload?: string
  /** The next chunk id. */
  take(): number
  /** Ids for parity, which no upload has reserved. Undefined if the lease has too few of those. */
  takeSpare(count: number): number[] | undefined
  /** Gives up ids that no commit will name, so that their chunks are collected before the lease ends. */
  abandon(ids: readonly number[]): void
  /** Call between two manifest pages: the next page may come from another lease. */
  turnPage(signal: AbortSignal): Promise<void>
  /** `failed`: uncommitted chunks may have been written. */
  close(failed: boolean): void
}

export class Leases {
  readonly #env: Env
  readonly #meta: MetaCaller
  readonly #space: SpaceWaits | undefined
  readonly #held = new Set<LeaseState>()
  readonly #lifetime: Scope
  readonly #releases = new Set<Promise<void>>()
  #fetching: Promise<void> | undefined
  /** Latest failure of the lease request in progress. */
  #lastFailure: StoreError | undefined

  constructor(env: Env, meta: MetaCaller, space?: SpaceWaits) {
    this.#space = space
    this.#env = env
    this.#meta = meta
    this.#lifetime = new Scope(env.clock, {}, 'hold a writer lease')
  }

  /** Opens the ids of one upload, which takes at most `ids` before calling `turnPage`. */
  async open(signal: AbortSignal, ids: number = limits.pageChunksMax): Promise<LeaseUse> {
    let held = await this.#acquire(ids, signal)
    let reserved = ids
    const all = [held]
    const taken: number[] = []
    const giveBack = (): void => {
      held.reserved -= reserved
      reserved = 0
    }
    // Plain fields, because a literal with getters is slow to create.
    const use: { -readonly [Field in keyof LeaseUse]-?: LeaseUse[Field] } = {
      lease: held.id,
      stagedUpload: '',
      capabilities: held.capabilities,
      take: () => {
        // Chunks under a lost lease cannot be committed, so fail now instead of after the last byte.
        if (held.lost) {
          throw new StoreError('FENCED', 'the writer lease expired before it was renewed: start the upload again', {
            outcome: 'definite',
          })
        }
        if (held.next >= held.end) {
          throw new StoreError('OVERLOADED', 'the writer lease ran out of chunk ids: start fewer uploads at once', {
            outcome: 'definite',
          })
        }
        if (reserved > 0) {
          reserved--
          held.reserved--
        }
        held.used = true
        if (taken.push(held.next) > unstagedMax) taken.shift()
        return held.next++
      },
      takeSpare: (count: number): number[] | undefined => {
        if (!this.#lasts(held, count)) return undefined
        held.reserved += count
        reserved += count
        return Array.from({ length: count }, () => use.take())
      },
      abandon: (abandoned: readonly number[]) => {
        for (const one of all) this.#abandon(one, abandoned, '')
      },
      turnPage: async (pageSignal: AbortSignal) => {
        giveBack()
        // Keep the current lease while it lasts. Before cluster version 2 an upload cannot change leases.
        if (this.#lasts(held, pageIdsMax)) held.reserved += limits.pageChunksMax
        else {
          held = await this.#acquire(limits.pageChunksMax, pageSignal, pageIdsMax)
          all.push(held)
          use.lease = held.id
          use.capabilities = held.capabilities
        }
        reserved = limits.pageChunksMax
      },
      close: (failed: boolean) => {
        giveBack()
        for (const one of all.splice(0)) {
          one.users--
          if (failed) this.#retire(one)
          if (!this.#releaseIfDone(one) && failed) this.#abandon(one, taken, use.stagedUpload)
        }
      },
    }
    return use
  }

  #abandon({ id, end, lost }: LeaseState, taken: readonly number[], abandonedUpload: string): void {
    const abandonedChunks = taken.filter((chunk) => chunk >= id && chunk < end)
    if (lost || (abandonedChunks.length === 0 && abandonedUpload === '')) return
    this.#meta
      .call('renewLease', { id, ttlMs, abandonedChunks, abandonedUpload }, { signal: this.#lifetime.signal })
      .catch(() => undefined) // the end of the lease frees them too
  }

  /** True while `ids` more ids can be reserved. */
  #lasts(held: LeaseState, ids: number): boolean {
    return !held.lost && held.end - held.next - held.reserved >= ids && this.#isAlive(held)
  }

  #isAlive({ renewedMs, ttlMs: lifeMs }: LeaseState): boolean {
    return this.#env.clock.monotonicMs() - renewedMs < lifeMs
  }

  /** True when new uploads should move to the next lease as soon as there is one. */
  #isNearItsEnd(held: LeaseState): boolean {
    const ageMs = this.#env.clock.monotonicMs() - held.grantedMs
    return (
      ageMs >= (this.#space?.isShort === true ? shortAgeMaxMs : ageMaxMs) ||
      held.end - held.next < aheadIds ||
      !this.#isAlive(held)
    )
  }

  /**
   * Registers the caller as a user at once. Otherwise the next lease could arrive first and release this one as unused.
   */
  async #acquire(ids: number, signal: AbortSignal, leastLeft = ids): Promise<LeaseState> {
    for (;;) {
      for (const held of this.#held) {
        if (held.retired || !this.#lasts(held, leastLeft)) continue
        if (this.#isNearItsEnd(held)) this.#fetch().catch(() => undefined) // asked again when it is needed
        held.reserved += ids
        held.users++
        return held
      }
      // Loop, because other waiters may reserve the whole new lease first.
      await withSignal(this.#fetch(), signal, () => this.#lastFailure)
    }
  }

  #fetch(): Promise<void> {
    this.#fetching ??= this.#grant().finally(() => {
      this.#fetching = undefined
      this.#lastFailure = undefined
    })
    return this.#fetching
  }

  async #grant(): Promise<void> {
    const askedMs = this.#env.clock.monotonicMs()
    const failing = (error: StoreError): void => void (this.#lastFailure = error)
    const lease = await this.#meta.call('grantLease', { ttlMs }, { signal: this.#lifetime.signal, failing })
    if (!Number.isSafeInteger(lease.id + lease.count) || lease.id <= 0 || lease.count < 2 * aheadIds) {
      throw new StoreError(
        'INTERNAL',
        `meta granted a writer lease of ${lease.count} ids: want at least ${2 * aheadIds}`,
      )
    }
    for (const held of this.#held) if (this.#isNearItsEnd(held)) this.#retire(held)
    const held: LeaseState = {
      id: lease.id,
      next: lease.id,
      end: lease.id + lease.count,
      reserved: 0,
      grantedMs: askedMs,
      renewedMs: askedMs,
      ttlMs: lease.ttlMs,
      users: 0,
      used: true,
      retired: false,
      lost: false,
      timer: undefined,
      capabilities: new Capabilities(this.#env.clock, lease.capabilities ?? [], () => this.#extend(held)),
    }
    this.#held.add(held)
    this.#renewLater(held, lease.ttlMs / 3)
  }

  #renewLater(held: LeaseState, delayMs: number): void {
    held.timer = this.#env.clock.after(delayMs, () => {
      this.#renew(held).catch(() => undefined) // `renew` deals with its failures
    })
  }

  async #renew(held: LeaseState): Promise<void> {
    if (held.users === 0 && !held.used) this.#retire(held)
    if (this.#releaseIfDone(held)) return
    held.used = false
    try {
      await taskOf(this.#env, 'renew writer leases').run(() => held.capabilities.renew(held.capabilities.serial))
      if (this.#held.has(held)) this.#renewLater(held, held.ttlMs / 3)
    } catch (error) {
      const failure = asStoreError(error, 'renew the writer lease')
      if (failure.code === 'CANCELLED') return
      this.#env.log.warn('writer lease not renewed', { lease: held.id, code: failure.code, reason: failure.message })
      const lateMs = this.#env.clock.monotonicMs() - held.renewedMs
      if (failure.code === 'FENCED' || failure.code === 'NOT_FOUND' || lateMs >= held.ttlMs) {
        held.lost = true
        this.#retire(held)
        this.#releaseIfDone(held)
      } else if (failure.code === 'UNAUTHENTICATED' || failure.code === 'PERMISSION_DENIED') {
        // Another renewal would be refused too. Uploads in progress get the same error from their commit.
        this.#retire(held)
      } else if (this.#held.has(held)) {
        this.#renewLater(held, held.ttlMs / 20)
      }
    }
  }

  /** Renews the lease at meta, and returns its new capabilities. */
  async #extend(held: LeaseState): Promise<readonly NodeCapability[]> {
    const askedMs = this.#env.clock.monotonicMs()
    const lease = await this.#meta.call('renewLease', { id: held.id, ttlMs }, { signal: this.#lifetime.signal })
    held.renewedMs = askedMs
    held.ttlMs = lease.ttlMs
    return lease.capabilities ?? []
  }

  #retire(held: LeaseState): void {
    held.retired = true
    this.#releaseIfDone(held)
  }

  /** True when the lease is released or being released. */
  #releaseIfDone(held: LeaseState): boolean {
    if (!held.retired || held.users > 0) return false
    if (!this.#held.delete(held)) return true
    held.timer?.cancel()
    if (!held.lost) {
      const release = this.#meta.call('releaseLease', { id: held.id }, { signal: this.#lifetime.signal }).then(
        () => undefined,
        () => undefined, // it expires by itself
      )
      this.#releases.add(release)
      release.finally(() => this.#releases.delete(release)).catch(() => undefined)
    }
    return true
  }

  /** Releases all leases, waiting at most `waitMs` for the replies. */
  async close(waitMs: number): Promise<void> {
    for (const held of this.#held) {
      held.users = 0
      this.#retire(held)
    }
    const timer = this.#env.clock.after(waitMs, () => {
      this.#lifetime.abort(
        new StoreError('CANCELLED', 'closed before the writer lease was given back: it expires by itself'),
      )
    })
    if (this.#fetching !== undefined)
      this.#lifetime.abort(new StoreError('CANCELLED', 'the connection was closed by the caller'))
    await Promise.all(this.#releases)
    timer.cancel()
    this.#lifetime.abort(new StoreError('CANCELLED', 'the connection was closed by the caller'))
    this.#lifetime.close()
  }
}
