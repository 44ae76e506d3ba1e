/** Chai's deep equality with fast paths for byte arrays, which chai compares one element at a time, and maps, which it sorts. */

import { util } from 'chai'

function hasSameEntries(left: Map<unknown, unknown>, right: Map<unknown, unknown>): boolean {
  return (
    left.size === right.size && [...left].every(([key, value]) => right.has(key) && Object.is(right.get(key), value))
  )
}

/** Null leaves the comparison to chai. Like chai, it does not tell a Buffer from a Uint8Array. */
function comparator(left: unknown, right: unknown): boolean | null {
  if (left instanceof Map && right instanceof Map && hasSameEntries(left, right)) return true
  return left instanceof Uint8Array && right instanceof Uint8Array ? Buffer.compare(left, right) === 0 : null
}

export function deepEqual(left: unknown, right: unknown): boolean {
  return util.eql(left, right, { comparator })
}
