/** Mutants that the simulation of `holdfast server` must find. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const recovery: Finder = { by: 'cluster', recovery: true }

const noHold = mutant('recovery: a later history holds nothing', 'meta/control/history/hold.js', recovery, [
  'const standing = this.standingOf(history, evidence.index);',
  "const standing = 'given-up';",
])
const noCatchUp = mutant('recovery: a server never catches up', 'server/metadata/catch-up.js', recovery, [
  'indexes.length === 0',
  'true',
])

export const simulatedRecovery: readonly Mutant[] = [
  noHold,
  noCatchUp,
  { ...noHold, name: 'recovery: a data directory that was put back is believed, as in 0.4.0', also: noCatchUp },
]
