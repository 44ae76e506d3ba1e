/** The check of each backup against the one before it and the journal (docs/RULES.md, state check rules 3 and 4). */

import assert from 'node:assert/strict'
import { decode, encode } from '../../../src/base/schema.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { bucketRecord } from '../../../src/core/meta/schema/records.ts'
import { fileError } from '../../../src/model/disks/file-errors.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { checkStoreName } from '../../../src/server/check/scratch-state.ts'
import { bucket } from '../../support/stripes.ts'
import { flip, type JournalMachine } from '../journal/kit.ts'
import { intervalMs, isWrong, makeWrong, onCheckedMachine, statesAside } from './kit.ts'

const checks = (machine: JournalMachine): number =>
  machine.logged.filter((event) => event === 'metadata backup checked').length

async function work(machine: JournalMachine, intervals: number): Promise<void> {
  for (let left = intervals; left > 0; left--) {
    await machine.put(1)
    await machine.cluster.sleep(intervalMs + 500)
  }
}

async function restartWith(machine: JournalMachine, change: () => void): Promise<void> {
  await machine.cluster.sleep(1000)
  await machine.stop()
  change()
  await machine.start()
}

const taskOf = (machine: JournalMachine) => machine.tasks.list().find(({ name }) => name === 'check the metadata')!

function assertNoAlarm(machine: JournalMachine): void {
  assert.deepEqual([machine.said, machine.logged.includes('the metadata is wrong')], [[], false])
}

describe('the check of a state', () => {
  it(
    'passes in a busy and in an idle cluster, keeps three backups and leaves no copy',
    onCheckedMachine(async (machine, cluster) => {
      await work(machine, 3)
      await cluster.store.delete(bucket, 'key-1')
      const busy = checks(machine)
      await cluster.sleep(5 * intervalMs)
      await machine.stop()
      assert.ok(busy >= 2 && checks(machine) >= busy + 3, `${busy} and ${checks(machine)} checks`)
      assertNoAlarm(machine)
      assert.deepEqual([machine.names('.hfb').length, machine.data.at('meta').kv.names], [3, ['raft-lock', 'state']])
    }),
  )

  it(
    'finds a wrong record that no entry reads, rebuilds the state and takes a good backup',
    onCheckedMachine(async (machine, cluster) => {
      await restartWith(machine, () => makeWrong(machine, 'time'))
      await cluster.until('the state is rebuilt', () => !isWrong(machine), 3 * intervalMs)
      const before = checks(machine)
      await work(machine, 3)
      assert.ok(checks(machine) > before)
      assert.equal(statesAside(machine).length, 1)
      assert.equal((await cluster.store.admin.deletes.status()).held, false)
    }),
  )

  it(
    'holds deletes if entries have read the wrong record and changed the state in another way',
    onCheckedMachine(async (machine, cluster) => {
      const { kv } = machine.data.at('meta')
      await restartWith(machine, () =>
        kv.tamper('state', keys.bucket(bucket), (value) =>
          encode(bucketRecord, { ...decode(bucketRecord, value), objects: 1000 }),
        ),
      )
      await machine.put(1)
      await cluster.until(
        'the state is rebuilt',
        () => machine.said.join().includes('deletes are held'),
        3 * intervalMs,
      )
      await cluster.sleep(5000)
      assert.equal((await cluster.store.admin.deletes.status()).held, true)
      assert.equal((await cluster.store.buckets.list())[0]!.objects, machine.keys.length)
    }),
  )

  it(
    'keeps the last good backup and reports the state for as long as no rebuild succeeds',
    onCheckedMachine(async (machine) => {
      await work(machine, 2)
      machine.restartsMember = false
      await restartWith(machine, () => makeWrong(machine, 'time'))
      const good = machine.names('.hfb')
      await work(machine, 8)
      const names = machine.names('.hfb')
      assert.deepEqual([names.length, good.includes(names[0]!)], [4, true])
      const { state, error } = machine.tasks.list().find(({ name }) => name === 'check the metadata')!
      assert.equal(state, 'failing')
      assert.match(error, /differs from its backup and journal in 1 record/)
      await restartWith(machine, () => undefined)
      assert.equal(isWrong(machine), false)
    }),
  )

  it(
    'raises no alarm without space, and keeps one more backup until it can run',
    onCheckedMachine(async (machine) => {
      const { device } = machine.data
      const { capacityBytes } = device
      device.capacityBytes = 400 * 2 ** 20
      await work(machine, 1)
      const before = checks(machine)
      await work(machine, 6)
      assert.deepEqual([checks(machine), machine.names('.hfb').length], [before, 4])
      device.capacityBytes = capacityBytes
      await work(machine, 10)
      assert.ok(checks(machine) > before)
      assertNoAlarm(machine)
    }),
  )

  it(
    'reports a lack of space that lasts, until there is space again',
    onCheckedMachine(async (machine, cluster) => {
      const task = () => machine.tasks.list().find(({ name }) => name === 'check the metadata')!
      const { device } = machine.data
      const { capacityBytes } = device
      device.capacityBytes = 400 * 2 ** 20
      await machine.put(1)
      await cluster.sleep(30_000)
      assert.notEqual(task().state, 'failing')
      await cluster.until('the report', () => task().state === 'failing', 60_000)
      assert.match(task().error, /needs \d+ MiB more free space/)
      device.capacityBytes = capacityBytes
      await cluster.until('its end', () => task().state !== 'failing', 30_000)
    }),
  )

  for (const code of ['IO', 'UNAVAILABLE', 'CORRUPT', 'a hang'] as const) {
    it(
      `state check rule 6: reports that it cannot run after ${code}, but not for a short time`,
      onCheckedMachine(async (machine, cluster) => {
        let isBroken = false
        const meta = machine.data.at('meta')
        const portOf = meta.kvPort.bind(meta)
        meta.kvPort = (host) => {
          const kv = portOf(host)
          const open: typeof kv.open = async (name, ...rest) => {
            if (name !== checkStoreName || !isBroken) return kv.open(name, ...rest)
            if (code !== 'a hang') throw new StoreError(code, 'the store does not open')
            await cluster.until('the hang ends', () => !isBroken, 600_000)
            return kv.open(name, ...rest)
          }
          return { ...kv, open }
        }
        await restartWith(machine, () => undefined)
        await work(machine, 2)
        isBroken = true
        await cluster.sleep(25_000)
        assert.equal(taskOf(machine).failures, 0)
        await cluster.until('the report', () => taskOf(machine).state === 'failing', 120_000)
        assert.match(taskOf(machine).error, code === 'a hang' ? /no progress/ : /the store does not open/)
        isBroken = false
        await cluster.until('its end', () => taskOf(machine).state !== 'failing', 30_000)
        assertNoAlarm(machine)
      }),
    )
  }

  it(
    'takes up each new backup at once, however often a full disk has taken its files',
    onCheckedMachine(async (machine) => {
      let isPruned = false
      const meta = machine.data.at('meta')
      const portOf = meta.kvPort.bind(meta)
      meta.kvPort = (host) => {
        const kv = portOf(host)
        const open: typeof kv.open = (name, ...rest) =>
          name === checkStoreName && isPruned
            ? Promise.reject(fileError(Object.assign(new Error('no such file'), { code: 'ENOENT' }), 'open a journal'))
            : kv.open(name, ...rest)
        return { ...kv, open }
      }
      await restartWith(machine, () => undefined)
      for (let round = 0; round < 4; round++) {
        isPruned = true
        await work(machine, 8)
        isPruned = false
        const before = checks(machine)
        await work(machine, 1)
        assert.ok(checks(machine) > before, `round ${round}`)
      }
    }),
  )

  for (const suffix of ['.hfb', '.hfj']) {
    it(
      `raises no alarm if its ${suffix} files are damaged, and goes on with later ones`,
      onCheckedMachine(async (machine) => {
        const disk = machine.disks[0]!
        await work(machine, 1)
        await restartWith(machine, () => {
          for (const name of machine.names(suffix)) flip(disk, name, disk.backups.peek(name)!.length - 40)
        })
        const before = checks(machine)
        await work(machine, 5)
        assert.ok(checks(machine) > before)
        assertNoAlarm(machine)
        assert.equal(taskOf(machine).failures, 0)
      }),
    )
  }
})
