/** Mutants of degraded reads. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const bytes: Finder = { by: 'test', file: 'test/sdk/read/stripes/decoding.test.js' }
const outages: Finder = { by: 'test', file: 'test/sdk/read/stripes/outages.test.js' }
const decode = 'sdk/read/stripes/decode.js'
const reads = 'meta/rpc/data/reads.js'

export const erasureRead: readonly Mutant[] = [
  mutant('erasure rule 5: a read delivers decoded blocks unverified', decode, bytes, [
    'firstBadBlock(this.#sumInto, decoded, from / blockBytes, sums) !== undefined',
    'false',
  ]),
  mutant('erasure rule 5: a read trusts a trailer without the root', decode, bytes, [
    'sumsMatchRoot(this.#sumInto, chunk.length, sums, chunk.root)',
    'true',
  ]),
  mutant('erasure rule 5: a read drops the last bytes of a short member', 'sdk/read/stripes/gather.js', bytes, [
    'this.#member(position).length <= plan.from',
    'this.#member(position).length < plan.to',
  ]),
  mutant('erasure rule 7: a read gives up a whole member for one bad block', decode, bytes, [
    'hasBadBlocks && !damaged',
    'false',
  ]),
  mutant('erasure rule 10: a read is told that a member with a stripe is unrecoverable', reads, outages, [
    '!canRebuild((member) => mayReturn(member.replicas, disks))',
    'true',
  ]),
]
