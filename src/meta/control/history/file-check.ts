/**
 * Judges the backups and journals that machines report (docs/RULES.md, history rule 1). A file from below cluster version 5
 * has no mark. Its index and time then reveal a later history only until the stale metadata has passed both.
 */

import { containsMark } from '../../../core/meta/history/read.ts'
import { restoreKey, restoreRecord } from '../../../core/meta/machines/restore-record.ts'
import type { HistoryEvidence, HistoryReport, HistoryStanding } from '../../../model/history/evidence.ts'
import { indexGapUnit } from '../../recovery/id-gap.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Hold } from './hold.ts'

interface Position {
  readonly index: number
  readonly timeMs: number
}

export class FileCheck {
  readonly #context: LeaderContext
  readonly #hold: Hold
  readonly #start: Position
  /** The first position to which this leader has moved the committed time. No later entry has an earlier time. */
  #firstStamped: Position | undefined

  constructor(context: LeaderContext, hold: Hold) {
    this.#context = context
    this.#hold = hold
    this.#start = { index: context.appliedIndex, timeMs: context.committedMs }
  }

  /** Call after every applied group. */
  applied(): void {
    const { appliedIndex: index, committedMs: timeMs } = this.#context
    const first = this.#firstStamped
    // An operator can set the time back.
    if (first === undefined ? timeMs > this.#start.timeMs : timeMs < first.timeMs)
      this.#firstStamped = { index, timeMs }
  }

  async judge(report: HistoryReport): Promise<HistoryStanding> {
    const { kind, machine, path: place, timeMs, incarnation, index, mark, dataDirectory = '' } = report
    this.#hold.noteDirectory(machine, dataDirectory)
    // Advice to move back would undo the operator's choice.
    const shown = this.#isAbandoned(report) ? 'abandoned' : kind
    const evidence: HistoryEvidence = { kind: shown, machine, place, timeMs, index, dataDirectory }
    if (kind === 'rollback') return await this.#hold.raise(`rollback/${machine}/${incarnation}/${index}`, evidence)
    if (mark !== undefined) return await this.#hold.judge(mark, evidence)
    const history = `file/${incarnation}/${index}/${report.committedMs ?? 0}`
    await this.#context.barrier()
    const standing = this.#hold.standingOf(history) ?? this.#withoutMark(report)
    return standing === 'later' ? await this.#hold.raise(history, evidence) : standing
  }

  /** True if the operator named another source at the last restore, and the file does not simply continue that source. */
  #isAbandoned({ incarnation, mark }: HistoryReport): boolean {
    const { records } = this.#context.points
    const restore = records.get(restoreKey, restoreRecord)
    if (restore?.chosenIncarnation !== this.#context.incarnation || incarnation >= restore.chosenIncarnation)
      return false
    return mark === undefined || !containsMark(records, { ...mark, index: restore.sourceIndex })
  }

  #withoutMark({ incarnation, index, committedMs = 0 }: HistoryReport): HistoryStanding {
    const context = this.#context
    if (incarnation > context.incarnation) return 'later'
    if (incarnation < context.incarnation) {
      // A restore skips whole units of indexes, so the remainders can still be compared.
      const ahead = (((index - this.#start.index) % indexGapUnit) + indexGapUnit) % indexGapUnit
      if (ahead === 0 || ahead > indexGapUnit / 2) return 'contained'
      return context.deletesHeld ? 'later' : 'given-up'
    }
    const first = this.#firstStamped
    const hasDiverged = first !== undefined && committedMs > 0 && index >= first.index && committedMs < first.timeMs
    return index > context.appliedIndex || hasDiverged ? 'later' : 'contained'
  }
}
