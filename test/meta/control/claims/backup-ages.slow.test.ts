/** The leader knows the last verified backup, and reports a stale one. Machines that take backups have claims of their own. */

import assert from 'node:assert/strict'
import { showSpaceLines } from '../../../../src/cli/admin/space.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import type { BackupSummary } from '../../../../src/sdk/api/admin-types.ts'
import type { BackupOptions } from '../../../../src/sdk/api/space-types.ts'
import { calmTimers } from '../../../../src/sim/cluster/meta-config.ts'
import { collect } from '../../../sdk/objects/kit.ts'
import { bucket, type StripeCluster } from '../../../support/stripes.ts'
import { onShortGrace, storedChunks, untilChunks } from './kit.ts'

const hourMs = 3_600_000
/** The leader first looks for data without a backup after this time. */
const reviewMs = 601_000
/** For the tests that sleep until then. */
const timers = {
  raft: { ...calmTimers.raft, tickMs: 200 },
  health: { heartbeatMs: 1500, suspectMs: 5000, downMs: 10_000 },
}

function backUp({ store }: StripeCluster, options: BackupOptions = {}): Promise<BackupSummary> {
  return store.admin.backup(async (bytes) => void (await collect(bytes)), options)
}

function backUpOn(cluster: StripeCluster, machine: string, intervalMs = hourMs): Promise<BackupSummary> {
  return backUp(cluster, { schedule: { machine, intervalMs } })
}

async function setClocks(cluster: StripeCluster, offsetMs: number): Promise<void> {
  for (const { host } of [...cluster.metas, ...cluster.storages]) host.wallOffsetMs = offsetMs
  await cluster.sleep(15_000)
}

/** Waits for the successor. One that takes office while the clocks jump sees no majority, and leaves the time unconfirmed. */
async function changeLeader({ store }: StripeCluster): Promise<void> {
  await store.admin.meta.transfer()
  await store.admin.status()
}

/** The notice's text, or an empty one. The metric and the JSON must agree with it, and the verdict must ignore it. */
async function finding(cluster: StripeCluster): Promise<string> {
  const { notices, codes, lastBackup } = await cluster.store.admin.status()
  const summary = notices.find(({ code }) => code === 'BACKUP_STALE')?.summary ?? ''
  const gauge = cluster.leadership.space.samples().find(({ name }) => name === 'holdfast_backup_stale')
  assert.equal(gauge?.value, Number(summary !== ''))
  if (lastBackup !== null) assert.equal(lastBackup.stale, summary !== '')
  assert.ok(!codes.some(({ code }) => code.startsWith('BACKUP')))
  return summary
}

describe('the age of backups', () => {
  it(
    'records a backup without a claim, keeps it across a leader change, and reports it after 26 hours',
    onShortGrace({ metas: 3 }, async (cluster) => {
      await cluster.put('a', 1)
      assert.equal((await cluster.store.admin.status()).lastBackup, null)
      const { index } = await backUp(cluster, { keepMs: 0 })
      const before = (await cluster.store.admin.status()).lastBackup
      await changeLeader(cluster)
      await setClocks(cluster, 25 * hourMs)
      const status = await cluster.store.admin.status()
      assert.deepEqual({ ...status.lastBackup, ageMs: 0 }, { ...before, index, ageMs: 0, replicated: true })
      assert.equal(status.backup, null)
      assert.equal(await finding(cluster), '')
      await setClocks(cluster, 27 * hourMs)
      assert.match(await finding(cluster), /^the last metadata backup is 27 hours old/)
      const stale = await cluster.store.admin.status()
      assert.equal(stale.verdict, 'healthy')
      assert.match(showSpaceLines(stale).at(-1)?.join(' ') ?? '', /^backup [\d :-]+ UTC \(stale\)$/)
      await backUp(cluster)
      assert.equal(await finding(cluster), '')
    }),
  )

  it(
    'reports a cluster without any backup only after it has held data for 26 hours',
    onShortGrace({ metas: 3, timers }, async (cluster) => {
      await cluster.sleep(reviewMs)
      await setClocks(cluster, 100 * hourMs)
      await cluster.put('a', 1)
      await cluster.sleep(reviewMs)
      assert.equal(await finding(cluster), '')
      await changeLeader(cluster)
      await setClocks(cluster, 127 * hourMs)
      assert.match(await finding(cluster), /^no metadata backup was taken in the last 27 hours/)
    }),
  )

  it(
    'reports when fewer machines have a recent backup than there are members',
    onShortGrace({ metas: 3 }, async (cluster) => {
      for (const machine of ['a', 'b', 'c']) await backUpOn(cluster, machine)
      await setClocks(cluster, 2 * hourMs)
      assert.equal(await finding(cluster), '')
      for (const machine of ['a', 'c']) await backUpOn(cluster, machine)
      await setClocks(cluster, 4 * hourMs)
      assert.match(await finding(cluster), /^only 2 of 3 meta machines \(a, c\)/)
      await backUpOn(cluster, 'd')
      assert.equal(await finding(cluster), '')
      await setClocks(cluster, 8 * hourMs)
      await backUp(cluster)
      assert.match(await finding(cluster), /^no machine has stored a metadata backup for 4 hours/)
      await setClocks(cluster, 200 * hourMs)
      await backUp(cluster)
      assert.equal(await finding(cluster), '')
    }),
  )

  it(
    'reports a machine that has been a member for 5 minutes and has never stored a backup',
    onShortGrace({}, async (cluster) => {
      const { points, committedMs: sinceMs, replicator } = cluster.leadership.context
      const machines = [{ member: { id: replicator.status().id, sinceMs } }]
      Object.assign(points, { machines: () => machines })
      const notices = () => cluster.leadership.claims.backupAges.notices().map(({ summary }) => summary)
      await cluster.sleep(4 * 60_000)
      assert.deepEqual(notices(), [])
      await cluster.sleep(2 * 60_000)
      assert.match(notices().join(), /^no machine has stored a metadata backup: /)
    }),
  )

  it(
    'gives a new member time for its first backup',
    onShortGrace({}, async (cluster) => {
      const { context, claims } = cluster.leadership
      await backUpOn(cluster, 'a', 10_000)
      const status = context.replicator.status()
      const peers = [...status.peers, { ...status.peers[0], id: 'new', role: 'follower' }]
      const notices = (): string => {
        const { replicator } = context
        Object.assign(context, { replicator: { status: () => ({ ...status, peers }) } })
        const found = claims.backupAges.notices()
        Object.assign(context, { replicator })
        return found.map(({ summary }) => summary).join()
      }
      assert.equal(notices(), '')
      await cluster.sleep(31_000)
      await claims.backupAges.record(1e9, { machine: 'a', intervalMs: 10_000 })
      assert.match(notices(), /^only 1 of 2/)
    }),
  )

  it(
    'ignores an unconfirmed jump of the clock, also for a backup after it and once it is confirmed',
    onShortGrace(
      { machines: ['only', 'only', 'only'], config: (config) => ({ ...config, machine: 'only' }) },
      async (cluster) => {
        await backUpOn(cluster, 'only', 40_000)
        await setClocks(cluster, 1000 * hourMs)
        assert.equal(await finding(cluster), '')
        await backUpOn(cluster, 'only', 40_000)
        await cluster.sleep(140_000)
        assert.match(await finding(cluster), /^no machine has stored a metadata backup for 2 minutes/)
        await backUpOn(cluster, 'only', 40_000)
        await cluster.store.admin.confirmClock()
        await cluster.sleep(15_000)
        assert.equal(await finding(cluster), '')
      },
    ),
  )

  it(
    'does not take a backup for recent because a clock that was ahead dated it',
    onShortGrace({ metas: 3, timers }, async (cluster) => {
      await setClocks(cluster, 1000 * hourMs)
      for (const machine of ['a', 'b', 'c']) await backUpOn(cluster, machine)
      await setClocks(cluster, 0)
      await cluster.store.admin.correctClock()
      await cluster.sleep(reviewMs)
      assert.equal(await finding(cluster), '')
      await setClocks(cluster, 4 * hourMs)
      assert.match(await finding(cluster), /^no machine has stored a metadata backup for 4 hours/)
    }),
  )

  it(
    'writes no record below cluster version 4, and reports from memory',
    onShortGrace({}, async (cluster) => {
      await cluster.put('a', 1)
      Object.defineProperty(cluster.leadership.context, 'version', { value: 3 })
      await backUp(cluster)
      await setClocks(cluster, 27 * hourMs)
      assert.match(await finding(cluster), /27 hours old/)
      assert.equal((await cluster.store.admin.status()).lastBackup?.replicated, false)
      assert.equal(cluster.leader?.node?.peek(keys.lastBackups()), undefined)
    }),
  )
})

describe('the claims of several machines (rule 27)', () => {
  it(
    "keep the data of each machine's newest backup and of the operator's, across a leader change",
    onShortGrace({ metas: 3 }, async (cluster) => {
      const { store } = cluster
      await cluster.put('of the operator', 1)
      await backUp(cluster)
      await store.delete(bucket, 'of the operator')
      await cluster.put('of a', 2)
      await cluster.sleep(100)
      await backUpOn(cluster, 'a', 10_000)
      await store.delete(bucket, 'of a')
      await store.admin.meta.transfer()
      const together = await Promise.all([backUpOn(cluster, 'b'), backUpOn(cluster, 'c')])
      assert.deepEqual(
        together.map(({ claim }) => claim?.index),
        together.map(({ index }) => index),
      )
      await cluster.sleep(15_000)
      assert.equal(storedChunks(cluster), 3)
      await backUpOn(cluster, 'a')
      await untilChunks(cluster, 1)
      await backUp(cluster)
      await untilChunks(cluster, 0)
    }),
  )

  it(
    'end for a machine that has missed three intervals',
    onShortGrace({}, async (cluster) => {
      await cluster.put('a', 2)
      await backUpOn(cluster, 'dead', 10_000)
      await cluster.store.delete(bucket, 'a')
      await cluster.sleep(20_000)
      await backUpOn(cluster, 'alive', 10_000)
      await cluster.sleep(15_000)
      assert.equal(storedChunks(cluster), 2)
      await backUpOn(cluster, 'alive', 10_000)
      await untilChunks(cluster, 0)
    }),
  )
})
