/** Turns the outcome of a promise into a value to compare. */

import { isStoreError, type StoreError } from '../../src/model/errors.ts'

/** The StoreError that `work` rejects with. Throws on any other outcome. */
export async function failureOf(work: Promise<unknown>): Promise<StoreError> {
  const error: unknown = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  if (!isStoreError(error)) throw new Error(`it did not fail with a StoreError: ${String(error)}`)
  return error
}

/** The code of the error that `work` rejects with, or 'none'. */
export async function codeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work
    return 'none'
  } catch (error) {
    return (error as { code?: string }).code ?? String(error)
  }
}
