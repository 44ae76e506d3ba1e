/** Mutants of the block volume engine. Each name has the number of its rule in test/COVERAGE.md. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const durability: Finder = { by: 'test', file: 'test/sdk/volumes/durability.test.js' }
const attachments: Finder = { by: 'test', file: 'test/sdk/volumes/attachments.test.js' }
const space: Finder = { by: 'test', file: 'test/sdk/volumes/space.test.js' }
const reading: Finder = { by: 'test', file: 'test/sdk/volumes/reads.test.js' }
const core: Finder = { by: 'test', file: 'test/core/volume/volume.test.js' }
const spool: Finder = { by: 'test', file: 'test/sdk/volumes/sessions/spool.test.js' }
const sessions: Finder = { by: 'test', file: 'test/sdk/volumes/sessions/sessions.test.js' }
const gateways: Finder = { by: 'test', file: 'test/main/nbd/sessions.test.js' }

const session = 'sdk/volumes/sessions/session.js'
const nbd = 'gateway/nbd/server.js'
const keeper = 'sdk/volumes/sessions/keeper.js'
const roles = 'sdk/volumes/sessions/roles.js'
const silence = 'sdk/volumes/sessions/silence.js'
const writes = 'sdk/volumes/engine/writes.js'
const merges = 'sdk/volumes/engine/merges.js'
const reads = 'sdk/volumes/engine/reads.js'
const state = 'sdk/volumes/engine/state.js'
const fence = 'sdk/volumes/fence.js'
const attach = 'sdk/volumes/attach.js'
const lifecycle = 'sdk/volumes/lifecycle.js'

export const volumes: readonly Mutant[] = [
  mutant('volume rule 1: a flush does not wait for spills', writes, durability, [
    'work.push(this.#spillFrozen(region))',
    'this.#spillFrozen(region).catch(() => undefined)',
  ]),
  mutant('volume rule 2: a record is replayed over a newer layer', 'sdk/volumes/engine/replay.js', durability, [
    '(region.layers.at(-1)?.sequence ?? 0) > record.sequence',
    'false',
  ]),
  mutant('volume rule 2: a reader puts a record over a newer layer', 'sdk/volumes/engine/replay.js', durability, [
    '(region.layers.at(-1)?.sequence ?? 0) < layer.sequence',
    'true',
  ]),
  mutant(
    'volume rule 3: spills of a region overtake each other',
    writes,
    durability,
    ['region.spilling.run(spillAll)', 'spillAll()'],
    ['this.#commitLayer(region, region.frozen[0])', 'this.#commitLayer(region, region.frozen.at(-1))'],
  ),
  mutant('volume rule 3: a merged layer takes a new sequence', merges, durability, [
    'layers.at(-1).sequence - at',
    'state.nextSequence()',
  ]),
  mutant('volume rule 4: one region covers a whole record', state, durability, [
    'record.uncovered.delete(region)',
    'record.uncovered.clear()',
  ]),
  mutant('volume rule 4: a layer covers newer records', state, durability, ['record.sequence < sequence', 'true']),
  mutant('volume rule 5: every merge drops trims', 'core/volume/merge-policy.js', durability, [
    'isData || !includesOldest',
    'isData',
  ]),
  mutant('volume rule 5: an empty layer goes before older records', merges, durability, [
    'this.#hasRecordsBefore(oldest.sequence)',
    'false',
  ]),
  mutant('volume rule 6: a spill frees later writes too', state, durability, [
    ' && region.frozen[0].sequence <= sequence',
    '',
  ]),
  mutant('volume rule 6: a read that meets a merge fails', reads, durability, ['layer.isRetired === true', 'false']),
  mutant('volume rule 7: a replaced writer goes on', fence, attachments, ['head.writer === this.#token', 'true']),
  mutant('volume rule 7: a takeover leaves the fence as it is', 'sdk/volumes/heads.js', attachments, [
    "{ kind: 'copy', key: fence, from: fence },",
    '',
  ]),
  mutant('volume rule 7: a replaced writer serves reads', reads, attachments, [
    'this.#fence?.isConfirmed === false',
    'false',
  ]),
  mutant('volume rule 8: a commit may land after it has failed', fence, attachments, [
    'this.#version !== sentVersion',
    'true',
  ]),
  mutant('volume rule 9: a failed flush counts as durable', writes, durability, [
    'state.log.add(record);',
    'state.log.add(record); for (const part of parts) part.markDurable();',
  ]),
  mutant('volume rule 9: a trim at the quota frees nothing', merges, durability, ['appliesTrims ?', 'false ?']),
  mutant('volume rule 9: a log record undoes a trim at the quota', merges, space, ['trimmed.size === 0', 'true']),
  mutant('volume rule 5: cleaning drops a zero extent above older data', 'core/volume/cleaning.js', core, [
    'older < extents.sourceAt(index)',
    'false',
  ]),
  mutant('volume space: cleaning copies what a snapshot keeps', 'sdk/volumes/engine/space.js', space, [
    'shared[at] === true',
    'false',
  ]),
  mutant('volume rule 10: a crashed write-back client is replaced', attach, attachments, [
    " || head.attachment.mode === 'write-back'",
    '',
  ]),
  mutant('volume rule 11: a copy is ready before it is complete', lifecycle, attachments, [
    "newHead(env, settings, 'creating')",
    "newHead(env, settings, 'ready')",
  ]),
  mutant('volume rule 11: a writer deletes during a snapshot', 'core/volume/records.js', attachments, [
    'untilMs > wallMs &&',
    'false &&',
  ]),
  mutant('volume rule 12: a writer goes on after a restore', fence, attachments, [
    'commits !== this.#record.commits && commits !== pending.commits',
    'false',
  ]),
  mutant('volume rule 14: a write leaves what was read ahead', state, reading, [
    'this.readAhead.invalidate(start, end);',
    '',
  ]),
  mutant('volume rule 15: a page is not verified', 'core/volume/page-check.js', reading, [
    'equalBytes(found, sums)',
    'true',
  ]),
  mutant('session rule 1: an old export reaches the next session', 'gateway/nbd/sessions.js', gateways, [
    ' || exportNameOf(kept.session) !== name',
    '',
  ]),
  mutant('session rule 2: the spool is switched off', keeper, gateways, [
    'spool.append(start, end - start, bytes)',
    'undefined',
  ]),
  mutant('session rule 2: a write that missed the spool is answered', session, spool, [
    'spool.misses !== misses',
    'false',
  ]),
  mutant('session rule 3: a spool from an earlier boot is replayed', 'sdk/volumes/sessions/spool.js', spool, [
    'state?.bootId !== folder.bootId',
    'state === undefined',
  ]),
  mutant('session rule 3: a session goes on after a restore', roles, sessions, [
    'records.fence.commits < state.commits',
    'false',
  ]),
  mutant('session rule 4: a dead session is not recorded', session, sessions, ['this.#spool.markDead(death);', '']),
  mutant('session rule 5: a session is silent while it loads', attach, sessions, ['isSession && writer', 'false']),
  mutant('session rule 6: an outage counts as silence', silence, sessions, ['tookMs > pollMs + answerMsMax', 'false']),
  mutant('session rule 6: refused commits count as silence', silence, sessions, [
    'silentMs - probedMs >= probeMs',
    'false',
  ]),
  mutant('session rule 7: a dead session is forgotten at a restart', 'gateway/nbd/attachments.js', gateways, [
    'this.#dead.set(name, shared);',
    '',
  ]),
  mutant('session rule 7: a remote client relies on the spool', nbd, gateways, ['connection.isRemote ||', '']),
  mutant('session rule 7: a write is answered without a spool', nbd, gateways, [
    'lacksSpool === true',
    'lacksSpool === 0',
  ]),
  mutant('session rule 8: a waiting standby keeps a dead holder', silence, sessions, [
    'records.head.attachment?.session?.isClean',
    'true',
  ]),
  mutant('session rule 8: a session that writes still counts as clean', session, sessions, [
    'volume.fence?.attachment?.session?.isClean',
    'false',
  ]),
]
