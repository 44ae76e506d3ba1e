/** The mutants. Each removes one safety rule by patching the compiled code, in a copy that `npm run mutants` makes. */

import { access } from './access.ts'
import { journal } from './journal.ts'
import { recovery } from './recovery/list.ts'
import { usage } from './usage.ts'
import { simulatedRecovery } from './recovery/simulated.ts'
import { uploads } from './uploads.ts'
import { versioning } from './versions.ts'
import { capabilities } from './capabilities.ts'
import { clients } from './clients.ts'
import { drills } from './identity/drills.ts'
import { engine } from './engine.ts'
import { erasureCombine } from './erasure/combine.ts'
import { erasureFsck } from './erasure/fsck.ts'
import { erasureConvert } from './erasure/convert.ts'
import { erasureGuard } from './erasure/guard.ts'
import { erasureRead } from './erasure/read.ts'
import { erasureRepair } from './erasure/repair.ts'
import { erasureSeal } from './erasure/seal.ts'
import { erasureWritten } from './erasure/written.ts'
import { batches } from './identity/apply.ts'
import { enrollment } from './identity/enrollment.ts'
import { witnessVotes } from './identity/witness-votes.ts'
import { keyRing } from './identity/key-ring.ts'
import { leveldb } from './leveldb.ts'
import { lifecycle } from './lifecycle.ts'
import { login } from './login.ts'
import { migration } from './migration.ts'
import { wire } from './wire.ts'
import { incidents, repair } from './repair.ts'
import { volumeSnapshots } from './volume-snapshots.ts'
import { volumes } from './volumes.ts'
import { type Finder, type Mutant, mutant } from './mutant.ts'

const raft: Finder = { by: 'raft' }
const scenario = (name: string): Finder => ({ by: 'raft', scenario: `test/sim/raft/seeds/${name}.json` })
const lanes: Finder = { by: 'test', file: 'test/sim/raft/pipelines.test.js' }
const electionTest: Finder = { by: 'test', file: 'test/core/raft/election.test.js' }
const replicationTest: Finder = { by: 'test', file: 'test/core/raft/replication/replication.test.js' }
const storage: Finder = { by: 'test', file: 'test/sim/raft/crash-points.test.js' }
const segments: Finder = { by: 'test', file: 'test/meta/wal/segment-log.test.js' }

const elections: readonly Mutant[] = [
  mutant('a vote is told before it is on the disk', 'core/raft/election.js', raft, [
    'pre: request.pre, granted }, true)',
    'pre: request.pre, granted }, false)',
  ]),
  mutant('votes are asked for before the own one is on the disk', 'core/raft/election.js', raft, [
    "state.emit({ kind: 'vote', from: state.id, to, term, pre, forced: kind === 'forced', lastIndex, lastTerm }, true)",
    "state.send.push({ kind: 'vote', from: state.id, to, term, pre, forced: kind === 'forced', lastIndex, lastTerm })",
  ]),
  mutant('a candidate gets a second vote of a term', 'core/raft/election.js', raft, [
    "state.vote === request.from || (state.vote === '' && state.leader === '')",
    'true',
  ]),
  mutant('votes from before a crash elect a leader', 'core/raft/election.js', electionTest, [
    'if (state.votes.has(state.id))',
    'if (state.vote === state.id)',
  ]),
  mutant('votes count after another one has led the term', 'core/raft/state.js', electionTest, [
    "if (leader !== '')\n            this.votes.clear();",
    '',
  ]),
  mutant('a slow disk that saves a vote tells others to stand', 'core/raft/election.js', electionTest, [
    ' || isSavingVote(state, request)',
    '',
  ]),
  mutant('a shorter log wins votes', 'core/raft/election.js', raft, [
    'free && state.log.isUpToDate(request.lastIndex, request.lastTerm)',
    'free',
  ]),
  mutant('a longer log of an older term wins votes', 'core/raft/log/log.js', raft, [
    'lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)',
    'lastIndex >= this.lastIndex',
  ]),
  mutant('a term counts as durable when its write begins', 'core/raft/raft.js', raft, [
    'const hardState = state.hardChanged ? state.hardState : undefined;',
    'const hardState = state.hardChanged ? state.hardState : undefined; state.savedHard = state.hardState;',
  ]),
  mutant('a minority is a quorum', 'core/raft/membership/quorum.js', raft, [
    'Math.floor(count / 2) + 1',
    'Math.max(1, Math.floor(count / 2))',
  ]),
  mutant('a leader that hears nobody goes on leading', 'core/raft/leader.js', raft, ['if (!heard)', 'if (false)']),
]

const replication: readonly Mutant[] = [
  mutant('entries are acknowledged before they are on the disk', 'core/raft/follower.js', raft, [
    'accepted: true, index, hintIndex: 0, hintTerm: 0 }, true)',
    'accepted: true, index, hintIndex: 0, hintTerm: 0 }, false)',
  ]),
  mutant('a leader counts itself before its own disk', 'core/raft/leader.js', raft, [
    'id === state.id ? log.durable :',
    'id === state.id ? log.lastIndex :',
  ]),
  mutant(
    'what is committed is applied before it is on the own disk',
    'core/raft/log/log.js',
    raft,
    ['const end = Math.min(this.#commit, this.#durable)', 'const end = this.#commit'],
    ['this.#applying <= Math.min(this.#commit, this.#durable)', 'this.#applying <= this.#commit'],
  ),
  mutant('a follower commits beyond what was compared', 'core/raft/follower.js', replicationTest, [
    'Math.min(request.commit, last)',
    'Math.min(request.commit, log.lastIndex)',
  ]),
  mutant('a leader steps back through terms that the follower cannot have', 'core/raft/leader.js', replicationTest, [
    'reply.hintTerm > 0 ? log.lastAtMost(reply.hintIndex, reply.hintTerm).index : reply.hintIndex',
    'reply.hintIndex',
  ]),
  mutant('a log that differs below commit counts as the same', 'core/raft/follower.js', replicationTest, [
    'if (!state.log.contradicts(index, term))',
    'if (term >= 0)',
  ]),
  mutant(
    'a member that lost its last entries is believed to have them',
    'core/raft/replication/progress.js',
    replicationTest,
    ['if (rejected === this.match)', 'if (rejected < 0)'],
  ),
  mutant(
    'what a member said before it lost entries still counts',
    'core/raft/replication/progress.js',
    replicationTest,
    ['(this.session % lossStep) + ((losses % lossesMax) + 1) * lossStep', 'this.session + 0 * (losses + lossesMax)'],
  ),
  mutant('a log that lost the end of a file is opened', 'meta/wal/replay.js', segments, [
    'segment.missing > 0',
    'segment.missing < 0',
  ]),
  mutant('heartbeats carry the whole commit index', 'core/raft/leader.js', raft, [
    'Math.min(progress.match, state.log.commit)',
    'state.log.commit',
  ]),
  mutant('entries are taken behind any other entry', 'core/raft/follower.js', raft, [
    '!log.matches(prevIndex, prevTerm)',
    'prevIndex > log.lastIndex',
  ]),
  mutant('a shorter append cuts off what is behind it', 'core/raft/log/log.js', raft, [
    'if (index <= this.baseIndex || this.matches(index, term))',
    'if (index <= this.baseIndex || (this.matches(index, term) && position < entries.length - 1))',
  ]),
  mutant('entries of an older term are committed by counting', 'core/raft/leader.js', raft, [
    'if (index <= log.commit || log.term(index) !== state.term)',
    'if (index <= log.commit)',
  ]),
  mutant('a new leader appends no entry of its own', 'core/raft/leader.js', raft, [
    "state.appendOwn('noop', emptyBytes);",
    '',
  ]),
  mutant('a finished write vouches for what came after it', 'core/raft/log/log.js', raft, [
    'this.#durable = this.#writing.shift().last',
    'this.#durable = (this.#writing.shift(), this.#writing = [], this.#unsaved = this.lastIndex + 1, this.lastIndex)',
  ]),
  mutant(
    'answers to an earlier member of that name count',
    'core/raft/leader.js',
    scenario('acknowledgements-of-a-disk-that-is-gone'),
    ['progress.session !== reply.session', 'false'],
  ),
  mutant('what was lost is not sent again', 'core/raft/replication/replicate.js', raft, [
    "if (progress.state === 'snapshot' || progress.fetching)\n        return;",
    'return;',
  ]),
  mutant('the uncommitted end of the log has no bound', 'core/raft/leader.js', raft, ['if (full)', 'if (false)']),
]

const reads: readonly Mutant[] = [
  mutant('reads ask no quorum', 'core/raft/reads.js', raft, [
    'hasQuorum(voters, (id) => batch.confirmed.has(id))',
    'true',
  ]),
  mutant('a new leader reads before its first commit', 'core/raft/leader.js', raft, [
    '&& log.commit >= state.firstOwnIndex',
    '',
  ]),
  mutant('rounds of reads share one context', 'core/raft/reads.js', raft, [
    'return ++this.#contexts;',
    'return (this.#contexts = 1);',
  ]),
  mutant('a follower reads without asking its leader', 'core/raft/follower.js', raft, [
    'state.followerReads.add(token)',
    'state.confirmedReads.push({ token, index: state.log.commit })',
  ]),
  mutant('an answer to an earlier life confirms a read', 'core/raft/reads.js', scenario('answers-to-an-earlier-life'), [
    'this.#context = seed * contextsPerRun',
    'this.#context = 0',
  ]),
  mutant('a lease never runs out', 'core/raft/lease.js', raft, [
    'now - (this.#answered.get(id) ?? -Infinity) < this.#span',
    'this.#answered.has(id)',
  ]),
  mutant(
    'a lease outlives the handing over of leadership',
    'core/raft/membership/transfer.js',
    scenario('late-word-to-take-over'),
    ['state.lease.disable();', ''],
  ),
  mutant(
    'a failed transfer of leadership never ends',
    'core/raft/membership/transfer.js',
    scenario('leadership-for-a-dead-node'),
    ["if (state.transferee === '' || ++state.transferElapsed < state.electionTicks)", 'if (true)'],
  ),
]

const members: readonly Mutant[] = [
  mutant('one of two joint majorities is enough', 'core/raft/membership/quorum.js', raft, [
    'config.outgoing.length === 0 ? [ids] : [ids, config.outgoing]',
    '[ids]',
  ]),
  mutant('learners count', 'core/raft/membership/quorum.js', raft, [
    "member.role === 'voter' || member.role === 'witness'",
    "member.role === 'voter' || member.role === 'witness' || member.role === 'learner'",
  ]),
  mutant('a truncated configuration stays in force', 'core/raft/log/log.js', raft, [
    'while ((this.#configs.at(-1)?.index ?? 0) >= index)',
    'while (false)',
  ]),
  mutant('a joint configuration is left before it is committed', 'core/raft/membership/reconfigure.js', raft, [
    'if (index > log.commit || log.commit < state.firstOwnIndex)\n        return;',
    '',
  ]),
  mutant('two changes of the members are under way', 'core/raft/membership/reconfigure.js', raft, [
    'if (index > log.commit || config.outgoing.length > 0)',
    'if (false)',
  ]),
  mutant('a witness is sent what nobody else has', 'core/raft/membership/witness.js', raft, [
    'return Math.min(durable, others.reduce((best, { match }) => Math.max(best, match), 0));',
    'return durable;',
  ]),
  mutant('a leader that is not alone any more does not notice', 'core/raft/membership/witness.js', raft, [
    'other.match >= all)) {\n        state.solo = false;',
    'other.match >= all)) {',
  ]),
]

const upgradeTest: Finder = { by: 'test', file: 'test/core/raft/two-programs.test.js' }

const upgrades: readonly Mutant[] = [
  mutant('votes are asked for in words that the released program does not know', 'core/raft/messages.js', upgradeTest, [
    'vote: { tag: 1,',
    'vote: { tag: 21,',
  ]),
  mutant(
    'a snapshot names its members as the released program cannot read them',
    'core/raft/messages.js',
    upgradeTest,
    ["value.outgoing.length === 0 && value.members.every((member) => member.role === 'voter')", 'false'],
  ),
]

const snapshots: readonly Mutant[] = [
  mutant('a snapshot is acknowledged when it is announced', 'core/raft/follower.js', raft, [
    'if (offer.index > state.log.commit)\n        return;',
    '',
  ]),
  mutant('a snapshot moves the state back', 'core/raft/raft.js', raft, ['&& offer.index > log.commit', '']),
  mutant('a log that differs is kept behind a snapshot', 'core/raft/log/log.js', raft, [
    'return this.matches(mark.index, mark.term)',
    'return mark.index <= this.lastIndex',
  ]),
  mutant(
    'appends go on while a snapshot is put in place',
    'core/raft/raft.js',
    scenario('election-during-an-install'),
    ['if (this.#task !== undefined || this.#held)', 'if (this.#task !== undefined)'],
  ),
]

const disks: readonly Mutant[] = [
  mutant('the Raft log in LevelDB is not synced', 'meta/wal/leveldb-log.js', storage, [
    'this.#kv.batch(operations, { sync })',
    'this.#kv.batch(operations, { sync: false })',
  ]),
  mutant('the watermark in LevelDB is not kept', 'meta/wal/leveldb-log.js', storage, [
    'const watermark = Math.min(this.#synced, kept)',
    'const watermark = 0',
  ]),
  mutant('the hash chain of the log is not compared', 'meta/wal/leveldb-log.js', storage, [
    'if (stored.previousChain !== chain)',
    'if (false)',
  ]),
  mutant('a log that is ahead of the votes is believed', 'meta/raft/boot.js', storage, ['if (ahead)', 'if (false)']),
  mutant('both copies of a vote lie in one slot', 'meta/wal/hard-state.js', storage, [
    'slotNames[sequence % 2]',
    'slotNames[0]',
  ]),
  mutant('the log in LevelDB is compacted before its base has moved', 'meta/wal/leveldb-log.js', storage, [
    'await this.#putBase({ index, term, config }, chain);',
    '',
  ]),
  mutant('a snapshot is put in place without a note', 'meta/wal/leveldb-log.js', storage, [
    "this.#write([{ type: 'put', key: installKey, value: seal(installRecord, record) }])",
    'Promise.resolve()',
  ]),
  mutant('a frame of the Raft log is not synced', 'meta/wal/writer.js', storage, [
    'if (plan.sync && segment.file.durable !== true)',
    'if (false)',
  ]),
  mutant('a loss that later frames prove is taken for a torn write', 'meta/wal/replay.js', segments, [
    'behind.find((frame) => frame.synced > replay.sequence)',
    'undefined',
  ]),
  mutant('a torn frame stays readable', 'meta/wal/segments.js', segments, [
    'for (const offset of offsets)',
    'for (const offset of [])',
  ]),
  mutant('segments are given back before the base has moved', 'meta/wal/segment-log.js', storage, [
    'await this.#writeState({ base: { index, term, config }, baseChain: chain });',
    '',
  ]),
  mutant('a segment is given back while it is read', 'meta/wal/segments.js', segments, [
    'if (live.readers > 0)',
    'if (false)',
  ]),
  mutant('a snapshot is put in place in segments without a note', 'meta/wal/segment-log.js', storage, [
    'this.#writeState({ installing: mark })',
    'Promise.resolve()',
  ]),
  mutant('the old log goes before the new one is in force', 'meta/wal/backend.js', storage, ['await settle();', '']),
  mutant('a vote is answered before its slot is synced', 'meta/raft/pipelines.js', lanes, [
    'await slots.save(hardState)',
    'slots.save(hardState).catch(() => undefined)',
  ]),
  mutant('an append is answered before its batch is synced', 'meta/raft/pipelines.js', lanes, [
    'if (!voteAlone)',
    'if (false)',
  ]),
  mutant(
    'an undecided end of the log on disk is taken for decided',
    'meta/raft/pipelines.js',
    { by: 'test', file: 'test/meta/raft/undecided.test.js' },
    ['Math.min(core.view.commit, core.log.durable)', 'Math.min(core.view.commit, store.lastIndex)'],
  ),
  mutant('the log is compacted beyond what the state has on disk', 'meta/raft/pipelines.js', lanes, [
    'Math.min(core.view.applied, machine.durableIndex())',
    'core.view.applied',
  ]),
]

const givenUpTest: Finder = { by: 'test', file: 'test/meta/control/gc/pending-deletion.test.js' }

const metadata: readonly Mutant[] = [
  mutant('reads do without a barrier', 'meta/rpc/handlers.js', { by: 'cluster', faults: 'lonely-leader' }, [
    'const passed = deps.replicator.barrier();',
    'const passed = Promise.resolve();',
  ]),
  mutant('if-match is not looked at', 'core/meta/objects/current.js', { by: 'cluster' }, [
    'const before = slot.current;',
    "const before = slot.current; ifMatch = '';",
  ]),
  mutant(
    'a repeated call is carried out again',
    'core/meta/sessions.js',
    { by: 'test', file: 'test/core/meta/sessions.test.js' },
    ['session.kept.includes(sequence)', 'false'],
  ),
  mutant(
    'chunks of open leases are deleted as orphans',
    'meta/control/reconcile/strays.js',
    { by: 'test', file: 'test/meta/control/reconcile/reconcile.test.js' },
    ['const isOpen = inOpenLease(chunk);', 'const isOpen = false;'],
  ),
  mutant(
    'acknowledgements of a fenced generation count',
    'core/meta/objects/acks.js',
    { by: 'test', file: 'test/core/meta/objects/commit.test.js' },
    ['liveDisk(tx, intake, ack.disk)?.generation !== ack.generation', 'liveDisk(tx, intake, ack.disk) === undefined'],
  ),
  mutant(
    'a commit counts two replicas on one machine',
    'meta/rpc/data/commit-machines.js',
    { by: 'test', file: 'test/meta/rpc/data/write-calls.test.js' },
    ['counted.count >= needed', 'located.length >= needed'],
  ),
  mutant(
    'a put does not wait for a second machine',
    'sdk/write/replicas/chunk-write.js',
    { by: 'test', file: 'test/sdk/write/machines.test.js' },
    ['this.#counted(copies).count >= this.needed', 'true'],
  ),
  mutant(
    'copies that were lost since their page was staged count',
    'core/meta/objects/losses.js',
    { by: 'test', file: 'test/core/meta/objects/losses.test.js' },
    ['manifest.losses !== losses ||', ''],
  ),
  mutant(
    'a staged upload does not know that a chunk of it lost a copy',
    'core/meta/objects/losses.js',
    { by: 'test', file: 'test/core/meta/objects/losses.test.js' },
    ['Math.min(manifest.durable, left, copies)', 'manifest.durable'],
  ),
  mutant(
    'a copy is trimmed without proof',
    'core/meta/replicas/replicas.js',
    { by: 'test', file: 'test/core/meta/replicas/replicas.test.js' },
    ['proven < chunk.copies', 'false'],
  ),
  mutant(
    'a copy that was given up is deleted though no other is left',
    'meta/control/gc/pending-deletion.js',
    givenUpTest,
    ['keepers.length < enough', 'false'],
    ['parts.takeProof(disk, chunk)', 'true'],
  ),
  mutant('a copy that was given up is deleted by an old proof', 'meta/control/gc/pending-deletion.js', givenUpTest, [
    'parts.takeProof(disk, chunk)',
    'true',
  ]),
]

export const mutants: readonly Mutant[] = [
  ...elections,
  ...replication,
  ...reads,
  ...members,
  ...upgrades,
  ...snapshots,
  ...disks,
  ...engine,
  ...metadata,
  ...repair,
  ...incidents,
  ...batches,
  ...leveldb,
  ...lifecycle,
  ...wire,
  ...clients,
  ...access,
  ...capabilities,
  ...keyRing,
  ...enrollment,
  ...witnessVotes,
  ...drills,
  ...versioning,
  ...uploads,
  ...usage,
  ...recovery,
  ...journal,
  ...volumes,
  ...volumeSnapshots,
  ...login,
  ...migration,
  ...simulatedRecovery,
  ...erasureCombine,
  ...erasureConvert,
  ...erasureGuard,
  ...erasureRead,
  ...erasureRepair,
  ...erasureSeal,
  ...erasureWritten,
  ...erasureFsck,
]
