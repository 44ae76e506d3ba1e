/** Mutants of the commands that seal and end a stripe. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test: Finder = { by: 'test', file: 'test/core/meta/stripes/seal.test.js' }
const seal = 'core/meta/stripes/seal.js'
const create = 'core/meta/stripes/create.js'

export const erasureSeal: readonly Mutant[] = [
  mutant('erasure rule 1: a seal lowers the tolerated failures', seal, test, [
    'body.parity.length >= chunk.copies - 1',
    'true',
  ]),
  mutant('erasure rule 1: a seal puts two members on one node', create, test, ['health.isWhole', 'true']),
  mutant('erasure rule 1: a seal overfills a zone', create, test, ['health[`${level}Spare`] >= 0', 'true']),
  mutant('erasure rule 1: a seal ignores the generation of a disk', create, test, [
    'soundDisk(tx, disk, generation)',
    'soundDisk(tx, disk)',
  ]),
  mutant('erasure rule 2: the parity goes before the replicas are proven', 'core/meta/stripes/execute.js', test, [
    'places.size >= copies',
    'true',
  ]),
  mutant('erasure rule 8: a seal takes a shared chunk', seal, test, ['chunk.references === 1', 'true']),
  mutant('erasure rule 8: a seal takes chunks of two objects', seal, test, [
    'isInObject(tx, body.manifest, member)',
    'true',
  ]),
  mutant('erasure rule 8: a member gets a second reference', 'core/meta/objects/acks.js', test, [
    'known.stripe !== undefined',
    'false',
  ]),
  mutant('erasure rule 8: a deleted object leaves its parity', 'core/meta/stripes/dissolve.js', test, [
    'dropReference(tx, parity, sinceMs)',
    '',
  ]),
  mutant('erasure rule 12: a seal ignores suspended deletes', seal, test, ['!tx.cluster().deletesHeld', 'true']),
  mutant('erasure rule 13: a chunk is sealed twice', seal, test, ['chunk.stripe === undefined', 'true']),
  mutant('erasure rule 13: a seal takes parity that is being swept', seal, test, [
    'openLease(tx, body.lease)',
    '{ end: Infinity }',
  ]),
  mutant('erasure: a seal waits for a write to a node that is down', 'core/meta/stripes/read.js', test, [
    "state === 'copying' && soundDisk(reader, disk) !== undefined",
    "state === 'copying'",
  ]),
]
