/** Mutants of `holdfast export`. Each name has the number of its rule in docs/RULES.md. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const disks: Finder = { by: 'test', file: 'test/export/disks.test.js' }
const state: Finder = { by: 'test', file: 'test/export/state.test.js' }
const coverage: Finder = { by: 'test', file: 'test/export/coverage.test.js' }
const volumes: Finder = { by: 'test', file: 'test/export/volumes.test.js' }
const target: Finder = { by: 'test', file: 'test/main/export/target.test.js' }

const copies = 'export/disks/copies.js'
const directory = 'main/export/target/directory.js'
const layout = 'main/export/target/layout.js'
const tree = 'main/export/target/tree.js'

export const exportRules: readonly Mutant[] = [
  mutant('export rule 1: the target may lie in a disk', 'main/export/places.js', target, [
    '!(await isWithin(path, source))',
    'true',
  ]),
  mutant('export rule 2: a copy is not compared with its root', copies, disks, [
    ' && matchesRoot(this.#sum, read, chunk)',
    '',
  ]),
  mutant('export rule 2: a block is not compared with its sum', copies, disks, [
    'firstBadBlock(this.#sum, read, block, blockSums) === undefined',
    'true',
  ]),
  mutant('export rule 2: a stripe is decoded from damaged blocks', 'export/disks/stripes.js', disks, [
    '!badBlocks.has(block)',
    'true',
  ]),
  mutant('export rule 2: deleted copies are not searched', 'export/run/run.js', disks, [
    'await this.#source.chunks.searchFurther();',
    '',
  ]),
  mutant('export rule 3: one failure ends the export', 'export/run/run.js', disks, [
    "error.code === 'DATA_LOST' || ",
    '',
  ]),
  mutant('export rule 3: an image whose read has failed is kept', 'main/export/target/stage.js', target, [
    'await discard(path);',
    'return path;',
  ]),
  mutant('export rule 4: a changed file counts as finished', directory, target, [
    ' && stats.mtimeMs === fileModifiedMs',
    '',
  ]),
  mutant('export rule 4: another version counts as finished', directory, target, ['content === file.content', 'true']),
  mutant('export rule 5: a link to a directory is followed', tree, target, [
    'this.stats(path)?.isDirectory() !== true',
    'this.stats(path)?.isFile() !== false',
  ]),
  mutant(
    'export rule 5: a key may leave the target',
    tree,
    target,
    [
      '!isCleanPath(path) || !this.makeFolder(parentOf(path)))\n            return false',
      '!this.makeFolder(parentOf(path)))\n            return false',
    ],
    [
      "!isCleanPath(path) || !this.makeFolder(parentOf(path)))\n            return 'refused'",
      "!this.makeFolder(parentOf(path)))\n            return 'refused'",
    ],
  ),
  mutant('export rule 5: a file is overwritten', tree, target, ['this.stats(path) !== undefined', 'false']),
  mutant("export rule 5: a link may replace the export's own files", layout, target, ['if (!isPlain)', 'if (false)']),
  mutant('export rule 6: the replay passes the time', 'export/disks/state.js', state, [
    'batch.end.index > this.end.index',
    'false',
  ]),
  mutant('export rule 7: a backup of another cluster is ignored', 'export/disks/state.js', state, [
    'note(head?.clusterId, path);',
    '',
  ]),
  mutant('export rule 7: the exports of two clusters are mixed', layout, target, [
    'found.clusterId !== wanted.clusterId',
    'false',
  ]),
  mutant('export rule 8: a volume may lack a layer', 'export/objects/volumes.js', volumes, [
    'objects.length !== fence.objects ||',
    'false &&',
  ]),
  mutant('export rule 8: a log record hides a newer layer', 'export/objects/volumes.js', volumes, [
    'sequence > (own.at(-1)?.sequence ?? -1)',
    'true',
  ]),
  mutant('export rule 9: the marks of the disks are ignored', 'server/restore/later-changes.js', coverage, [
    'mark !== undefined',
    'false',
  ]),
  mutant('export rule 9: a journal ends at its damage', 'server/restore/later-changes.js', coverage, [
    'readable?.isComplete === true',
    'true',
  ]),
  mutant('export rule 9: the chunks of open leases are not counted', 'export/disks/unnamed.js', coverage, [
    'if (!open)',
    'if (true)',
  ]),
  mutant('export rule 10: a deleted file keeps its name', directory, target, ['await this.#setAside(listed);', '']),
  mutant(
    'export rule 11: a deleted object is stored again',
    'cli/data/from-export/list.js',
    { by: 'test', file: 'test/cli/data/export-list.test.js' },
    ['line.outdated !== true && ', ''],
  ),
  mutant(
    'history rule 13: a restore hides its gap',
    'server/restore/restore-node.js',
    { by: 'test', file: 'test/server/restore/restore.test.js' },
    ['gaps: member.gaps', 'gaps: []'],
  ),
]
