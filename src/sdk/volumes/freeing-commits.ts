/**
 * The write path of commits that free space: trims and merges. Its requests may use the headroom of full disks. It shares
 * no queue, memory, lease or placement with ordinary puts, because those may be waiting for the space that it frees.
 */

import { limits } from '../../model/limits.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { BufferPool } from '../write/body.ts'
import { ByteBudget } from '../call/byte-budget.ts'
import { Commits } from '../write/commits.ts'
import { Leases } from '../write/leases.ts'
import { Placements } from '../write/placements.ts'
import { PutLimiter } from '../write/put-limiter.ts'
import type { UploadDeps } from '../write/upload.ts'

const chunkBytes = limits.chunkBytesDefault
const chunksInFlight = 6
const flaggedCalls: ReadonlySet<string> = new Set(['grantLease', 'place', 'commit'])

export class FreeingCommits extends Commits {
  readonly #own: Pick<UploadDeps, 'leases' | 'placements' | 'turns'>

  constructor(shared: UploadDeps) {
    const { env, writes, retryMs } = shared
    const meta: MetaCaller = {
      call: (kind, request, options) =>
        shared.meta.call(kind, flaggedCalls.has(kind) ? { ...request, freesSpace: true } : request, options),
    }
    const placements = new Placements(env, meta, writes, retryMs)
    const own = {
      leases: new Leases(env, meta, placements.space),
      placements,
      turns: new PutLimiter(env.clock),
      budget: new ByteBudget(chunksInFlight * chunkBytes),
      pool: new BufferPool(chunkBytes, chunksInFlight),
    }
    super({ ...shared, ...own, meta, chunkBytes, freesSpace: true })
    this.#own = own
  }

  /** Waits at most `waitMs` for the release of its leases. */
  async close(waitMs: number): Promise<void> {
    await this.#own.leases.close(waitMs)
    this.#own.placements.close()
    this.#own.turns.close()
  }
}
