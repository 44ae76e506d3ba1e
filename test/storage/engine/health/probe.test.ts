/** An idle disk is ok only while its probes succeed (docs/design/disk.md, "The probe"). */

import { expect } from 'chai'
import { Watchdog } from '../../../../src/storage/engine/health/watchdog.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { type DiskDeps, DiskGate } from '../../../../src/storage/engine/types.ts'
import { content, DiskWorld, put } from '../../../support/disk/world.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { silentMetrics } from '../../../support/fakes/sinks.ts'
import { turns } from '../../../support/turns.ts'

const steps = ['identity', 'open', 'write', 'sync', 'read', 'close'] as const
type Step = (typeof steps)[number]

const failing = (code: string) => (): Promise<void> => Promise.reject(Object.assign(new Error(code), { code }))
const hanging = (): Promise<void> => new Promise(() => undefined)

async function pass(clock: ManualClock, ms: number, stepMs = 500): Promise<void> {
  for (let at = 0; at < ms; at += stepMs) {
    clock.advance(stepMs)
    await turns(20)
  }
}

/** A disk whose probe has just succeeded. Each step of later probes first awaits its fault. */
async function start() {
  const world = new DiskWorld()
  const { deps, clock } = world
  const faults = new Map<Step, () => Promise<void>>()
  const after = async <T>(step: Step, work: () => Promise<T>): Promise<T> => {
    await faults.get(step)?.()
    return work()
  }
  const read = deps.files.read.bind(deps.files)
  deps.files.read = (name) => after('identity', () => read(name))
  const openProbe: DiskDeps['extents']['openProbe'] = async () => {
    const file = await after('open', () => deps.extents.openProbe!())
    return {
      number: file.number,
      size: file.size,
      write: (bytes, offset) => after('write', () => file.write(bytes, offset)),
      sync: () => after('sync', () => file.sync()),
      read: (into, offset) => after('read', () => file.read(into, offset)),
      close: () => after('close', () => file.close()),
    }
  }
  const disk = await openDisk({ ...deps, extents: { ...deps.extents, openProbe } }, world.options)
  await pass(clock, 10_000)
  expect(disk.status()).include({ state: 'ok', sinceSuccessMs: 0 })
  return { disk, clock, faults }
}

describe('the probe of an idle disk', () => {
  for (const [when, quietMs, nextStamp, probes] of [
    ['at once if the directory shows a change', 20_000, 'b', 1],
    ['at once if it shares the time of an earlier change', 5000, 'a', 1],
    ['after a minute if the directory keeps no times', 10_000, 'a', 12],
  ] as const) {
    it(`finds a removed extent ${when}`, async () => {
      const world = new DiskWorld()
      const { deps, clock } = world
      let stamp = 'a'
      const extents = { ...deps.extents, namesStamp: async () => stamp }
      const disk = await openDisk({ ...deps, extents }, world.options)
      await put(disk, 1, content(1, 100_000))
      await pass(clock, quietMs)
      world.extents.files.clear()
      stamp = nextStamp
      await pass(clock, (probes - 1) * 5000)
      expect(disk.status().state).to.equal('ok')
      await pass(clock, 5000)
      expect(disk.status().reason).to.include('removed or replaced')
    })
  }

  for (const step of steps) {
    for (const [name, fault] of Object.entries({ 'an error': failing('EIO'), 'a hang': hanging })) {
      it(`fails the disk within 30 s of its last success after ${name} at the step "${step}"`, async () => {
        const { disk, clock, faults } = await start()
        faults.set(step, fault)
        await pass(clock, 28_000)
        // The sync before those two steps was a success.
        const sinceSuccessMs = step === 'read' || step === 'close' ? 23_000 : 28_000
        expect(disk.status()).include({ state: 'failed', sinceSuccessMs })
      })
    }
  }

  for (const [code, state] of Object.entries({ ENOSPC: 'ok', EDQUOT: 'ok', EMFILE: 'suspect', ENOMEM: 'suspect' })) {
    it(`leaves the disk ${state} under lasting ${code}, and ok afterwards`, async () => {
      const { disk, clock, faults } = await start()
      faults.set('open', failing(code))
      await pass(clock, 90_000)
      expect(disk.status().state).equal(state)
      faults.clear()
      await pass(clock, 6000)
      expect(disk.status().state).equal('ok')
    })
  }

  it('makes the disk only suspect after two errors, however often that happens', async () => {
    const { disk, clock, faults } = await start()
    for (let round = 0; round < 3; round++) {
      faults.set('identity', failing('EIO'))
      await pass(clock, 10_000)
      expect(disk.status()).include({ state: 'suspect', reason: 'probing: EIO' })
      faults.clear()
      await pass(clock, 5000)
      expect(disk.status().state).equal('ok')
    }
  })

  it('does not fail a disk on which each step takes 15 s', async () => {
    const { disk, clock, faults } = await start()
    for (const step of steps) faults.set(step, () => new Promise((resolve) => clock.after(15_000, resolve)))
    await pass(clock, 200_000)
    expect(disk.status().state).equal('suspect')
  })

  it('waits longer while puts succeed', async () => {
    const { disk, clock, faults } = await start()
    faults.set('open', () => new Promise((resolve) => clock.after(27_000, resolve)))
    for (let id = 1; id <= 8; id++) {
      await put(disk, id, content(id, 2000))
      await pass(clock, 5000)
    }
    expect(disk.status().state).equal('suspect')
  })

  it('fails the disk if it never starts', async () => {
    const clock = new ManualClock()
    const gate = new DiskGate('/disk', { clock, metrics: silentMetrics })
    gate.probed()
    new Watchdog(gate, clock).expect(5000)
    await pass(clock, 27_000)
    expect(gate.state).equal('ok')
    await pass(clock, 1000)
    expect(gate).include({ state: 'failed', reason: 'it hangs: no answer within 28 s' })
  })
})
