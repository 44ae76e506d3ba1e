/**
 * Records that a meta node has ended on a broken assertion, which a wrong record in its state can cause. `holdfast server`
 * reads the note before the next start (docs/RULES.md, state check rule 1).
 */

import { brokenAssertionIn } from '../../base/assert.ts'
import { SchemaError, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Files } from '../../ports/files.ts'
import { seal, unseal } from '../wal/format.ts'

export const failureFile = 'state-failure'
/** A run of this length ends a series of failures. */
const steadyMs = 10 * 60_000
const reasonLengthMax = 500

const failureRecord = struct({
  reason: text,
  /** The failures in a row. */
  count: uint,
  /** The node knew that the entries up to this one are committed. Its log may not say so yet. */
  commit: uint,
  /** Identifies the backups and journals from which no better state could be built. */
  triedSources: text,
})
export type StateFailure = TypeOf<typeof failureRecord>

/** The message of an error that a wrong record can cause. Undefined for input, network and disk errors. */
export function stateFaultIn(error: unknown): string | undefined {
  const isMisread = error instanceof SchemaError || error instanceof TypeError
  return (brokenAssertionIn(error) ?? (isMisread ? error : undefined))?.message.slice(0, reasonLengthMax)
}

/** Undefined if there is no intact note. */
export async function readFailure(files: Files): Promise<StateFailure | undefined> {
  const stored = await files.read(failureFile)
  return stored && unseal(failureRecord, stored)
}

/** Never rejects: on a full disk, the failure itself is the more useful message. */
export function writeFailure(files: Files, failure: StateFailure): Promise<void> {
  return files.write(failureFile, seal(failureRecord, failure)).catch(() => undefined)
}

/** The note of one run of a node. */
export class FailureNote {
  readonly #files: Files
  #before: StateFailure | undefined
  #timer: Timer | undefined
  #writing: Promise<void> | undefined

  constructor(files: Files) {
    this.#files = files
  }

  async open(clock: Pick<Clock, 'after'>): Promise<void> {
    this.#before = await readFailure(this.#files)
    if (this.#before === undefined) return
    this.#timer = clock.after(steadyMs, () => {
      this.#before = undefined
      this.#files.remove(failureFile).catch(() => undefined)
    })
  }

  /** The content of the file after `error`, for a process that cannot wait. Undefined if the state cannot be the cause. */
  contentAfter(error: unknown, commit: number): Uint8Array | undefined {
    const reason = stateFaultIn(error)
    if (reason === undefined) return undefined
    const { count = 0, triedSources = '' } = this.#before ?? {}
    return seal(failureRecord, { reason, count: count + 1, commit, triedSources })
  }

  record(error: unknown, commit: number): void {
    const content = this.contentAfter(error, commit)
    if (content === undefined) return
    this.#timer?.cancel()
    this.#writing ??= this.#files.write(failureFile, content).catch(() => undefined)
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    await this.#writing
  }
}
