/**
 * Tells which meta nodes belong to another history (docs/RULES.md, history rule 1). Raft cannot: a majority that was rolled
 * back uses its terms again, so the logs seem to match, and a snapshot would replace the only copy of the later entries.
 *
 * Of two nodes that have diverged, the one that has applied more can always tell. Each therefore learns the other's mark
 * before it sends or accepts a message on a stream.
 */

import type { DatedMark } from '../../model/history/mark.ts'
import { isHexId, type NodeId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { PeerMark, StateHistory } from '../common/types.ts'

const peersMax = 64

interface HistoryHost {
  readonly state: StateHistory
  readonly log: Log
  appliedIndex(): number
  /** The end of the log while this node leads. A leader gets no entry from anyone. */
  leaderLastIndex(): number | undefined
  /** The index of the configuration, if this node is its only voter. */
  aloneSince(): number | undefined
}

export class PeerHistories {
  readonly #host: HistoryHost
  /** The marks that the state does not contain. Usually it soon will. */
  readonly #unmatched = new Map<NodeId, PeerMark & { isLogged: boolean }>()

  constructor(host: HistoryHost) {
    this.#host = host
  }

  /** This node's mark, unless it is still of the leadership that the peer was told. */
  markAfter(told: string | undefined): DatedMark | undefined {
    const { state } = this.#host
    return state.leadership() === told ? undefined : state.mark()
  }

  heard(
    id: NodeId,
    mark: holdfast.v1.HistoryMark | null | undefined,
    facts: Partial<Omit<PeerMark, 'id' | 'mark'>>,
  ): void {
    const before = this.#unmatched.get(id)
    this.#unmatched.delete(id)
    if (!mark || !isHexId(mark.leadership) || ![mark.index, mark.timeMs].every(Number.isSafeInteger)) return
    const [oldest] = this.#unmatched.keys()
    if (oldest !== undefined && this.#unmatched.size >= peersMax) this.#unmatched.delete(oldest)
    const { machine, configIndex = 0, isOutgrown = false } = { ...before, ...facts }
    this.#unmatched.set(id, { id, mark, machine, configIndex, isOutgrown, isLogged: before?.isLogged === true })
  }

  /** Also true for the successor of a leader that has not stepped down yet. It does so for lack of a quorum. */
  differs(id: NodeId): boolean {
    const peer = this.#unmatched.get(id)
    if (peer === undefined) return false
    const { index } = peer.mark
    if (index > this.#host.appliedIndex()) return index > (this.#host.leaderLastIndex() ?? index)
    if (this.#host.state.contains(peer.mark)) {
      this.#unmatched.delete(id)
      return false
    }
    if (!peer.isLogged) this.#host.log.warn('a meta node has another history', { peer: id, index })
    peer.isLogged = true
    return true
  }

  /** True if this node is the only voter, and a peer has the newer configuration `configIndex`. */
  isOutgrownBy(configIndex: number): boolean {
    return configIndex > (this.#host.aloneSince() ?? configIndex)
  }

  differing(): PeerMark[] {
    return [...this.#unmatched.values()].filter(({ id }) => this.differs(id))
  }
}
