/** Mutants of pair rules 7 to 9: who may vote beside a witness, and who overrules it. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const prepare: Finder = { by: 'test', file: 'test/server/metadata/prepare.test.js' }
const members: Finder = { by: 'test', file: 'test/meta/control/members/witness.test.js' }
const overrule: Finder = { by: 'test', file: 'test/server/restore/overrule-witness.test.js' }
const chooser: Finder = { by: 'test', file: 'test/core/machines/choose-members.test.js' }
const choose = 'core/machines/choose-members.js'
const service = 'meta/raft/service.js'

export const witnessVotes: readonly Mutant[] = [
  mutant(
    'witness: it counts as the second full member of one that has lost entries',
    'server/metadata/repair.js',
    prepare,
    ["config.members.every(({ role }) => role === 'voter')", 'true'],
  ),
  mutant('witness: an empty one is not replaced', choose, members, [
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
  mutant(
    'witness: the server that a restore has overruled stops without reporting its changes',
    'server/restore/follow-restore.js',
    { by: 'test', file: 'test/server/restore/follow.slow.test.js' },
    ['this.#parts.reportFiles(addresses, signal)', 'Promise.resolve()'],
  ),
  mutant('witness: it joins beside any number of servers', choose, chooser, [
    'stayingVoters(facts).length === 2 && ',
    '',
  ]),
  mutant('witness: it keeps its vote beside a third server', choose, chooser, [
    '...(witness && { replaces: witness.id })',
    '',
  ]),
  mutant('witness: the server that leaves keeps its vote beside it', choose, chooser, [
    '...(leaving && { replaces: leaving.id })',
    '',
  ]),
  mutant('witness: it replaces the leader', choose, chooser, ['if (leaving?.id === facts.leader)', 'if (false)']),
  mutant('witness: an empty one joins while a server is down', choose, chooser, ['spareOf(staying) < 0 || ', '']),
  mutant('witness: a spare replaces one that is briefly down', choose, chooser, [
    '(witness.downMs ?? 0) >= replaceAfterMs',
    'witness.downMs !== undefined',
  ]),
  mutant('witness: it becomes a full member', choose, chooser, ['!one.isWitness && isFree(one)', 'isFree(one)']),
  mutant('witness: it stays beside the only server', choose, members, ['isReplaced || isUseless', 'isReplaced']),
]
