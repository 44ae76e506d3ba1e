/** The range of a user's request limit (docs/operating/usage.md). */

import { StoreError } from '../errors.ts'

const requestsPerSecondMax = 1_000_000

/** Throws INVALID_ARGUMENT. */
export function checkRequestLimit(value: unknown): asserts value is number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= requestsPerSecondMax) return
  const range = `give a whole number of requests a second, from 1 to ${requestsPerSecondMax}`
  throw new StoreError('INVALID_ARGUMENT', `the request limit is not valid: ${range}`)
}
