/**
 * Tracks the results of the operator's health command on a storage node.
 *
 * The state changes only after `resultsInRow` equal results, so one bad sensor reading does nothing. An inconclusive
 * result is shown but changes nothing: a program missing on every machine must not take the cluster out of service.
 */

export type CheckOutcome = 'fine' | 'suspect' | 'unknown'

export interface CheckResult {
  readonly outcome: CheckOutcome
  /** The last line of output, or why there is none. */
  readonly line: string
}

const resultsInRow = 2

export function outcomeOf(exitCode: number | undefined): CheckOutcome {
  return exitCode === 0 ? 'fine' : exitCode === 1 ? 'suspect' : 'unknown'
}

export class CheckWatch {
  #suspect = false
  #inRow = 0
  #line = ''

  feed({ outcome, line }: CheckResult): void {
    if (outcome === 'unknown') {
      // A suspect node keeps its original reason.
      if (!this.#suspect) this.#line = line
      return
    }
    if ((outcome === 'suspect') === this.#suspect) this.#inRow = 0
    else if (++this.#inRow >= resultsInRow) {
      this.#suspect = !this.#suspect
      this.#inRow = 0
    }
    if (outcome === 'suspect') this.#line = line
    else if (!this.#suspect) this.#line = ''
  }

  /** True while the last result contradicts the current state, so the command should run again soon. */
  get undecided(): boolean {
    return this.#inRow > 0
  }

  get suspect(): boolean {
    return this.#suspect
  }

  /** Why the node is suspect, or why the result was inconclusive. Empty otherwise. */
  get reason(): string {
    return this.#line
  }
}
