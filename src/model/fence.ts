/**
 * The fencing token on the meta leader's commands (docs/RULES.md, rule 2). It combines the cluster incarnation, which a
 * metadata recovery increments, with the Raft term. An older leader always has a lower token.
 */

import { assert } from '../base/assert.ts'

/** Above every term that a cluster can reach: ten elections a second for thirteen years. */
const termSpan: number = 2 ** 32

/** Higher terms in external input are rejected. */
export const termMax: number = termSpan - 1
/** Highest incarnation of a cluster whose fences are safe integers. */
export const incarnationMax: number = 2 ** 21

/** Incarnations start with 1. */
export function fenceOf(term: number, incarnation: number): number {
  assert(term <= termMax && incarnation >= 1 && incarnation <= incarnationMax, 'term and incarnation are within bounds')
  return term + (incarnation - 1) * termSpan
}

export function incarnationOf(fence: number): number {
  return Math.floor(fence / termSpan) + 1
}
