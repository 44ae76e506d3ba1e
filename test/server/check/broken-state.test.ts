/** A state that breaks an assertion at each start (docs/RULES.md, state check rules 1 and 2). */

import assert from 'node:assert/strict'
import { failureFile, writeFailure } from '../../../src/meta/state/failure-note.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { StoredJournal } from '../../../src/server/journal/stored.ts'
import { offlineProcess } from '../../../src/sim/world/directories.ts'
import { bucket } from '../../support/stripes.ts'
import type { JournalMachine } from '../journal/kit.ts'
import { isWrong, makeWrong, onCheckedMachine, statesAside, stopBeforeBrokenEntry } from './kit.ts'

const filesOf = (machine: JournalMachine): string[] => [
  ...machine.data.at('meta').kv.names,
  ...machine.disks[0]!.backups.names,
]

async function assertRebuilt(machine: JournalMachine): Promise<void> {
  await machine.start()
  assert.match(
    machine.said.join('\n'),
    /was wrong in 1 record.*is rebuilt from \/disk0\S+, its journal and the Raft log/,
  )
  assert.deepEqual([isWrong(machine), statesAside(machine).length], [false, 1])
  for (const key of machine.keys) await machine.cluster.store.stat(bucket, key)
  assert.equal((await machine.cluster.store.admin.deletes.status()).held, false)
}

/** The newest backup then holds the wrong record. */
async function backUpWrongState(machine: JournalMachine): Promise<void> {
  await machine.cluster.sleep(1000)
  await machine.stop()
  makeWrong(machine, 'manifest')
  machine.isChecked = false
  const newest = machine.names('.hfb').at(-1)
  await machine.start()
  await machine.put(1)
  await machine.cluster.until('there is a new backup', () => machine.names('.hfb').at(-1) !== newest, 20_000)
}

describe('a state that breaks an assertion', () => {
  it(
    'is rebuilt with every acknowledged write, and kept aside',
    onCheckedMachine(async (machine) => {
      await stopBeforeBrokenEntry(machine)
      await assertRebuilt(machine)
    }),
  )

  it(
    'is rebuilt from an older backup if the newest holds the same record',
    onCheckedMachine(async (machine) => {
      const good = machine.names('.hfb').at(-1)!
      await backUpWrongState(machine)
      await machine.stop()
      const meta = machine.data.at('meta')
      const failure = { reason: 'broken invariant: of a controller', count: 3, commit: 0, triedSources: '' }
      await writeFailure(meta.files.port(offlineProcess()), failure)
      await assertRebuilt(machine)
      assert.ok(/from \S+\/(meta-\S+hfb)/.exec(machine.said.at(-1)!)![1]! <= good)
      assert.equal(meta.files.peek(failureFile), undefined)
    }),
  )

  it(
    'stays as it is without a usable backup, through any number of starts',
    onCheckedMachine(async (machine) => {
      await stopBeforeBrokenEntry(machine)
      const disk = machine.disks[0]!
      const whole = disk.copy()
      for (const name of machine.names('.hfj')) disk.backups.replace(name, undefined)
      for (const name of machine.names('.hfb').slice(1)) disk.backups.replace(name, undefined)
      const before = filesOf(machine)
      for (let start = 0; start < 3; start++) {
        assert.match((await machine.prepare())!, /broken invariant: manifest.*Nothing was deleted.*--restore/)
        assert.deepEqual(filesOf(machine), before)
      }
      assert.equal(machine.said.filter((line) => line.includes('is built again')).length, 1)
      disk.copyFrom(whole)
      await assertRebuilt(machine)
    }),
  )

  it(
    'is rebuilt by a later start if a journal could not be read for a while',
    onCheckedMachine(async (machine) => {
      await stopBeforeBrokenEntry(machine)
      const disk = machine.disks[0]!
      for (const name of machine.names('.hfb').slice(1)) disk.backups.replace(name, undefined)
      const batches = Object.getOwnPropertyDescriptor(StoredJournal.prototype, 'batches')!
      StoredJournal.prototype.batches = () => {
        throw new StoreError('IO', 'the disk has timed out')
      }
      try {
        assert.match((await machine.prepare())!, /cannot be read.*Check that disk/)
      } finally {
        Object.defineProperty(StoredJournal.prototype, 'batches', batches)
      }
      await assertRebuilt(machine)
    }),
  )

  it(
    'is not replaced after repeated failures by a backup that has failed its check',
    onCheckedMachine(async (machine, cluster) => {
      await backUpWrongState(machine)
      const wrong = machine.names('.hfb').at(-1)!
      await machine.stop()
      machine.isChecked = true
      await machine.start()
      await cluster.until('the state is rebuilt', () => !isWrong(machine), 20_000)
      await cluster.until('there is a good backup', () => machine.names('.hfb').at(-1)! > wrong, 20_000)
      await machine.stop()
      for (const name of machine.names('.hfb')) if (name < wrong) machine.disks[0]!.backups.replace(name, undefined)
      assert.ok(machine.names('.hfb').includes(wrong))
      const failure = { reason: 'broken invariant: of a handler', count: 3, commit: 0, triedSources: '' }
      await writeFailure(machine.data.at('meta').files.port(offlineProcess()), failure)
      assert.equal(await machine.prepare(), undefined)
      assert.equal(isWrong(machine), false)
    }),
  )

  it(
    'is not rebuilt on a nearly full filesystem, and says how much space that needs',
    onCheckedMachine(async (machine) => {
      await stopBeforeBrokenEntry(machine)
      const { device } = machine.data
      const { capacityBytes } = device
      device.capacityBytes = 32 * 2 ** 20
      assert.match((await machine.prepare())!, /a rebuild needs 65 MiB/)
      assert.deepEqual(statesAside(machine), [])
      device.capacityBytes = capacityBytes
      await assertRebuilt(machine)
    }),
  )

  it(
    'is not the cause of repeated failures if a replay gives the same records, and stays in use',
    onCheckedMachine(async (machine) => {
      await machine.stop()
      const failure = { reason: 'broken invariant: of a handler', count: 3, commit: 0, triedSources: '' }
      await writeFailure(machine.data.at('meta').files.port(offlineProcess()), failure)
      for (let start = 0; start < 2; start++) assert.equal(await machine.prepare(), undefined)
      assert.deepEqual(statesAside(machine), [])
      assert.equal(machine.said.filter((line) => line.includes('is built again')).length, 1)
      assert.match(machine.said.at(-1)!, /stays in use.*install the newest release/)
    }),
  )
})
