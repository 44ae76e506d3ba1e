/** Which metadata an export loads from backups and journals (docs/RULES.md, export rules 6 and 7). */

import { expect } from 'chai'
import { BackupWriter } from '../../src/core/meta/schema/backup-format.ts'
import { backupNameOf } from '../../src/server/backups/names.ts'
import { loadState, type LoadedState } from '../../src/export/disks/state.ts'
import { bareSimDisk, simScratch } from '../../src/sim/export/disks.ts'
import { SimDirectory } from '../../src/sim/world/directories.ts'
import { flip, onMachine } from '../server/journal/kit.ts'
import { env } from './kit.ts'

function load(disks: readonly SimDirectory[], atMs?: number): Promise<LoadedState> {
  const backups = disks.map((disk) => bareSimDisk(env, disk.copy()).backups)
  return loadState(env, simScratch(), backups, { atMs })
}

const refusalOf = (loading: Promise<unknown>): Promise<unknown> => loading.catch((error: unknown) => error)

describe('export: the metadata', () => {
  it(
    'is that of each given time, and of none before the oldest backup',
    onMachine({ disks: 1 }, async (machine, cluster) => {
      const states: LoadedState[] = []
      for (let i = 0; i < 5; i++) {
        await machine.put(1)
        await cluster.sleep(1500)
        states.push(await load(machine.disks))
      }
      await machine.stop()
      expect(new Set(states.map(({ objects }) => objects)).size).to.equal(5)
      for (const { timeMs, objects } of states)
        expect(await load(machine.disks, timeMs)).to.include({ timeMs, objects })
      expect(await refusalOf(load(machine.disks, 1000))).to.include({ code: 'INVALID_ARGUMENT' })
    }),
  )

  it(
    'ends at damage in the journal, and says so',
    onMachine({ disks: 1 }, async (machine, cluster) => {
      for (let i = 0; i < 6; i++) await machine.put(1).then(() => cluster.sleep(1500))
      await machine.stop()
      const [disk] = machine.disks as [SimDirectory]
      const whole = await load([disk])
      for (const name of machine.names('.hfj')) flip(disk, name, disk.backups.peek(name)!.length >> 1)
      const { objects, warnings } = await load([disk])
      expect([whole.warnings, objects < whole.objects]).to.eql([[], true])
      expect(warnings.join()).to.include('is damaged')
    }),
  )

  it(
    'is refused for two clusters, also if the disks have no identity',
    onMachine({ disks: 1 }, async (machine) => {
      await machine.stop()
      const [disk, other] = [machine.disks[0]!.copy(), new SimDirectory('/other')]
      const totals = { version: 5, term: 1, createdMs: 1, node: 'm1', objects: 0, bytes: 0, chunks: 0, members: [] }
      const head = { ...totals, clusterId: 'e'.repeat(32), incarnation: 1, index: 1 }
      other.backups.replace(backupNameOf(head), new BackupWriter(env.hasher.sumInto).head(head))
      for (const { files } of [disk, other]) files.wipe()
      expect(await refusalOf(load([disk, other]))).to.include({ code: 'WRONG_CLUSTER' })
    }),
  )
})
