/** Mutants of the LevelDB driver: its guards against the library's faults, and its own reader of the tables. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const test = (name: string): Finder => ({ by: 'test', file: `test/drivers/leveldb/${name}.test.js` })
const [snapshots, plain, stale, recent] = [
  test('reads/snapshots'),
  test('plain-store'),
  test('tables/stale-keys'),
  test('tables/recent-keys'),
]

function driver(name: string, file: string, finder: Finder, from: string, to: string): Mutant {
  return mutant(`leveldb: ${name}`, `drivers/leveldb/${file}.js`, finder, [from, to])
}

export const leveldb: readonly Mutant[] = [
  driver('a snapshot outlives a flush', 'reads/snapshot-guard', snapshots, 'release() ?? []', '[]'),
  driver('the write buffer never fills', 'reads/snapshot-guard', snapshots, ' || buffered > this.#bufferBytes', ''),
  driver('a scan holds its snapshot', 'reads/scan', snapshots, 'source.close().catch(() => undefined);', ';'),
  driver('a scan with a limit hides an error', 'reads/scan', snapshots, 'await cursor.verify();', ';'),
  driver('an abandoned scan hides an error', 'reads/scan', snapshots, 'isVerified = left === 0;', ''),
  driver('a flush overtakes a lookup', 'plain-store', plain, '() => read.catch(() => undefined)', '() => undefined'),
  driver('writes follow a torn append', 'plain-store', plain, 'failure ??= error;', ';'),
  driver('a flush may land in a gap', 'plain-store', plain, 'compactions > 0', 'false'),
  driver('a second opening reaches the lock', 'database', plain, 'heldLocks.add(lock);', ''),
  driver('an inverted key stays', 'tables/inverted-keys', stale, 'found.push(previous);', ';'),
  driver('a split key stays', 'tables/stale-keys', stale, '(key) => watch.isSplit(key)', '() => false'),
  driver('an open store is not watched', 'tables/stale-keys', stale, 'this.#unwatchedBytes > watchBytes', 'false'),
  driver('a flush covers writes in flight', 'tables/recent-keys', recent, 'of this.#writing)', 'of [])'),
  driver(
    'a failed flush is forgotten',
    'tables/recent-keys',
    recent,
    'if (this.#older !== undefined)\n',
    'if (false)\n',
  ),
  driver('an unread MANIFEST is trusted', 'tables/verified-store', recent, '<= this.#manifest.firstLog', '>= 0'),
  mutant(
    'leveldb: a returned record is not counted',
    'storage/engine/open.js',
    { by: 'test', file: 'test/storage/engine/index/returned-records.test.js' },
    ['else if (isCounted)', 'else if (false)'],
  ),
]
