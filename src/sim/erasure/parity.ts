/**
 * Recomputes parity chunks from docs/formats/erasure.md alone. It shares no arithmetic with the production code, so a
 * mistake that the encoder and the decoder have in common still shows.
 */

import { concatBytes } from '../../base/bytes.ts'
import { blockSumsOf } from '../../core/chunk/sums.ts'
import { simHasher } from '../world/sinks.ts'

const blockBytes = 64 * 1024
const sumBytes = 8

/** Shift-and-add multiplication in GF(256) with the polynomial 0x11d. */
function times(a: number, b: number): number {
  let product = 0
  for (let rest = b, term = a; rest > 0; rest >>= 1) {
    if (rest & 1) product ^= term
    term = term & 0x80 ? (term << 1) ^ 0x11d : term << 1
  }
  return product
}

/** For each divisor, the quotients of all 256 values. */
const quotients = new Map<number, Uint8Array>()

function quotientsBy(divisor: number): Uint8Array {
  let table = quotients.get(divisor)
  if (table === undefined) {
    table = new Uint8Array(256)
    for (let quotient = 0; quotient < 256; quotient++) table[times(quotient, divisor)] = quotient
    quotients.set(divisor, table)
  }
  return table
}

/** The whole parity chunk number `j`, counted from 0, with its trailer. */
export function expectedParity(data: readonly Uint8Array[], j: number): Uint8Array {
  const parity = new Uint8Array(Math.max(...data.map(({ length }) => length)))
  for (const [i, member] of data.entries()) {
    const table = quotientsBy((data.length + j) ^ i)
    for (let at = 0; at < member.length; at++) {
      parity[at] = (parity[at] as number) ^ (table[member[at] as number] as number)
    }
  }
  return concatBytes([parity, ...data.map((member) => blockSumsOf(simHasher.sumInto, member))])
}

/** The disk space that a stripe of these data chunks saves over their replicas. */
export function expectedSaving(
  data: readonly { readonly length: number; readonly copies: number }[],
  m: number,
): number {
  let parityBytes = Math.max(...data.map(({ length }) => length))
  let droppedBytes = 0
  for (const { length, copies } of data) {
    parityBytes += Math.ceil(length / blockBytes) * sumBytes
    droppedBytes += (copies - 1) * length
  }
  return droppedBytes - m * parityBytes
}
