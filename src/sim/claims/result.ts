/** The rule for a command that brings data back: it may fail unless `status` promised it, but its success must be true. */

import { isStoreError } from '../../model/errors.ts'

export interface CommandResult {
  /** What was run, for the message. */
  readonly command: string
  /** Why it exits with an error. Undefined if it reports success. */
  readonly failure: string | undefined
  /** The first difference between what it has left and the model. */
  difference(): Promise<string | undefined>
}

/** A difference that shows as an error of a read. Any other error is an outage, or a fault of the test. */
function asDifference(error: unknown): string {
  if (isStoreError(error) && ['DATA_LOST', 'CORRUPT', 'NOT_FOUND'].includes(error.code)) return error.message
  throw error
}

/** Resolves to true if the command succeeded. `promise` is the statement of `status` by which it must. */
export async function judgeResult(result: CommandResult, promise?: string): Promise<boolean> {
  const { command, failure } = result
  const promised = promise === undefined ? '' : `status said "${promise}", but `
  if (failure !== undefined) {
    if (promise !== undefined) throw new Error(`${promised}${command} failed: ${failure}`)
    return false
  }
  const difference = await result.difference().catch(asDifference)
  if (difference !== undefined) throw new Error(`${promised}${command} reported success, and ${difference}`)
  return true
}
