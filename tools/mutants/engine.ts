/** The mutants of the disk engine. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const crashes: Finder = { by: 'test', file: 'test/storage/engine/crash-points.slow.test.js' }
const formats: Finder = { by: 'test', file: 'test/core/chunk/formats.test.js' }
const compaction: Finder = { by: 'test', file: 'test/storage/engine/space/compaction.test.js' }
const secondLooks: Finder = { by: 'test', file: 'test/storage/engine/scrub/quarantine-recheck.test.js' }
const lostIndex: Finder = { by: 'test', file: 'test/storage/engine/space/compaction-failures.test.js' }
const buffered: Finder = { by: 'test', file: 'test/storage/engine/index/buffered-records.test.js' }
const killed: Finder = { by: 'test', file: 'test/storage/engine/recovery/killed.test.js' }
const early: Finder = { by: 'test', file: 'test/storage/engine/log/early-writes.test.js' }
const upgrade: Finder = { by: 'test', file: 'test/storage/engine/recovery/upgrade.test.js' }
const probe: Finder = { by: 'test', file: 'test/storage/engine/health/probe.test.js' }

export const engine: readonly Mutant[] = [
  mutant('engine: an error of the probe is only logged', 'storage/engine/health/probe.js', probe, [
    'gate.probed(error)',
    'gate.probed()',
  ]),
  mutant('engine: an overdue probe fails no disk', 'storage/engine/health/watchdog.js', probe, [
    'gate.failAsHung()',
    'gate.evaluate()',
  ]),
  mutant('engine: a slow probe fails a disk that syncs', 'storage/engine/health/watchdog.js', probe, [
    'gate.syncs !== this.#seenSyncs',
    'false',
  ]),
  mutant('engine: replay corrects no header', 'storage/engine/log/extent-walk.js', killed, [
    "mode === 'correcting'",
    'false',
  ]),
  mutant('engine: extents are renamed on a disk of format 1', 'storage/engine/recovery/identity-keeper.js', upgrade, [
    'this.#current.format !== undefined && !this.#isRenamed',
    '!this.#isRenamed',
  ]),
  mutant(
    'engine: the log does not wait for what is written early in its place',
    'storage/engine/log/writer.js',
    early,
    ['await early.settled()', 'void early'],
  ),
  mutant('engine: a chunk that lost its place counts as written there', 'storage/engine/log/writer.js', early, [
    'this.#queue[0]?.early !== early',
    'this.#queue[0]?.payload === undefined',
  ]),
  mutant('engine: chunks are acknowledged before the log is synced', 'storage/engine/log/writer.js', crashes, [
    'await Promise.all([...files.values()].map((file) => file.sync()))',
    'void files',
  ]),
  mutant('engine: a lone batch is acknowledged without a sync', 'storage/engine/log/writer.js', crashes, [
    'file.writeSynced([...writes.map(({ bytes }) => bytes), ...zeros], offset)',
    'Promise.all(writeRuns(file, writes))',
  ]),
  mutant('engine: a checkpoint omits buffered records', 'storage/engine/index/chunk-index.js', buffered, [
    'await this.#records.write([])',
    'void this.#records',
  ]),
  mutant('engine: replay ignores the noted position', 'storage/engine/index/state.js', killed, [
    'synced ?? books.indexed',
    'books.indexed',
  ]),
  mutant('engine: groups do not say up to where the log is synced', 'storage/engine/log/writer.js', crashes, [
    'watermark: this.#synced',
    'watermark: { extent: 0, offset: 0 }',
  ]),
  mutant('engine: a torn tail is believed', 'core/chunk/recovery.js', crashes, [
    "return this.#follows(group) ? 'check' : 'stop'",
    "this.accept(group); return 'apply'",
  ]),
  mutant('engine: payloads beyond the watermark are not read', 'storage/engine/recovery/replay.js', crashes, [
    '|| !(await isComplete(held, contents, parts.sum))',
    '',
  ]),
  mutant('engine: the chain of groups is not compared', 'core/chunk/recovery.js', formats, [
    '&& equalBytes(group.chain, this.#chain)',
    '',
  ]),
  mutant('engine: a recycled extent keeps its nonce', 'storage/engine/log/free-extents.js', crashes, [
    'const nonce = this.#entropy.bytes(16)',
    'const nonce = new Uint8Array(16)',
  ]),
  mutant('engine: a disk in use says that it was stopped in order', 'storage/engine/open.js', crashes, [
    'await accounting.checkpointer.save(false)',
    'void accounting',
  ]),
  mutant(
    'engine: the index is repeated from a log that is not on the disk',
    'storage/engine/recovery/replay.js',
    crashes,
    ['synced !== group.extent', 'held === undefined'],
  ),
  mutant('engine: a checkpoint comes before the index is on the disk', 'storage/engine/index/chunk-index.js', crashes, [
    'await this.#kv.flush()',
    'void this.#kv',
  ]),
  mutant('engine: an extent is recycled before its checkpoint', 'storage/engine/log/checkpointer.js', crashes, [
    'this.#emptied.set(extent, this.#position);',
    'this.#emptied.set(extent, this.#position); if (extent < this.#position.extent) return this.#retire(extent);',
  ]),
  mutant('engine: bytes in quarantine are given back', 'storage/engine/index/space-accounting.js', crashes, [
    'this.#pin(record.location.extent, record.location.span);',
    'this.#add(record.location.extent, -record.location.span);',
  ]),
  mutant('engine: a disk has its cluster before that is on the disk', 'storage/engine/disk.js', crashes, [
    'await this.#identity.adopt(',
    'void this.#identity.adopt(',
  ]),
  mutant('engine: compaction brings back what was deleted meanwhile', 'storage/engine/space/mover.js', crashes, [
    'const current = await this.#current(id, place)',
    'const current = seen',
  ]),
  mutant(
    'engine: a rebuilt index takes the word of records for what they freed',
    'storage/engine/recovery/replay.js',
    crashes,
    ['this.#rebuilding ? await this.#fromIndex(content, held) : content.record', 'content.record'],
  ),
  mutant('engine: an extent goes of which the index lost a chunk', 'storage/engine/space/mover.js', lostIndex, [
    'await this.#disk.replicas.damaged.incomplete(extent)',
    "await this.#disk.parts.log.append({ record: { kind: 'delete', id: 0, frees: [{ extent, payload: 0, span: ledger.liveBytes(extent), held: false }] }, move: true })",
  ]),
  mutant('engine: a quarantine is lost with the extent that says so', 'storage/engine/space/mover.js', compaction, [
    'return this.#repeatQuarantine(record, location.extent);',
    'return;',
  ]),
  mutant('engine: space is given back under a reader', 'storage/engine/space/hole-puncher.js', compaction, [
    'parts.table.hasSingleHolder(extent) && !replicas.hasPendingLookup',
    'true',
  ]),
  mutant('engine: a rebuild takes what was given back for a chunk', 'storage/engine/recovery/replay.js', compaction, [
    'large && (await isPunched(held, record, location.payload, sum))',
    'large && held === undefined',
  ]),
  mutant('engine: an extent with holes is kept to be written again', 'storage/engine/log/free-extents.js', compaction, [
    'if (unfit || size',
    'if ((unfit && number === 0) || size',
  ]),
  mutant('engine: a start forgets that an extent has holes', 'storage/engine/recovery/extent-sizes.js', compaction, [
    'table.notePunched(number);',
    'void table;',
  ]),
  mutant('engine: a free file is still named by its header', 'storage/engine/log/free-extents.js', compaction, [
    'const free = this.#nextSequence++;',
    'const free = number;',
  ]),
  mutant('engine: rotten bytes come back from quarantine', 'storage/engine/scrub/quarantine-recheck.js', secondLooks, [
    '(await readPayload(sum, put, place, held, slot.bytes)) !== undefined',
    '(await readPayload(sum, put, place, held, slot.bytes)) === null',
  ]),
  mutant('engine: the place of what came back stays in quarantine', 'core/chunk/index-record.js', crashes, [
    'if (!held && span > 0)',
    'if (!held && span < 0)',
  ]),
  mutant(
    'engine: nobody notices that the index lost a record',
    'storage/engine/scrub/suspects.js',
    { by: 'test', file: 'test/storage/engine/scrub/scrub.slow.test.js' },
    ['await this.#compare(sweep);', 'void sweep;'],
  ),
]
