/** Mutants of the checks before a member's replica is deleted, moved or forgotten, and before a node is taken out. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const deleting: Finder = { by: 'test', file: 'test/meta/control/gc/members.test.js' }
const nodes: Finder = { by: 'test', file: 'test/meta/control/placement/stripes.test.js' }
const pending = 'meta/control/gc/pending-members.js'
const trims = 'meta/control/gc/trim-members.js'
const strays = 'meta/control/reconcile/strays.js'
const replicas = 'core/meta/replicas/replicas.js'
const actions = 'meta/control/placement/node-actions.js'
const room = 'meta/control/placement/stripe-room.js'

export const erasureGuard: readonly Mutant[] = [
  mutant(
    'erasure rule 3: guard deletes a given-up replica on one other',
    'meta/control/gc/pending-deletion.js',
    deleting,
    ['stripe !== undefined', 'false'],
  ),
  mutant('erasure rule 3: guard deletes a given-up replica unverified', pending, deleting, [
    'this.#mayGo(disk, one, proofs)',
    'true',
  ]),
  mutant('erasure rule 3: guard blocks the only target of a rebuild', pending, deleting, [
    'isTarget && hasNoTarget(chunk)',
    'false',
  ]),
  mutant('erasure rule 3: guard trims without verifying the stripe', trims, deleting, [
    'proven.length < staying.copies.flat().length',
    'false',
  ]),
  mutant('erasure rule 3: guard applies a trim on one other replica', replicas, deleting, [
    '!mayTrimMember(tx, stripe, body)',
    'false',
  ]),
  mutant('erasure rule 3: guard deletes a stray on one other replica', strays, deleting, [
    'guardingStripe(this.#context.points.records, record)',
    'undefined',
  ]),
  mutant('erasure rule 3: guard forgets a removed replica too early', replicas, nodes, [
    '!outlastsRemoval(tx, stripe, chunk)',
    'sound.length < 1',
  ]),
  mutant('erasure rule 9: guard trims two members down to one node', trims, deleting, [
    'this.#staying.get(stripe.id)?.copies ?? ',
    '',
  ]),
  mutant('erasure rule 9: guard balances a member to the node of another', room, nodes, [
    'copy[unit] === target[unit]',
    'false',
  ]),
  mutant('erasure rule 9: guard balances a member into a full zone', room, nodes, ['inZone.length < m', 'true']),
  mutant('erasure rule 11: guard counts a member as a last replica', actions, nodes, [
    'readStripe(context.points.records, record.stripe)',
    'undefined',
  ]),
  mutant('erasure rule 11: guard takes out the last spare member', actions, nodes, ['left < floor', 'left < 1']),
  mutant('erasure rule 11: guard leaves fewer than k + m nodes', room, nodes, ['staying.length < width', 'false']),
  mutant('erasure rule 11: guard ignores stripes wider than the policy', room, nodes, [
    ', ...sealedSchemes(record)',
    '',
  ]),
  mutant('erasure rule 11: guard leaves too few zones', room, nodes, ['after.length < width', 'false']),
]
