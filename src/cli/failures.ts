/**
 * Reports and counts per-file failures in a bulk transfer without stopping it. An error that would also hit the next
 * file (a full disk, an unreachable cluster) is thrown and ends the command.
 */

import { asStoreError, type ErrorCode, type StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { showName } from './format.ts'

/** Maximum number of failures that are reported individually. */
const reportedMax = 50

/** Errors that affect only one file or object. */
const perFileErrors: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'CHANGED',
  'CONDITION_FAILED',
  'CORRUPT',
  'DATA_LOST',
  'IO',
])

export class Failures {
  readonly #doing: string
  readonly #report: (text: string) => void
  count = 0
  /** The first failure, which determines the exit code. */
  first: StoreError | undefined

  /** `doing` is the command's name, such as "sync". */
  constructor(doing: string, report: (text: string) => void) {
    this.#doing = doing
    this.#report = report
  }

  /** Records a failure of `name`. Rethrows if the error is not specific to that file or `signal` has aborted. */
  add(name: string, error: unknown, signal: AbortSignal): void {
    const failure = asStoreError(error, `${this.#doing} ${quote(name)}`)
    if (signal.aborted || !perFileErrors.has(failure.code)) throw failure
    this.record(name, failure)
  }

  /** Reports and counts a failure of any kind. */
  record(name: string, failure: StoreError): void {
    this.first ??= failure
    if (++this.count <= reportedMax) this.#report(`${showName(name)}: ${failure.message}`)
    if (this.count === reportedMax) this.#report('further failures are only counted')
  }
}
