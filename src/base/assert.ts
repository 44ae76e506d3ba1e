/**
 * Assertions. A failed assertion is a bug in Holdfast, never a reaction to outside input. It ends the process, in
 * production too, because running on with broken state loses data. Expected failures are `StoreError`s.
 */

export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/** `message` states the invariant. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(`broken invariant: ${message}`)
}

/** Marks a branch that the types say cannot be reached. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable value: ${String(value)}`)
}

const causesMax = 8

/** The failed assertion that `error` is or wraps. */
export function brokenAssertionIn(error: unknown): AssertionError | undefined {
  for (let one = error, depth = 0; one instanceof Error && depth < causesMax; one = one.cause, depth++) {
    if (one instanceof AssertionError) return one
  }
  return undefined
}
