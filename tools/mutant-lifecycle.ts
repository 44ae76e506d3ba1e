/** Mutants of lifecycle expiry (see mutant-list.ts). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const test: Finder = { by: 'test', file: 'test/meta/control/lifecycle/lifecycle.test.js' }
const expire = 'core/meta/objects/expire.js'

export const lifecycle: readonly Mutant[] = [
  mutant('lifecycle: a version that changed after the scan is deleted', expire, test, [
    'found.object.version !== target.version',
    'false',
  ]),
  mutant('lifecycle: rules that were replaced still delete', expire, test, [
    '?.index !== body.rulesIndex',
    ' === undefined',
  ]),
  mutant('lifecycle: it deletes while deletes are held', expire, test, ['tx.cluster().deletesHeld', 'false']),
  mutant('lifecycle: it bypasses a retention', expire, test, ['found.object, false)', 'found.object, true)']),
  mutant('lifecycle: a version that became one of the newest is deleted', expire, test, ['>= target.kept', '>= 0']),
]
