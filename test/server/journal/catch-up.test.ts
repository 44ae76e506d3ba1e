/** A member that starts on an older copy of its directory (docs/RULES.md, history rule 4). */

import assert from 'node:assert/strict'
import { storedChunks } from '../../meta/control/claims/kit.ts'
import { type JournalMachine, onMachine } from './kit.ts'

/** Copies the directory, puts 5 objects, stops the machine, and puts the copy back. */
async function rollBack(machine: JournalMachine, forMs: number): Promise<void> {
  await machine.put(1)
  await machine.stop()
  const copy = machine.data.copy()
  machine.intervalMs = 2000
  await machine.start()
  await machine.put(5)
  await machine.cluster.sleep(forMs)
  await machine.stop()
  machine.data.copyFrom(copy)
}

describe('a meta directory that was rolled back', () => {
  for (const [source, forMs] of [
    ['hfj', 0],
    ['hfb', 12_000],
  ] as const) {
    it(
      `catches up from the .${source} file`,
      onMachine({}, async (machine, { store }) => {
        await rollBack(machine, forMs)
        await machine.start()
        assert.match(machine.said.join(), new RegExp(`${source}, and has caught up`))
        assert.equal((await store.admin.status()).objects, 6)
        await machine.put(1)
        await machine.stop()
        assert.equal((await machine.replay()).applied.objects, 7)
      }),
    )

    it(
      `keeps its own later writes and the other history, which is ${forMs / 1000} s longer`,
      onMachine({}, async (machine, cluster) => {
        await machine.cluster.store.buckets.create('first')
        await rollBack(machine, forMs)
        const files = machine.names('')
        // The disk was not mounted at this start.
        machine.meta.start()
        for (const storage of cluster.storages) storage.crash()
        await cluster.client('other', { sessions: false }).buckets.delete('first')
        await machine.stop()
        for (const storage of cluster.storages) storage.start()
        await machine.start()
        await cluster.sleep(30_000)
        const { objects, codes } = await cluster.store.admin.status()
        assert.deepEqual([objects, machine.said, storedChunks(cluster)], [1, [], 6])
        assert.match(JSON.stringify(codes), /holdfast server --restore --backup \/disk0\S+ --data \/data/)
        assert.doesNotMatch(JSON.stringify(codes), /--copy/)
        // A move would now hide an object.
        await machine.put(1)
        assert.match(JSON.stringify((await cluster.store.admin.status()).codes), /--copy.*Only to set aside.*--restore/)
        assert.deepEqual(
          files.filter((name) => !machine.names('').includes(name)),
          [],
        )
      }),
    )
  }

  it(
    'catches up from a backup whose journal is lost, and holds deletes',
    onMachine({}, async (machine, { store }) => {
      await rollBack(machine, 3000)
      for (const name of machine.names('.hfj')) machine.disks[0]!.backups.replace(name, undefined)
      await machine.start()
      const { objects, codes } = await store.admin.status()
      assert.equal(objects, 6)
      assert.match(JSON.stringify(codes), /DELETES_HELD/)
    }),
  )
})
