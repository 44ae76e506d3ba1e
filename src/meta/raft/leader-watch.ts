/**
 * Notifies handlers of leadership: once this node has applied its first entry of the term, and once when it is lost.
 */

import type { Env } from '../../ports/env.ts'
import type { RaftView } from '../../core/raft/raft.ts'
import type { LeaderLoss } from '../common/types.ts'
import type { Running } from './assemble.ts'

/** A shorter loss of quorum is not reported. */
const quorumLossMinMs = 1000
/** After this long without a leader, a warning is logged. */
const leaderlessWarnMs = 10_000
/** A leader has recorded the outage after this long. Shorter-lived leaders leave that to their successor. */
const settledMs = 5000

type Handler = (term: number | undefined, loss?: LeaderLoss) => void

export class LeaderWatch {
  readonly #env: Pick<Env, 'clock' | 'log' | 'metrics'>
  readonly #handlers: Handler[] = []
  /** Called after every `notice`. */
  readonly #watchers = new Set<() => void>()
  readonly #tickMs: number
  #term: number | undefined
  /** The last known leader. */
  #leader = ''
  #announced = false
  /** The leader that this node follows, or followed last. */
  #followed: { readonly leader: string; readonly heardMs: number } | undefined
  #lostMs: number | undefined
  #warnedLeaderless = false
  /** When this node last lost leadership. */
  #ledMs: number | undefined
  /** Start of `#leader`'s uninterrupted leadership. */
  #leadsSinceMs: number | undefined
  #settled = false
  readonly #id: string
  readonly #outageSince: () => number | undefined

  /** `outageSince`: wall time at which most members crashed, if they are restarting together. */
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

  /** True once some leader since this node's start has lasted long enough to record an outage. */
  get settled(): boolean {
    return this.#settled
  }

  unwatch(watcher: () => void): void {
    this.#watchers.delete(watcher)
  }

  /** Detects changes since the last call. `lost` runs before the handlers are told of lost leadership. */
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
      const loss = view.forcedCampaign ? undefined : this.#loss()
      this.#followed = undefined
      this.#lostMs = undefined
      this.#ledMs = undefined
      this.#warnedLeaderless = false
      for (const handler of this.#handlers) handler(term, loss)
    }
    this.#notifyWatchers()
  }

  /** Must run before `#leader` is updated. */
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
      this.#warnedLeaderless = false
      return
    }
    this.#lostMs ??= nowMs
    if (this.#warnedLeaderless || nowMs - this.#lostMs < leaderlessWarnMs) return
    this.#warnedLeaderless = true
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
    // A quorum that is back at once means that nodes were only busy.
    if (this.#ledMs === undefined || nowMs - this.#ledMs < quorumLossMinMs) return undefined
    return { leader: this.#id, lastHeardMs: this.#ledMs, detectedMs: this.#ledMs }
  }

  /** Ends leadership now, regardless of the core's state. */
  withdraw(): void {
    this.#term = undefined
    if (this.#announced) {
      this.#announced = false
      for (const handler of this.#handlers) handler(undefined)
    }
    this.#notifyWatchers()
  }

  /** Iterates over a copy, because watchers may be added or removed meanwhile. */
  #notifyWatchers(): void {
    const watchers = Array.from(this.#watchers)
    for (const watcher of watchers) watcher()
  }
}

/** Wall time at which the cluster lost its majority in a mass crash. Undefined if most nodes shut down cleanly. */
export function outageSince(running: Running | undefined, ownDiedMs: number): number | undefined {
  const { core, transport } = running ?? {}
  const voters = (core?.config.config.members ?? []).filter(({ role }) => role !== 'learner')
  const died = voters.map(({ id }) => (id === running?.self.node ? ownDiedMs : (transport?.infoOf(id)?.diedMs ?? 0)))
  // A peer that has not reported yet sorts as the oldest: it may have been down for long.
  return died.sort((a, b) => b - a)[Math.floor(voters.length / 2)] || undefined
}

/** True if a leader is known and no transfer is in progress. */
export function isSettled({ role, leader, transferring }: RaftView): boolean {
  return !transferring && (role === 'leader' || leader !== '')
}
