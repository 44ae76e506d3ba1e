/** What a client's degraded reads share: the stripes that meta has named, and two limits on memory. */

import type { Clock } from '../../../ports/clock.ts'
import { ByteBudget } from '../../call/byte-budget.ts'
import type { ReplicaChoice } from '../../transport/replica-choice.ts'
import type { DecodedRange, ReadDeps, StripeDecoder } from '../chunk-read.ts'
import type { LocatedChunk } from '../read-failures.ts'
import { decode } from './decode.ts'
import { StripeLookup } from './lookup.ts'

const MiB = 1024 * 1024
/** Sixteen windows at 4+2. */
const sourceBytesMax = 48 * MiB
const heldBytesMax = 64 * MiB

export class StripeReads implements StripeDecoder {
  readonly lookup: StripeLookup
  /** For the sources of the windows that are being decoded. A window beyond it waits. */
  readonly sources = new ByteBudget(sourceBytesMax)
  /** For members that were read before their turn (shared-members.ts). A read beyond it shares nothing. */
  readonly held = new ByteBudget(heldBytesMax)

  constructor(clock: Clock, choice: ReplicaChoice) {
    this.lookup = new StripeLookup(clock, choice)
  }

  async read(deps: ReadDeps, { chunk, from, to, give, signal, avoided, located }: DecodedRange): Promise<boolean> {
    const stripe = await this.lookup.find(chunk, signal)
    if (stripe === undefined) return false
    located()
    await decode(deps, this.sources, { stripe, outputs: [{ chunk, give }], from, to, avoided }, signal)
    return true
  }

  forget(chunk: LocatedChunk): void {
    this.lookup.forget(chunk)
  }
}
