/** Mutants of the stripes that writers encode. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const by = (file: string): Finder => ({ by: 'test', file: `test/${file}.test.js` })
const commits = by('core/meta/stripes/written')
const writes = by('sdk/write/stripes/writes')
const unfinished = by('sdk/write/stripes/unfinished')
const proofs = by('core/erasure/proof')
const written = 'core/meta/stripes/written.js'
const stripeWrite = 'sdk/write/stripes/stripe-write.js'
const proof = 'core/erasure/proof.js'

export const erasureWritten: readonly Mutant[] = [
  mutant('erasure rule 18: a commit ignores the layout of a stripe', written, commits, [
    'page.domains, mustHold)',
    'page.domains, () => {})',
  ]),
  mutant('erasure rule 18: a member is a chunk of another object', written, commits, [
    'getChunk(tx, id) === undefined',
    'true',
  ]),
  mutant('erasure rule 18: a member is outside the lease', written, commits, [
    'id >= intake.leaseId && id < intake.lease.end',
    'true',
  ]),
  mutant('erasure rule 18: a member was swept already', written, commits, ['isSpent(tx, intake.lease, id)', 'false']),
  mutant('erasure rule 18: a commit lowers the tolerated failures', written, commits, ['m >= copies - 1', 'true']),
  mutant('erasure rule 18: a staged member is replaced', 'core/meta/objects/manifests.js', commits, [
    'getChunk(tx, old.id)?.stripe !== undefined',
    'false',
  ]),
  mutant('erasure rule 18: staged stripes go to another object', 'meta/rpc/data/staged-uploads.js', unfinished, [
    'stripe.record.manifest === owner.manifest',
    'true',
  ]),
  mutant('erasure rule 18: a staged stripe is committed below k members', 'meta/rpc/data/recount.js', unfinished, [
    'durable && stripe.m + 1',
    'stripe.m + 1',
  ]),
  mutant('erasure rule 19: a refused stripe fails its put', 'sdk/write/fenced.js', writes, [
    "refused.details.reason === 'stripe-refused'",
    'false',
  ]),
  mutant('erasure rule 19: a writer cannot decode a lost member', 'sdk/write/stripes/recover.js', writes, [
    'others.length >= k',
    'false',
  ]),
  mutant(
    'erasure rule 19: a put waits for a hung disk',
    'sdk/write/stripes/member-puts.js',
    by('sdk/write/stripes/faults'),
    ['if (this.#isLate(put))', 'if (false)'],
  ),
  mutant('erasure rule 20: a writer commits parity without a proof', stripeWrite, writes, [
    'provesParity(this.#k, signatures)',
    'true',
  ]),
  mutant('erasure rule 20: the proof covers only the first parity member', proof, proofs, [
    'signatures.slice(k)',
    'signatures.slice(k, k + 1)',
  ]),
  mutant('erasure rule 20: two pages have the same weights', proof, proofs, ['powersOf(4)', 'powersOf(2)']),
]
