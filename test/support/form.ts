/**
 * A slow unit test file that repeats a procedure has a short form for the gate, and a long form for the search and for a
 * release. Both assert the same. A file that uses this needs an entry in `twoForms` of tools/suite/long-parts.ts.
 */

/** The runner sets it. Mocha alone and the mutants run the long form. */
const isShort = process.env['TEST_FORM'] === 'short'

/** Chooses a number of seeds or cases. */
export function byForm(short: number, long: number): number {
  return isShort ? short : long
}

/** All the cases in the long form. The short form has `count` of them, from the one at `first` on. */
export function casesOfForm<T>(cases: readonly T[], count: number, first = 0): readonly T[] {
  return isShort ? cases.filter((_, i) => (i + cases.length - (first % cases.length)) % cases.length < count) : cases
}
