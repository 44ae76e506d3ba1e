/** Mutants of the rules of a migration (docs/design/migration.md). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const rules: Finder = { by: 'test', file: 'test/replication/migration/rules.slow.test.js' }
const sources: Finder = { by: 'test', file: 'test/replication/migration/sources.slow.test.js' }
const evidence: Finder = { by: 'test', file: 'test/replication/migration/evidence.slow.test.js' }
const checksums: Finder = { by: 'test', file: 'test/replication/migration/checksums.slow.test.js' }
const listing = 'replication/migration/listing/complete.js'
const source = 'replication/migration/source.js'
const steps = 'replication/migration/pass/steps.js'
const copy = 'replication/migration/pass/copy.js'
const passes = 'core/migration/passes.js'

export const migration: readonly Mutant[] = [
  mutant('migration: a read has no condition', source, rules, ['ifMatch: remote.etag,', '']),
  mutant('migration: a read names no version', source, rules, ['{ key, versionId: remote.versionId }', '{ key }']),
  mutant('migration: an ETag is taken on trust', 'core/migration/etags.js', rules, [
    'etag.toLowerCase() === computed',
    'true',
  ]),
  mutant('migration: a checksum is taken on trust', 'replication/migration/pass/reading.js', checksums, [
    'contradicts(stated, { pieces, parts, sumOf })',
    'false',
  ]),
  mutant('migration: parts are committed unchecked', copy, rules, ['beforeCommit: check', 'beforeCommit: undefined']),
  mutant('migration: a second read may differ', 'replication/migration/pass/reading.js', rules, [
    'toHex(digest) !== (await this.#digestOf(piece))',
    '(await this.#digestOf(piece)) === undefined',
  ]),
  mutant('migration: the cursor passes a running copy', 'core/migration/checkpoints.js', rules, [
    'first?.running === 0',
    'first !== undefined',
  ]),
  mutant('migration: an empty listing deletes', steps, rules, ['step.isSourceEmpty', 'false']),
  mutant('migration: an absence is not confirmed', steps, rules, ['await parts.source.has(unlisted)', 'false']),
  mutant('migration: a 403 means no tags and no lock', source, rules, ["found.state === 'denied'", 'false']),
  mutant('migration: a 403 means no object lock', 'replication/migration/settings.js', rules, [
    "one?.state === 'denied'",
    'false',
  ]),
  mutant('migration: the default retention is set first', 'core/migration/settings.js', rules, [
    "versioning: 'Enabled', objectLock: {}",
    "versioning: 'Enabled', objectLock",
  ]),
  mutant('migration: an encrypted version arrives in plain text', copy, rules, [
    'isEncrypted || encryptsAll',
    'encryptsAll',
  ]),
  mutant('migration: locks are applied before all has arrived', passes, rules, [
    ' && last?.request === request.number',
    '',
  ]),
  mutant('migration: a pass with differences is a proof', passes, rules, ['differencesOf(pass.tally) === 0', 'true']),
  mutant('migration: finish ignores parked versions', passes, rules, ['tally.parked > 0', 'false']),
  mutant('migration: the versions are listed once', listing, evidence, [
    'crossChecks ? listedTwice',
    'false ? listedTwice',
  ]),
  mutant('migration: the current objects are not listed', listing, evidence, [
    'crossChecks ? withObjects',
    'false ? withObjects',
  ]),
  mutant("migration: finish ignores the source's count", passes, evidence, ['countsMore(evidence)', 'false']),
  mutant('migration: a bucket with objects is overwritten', 'replication/migration/admin/start.js', sources, [
    '.entries.length === 0',
    '.entries.length >= 0',
  ]),
  mutant('migration: a listing in directory order is trusted', source, sources, [
    '(await this.#latePrefixes()).length > 0',
    'false',
  ]),
  mutant('migration: a version that moved keeps its place', copy, sources, [
    'outdated !== undefined && !isOverwrite',
    'false',
  ]),
]
