/** Begins the stripes of one upload where its cutter has planned them, if there are disks and memory for them. */

import { unfitReason } from '../../../core/erasure/grouping.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { StripeStart } from '../../body/stripe-cutter.ts'
import type { ParityMemory } from '../../body/parity-memory.ts'
import type { LeaseUse } from '../leases.ts'
import type { ChunkWrite } from '../replicas/chunk-write.ts'
import { Member, type StripeDeps, type StripePlan, StripeWrite } from './stripe-write.ts'

/** A chunk of a manifest page that is not committed yet. */
export type PageEntry = ChunkWrite | Member

export type WrittenStripe = holdfast.v1.WrittenStripe.$Properties

interface UploadParts extends Required<Pick<StripePlan, 'signal' | 'replicate'>> {
  readonly copies: number
  readonly lease: LeaseUse
  readonly memory: ParityMemory
}

export class StripeWriter {
  readonly #deps: StripeDeps
  readonly #upload: UploadParts
  readonly #suspects = new Set<number>()
  /** The stripe that takes the next chunks. */
  current: StripeWrite | undefined

  constructor(deps: StripeDeps, upload: UploadParts) {
    this.#deps = deps
    this.#upload = upload
  }

  /** Ends the current stripe, and begins another if it can. `room`: the chunks that the page still takes. */
  async begin(start: StripeStart, room: number): Promise<StripeWrite | undefined> {
    this.end()
    const { copies, lease, memory, signal, replicate } = this.#upload
    const { scheme, memberBytes, isInHand } = start
    const { k, m } = scheme
    const width = Math.min(start.members, room)
    if (width < m || unfitReason({ length: memberBytes, copies }, { k: width, m }) !== undefined) return undefined
    const release = await memory.reserve(m * memberBytes, isInHand, signal)
    if (release === undefined) return undefined
    try {
      const kind = { k, m, copies }
      const targets = (await this.#deps.placements.stripes.take(kind, signal))?.slice(0, width + m)
      const parityIds = targets && lease.takeSpare(m)
      if (targets === undefined || parityIds === undefined) return undefined
      const abandon = (ids: readonly number[]): void => lease.abandon(ids)
      const plan = { kind, targets, memberBytes, parityIds, suspects: this.#suspects, signal, replicate, abandon }
      return (this.current = new StripeWrite(this.#deps, plan))
    } finally {
      if (this.current === undefined) release()
      else this.current.settled.then(release, release)
    }
  }

  /** Call it when the body ends or fails. */
  end(): void {
    this.current?.end()
    this.current = undefined
  }
}

/** The stripes whose data members are in the page. */
export function stripesIn(page: readonly PageEntry[]): StripeWrite[] {
  return [...new Set(page.flatMap((entry) => (entry instanceof Member ? entry.stripe : [])))]
}

/** As a page or a commit names them. */
export function stripeRefsOf(page: readonly PageEntry[]): WrittenStripe[] {
  return page.flatMap(
    (entry, at) => (entry instanceof Member && entry.stripe.data[0] === entry && entry.stripe.ref(at)) || [],
  )
}
