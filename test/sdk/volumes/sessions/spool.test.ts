/** A session keeps every answered write through crashes of its process. */

import { expect } from 'chai'
import { resumeSession } from '../../../../src/sdk/volumes/sessions/begin.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { filled, runsOf, simulate, store, tiny, volumeBytes } from '../rig.ts'
import { runsIn, started } from './machine.ts'

describe('volumes: the spool of a session', () => {
  it('keeps answered writes and trims through a crash (session rule 2)', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      await store(session, 0, 300, 1)
      await session.write(100, filled(400, 2))
      await session.trim(50, 100)
      const resumed = a.restart()
      expect(await runsIn(resumed)).to.deep.equal(['0+50=1', '150+350=2'])
      await resumed.detach()
      expect(a.folder.list()).to.deep.equal([])
      expect((await a.client.volumes.info('v')).attachment).to.equal(null)
      expect(runsOf(await rig.stored())).to.deep.equal(['0+50=1', '150+350=2'])
    }))

  it('has concurrent changes in the order in which they were applied (session rule 2)', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      await simulate(async (rig) => {
        const { a, session } = await started(rig)
        // Trims pass the writes that wait for memory.
        const change = (value: number): Promise<void> => {
          const [offset, length] = [rig.random.below(volumeBytes - 3000), 1 + rig.random.below(3000)]
          return rig.random.chance(0.3) ? session.trim(offset, length) : session.write(offset, filled(length, value))
        }
        await Promise.all(Array.from({ length: 30 }, (_, at) => change(at + 1)))
        const seen = await runsIn(session)
        expect(await runsIn(a.restart())).to.deep.equal(seen)
      }, seed)
    }
  })

  it('loses no answered write, at whichever change of its files the process ends (session rule 2)', async () => {
    for (let limit = 1, isCut = true; isCut; limit++) {
      await simulate(async (rig) => {
        const { a, session } = await started(rig)
        let [changes, answered] = [0, 0]
        a.folder.beforeChange = () => {
          if (++changes < limit) return
          a.client.crash()
          throw new Error('the process has ended')
        }
        const work = async (): Promise<void> => {
          for (let value = 1; value <= 9; value++) {
            await session.write(0, filled(600, value))
            if (a.client.host.alive) answered = value
            if (value % 3 === 0) await session.flush()
          }
        }
        await Promise.race([work().catch(() => undefined), a.client.crashed])
        isCut = changes >= limit
        a.folder.beforeChange = () => undefined
        const [byte] = await a.restart().read(0, 1)
        expect(byte, `change ${limit}`).to.be.within(answered, answered + 1)
      })
    }
  })

  it('keeps one file through flushes, and replays only what the last flush lacks (session rule 2)', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      for (const value of [1, 2, 3]) await store(session, 0, 10, value)
      expect(a.folder.list()).to.have.members(['state', '0'])
      expect([session.isDirty, session.spooledBytes]).to.deep.equal([false, 0])
      const resumed = a.restart()
      expect(resumed.isDirty).to.equal(false)
      await store(resumed, 0, 10, 4)
      await resumed.write(20, filled(10, 5))
      const last = a.restart()
      expect(await runsIn(last)).to.deep.equal(['0+10=4', '20+10=5'])
      expect(last.spooledBytes, 'one record').to.equal(30)
    }))

  it('writes a burst of changes at once, and each before it is answered (session rule 2)', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      await session.write(0, filled(10, 1))
      let appends = 0
      a.folder.beforeChange = () => void appends++
      await Promise.race([2, 3, 4].map((value) => session.write(10 * value, filled(10, value))))
      expect(appends).to.equal(1)
      expect(await runsIn(a.restart())).to.deep.equal(['0+10=1', '20+10=2', '30+10=3', '40+10=4'])
    }))

  it('survives crashes during its replay', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      a.client.port.isDown = true
      for (let value = 1; value <= 12; value++) await session.write(value * 100, filled(1000, value))
      const seen = await runsIn(session)
      for (let ms = 1; ms < 40; ms++) {
        a.restart()
        await rig.sleep(ms)
      }
      expect(await runsIn(a.restart())).to.deep.equal(seen)
    }))

  it('ignores a torn last record, and appends nothing behind it', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      await session.write(0, filled(10, 1))
      await session.write(0, filled(10, 2))
      a.folder.files.set('0', (a.folder.files.get('0') as Uint8Array).slice(0, -3))
      await a.restart().write(20, filled(10, 3))
      expect(await runsIn(a.restart())).to.deep.equal(['0+10=1', '20+10=3'])
    }))

  for (const shortage of ['is short of room', 'fails an append']) {
    it(`writes through when its filesystem ${shortage} (session rule 2)`, () =>
      simulate(async (rig) => {
        const { a, session } = await started(rig)
        await session.write(0, filled(1000, 1))
        if (shortage === 'is short of room') a.folder.isRoomy = false
        else a.folder.fits = (bytes) => bytes - 1
        await session.write(0, filled(500, 2))
        expect(await runsIn(a.restart())).to.deep.equal(['0+500=2', '500+500=1'])
      }))
  }

  it('stays small under a client that never flushes, and empties when that is idle', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      for (let value = 1; value < 200; value++) {
        await session.write(0, filled(500, value))
        expect(session.spooledBytes).to.be.at.most(tiny.memoryBytes / 2)
        await rig.sleep(10)
      }
      await rig.sleep(2 * tiny.idleMs)
      expect(a.folder.list()).to.deep.equal(['state'])
    }))

  it('is not replayed in part, and not after a reboot (session rule 3)', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      for (const value of [1, 2, 3]) await session.write(0, filled(1000, value))
      a.folder.files.delete('1')
      const resumed = a.restart()
      expect(await codeOf(resumed.read(0, 1))).to.equal('FENCED')
      expect(resumed.isDirty).to.equal(true)
      a.folder.bootId = 'second'
      expect(resumeSession(a.client.volumes, 'v', a.folder, { client: 'a' })).to.equal(undefined)
      expect(a.folder.list()).to.deep.equal([])
    }))

  it('belongs to the later of two processes', () =>
    simulate(async (rig) => {
      const { a, session: earlier } = await started(rig)
      await earlier.write(0, filled(10, 1))
      const later = resumeSession(rig.client().volumes, 'v', a.folder, { client: 'a' })
      await later?.write(0, filled(10, 2))
      expect((await earlier.failed).message).to.contain('another process')
      await earlier.leave()
      earlier.forget()
      await later?.close()
      expect(await runsIn(a.restart())).to.deep.equal(['0+10=2'])
    }))

  it('waits out an outage at its start (session rule 6)', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      await session.write(0, filled(10, 1))
      const found = runsIn(a.restart(({ port }) => (port.isDown = true)))
      await rig.sleep(1_800_000)
      a.client.port.isDown = false
      expect(await found).to.deep.equal(['0+10=1'])
    }))

  it('goes on after a detach that was cancelled in an outage', () =>
    simulate(async (rig) => {
      const { a, session } = await started(rig)
      a.client.port.isDown = true
      expect(await codeOf(session.detach({ timeoutMs: 5_000 }))).to.equal('TIMEOUT')
      a.client.port.isDown = false
      await session.write(0, filled(10, 1))
      a.client.port.isDown = true
      expect(await codeOf(session.detach({ timeoutMs: 5_000 }))).to.equal('TIMEOUT')
      a.client.port.isDown = false
      expect(await runsIn(session)).to.deep.equal(['0+10=1'])
    }))
})
