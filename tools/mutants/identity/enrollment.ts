/** Mutants of the repair of a machine's certificates, keys and addresses. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const offline: Finder = { by: 'test', file: 'test/server/enrollment/offline.test.js' }
const addresses: Finder = { by: 'test', file: 'test/server/enrollment/addresses.test.js' }

export const enrollment: readonly Mutant[] = [
  mutant('enrollment: a renewal without a leader ends a revocation', 'server/enrollment/offline.js', offline, [
    'old ?? sibling ?? {}',
    '{ ...old, issuedMs: nowMs }',
  ]),
  mutant('enrollment: a damaged record is believed', 'server/enrollment/record.js', offline, [
    'checksum !== checksumOf(crypto, fields)',
    'false',
  ]),
  mutant('enrollment: a repair discards a master key', 'server/enrollment/repair.js', offline, [
    'await files.copyMasterKey(one)',
    'void one',
  ]),
  mutant('enrollment: another cluster gives hints', 'server/enrollment/hints.js', addresses, [
    'sender.isSignedBy(ca)',
    'true',
  ]),
]
