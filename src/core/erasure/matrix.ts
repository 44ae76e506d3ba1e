/**
 * The systematic Reed-Solomon code (docs/formats/erasure.md). Positions 0 to k - 1 of a stripe hold the data, and the
 * following ones hold the parity.
 *
 * The parity rows form a Cauchy matrix. All its square submatrices are invertible, so any k members determine the rest.
 */

import { assert } from '../../base/assert.ts'
import { multiply, reciprocal } from './field.ts'

/** The factors that give the member at `position` from the k data members. */
function rowOf(k: number, position: number): number[] {
  return Array.from({ length: k }, (_, i) => (position < k ? Number(i === position) : reciprocal(position ^ i)))
}

/** The factors that give parity member number `index` from the k data members. */
export function parityFactors(k: number, index: number): number[] {
  return rowOf(k, k + index)
}

/** The factors that give the member at `target` from the members at `sources`, which are k distinct positions. */
export function factorsFor(k: number, sources: readonly number[], target: number): Uint8Array {
  assert(sources.length === k && new Set(sources).size === k, 'a member is computed from k distinct members')
  // One equation for each data member: the factors of the sources' rows must add up to the target's row.
  const rows = [...sources, target].map((position) => rowOf(k, position))
  const equations = Array.from({ length: k }, (_, i) => rows.map((row) => row[i] as number))
  for (let column = 0; column < k; column++) eliminate(equations, column)
  return Uint8Array.from(equations, (equation) => equation[k] as number)
}

/** One step of Gauss-Jordan elimination. */
function eliminate(equations: number[][], column: number): void {
  const found = equations.findIndex((equation, i) => i >= column && equation[column] !== 0)
  const chosen = equations[found]
  assert(chosen !== undefined, 'any k members of a stripe are independent')
  const scale = reciprocal(chosen[column] as number)
  const pivot = chosen.map((value) => multiply(value, scale))
  equations[found] = equations[column] as number[]
  for (const [i, equation] of equations.entries()) {
    const factor = equation[column] as number
    equations[i] = i === column ? pivot : equation.map((value, j) => value ^ multiply(factor, pivot[j] as number))
  }
}
