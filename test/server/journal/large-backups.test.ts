/** A large backup, for which the journal stands in until the daily one (docs/RULES.md, scale rule 9). */

import assert from 'node:assert/strict'
import { backupClaimLimits } from '../../../src/model/objects/claim-limits.ts'
import { paced } from '../../../src/server/backups/pace.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { storedChunks, untilChunks } from '../../meta/control/claims/kit.ts'
import { bucket } from '../../support/stripes.ts'
import { flip, type JournalMachine, onMachine } from './kit.ts'

const intervalMs = 4000
const dayMs = 60_000

const newest = (machine: JournalMachine): string => machine.names('.hfb').at(-1)!

async function drain(bytes: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const piece of bytes) assert.ok(piece.length > 0)
}

/** Resolves to the name of a backup with two objects that counts as large. */
async function makeLarge(machine: JournalMachine): Promise<string> {
  await machine.put(2)
  await machine.stop()
  machine.disks[0]!.backups.replace(newest(machine), undefined)
  Object.assign(machine, { intervalMs, large: { bytes: 0, intervalMs: dayMs } })
  await machine.start()
  return newest(machine)
}

describe('a large backup', () => {
  it(
    'stays current and keeps its data through restarts and the backups of others, until the daily one',
    onMachine({}, async (machine, cluster) => {
      const { admin } = cluster.store
      const name = await makeLarge(machine)
      await cluster.store.delete(bucket, 'key-0')
      await machine.stop()
      await cluster.sleep(2 * intervalMs)
      await machine.start()
      await cluster.sleep(4 * intervalMs)
      assert.ok((await admin.status()).backup!.keptUntilMs > cluster.leadership.context.confirmedMs() - 500)
      await admin.backup(drain, { schedule: { machine: 'two', intervalMs } })
      await cluster.sleep(3 * intervalMs)
      const own = (await admin.status()).lastBackup?.machines.find((one) => one.machine === 'one')
      assert.deepEqual([newest(machine), own?.stale, storedChunks(cluster)], [name, false, 2])
      await machine.assertCurrent()
      await untilChunks(cluster, 1, dayMs)
      assert.notEqual(newest(machine), name)
    }),
  )

  const faults: Record<string, (machine: JournalMachine, file: string) => void> = {
    'a file of its journal is missing': ({ disks }, file) => disks[0]!.backups.replace(file, undefined),
    'its journal is damaged': ({ disks }, file) => flip(disks[0]!, file, 400),
    'its start is damaged': (machine) => flip(machine.disks[0]!, newest(machine), 200),
  }
  for (const [fault, inject] of Object.entries(faults)) {
    it(
      `is replaced within an interval if ${fault} (scale rule 9)`,
      onMachine({}, async (machine, cluster) => {
        const name = await makeLarge(machine)
        for (let run = 0; run < 3; run++) {
          if (run > 0) await machine.start()
          await machine.put(2)
          await machine.stop()
        }
        inject(machine, machine.names('.hfj').at(-2)!)
        await machine.start()
        await cluster.until('there is a new backup', () => newest(machine) !== name, 2 * intervalMs)
        await machine.assertCurrent()
      }),
    )
  }

  it(
    'is not needed after the journal fell behind, because the Raft log waits for it',
    onMachine({ raft: { compactEntries: 20, trailingEntries: 5 } }, async (machine, cluster) => {
      machine.disks[0]!.device.stall(15_000)
      await machine.put(60)
      await cluster.sleep(15_000)
      await machine.assertCurrent()
      assert.equal(machine.names('.hfb').length, 1)
    }),
  )

  it(
    'keeps its claim for as long as it makes progress (scale rule 9)',
    onMachine({}, async (_machine, cluster) => {
      const stateAfter = async (pausesMs: readonly number[]): Promise<string | undefined> => {
        const { claim } = await cluster.store.admin.backup(async (bytes, progressed) => {
          await drain(bytes)
          for (const pauseMs of pausesMs) await cluster.sleep(pauseMs).then(progressed)
        })
        return claim?.state
      }
      const usual = { ...backupClaimLimits }
      Object.assign(backupClaimLimits, { runMsMax: 3000, extendMs: 500 })
      try {
        assert.equal(await stateAfter([2000, 2000, 2000, 2000]), 'kept')
        assert.equal(await stateAfter([2000, 5000, 1000]), undefined)
      } finally {
        Object.assign(backupClaimLimits, usual)
      }
    }),
  )

  it(
    'is not renewed while its journal is behind',
    onMachine({}, async (machine, cluster) => {
      const { admin } = cluster.store
      const backup = { machine: 'one', index: (await admin.status()).backup!.index, intervalMs: machine.intervalMs }
      machine.disks[0]!.device.stall(15_000)
      await machine.put(1)
      await cluster.sleep(12_000)
      await assert.rejects(admin.renewBackup(backup), /is behind/)
      await cluster.sleep(6000)
      assert.equal((await admin.renewBackup(backup))?.state, 'kept')
    }),
  )

  it('is read at 4 MiB a second, or within four hours, unless it has become urgent', async () => {
    const secondsFor = async (mebibytes: number, isUrgent = () => false): Promise<number> => {
      let nowMs = 0
      const after: Clock['after'] = (delayMs, handler) => {
        nowMs += delayMs
        queueMicrotask(handler)
        return { cancel: () => undefined }
      }
      const piece = new Uint8Array(16 * 2 ** 20)
      async function* pieces(): AsyncGenerator<Uint8Array> {
        for (let sent = 0; sent < mebibytes; sent += 16) yield piece
      }
      const clock = { after, monotonicMs: () => nowMs, wallMs: () => 0 }
      await drain(
        paced(pieces(), { clock, signal: new AbortController().signal, isUrgent, expectedBytes: mebibytes * 2 ** 20 }),
      )
      return Math.round(nowMs / 1000)
    }
    assert.deepEqual([await secondsFor(1600), await secondsFor(80_000)], [400, 4 * 3600])
    assert.equal(await secondsFor(1600, () => true), 0)
  })
})
