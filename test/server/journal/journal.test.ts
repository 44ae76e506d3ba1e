/** The journal beside the backups of a member (docs/RULES.md, history rules 6, 7, 8 and 12). */

import assert from 'node:assert/strict'
import { storedChunks, untilChunks } from '../../meta/control/claims/kit.ts'
import { bucket } from '../../support/stripes.ts'
import { flip, onMachine } from './kit.ts'

describe('the journal of a member', () => {
  it(
    'gives the present state from either of two disks, also across a restart, without a new backup',
    onMachine({ disks: 3 }, async (machine) => {
      await machine.put(5)
      await machine.stop()
      await machine.start()
      await machine.put(5)
      for (const disk of machine.disks.slice(0, 2)) await machine.assertCurrent([disk])
      assert.deepEqual([machine.names('.hfb').length, machine.names('', 2), machine.said], [1, [], []])
    }),
  )

  it(
    'has begun when the machine is ready, although its meta node answers late',
    onMachine({}, async (machine, cluster) => {
      await machine.stop()
      machine.disks[0]!.backups.wipe()
      machine.hasFeed = false
      const started = machine.start().then(() => machine.names('.hfj').length)
      await cluster.sleep(8000)
      assert.equal(machine.names('.hfb').length, 1)
      machine.hasFeed = true
      assert.ok((await started) > 0)
    }),
  )

  it(
    'is replaced by a backup at the stop of an only member, if it has never begun',
    onMachine({}, async (machine, cluster) => {
      await machine.stop()
      machine.disks[0]!.backups.wipe()
      machine.hasFeed = false
      machine.start().catch(assert.ifError)
      await cluster.sleep(8000)
      await machine.put(3)
      await machine.stop()
      assert.equal((await machine.replay()).applied.objects, 3)
    }),
  )

  it(
    'loses under 2 s in a power failure under lasting load',
    onMachine({}, async (machine, cluster) => {
      const acknowledgedMs: number[] = []
      while (acknowledgedMs.length < 400) {
        await machine.put(1)
        acknowledgedMs.push(cluster.world.nowMs)
      }
      machine.disks[0]!.backups.crash(false)
      const due = acknowledgedMs.filter((atMs) => atMs < cluster.world.nowMs - 1500).length
      assert.ok(due > 100 && (await machine.replay()).applied.objects >= due)
    }),
  )

  it(
    'is replayed up to any damage, and the second disk supplies the rest (history rule 6)',
    onMachine({ disks: 2 }, async (machine) => {
      await machine.put(6)
      await machine.stop()
      const name = machine.names('.hfj').at(-1)!
      const reached: number[] = []
      for (let at = 0; at < machine.disks[0]!.backups.peek(name)!.length; at += 41) {
        const disk = machine.disks[0]!.copy()
        flip(disk, name, at)
        reached.push((await machine.replay([disk])).applied.objects)
        assert.equal((await machine.replay([disk, machine.disks[1]!])).applied.objects, 6)
      }
      assert.deepEqual([...new Set(reached)].slice(0, 6), [0, 1, 2, 3, 4, 5])
    }),
  )

  it(
    'is not replayed across a missing file, which the next start covers with a backup (history rule 6)',
    onMachine({}, async (machine) => {
      for (let run = 0; run < 3; run++) {
        if (run > 0) await machine.start()
        await machine.put(2)
        await machine.stop()
      }
      machine.disks[0]!.backups.replace(machine.names('.hfj').at(-2)!, undefined)
      const { applied, reached, problems } = await machine.replay()
      assert.deepEqual([applied.objects, reached?.timeMs], [2, applied.timeMs])
      assert.match(problems.join(), /has a gap after entry/)
      await machine.start()
      await machine.assertCurrent()
    }),
  )

  it(
    'delays no commit while its disk hangs, and starts a new backup after the gap (history rule 7)',
    onMachine({ raft: { compactEntries: 20, trailingEntries: 5, retainBytes: 0 } }, async (machine, cluster) => {
      machine.disks[0]!.device.stall(15_000)
      const startMs = cluster.world.nowMs
      // More entries than the meta node keeps in memory for the journal.
      await machine.put(150)
      assert.ok(cluster.world.nowMs - startMs < 5000)
      await cluster.until('a new backup is stored', () => machine.names('.hfb').length === 2)
      await machine.put(2)
      await machine.assertCurrent()
    }),
  )

  it(
    'moves to another disk when one fails (history rule 7)',
    onMachine({ disks: 3 }, async (machine) => {
      machine.disks[0]!.device.failSyncs = 1000
      await machine.put(3)
      await machine.assertCurrent(machine.disks.slice(2))
    }),
  )

  it(
    'goes on with new backups on a disk that takes no puts, and alone when no backup fits (history rule 7)',
    onMachine({}, async (machine, cluster) => {
      const { device } = machine.disks[0]!
      const reserveBytes = 0.02 * device.capacityBytes
      const [first] = machine.names('.hfb')
      await machine.stop()
      machine.intervalMs = 2000
      await machine.start()
      device.fill(reserveBytes / 2)
      await machine.put(3)
      await cluster.sleep(10_000)
      const [newest, ...others] = machine.names('.hfb')
      assert.deepEqual([newest! > first!, others], [true, []])
      await machine.assertCurrent()
      await machine.stop()
      device.fill(reserveBytes / 12)
      machine.intervalMs = 3_600_000
      await machine.start()
      await machine.put(3)
      await machine.assertCurrent()
    }),
  )

  it(
    'keeps data that was deleted after its last synced entry, and only that (history rule 8)',
    onMachine({}, async (machine, cluster) => {
      await machine.put(2)
      await cluster.store.delete(bucket, 'key-0')
      await untilChunks(cluster, 1)
      machine.disks[0]!.device.stall(18_000)
      await cluster.store.delete(bucket, 'key-1')
      await cluster.sleep(17_000)
      assert.equal(storedChunks(cluster), 1)
      await untilChunks(cluster, 0)
    }),
  )

  it(
    'writes nothing while the cluster is idle (history rule 12)',
    onMachine({}, async (machine, cluster) => {
      const sizes = () => machine.names('').map((name) => machine.disks[0]!.backups.peek(name)!.length)
      await cluster.sleep(10_000)
      const before = sizes()
      await cluster.sleep(250_000)
      assert.deepEqual(sizes(), before)
    }),
  )

  it(
    'is pruned with the backups, but still continues the oldest one',
    onMachine({}, async (machine, cluster) => {
      await machine.stop()
      machine.intervalMs = 2000
      await machine.start()
      await cluster.sleep(20_000)
      await machine.put(3)
      await machine.stop()
      assert.ok(machine.names('.hfj').length <= 4)
      for (const name of machine.names('.hfb').slice(1)) flip(machine.disks[0]!, name, 200)
      assert.equal((await machine.replay()).applied.objects, 3)
    }),
  )
})
