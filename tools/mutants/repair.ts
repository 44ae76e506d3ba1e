/** Mutants of repair and incident tracking (see list.ts). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const queueTest: Finder = { by: 'test', file: 'test/core/repair/queue.test.js' }
const budgetTest: Finder = { by: 'test', file: 'test/core/repair/budget.test.js' }
const seedsTest: Finder = { by: 'test', file: 'test/meta/control/repair/seeds.test.js' }
const holdsTest: Finder = { by: 'test', file: 'test/meta/control/repair/holds.test.js' }
const growthTest: Finder = { by: 'test', file: 'test/meta/control/placement/growth.slow.test.js' }
const checkingTest: Finder = { by: 'test', file: 'test/meta/control/reconcile/checking.test.js' }
const logFaultsTest: Finder = { by: 'test', file: 'test/meta/raft/log-faults.test.js' }
const spreadTest = (name: string): Finder => ({ by: 'test', file: `test/meta/control/repair/spread/${name}.test.js` })

export const repair: readonly Mutant[] = [
  mutant('rule 29: a stalled report holds repair', 'meta/control/reconcile/disk-checks.js', checkingTest, [
    'queued > 0 ?',
    'true ?',
  ]),
  mutant('rule 29: the end of a check finds no loss', 'meta/control/reconcile/disk-checks.js', checkingTest, [
    'this.#parts.rescan(disk)',
    '',
  ]),
  mutant('rule 30: a member that misses the proof counts', 'meta/raft/members.js', logFaultsTest, [
    'this.#unproven.set(id, lastIndex)',
    'void id',
  ]),
  mutant('rule 25: replicas may share a machine', 'core/placement/spread.js', spreadTest('replicas'), [
    'pairs += pairOnMachine',
    'pairs += 0',
  ]),
  mutant(
    'rule 25: a machine that joins or returns gets no existing data',
    'meta/control/repair/spread/domain-watch.js',
    spreadTest('replicas'),
    ['overlapOf(after.best(wanted)) < overlapOf(before.best(wanted))', 'false'],
  ),
  mutant(
    'rule 25: a stripe that no move makes safe stays sealed',
    'meta/control/erasure/unsealing.js',
    spreadTest('stripes'),
    ['isUnsealing || this.#cannotBeSafe(stripe)', 'isUnsealing'],
  ),
  mutant('rule 28: setting the defaults lowers the replica limit', 'core/meta/defaults/execute.js', growthTest, [
    'lowersReplicas ? Math.min',
    'true ? Math.min',
  ]),
  mutant('rule 28: a disk that is down lowers the replica limit', 'core/meta/defaults/execute.js', growthTest, [
    '?.removed === false',
    '?.live === true',
  ]),
  mutant('rule 28: a commit is judged by a limit of one replica', 'core/meta/defaults/read.js', growthTest, [
    'getDefaults(tx).replicaLimit',
    'Math.min(1, getDefaults(tx).replicaLimit)',
  ]),
  mutant('repair: the oldest chunk goes first, whatever its class', 'core/repair/group-order.js', queueTest, [
    'return byClass || a.attempts',
    'return a.attempts',
  ]),
  mutant('repair: what is held starts all the same', 'core/repair/queue.js', queueTest, [
    'group === undefined || this.isHeld(group.class)',
    'group === undefined',
  ]),
  mutant('repair: what waits for a slot is not woken when one is free', 'core/repair/queue.js', queueTest, [
    "this.wake('source-busy');",
    '',
  ]),
  mutant('repair: a node gives as many copies as it is asked for', 'core/repair/slots.js', queueTest, [
    'return (this.#sources.get(node) ?? 0) < this.#limits.copiesPerNode * this.#times;',
    'return true;',
  ]),
  mutant('repair: clients that wait do not slow it down', 'core/repair/budget.js', budgetTest, [
    'this.slowed = slowPuts || slowGets;',
    'this.slowed = false;',
  ]),
  mutant('repair: the storm brake holds last copies', 'meta/control/repair/holds.js', holdsTest, [
    "hold: 'storm', from: 'degraded'",
    "hold: 'storm', from: 'last-copy'",
  ]),
  mutant('repair: a pause ends with the leader', 'meta/control/repair/holds.js', holdsTest, [
    'this.settings = (await this.#context.queries.repair()) ?? repairDefault;',
    'this.settings = repairDefault;',
  ]),
  mutant('repair: it does not wait for nodes that may come back', 'core/repair/class.js', seedsTest, [
    "return need === 'at-risk' ? waits.waitAtRiskMs : waits.waitDegradedMs;",
    'return 0;',
  ]),
]

const incidentsTest: Finder = { by: 'test', file: 'test/meta/control/incidents/incidents.test.js' }
const recordsTest: Finder = { by: 'test', file: 'test/core/meta/replicas/incidents.test.js' }
const healthTest: Finder = { by: 'test', file: 'test/meta/control/nodes/node-health.test.js' }
const repairTest: Finder = { by: 'test', file: 'test/meta/control/repair/repair.test.js' }

export const incidents: readonly Mutant[] = [
  mutant('incidents: repaired copies are not read again', 'meta/control/incidents/progress.js', incidentsTest, [
    'if (record.unverified > 0)',
    'if (false)',
  ]),
  mutant('incidents: the next leader opens what is over anew', 'meta/control/incidents/incidents.js', incidentsTest, [
    'return closedMs !== undefined && closedMs >= sinceMs;',
    'return false;',
  ]),
  mutant('incidents: what is told twice is two', 'core/meta/replicas/incidents.js', recordsTest, [
    'if (open?.kind === kind && open.subject === subject)',
    'if (false)',
  ]),
  mutant(
    'health: a leader that did not run takes nodes for silent',
    'meta/control/nodes/health-control.js',
    healthTest,
    ["this.#watch.feed({ kind: 'overslept' }, nowMs);", ''],
  ),
  mutant(
    'repair: a returning disk that holds as many chunks as it should holds the right ones',
    'meta/control/reconcile/differences.js',
    { by: 'test', file: 'test/meta/control/reconcile/differences.test.js' },
    ['held.crc === known.crc', 'true'],
  ),
  mutant('repair: the report of a failed disk is waited for', 'meta/control/reconcile/disk-checks.js', repairTest, [
    'record.live && !record.reconciled',
    '!record.reconciled',
  ]),
]
