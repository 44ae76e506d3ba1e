/** Mutants of versioning and object lock (docs/RULES.md, rules 19 and 20). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const cases: Finder = { by: 'test', file: 'test/meta/rpc/data/versions.test.js' }
const versions = 'core/meta/objects/versions.js'
const lock = 'core/meta/objects/lock.js'
const current = 'core/meta/objects/current.js'
const reads = 'meta/rpc/data/reads.js'

export const versioning: readonly Mutant[] = [
  mutant('versions: a put destroys the version that it replaces', versions, cases, [
    "settings.versioning === 'Enabled')",
    "settings.versioning === 'Enabled')\n return current;\n if (false)",
  ]),
  mutant('versions: the next version does not become current', versions, cases, ['history.promote();', ';']),
  mutant('versions: a changed version keeps its native version', versions, cases, [
    'sequence: sequenceOf(object), version: tx.index',
    'sequence: sequenceOf(object)',
  ]),
  mutant('versions: a removed version keeps its chunks', 'core/meta/objects/remove.js', cases, [
    'release(tx, found.object);',
    '',
  ]),
  mutant('versions: a repeated removal is applied again', 'core/meta/objects/remove.js', cases, [
    'known !== undefined',
    'false',
  ]),
  mutant('lock: a legal hold is ignored', lock, cases, ['object.attributes?.legalHold === true', 'false']),
  mutant('lock: COMPLIANCE can be bypassed', lock, cases, [" && retention.mode === 'GOVERNANCE'", '']),
  mutant('lock: a retention can be shortened', lock, cases, [' || next.untilMs < retention.untilMs', '']),
  mutant('lock: a plain put gets no default retention', current, cases, [
    'defaultRetention(tx, slot.settings)',
    'undefined',
  ]),
  mutant('a bucket with default encryption takes plain text', current, cases, [
    'settings.encryption !== undefined',
    'false',
  ]),
  mutant('an old client is given cipher text', reads, cases, ['!request.canDecrypt', 'false']),
  mutant('an old client is shown keys that are no clean paths', reads, cases, ['isCleanPath(key)', 'true']),
]
