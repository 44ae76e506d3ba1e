/**
 * Begins this term's leadership, and gives the storage nodes the mark to store. The mark moves only when data changes,
 * so an idle cluster writes none (docs/RULES.md, history rule 12).
 */

import { toHex } from '../../../base/bytes.ts'
import type { Accepted, Effect } from '../../../core/meta/schema/commands.ts'
import { StoreError } from '../../../model/errors.ts'
import { type DatedMark, historyVersion } from '../../../model/history/mark.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { AppliedReply } from '../../common/types.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import type { Hold } from './hold.ts'

/** Each mark costs every disk one sync. */
const intervalMs = 750
const dataReplies: ReadonlySet<Accepted['kind']> = new Set(['committed', 'removed', 'bucket', 'paired'])
const dataEffects: ReadonlySet<Effect['kind']> = new Set(['chunk', 'trash', 'lifecycle', 'erasure'])

function changesData({ reply, effects }: AppliedReply): boolean {
  return (reply.ok && dataReplies.has(reply.kind)) || effects.some(({ kind }) => dataEffects.has(kind))
}

export class Marks {
  readonly #context: LeaderContext
  readonly #hold: Hold
  readonly #announce: () => void
  readonly #worker: Worker
  readonly #alarm: Alarm
  #leadership: string | undefined
  /** The last change of data. */
  #newest: DatedMark | undefined
  #published: DatedMark | undefined
  #publishedMs = Number.NEGATIVE_INFINITY

  /** `announce` sends every attached node a Beat. An idle node's next heartbeat would be too late. */
  constructor(context: LeaderContext, hold: Hold, announce: () => void) {
    this.#context = context
    this.#hold = hold
    this.#announce = announce
    this.#worker = new Worker(context, 'begin the leadership', () => this.#begin())
    this.#alarm = new Alarm(context, () => {
      this.#publishedMs = context.nowMs()
      this.#publish()
    })
    this.clusterChanged()
  }

  clusterChanged(): void {
    if (this.#context.version >= historyVersion) this.#worker.kick()
  }

  applied(results: readonly AppliedReply[]): void {
    if (this.#leadership === undefined || !results.some(changesData)) return
    this.#advance(this.#leadership)
    this.#alarm.setEarlier(Math.max(this.#context.nowMs(), this.#publishedMs + intervalMs))
  }

  /** For a node whose marks were checked. Without a hold, a mark below cluster version 5 is one that was given up. */
  beatFields(): Pick<holdfast.v1.Beat.$Properties, 'mark' | 'clearsMark'> {
    if (this.#published !== undefined) return { mark: this.#published }
    return { clearsMark: this.#context.version < historyVersion && !this.#context.deletesHeld }
  }

  async #begin(): Promise<void> {
    if (this.#leadership !== undefined) return
    const id = toHex(this.#context.env.entropy.bytes(16))
    const reply = await this.#context.propose({ kind: 'beginLeadership', id })
    if (!reply.ok) throw new StoreError(reply.code, `begin the leadership: ${reply.message}`)
    await this.#hold.replicate()
    this.#context.check()
    this.#leadership = id
    this.#advance(id)
    this.#publish()
  }

  #advance(leadership: string): void {
    const { appliedIndex: index, appliedTerm, committedMs: timeMs, term } = this.#context
    // An entry of the next leader is no part of this leadership.
    if (appliedTerm === term) this.#newest = { leadership, index, timeMs }
  }

  #publish(): void {
    this.#published = this.#newest
    this.#announce()
  }
}
