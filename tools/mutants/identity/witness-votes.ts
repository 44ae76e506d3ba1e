/** Mutants of pair rules 7 and 8: who may vote beside a witness, and who overrules it. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const prepare: Finder = { by: 'test', file: 'test/server/metadata/prepare.test.js' }
const members: Finder = { by: 'test', file: 'test/meta/control/members/witness.test.js' }
const overrule: Finder = { by: 'test', file: 'test/server/restore/overrule-witness.test.js' }
const service = 'meta/raft/service.js'

export const witnessVotes: readonly Mutant[] = [
  mutant(
    'witness: it counts as the second full member of one that has lost entries',
    'server/metadata/repair.js',
    prepare,
    ["config.members.every(({ role }) => role === 'voter')", 'true'],
  ),
  mutant('witness: an empty one is not replaced', 'core/machines/choose-members.js', members, [
    'machine.isLost ? memberOf',
    'machine.isLost && !machine.isWitness ? memberOf',
  ]),
  mutant('witness: a restore goes on while it hears a leader', 'server/restore/overrule-witness.js', overrule, [
    'if (hearsLeader)',
    'if (false)',
  ]),
  mutant('witness: it gives up its vote while it hears a leader', service, overrule, [
    'witnessLog?.hearsLeader !== false || ',
    '',
  ]),
  mutant('witness: any caller overrules it', service, overrule, ["tls?.node?.role !== 'meta'", 'false']),
  mutant('witness: it goes on voting after a restore', service, overrule, ['fatal(overruledError())', 'undefined']),
  mutant('witness: it votes again at its next start after a restore', 'meta/peers/formation.js', overrule, [
    'throw overruledError()',
    '',
  ]),
]
