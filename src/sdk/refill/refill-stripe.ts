/**
 * Stores the chunks of a listed stripe once each, with their parity, as a put does.
 *
 * Unlike a put, it waits for slow disks and tries again. Nobody waits for one stripe, the restore itself keeps the disks
 * busy, and held deletes may keep the converter from freeing the space of replicas.
 */

import { equalBytes } from '../../base/bytes.ts'
import { leaseSpan } from '../../model/ids.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sleep } from '../call/scope.ts'
import type { Call } from '../call/trace.ts'
import { Capabilities } from '../transport/capabilities.ts'
import { HeldChunk } from '../write/held-chunk.ts'
import { StripeWrite } from '../write/stripes/stripe-write.ts'
import type { UploadDeps } from '../write/upload.ts'
import type { RefillBytes, RefillStripe } from './types.ts'

export interface Summed extends RefillBytes {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
}

interface Attempt {
  readonly isSealed: boolean
  /** The data members, with the disks that they were sent to. */
  readonly sent: readonly holdfast.v1.ChunkRef.$Properties[]
}

interface Outcome {
  readonly isSealed: boolean
  /** For each chunk, the disks that got it in an attempt that failed. */
  readonly unused: ReadonlyMap<number, ReadonlySet<number>>
}

const memberTimeoutMs = 60_000
/** Long enough for a node to restart, or for an election. */
const retryMs = 60_000

/** Undefined if the chunks cannot become this stripe. */
async function tryStripe(
  deps: UploadDeps,
  stripe: RefillStripe,
  chunks: readonly Summed[],
  call: Call,
): Promise<Attempt | undefined> {
  const { env, meta, placements, leases } = deps
  const { signal, trace } = call
  const { k, m, copies, data } = stripe
  const kind = { k, m, copies }
  const admit = (): Promise<holdfast.v1.RefillReply> =>
    meta.call('refill', { step: 'admit', chunks: [...chunks] }, call)
  const isListed =
    chunks.length === data.length && data.every(({ root }, i) => equalBytes(root, (chunks[i] as Summed).root))
  const admitted = isListed ? await admit() : undefined
  if (!admitted?.chunks.length) return undefined
  const targets = await placements.stripes.take(kind, signal)
  if (targets === undefined || targets.length < data.length + m) return { isSealed: false, sent: [] }
  const capabilities = new Capabilities(env.clock, admitted.disks, async () => (await admit()).disks)
  const lease = await leases.open(signal, m)
  let write: StripeWrite | undefined
  let isSealed = false
  try {
    write = new StripeWrite(deps, {
      kind,
      targets: targets.slice(0, data.length + m),
      memberBytes: Math.max(...chunks.map(({ length }) => length)),
      parityIds: Array.from({ length: m }, () => lease.take()),
      parityLease: { lease: lease.lease, capabilities: lease.capabilities },
      suspects: new Set(),
      signal,
      memberTimeoutMs,
    })
    for (const { id, bytes, root, blockSums } of chunks) {
      const held = new HeldChunk(deps, bytes.length)
      await held.take(signal)
      if (!write.takes(bytes.length)) {
        held.release()
        break
      }
      await write.add(() => ({ id, lease: id - (id % leaseSpan), bytes, root, blockSums, trace, capabilities }), held)
    }
    write.end()
    await write.met
    const sent = write.data.map((member) => member.ref())
    const parity = write.ref(0)?.parity
    if (parity) {
      const request = {
        step: 'seal',
        stripe: { ...stripe, data: [...data] },
        chunks: [...sent, ...parity],
        lease: lease.lease,
      }
      isSealed = (await meta.call('refill', request, call)).stored.length > 0
    }
    return { isSealed, sent }
  } finally {
    write?.end()
    await write?.settled
    lease.close(!isSealed)
  }
}

export class StripeRefills {
  readonly #deps: UploadDeps
  /** The first failure since the last seal. All stripes share it, so a dead disk delays the restore only once. */
  #failingSinceMs: number | undefined

  constructor(deps: UploadDeps) {
    this.#deps = deps
  }

  /** `chunks` are the data members, in order. */
  async store(stripe: RefillStripe, chunks: readonly Summed[], call: Call): Promise<Outcome> {
    const { clock } = this.#deps.env
    const unused = new Map<number, Set<number>>()
    let sinceMs = Number.POSITIVE_INFINITY
    for (let round = 0; ; round++) {
      const attempt = await tryStripe(this.#deps, stripe, chunks, call)
      if (attempt === undefined) return { isSealed: false, unused }
      if (attempt.isSealed) {
        this.#failingSinceMs = undefined
        return { isSealed: true, unused }
      }
      for (const { id, replicas } of attempt.sent) {
        const disks = (replicas ?? []).map(({ disk }) => disk ?? 0)
        unused.set(id ?? 0, new Set([...(unused.get(id ?? 0) ?? []), ...disks]))
      }
      this.#failingSinceMs ??= clock.monotonicMs()
      sinceMs = Math.min(sinceMs, this.#failingSinceMs)
      if (clock.monotonicMs() - sinceMs >= retryMs) return { isSealed: false, unused }
      await sleep(clock, Math.min(10_000, 250 * 2 ** round), call.signal)
    }
  }
}
