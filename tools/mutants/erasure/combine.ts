/** Mutants of the Reed-Solomon code, and of the storage node's Combine command. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test: Finder = { by: 'test', file: 'test/storage/combine/combiner.test.js' }
const codeTest: Finder = { by: 'test', file: 'test/core/erasure/matrix.test.js' }
const combiner = 'storage/combine/combiner.js'
const proof = 'storage/combine/proof.js'

export const erasureCombine: readonly Mutant[] = [
  mutant('erasure rule 2: combine trusts a kernel that returns zeros', combiner, test, [
    '!givesKnownAnswer(stripe.kernel)',
    'false',
  ]),
  mutant('erasure rule 2: combine proves without comparing roots', proof, test, [
    '!sumsMatchRoot(sum, member.length, sums, member.root)',
    'false',
  ]),
  mutant('erasure rule 2: combine proves without the padding', proof, test, ['!isZero(block.subarray(own))', 'false']),
  mutant('erasure rule 2: combine proves only the first trailer', proof, test, ['slice(k)', 'slice(k, k + 1)']),
  mutant('erasure rule 4: combine stores a member with another root', combiner, test, [
    'target.root.length > 0',
    'false',
  ]),
  mutant('erasure rule 6: combine uses a plain Vandermonde matrix', 'core/erasure/matrix.js', codeTest, [
    'reciprocal(position ^ i)',
    'Array.from({ length: position - k }).reduce((power) => multiply(power, i + 1), 1)',
  ]),
  mutant('erasure rule 7: combine ignores quarantined members', 'storage/combine/member-reader.js', test, [
    'new Set(member.lastResort ? places : [])',
    'new Set()',
  ]),
  mutant('erasure rule 7: combine gives up a member at its first bad block', 'storage/combine/member-reader.js', test, [
    'this.#damaged.add(place)',
    'undefined',
  ]),
]
