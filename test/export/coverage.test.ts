/** An export is complete only if its disks show nothing that its metadata lacks (docs/RULES.md, export rule 9). */

import { expect } from 'chai'
import { loadState, type StateOptions } from '../../src/export/disks/state.ts'
import { bareSimDisk, type Exported, exportDisks, simScratch } from '../../src/sim/export/disks.ts'
import type { SimDirectory } from '../../src/sim/world/directories.ts'
import { flip, type JournalMachine, onMachine } from '../server/journal/kit.ts'
import { bucket, chunkBytes } from '../support/stripes.ts'
import { env } from './kit.ts'

/** The first disk has the backups and the journal. `change` gets copies. */
function exportOf(
  { disks, cluster }: JournalMachine,
  change?: (journal: SimDirectory, data: SimDirectory[]) => void,
  options?: StateOptions,
): Promise<Exported> {
  const journal = disks[0]!.copy()
  const data = cluster.storages.flatMap((storage) => storage.disks.map((disk) => disk.copy()))
  change?.(journal, data)
  return exportDisks(env, [journal, ...data], options)
}

function verdictOf({ isComplete, files, coverage }: Exported): unknown[] {
  return [isComplete, files.size, coverage.gaps.map(({ kind }) => kind).sort(), coverage.unnamed.chunks]
}

async function putSlowly(machine: JournalMachine, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await machine.put(1).then(() => machine.cluster.sleep(1500))
}

function rewriteJournal(disk: SimDirectory, change: (bytes: Uint8Array) => Uint8Array): void {
  const name = disk.backups.names
    .filter((one) => one.endsWith('.hfj'))
    .sort()
    .at(-1)!
  disk.backups.replace(name, change(disk.backups.peek(name)!.slice()))
}

function removeMarks(disks: readonly SimDirectory[]): void {
  for (const { files } of disks) for (const name of ['mark-a', 'mark-b']) files.replace(name, new Uint8Array(0))
}

/** Its chunks are stored, and its commit is refused. */
async function failPut({ cluster }: JournalMachine): Promise<void> {
  const put = cluster.store.put(bucket, 'key-0', 'refused', { ifAbsent: true })
  expect(await put.catch((error: unknown) => error)).to.include({ code: 'CONDITION_FAILED' })
}

describe('export: what the metadata lacks', () => {
  it(
    'counts the data that an old journal does not name, also without marks',
    onMachine({}, async (machine) => {
      await putSlowly(machine, 2)
      await machine.stop()
      const old = machine.disks[0]!.copy()
      await machine.start()
      await putSlowly(machine, 3)
      await machine.stop()
      expect(verdictOf(await exportOf(machine))).to.eql([true, 5, [], 0])
      expect(verdictOf(await exportOf(machine, (disk) => disk.copyFrom(old)))).to.eql([false, 2, ['mark'], 3])
      const withoutMarks = await exportOf(machine, (disk, data) => {
        disk.copyFrom(old)
        removeMarks(data)
      })
      expect(verdictOf(withoutMarks)).to.eql([false, 2, [], 3])
    }),
  )

  it(
    'finds a missing delete, which leaves no data',
    onMachine({}, async (machine, cluster) => {
      await putSlowly(machine, 2)
      const old = machine.disks[0]!.copy()
      await cluster.store.delete(bucket, 'key-0')
      await cluster.sleep(1500)
      expect(verdictOf(await exportOf(machine, (disk) => disk.copyFrom(old)))).to.eql([false, 2, ['mark'], 0])
    }),
  )

  it(
    'is never complete with fewer objects, wherever the journal is damaged or cut off',
    onMachine({}, async (machine) => {
      await putSlowly(machine, 4)
      await machine.stop()
      const { length } = machine.disks[0]!.backups.peek(machine.names('.hfj').at(-1)!)!
      let incomplete = 0
      for (let at = 0; at < length; at += 97) {
        const damaged = await exportOf(machine, (disk, data) => {
          rewriteJournal(disk, (bytes) => bytes.fill(0x55, at, at + 64))
          // The journal alone must show it.
          data.length = 0
        })
        const objects = damaged.files.size + damaged.failures.length
        if (objects < 4 && at + 64 < length - 32) expect(damaged.coverage.gaps, `damage at ${at}`).not.to.eql([])
        const cut = await exportOf(machine, (disk) => rewriteJournal(disk, (bytes) => bytes.subarray(0, at)))
        if (cut.files.size < 4) expect(cut.isComplete, `cut at ${at}`).to.equal(false)
        incomplete += Number(objects < 4)
      }
      expect(incomplete).to.be.above(5)
    }),
  )

  it(
    'names a damaged later backup that no journal makes up for',
    onMachine({}, async (machine, cluster) => {
      await machine.stop()
      machine.intervalMs = 5000
      await machine.start()
      await putSlowly(machine, 2)
      await cluster.sleep(6000)
      await machine.stop()
      const damage = (disk: SimDirectory): void => {
        for (const name of machine.names('.hfb').slice(1)) flip(disk, name, disk.backups.peek(name)!.length >> 1)
      }
      expect(verdictOf(await exportOf(machine, damage))).to.eql([true, 2, [], 0])
      const { coverage } = await exportOf(machine, (disk) => {
        damage(disk)
        for (const name of machine.names('.hfj')) disk.backups.replace(name, new Uint8Array(0))
      })
      expect(coverage.gaps.map(({ kind }) => kind)).to.include('backup')
    }),
  )

  it(
    'is complete with a torn end, deleted data and failed puts, unless a put may have been the last change',
    onMachine({}, async (machine, cluster) => {
      await putSlowly(machine, 3)
      await failPut(machine)
      await cluster.store.delete(bucket, 'key-1')
      await cluster.sleep(5000)
      for (const tail of [[], [1, 0, 0, 1, 0, 7], Array<number>(100).fill(0)]) {
        const torn = await exportOf(machine, (disk) =>
          rewriteJournal(disk, (all) => Uint8Array.from([...all, ...tail])),
        )
        expect(verdictOf(torn)).to.eql([true, 2, [], 0])
      }
      const unfinished = async function* (): AsyncGenerator<Uint8Array> {
        yield cluster.content(2.5 * chunkBytes)
        await new Promise(() => {})
      }
      cluster.store.put(bucket, 'unfinished', unfinished()).catch(() => undefined)
      await cluster.sleep(2000)
      expect(verdictOf(await exportOf(machine))).to.eql([false, 2, [], 2])
      await machine.stop()
      expect(verdictOf(await exportOf(machine))).to.eql([true, 2, [], 0])
    }),
  )

  it(
    'needs the changes only up to the wanted time',
    onMachine({}, async (machine) => {
      const times: number[] = []
      for (let i = 0; i < 6; i++) {
        await putSlowly(machine, 1)
        times.push((await loadState(env, simScratch(), [bareSimDisk(env, machine.disks[0]!.copy()).backups])).timeMs)
      }
      await machine.stop()
      const damage = (disk: SimDirectory): void =>
        rewriteJournal(disk, (bytes) => bytes.fill(0x55, bytes.length * 0.6, bytes.length * 0.6 + 64))
      expect(verdictOf(await exportOf(machine, undefined, { atMs: times[4] }))).to.eql([true, 5, [], 0])
      expect(verdictOf(await exportOf(machine, damage, { atMs: times[0] }))).to.eql([true, 1, [], 0])
      expect((await exportOf(machine, damage, { atMs: times[4] })).isComplete).to.equal(false)
    }),
  )
})
