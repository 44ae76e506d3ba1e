/**
 * Finds out in each term whether the metadata is stale (docs/RULES.md, history rules).
 *
 * A stale leader cannot tell by itself. So nothing is deleted or expires in a new term until every storage node has
 * registered, or no further one has for `quietMs`. A disk that comes later is still checked before it gets any command.
 */

import type { HistoryStanding } from '../../../model/history/evidence.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { AppliedReply, PeerMark } from '../../common/types.ts'
import type { Leases } from '../gc/leases.ts'
import type { Topology } from '../nodes/topology.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { DiskCheck } from './disk-check.ts'
import { FileCheck } from './file-check.ts'
import { Hold } from './hold.ts'
import { Marks } from './marks.ts'

const quietMs = 10_000

interface HistoryParts {
  readonly topology: Topology
  readonly leases: Leases
  readonly loaded: Promise<void>
  readonly sessions: { announceMark(): void }
}

export class HistoryControl {
  readonly hold: Hold
  readonly marks: Marks
  readonly disks: DiskCheck
  readonly files: FileCheck
  readonly #context: LeaderContext
  readonly #parts: HistoryParts
  readonly #members: Worker
  readonly #opener: Worker
  readonly #quiet: Alarm
  readonly #registered = new Set<NodeId>()
  /** A disk has chunks and no mark. Only the backups that the machines are about to report can reveal its history. */
  #awaitsFiles = false
  /** Nodes of older releases have no mark, and expect no announcement. */
  #hasShownMark = false

  constructor(context: LeaderContext, parts: HistoryParts) {
    this.#context = context
    this.#parts = parts
    this.hold = new Hold(context, parts.leases)
    this.disks = new DiskCheck(context, this.hold)
    this.files = new FileCheck(context, this.hold)
    this.marks = new Marks(context, this.hold, () => parts.sessions.announceMark())
    this.#members = new Worker(context, 'check the marks of meta nodes', () => this.#checkMembers())
    const allowDeletes = context.deferDeletes()
    this.#opener = new Worker(context, 'check the marks', async () => {
      await this.#checkMembers()
      await this.hold.settled()
      allowDeletes()
    })
    this.#quiet = new Alarm(context, () => this.#opener.kick())
    context.run('await the marks', () => parts.loaded.then(() => this.#openIfComplete()))
  }

  applied(results: readonly AppliedReply[]): void {
    this.marks.applied(results)
    this.files.applied()
  }

  clusterChanged(): void {
    this.hold.clusterChanged()
    this.disks.clusterChanged()
    this.marks.clusterChanged()
    // Below cluster version 5, only the removal of a mark keeps the next leader from reporting it again.
    if (this.#hasShownMark && this.marks.beatFields().clearsMark === true) this.#parts.sessions.announceMark()
  }

  /** The node's disks have passed `DiskCheck`. */
  registered({ node, disks }: holdfast.v1.Register): void {
    this.#hasShownMark ||= disks.some(({ mark }) => Boolean(mark))
    if (this.#context.marksPending === undefined || this.#registered.has(node)) return
    this.#registered.add(node)
    const hasMachines = this.#context.points.machines().length > 0
    this.#awaitsFiles ||= hasMachines && disks.some(({ chunks, mark }) => chunks > 0 && !mark)
    this.#quiet.set(this.#context.nowMs() + quietMs)
    this.#openIfComplete()
  }

  /** Call about once a second. */
  watchMembers(): void {
    if (this.#otherMembers.length > 0) this.#members.kick()
  }

  /** A member of another history may have its only copy, so it is not replaced during the hold. */
  get keepsMembers(): boolean {
    return this.#context.deletesHeld && this.hold.evidence.some(({ kind }) => kind === 'member' || kind === 'clone')
  }

  /** True for a member whose history the operator has given up. It can never follow this leader. */
  isGivenUp(member: NodeId): boolean {
    return this.#otherMembers.some(
      ({ id, mark }) => id === member && this.hold.standingOf(mark.leadership) === 'given-up',
    )
  }

  get #otherMembers(): readonly PeerMark[] {
    return this.#context.replicator.peersOfOtherHistories?.() ?? []
  }

  #openIfComplete(): void {
    if (this.#awaitsFiles) return
    for (const { id, record } of this.#parts.topology.nodes.values()) {
      if (record.mode !== 'decommissioned' && !this.#registered.has(id)) return
    }
    this.#quiet.set(undefined)
    this.#opener.kick()
  }

  async #checkMembers(): Promise<void> {
    await this.#parts.loaded
    for (const peer of this.#otherMembers) {
      // The hold comes first, because this node leads again after a restart.
      if ((await this.#judgeMember(peer)) === 'later') this.#context.replicator.yieldIfOutgrown?.(peer)
      this.#context.check()
    }
  }

  async #judgeMember({ id, mark, machine: reported, isOutgrown }: PeerMark): Promise<HistoryStanding> {
    const known = this.hold.standingOf(mark.leadership)
    // It may keep writing, which is no news.
    if (known === 'given-up' || (known === 'later' && this.hold.evidence.some(({ place }) => place === id)))
      return known
    const machine = this.#context.points.machines().find(({ member }) => member?.id === id)?.name ?? reported ?? id
    const { timeMs, index } = mark
    return await this.hold.judge(mark, {
      kind: isOutgrown ? 'clone' : 'member',
      machine,
      place: id,
      timeMs,
      index,
      dataDirectory: '',
    })
  }
}
