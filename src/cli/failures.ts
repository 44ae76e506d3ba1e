/**
 * Failures of single files and objects while many are transferred: each is said and counted, and does not stop the others.
 * Trouble that would meet the next one too (a full disk, a cluster that does not answer) is thrown, and ends the command.
 */

import { asStoreError, type ErrorCode, type StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { showName } from './format.ts'

/** Failures that are told one by one. */
const toldMax = 50

/** What concerns one file or object alone. */
const ownTrouble: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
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
  readonly #tell: (text: string) => void
  count = 0
  /** The whole command ends with its code. */
  first: StoreError | undefined

  /** `doing`: the command, as "sync". */
  constructor(doing: string, tell: (text: string) => void) {
    this.#doing = doing
    this.#tell = tell
  }

  /** `name` failed with `error`. Throws what is not its trouble alone, and what comes of `signal`. */
  add(name: string, error: unknown, signal: AbortSignal): void {
    const failure = asStoreError(error, `${this.#doing} ${quote(name)}`)
    if (signal.aborted || !ownTrouble.has(failure.code)) throw failure
    this.record(name, failure)
  }

  /** Reports and counts a failure of any kind. */
  record(name: string, failure: StoreError): void {
    this.first ??= failure
    if (++this.count <= toldMax) this.#tell(`${showName(name)}: ${failure.message}`)
    if (this.count === toldMax) this.#tell('further failures are only counted')
  }
}
