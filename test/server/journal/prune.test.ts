/** Pruning beside a journal that is being written. */

import assert from 'node:assert/strict'
import { onMachine } from './kit.ts'

describe('a journal whose open file is deleted by another program', () => {
  it(
    'starts again, so that a restore has every change',
    onMachine({}, async (machine, cluster) => {
      await machine.put(3)
      await machine.assertCurrent()
      for (const name of machine.names('.hfj')) machine.disks[0]!.backups.replace(name, undefined)
      await machine.put(3)
      await cluster.sleep(30_000)
      await machine.put(3)
      await machine.assertCurrent()
    }),
  )
})

describe('pruning on a disk that keeps only its newest backup', () => {
  it(
    'keeps the open file of a journal that is behind that backup',
    onMachine({}, async (machine, cluster) => {
      await machine.stop()
      // This is less than the reserve and the headroom, so the disk counts as full.
      machine.disks[0]!.device.capacityBytes = 64 * 2 ** 20
      machine.intervalMs = 2000
      await machine.start()
      // Lasting load makes the journal write in batches.
      for (let round = 0; round < 200; round++) {
        await machine.put(1)
        await cluster.sleep(50)
        assert.notDeepEqual(machine.names('.hfj'), [])
      }
      const { index } = machine.meta.node!.applied()
      await machine.stop()
      assert.ok((await machine.replay()).applied.index >= index)
      assert.ok(machine.names('.hfj').length <= 3, 'older files are pruned')
    }),
  )
})
