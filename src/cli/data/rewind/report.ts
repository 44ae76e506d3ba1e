/** Prints the steps of a revert or an undo as they end, so that any number of keys needs no memory. */

import type { ErrorCode } from '../../../model/errors.ts'
import type { UndoLoss } from '../../../model/objects/undo.ts'
import type { RewindOutcome, RewindStep } from '../../../sdk/rewind/types.ts'
import { type Run, warn } from '../../context.ts'
import { showName } from '../../format.ts'
import type { ArchiveAdvice } from './archive.ts'
import { noTotals, type Totals, withStep } from './totals.ts'

function lineOf({ action, key, note }: { action: string; key: string; note?: string | undefined }): string {
  return `${action.padEnd(7)}  ${showName(note === undefined ? key : `${key}  (${note})`)}\n`
}

/** The JSON document has its list of keys open while the steps arrive, so these wait in memory. */
const leftOutMax = 1000

export class Report {
  totals: Totals = noTotals
  /** Of the first key that failed. */
  code: ErrorCode | undefined
  loss: UndoLoss | undefined
  /** Set if objects are missing that an archive may have. */
  archive: ArchiveAdvice | undefined
  isComplete = true
  readonly #run: Run
  readonly #findArchive: (loss: UndoLoss | undefined) => Promise<ArchiveAdvice>
  readonly #leftOut: string[] = []
  #printed = 0
  #hasWarned = false
  #hasUnreadable = false

  constructor(run: Run, findArchive: (loss: UndoLoss | undefined) => Promise<ArchiveAdvice>) {
    this.#run = run
    this.#findArchive = findArchive
  }

  #count(step: RewindStep): void {
    this.totals = withStep(this.totals, step)
    if (!this.#hasWarned && step.warning !== undefined) warn(this.#run.surroundings, step.warning)
    this.#hasWarned ||= step.warning !== undefined
    this.#hasUnreadable ||= step.outcomes.some(({ code }) => code === 'DATA_LOST')
    this.code ??= step.outcomes.find(({ code }) => code !== undefined)?.code
    this.#leftOut.push(...(step.leftOut ?? []).slice(0, leftOutMax - this.#leftOut.length))
    this.loss = step.loss
    this.isComplete &&= step.isComplete
  }

  /** The JSON document is closed after a failure too. */
  async print(head: object, steps: AsyncIterable<RewindStep>): Promise<void> {
    const { json, surroundings } = this.#run
    const write = (text: string): Promise<void> => surroundings.writeOut(Buffer.from(text))
    const asJson = (outcome: RewindOutcome): string => `${this.#printed++ === 0 ? '' : ',\n'}${JSON.stringify(outcome)}`
    if (json) await write(`${JSON.stringify(head).slice(0, -1)},"keys":[`)
    let finished = false
    try {
      for await (const step of steps) {
        this.#count(step)
        if (step.outcomes.length > 0) await write(step.outcomes.map(json ? asJson : lineOf).join(''))
        if (!json && step.leftOut) await write(step.leftOut.map((key) => lineOf({ action: 'gone', key })).join(''))
      }
      finished = true
      // The times of the loss do not describe an unreadable version.
      if (this.#hasUnreadable || this.loss !== undefined || this.totals.unknown > 0)
        this.archive = await this.#findArchive(this.#hasUnreadable ? undefined : this.loss)
    } finally {
      const { totals, loss, archive } = this
      const tail = { totals, leftOut: this.#leftOut, finished, isComplete: finished && this.isComplete, loss, archive }
      if (json) await write(`],${JSON.stringify(tail).slice(1)}\n`)
    }
  }
}
