/** Chai's deep equality with a fast path for byte arrays, which chai compares one element at a time. */

import { util } from 'chai'

/** Null leaves the comparison to chai. Like chai, it does not tell a Buffer from a Uint8Array. */
function comparator(left: unknown, right: unknown): boolean | null {
  return left instanceof Uint8Array && right instanceof Uint8Array ? Buffer.compare(left, right) === 0 : null
}

export function deepEqual(left: unknown, right: unknown): boolean {
  return util.eql(left, right, { comparator })
}
