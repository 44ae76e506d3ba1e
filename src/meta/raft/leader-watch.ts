/**
 * Who is told that this node leads: handlers hear of a term once the node has applied its own first entry in it, and of
 * the loss exactly once.
 */

import type { Env } from '../../ports/env.ts'
import type { RaftView } from '../../core/raft/raft.ts'
import type { LeaderLoss } from '../common/types.ts'

/** Without a majority for so long: that is told. */
const blinkMs = 1000
/** Without a leader for so long, something stands in the way of an election: that is logged. */
const missedMs = 10_000
/** A leader that has led for so long has recorded what it found: those that come and go after a power cut leave it to the next. */
const settledMs = 5000

type Handler = (term: number | undefined, loss?: LeaderLoss) => void

export class LeaderWatch {
  readonly #env: Pick<Env, 'clock' | 'log' | 'metrics'>
  readonly #handlers: Handler[] = []
  /** Called after every look at the core; for those who wait for a change. */
  readonly #watchers = new Set<() => void>()
  readonly #tickMs: number
  #term: number | undefined
  /** Who led last, as far as this node knows. */
  #leader = ''
  #announced = false
  /** The leader that this node follows, or followed last. */
  #followed: { readonly leader: string; readonly heardMs: number } | undefined
  #lostMs: number | undefined
  #isMissed = false
  /** When this node led last, and lost its majority. */
  #ledMs: number | undefined
  /** Since when `#leader` leads without a break. */
  #leadsSinceMs: number | undefined
  #settled = false
  readonly #id: string
  readonly #outageSince: () => number | undefined

  /** `outageSince`: wall time since when most members were gone, asked when they come up together. */
  constructor(
    env: Pick<Env, 'clock' | 'log' | 'metrics'>,
    id: string,
    tickMs: number,
    outageSince: () => number | undefined,
  ) {
    this.#env = env
    this.#id = id
    this.#outageSince = outageSince
    this.#tickMs = tickMs
  }

  onChange(handler: Handler): void {
    this.#handlers.push(handler)
  }

  watch(watcher: () => void): void {
    this.#watchers.add(watcher)
  }

  /** Since it runs there has been a leader that had the time to record in what state it found the cluster. */
  get settled(): boolean {
    return this.#settled
  }

  unwatch(watcher: () => void): void {
    this.#watchers.delete(watcher)
  }

  /** Compares with what was seen last; `lost` runs before the handlers hear of a loss. */
  notice(view: RaftView, lost: () => void): void {
    const term = view.role === 'leader' ? view.term : undefined
    this.#settle(view.leader)
    if (view.leader !== '' && view.leader !== this.#leader) {
      this.#leader = view.leader
      this.#env.metrics.count('holdfast_raft_leader_changes_total')
    }
    if (term === undefined) this.#follow(view)
    if (this.#term !== undefined && term !== this.#term) {
      this.#env.log.info('lost leadership', { term: this.#term })
      this.#ledMs = this.#env.clock.monotonicMs()
      lost()
      this.withdraw()
    }
    if (term !== undefined && term !== this.#term) this.#env.log.info('elected leader', { term })
    this.#term = term
    if (term !== undefined && !this.#announced && view.applied >= view.firstOwnIndex) {
      this.#announced = true
      const loss = view.called ? undefined : this.#loss()
      this.#followed = undefined
      this.#lostMs = undefined
      this.#ledMs = undefined
      this.#isMissed = false
      for (const handler of this.#handlers) handler(term, loss)
    }
    this.#tellWatchers()
  }

  /** Compares with `#leader`, which is that of the last look. */
  #settle(leader: string): void {
    if (this.#settled) return
    const nowMs = this.#env.clock.monotonicMs()
    if (leader === '' || leader !== this.#leader) this.#leadsSinceMs = undefined
    if (leader !== '') this.#leadsSinceMs ??= nowMs
    this.#settled = this.#leadsSinceMs !== undefined && nowMs - this.#leadsSinceMs >= settledMs
  }

  #follow({ role, leader, sinceLeader, term }: RaftView): void {
    const nowMs = this.#env.clock.monotonicMs()
    if (role === 'follower' && leader !== '') {
      this.#followed = { leader, heardMs: nowMs - sinceLeader * this.#tickMs }
      this.#lostMs = undefined
      this.#ledMs = undefined
      this.#isMissed = false
      return
    }
    this.#lostMs ??= nowMs
    if (this.#isMissed || nowMs - this.#lostMs < missedMs) return
    this.#isMissed = true
    this.#env.log.warn('no meta node leads', { term, seconds: Math.round((nowMs - this.#lostMs) / 1000) })
  }

  #loss(): LeaderLoss | undefined {
    const nowMs = this.#env.clock.monotonicMs()
    const sinceMs = this.#settled ? undefined : this.#outageSince()
    if (sinceMs !== undefined) {
      const lastHeardMs = nowMs - Math.max(0, this.#env.clock.wallMs() - sinceMs)
      return { leader: undefined, lastHeardMs, detectedMs: nowMs }
    }
    if (this.#followed !== undefined) {
      const { leader, heardMs } = this.#followed
      return { leader, lastHeardMs: heardMs, detectedMs: this.#lostMs ?? nowMs }
    }
    // One that has its majority back at once was busy, or they were.
    if (this.#ledMs === undefined || nowMs - this.#ledMs < blinkMs) return undefined
    return { leader: this.#id, lastHeardMs: this.#ledMs, detectedMs: this.#ledMs }
  }

  /** Leadership ends here and now, whatever the core says. */
  withdraw(): void {
    this.#term = undefined
    if (this.#announced) {
      this.#announced = false
      for (const handler of this.#handlers) handler(undefined)
    }
    this.#tellWatchers()
  }

  /** Those of now: a watcher that is told may leave, and one that joins meanwhile waits for the next look. */
  #tellWatchers(): void {
    const watchers = Array.from(this.#watchers)
    for (const watcher of watchers) watcher()
  }
}
