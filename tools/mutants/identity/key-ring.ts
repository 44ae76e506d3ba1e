/** Mutants of the rotation of the master key (see list.ts). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const state: Finder = { by: 'test', file: 'test/core/meta/keys/ring.test.js' }
const rotation: Finder = { by: 'test', file: 'test/meta/keys/rotation.slow.test.js' }

export const keyRing: readonly Mutant[] = [
  mutant('key ring: an old handle opens any manifest', 'meta/access/manifest-handles.js', rotation, [
    '.manifest === id',
    '.manifest !== undefined',
  ]),
  mutant('key ring: the switch waits for no member', 'meta/keys/rotation.js', rotation, [
    ' && round.lacks.length === 0',
    '',
  ]),
  mutant('key ring: a key that still opens is replaced', 'meta/keys/ring.js', rotation, [
    'this.#current === undefined && ',
    '',
  ]),
  mutant('key ring: a member stores any key', 'meta/keys/distribution.js', rotation, [
    ' && masterKeyCheck(security.crypto, key) === check',
    '',
  ]),
  mutant('key ring: a rewrap ignores the old bytes', 'core/meta/keys/sealed-records.js', state, [
    ' || !equalBytes(sealed.bytes, before)',
    '',
  ]),
  mutant('key ring: no snapshot is scanned', 'meta/keys/rewrap.js', rotation, [
    'let isUsed = true',
    'let isUsed = false',
  ]),
  mutant('key ring: a version moves unnoticed', 'core/meta/work/execute.js', rotation, [
    'mayHaveMissed: true',
    'mayHaveMissed: false',
  ]),
  mutant('key ring: a write may use an older key', 'core/meta/keys/uses.js', state, [
    'check !== masterKeyCheck',
    'false',
  ]),
  mutant('key ring: a copy may inherit an older key', 'core/meta/keys/uses.js', state, [
    'access.ring?.isRewrapping === true',
    'false',
  ]),
  mutant('key ring: a key in use is retired', 'core/meta/keys/execute.js', state, [
    'if (ring.isRewrapping)',
    'if (false)',
  ]),
  mutant('key ring: a retired key still opens tokens', 'meta/keys/ring.js', rotation, [
    'this.all().find((key) => key.check === check)',
    'this.#known.get(check)',
  ]),
]
