/** Which session has a volume: replacements, restores and live migration. */

import { expect } from 'chai'
import { codeOf } from '../../../support/outcomes.ts'
import { filled, runsOf, simulate, store, volumeBytes } from '../rig.ts'
import { Machine, runsIn, started } from './machine.ts'

describe('volumes: the end of a session', () => {
  it('needs cluster version 7', () =>
    simulate(async (rig) => {
      rig.store.clusterVersion = 6
      expect(await started(rig).catch(({ message }: Error) => message)).to.contain('holdfast upgrade')
    }))

  it('comes to a plain one below cluster version 7 only by a takeover, and no new field is stored (session rule 7)', () =>
    simulate(async (rig) => {
      rig.store.clusterVersion = 6
      const [a, b] = [new Machine(rig, 'a'), new Machine(rig, 'b')]
      await a.client.volumes.create('v', { size: volumeBytes })
      await (await a.begin({ isPlain: true, replaces: 'none' })).write(0, filled(10, 1))
      await a.restart().write(5, filled(10, 2))
      expect(await runsIn(a.restart())).to.deep.equal(['0+5=1', '5+10=2'])
      expect((await a.client.volumes.info('v')).attachment?.session ?? null).to.equal(null)
      const next = await b.begin({ isPlain: true, replaces: 'any' })
      expect(await codeOf(a.restart().read(0, 1))).to.equal('FENCED')
      await next.write(0, filled(20, 3))
      rig.store.clusterVersion = 7
      const resumed = b.restart()
      expect(await runsIn(resumed)).to.deep.equal(['0+20=3'])
      await resumed.detach()
      expect((await a.client.volumes.info('v')).attachment).to.equal(null)
    }))

  it('does not come while it is idle, or while it waits for its data (session rule 5)', () =>
    simulate(async (rig) => {
      const { a, b, session } = await started(rig)
      await store(session, 0, 10, 1)
      await rig.sleep(5_000)
      expect(await b.begin().catch(({ message }: Error) => message)).to.contain('attached to "a"')
      const resumed = a.restart(({ port }) => (port.delayMs = (request) => (request === 'read' ? 60_000 : 0)))
      await rig.sleep(1_000)
      expect(await codeOf(b.begin())).to.equal('CONDITION_FAILED')
      expect(await resumed.read(0, 1)).to.deep.equal(filled(1, 1))
    }))

  it('comes after 15 s of silence, and lasts beyond its successor and a restore (session rules 4 and 5)', () =>
    simulate(async (rig) => {
      const { a, b, session } = await started(rig)
      await store(session, 0, 10, 1)
      await session.write(0, filled(10, 2))
      a.client.crash()
      const restore = rig.store.backUp()
      const startMs = rig.world.nowMs
      const successor = await b.begin()
      expect(rig.world.nowMs - startMs).to.be.within(15_000, 16_000)
      await successor.write(5, filled(10, 3))
      await successor.detach()
      expect(await codeOf(a.restart().write(0, filled(10, 4)))).to.equal('FENCED')
      expect(runsOf(await rig.stored())).to.deep.equal(['0+5=1', '5+10=3'])
      restore()
      expect(await codeOf(a.restart().read(0, 1))).to.equal('FENCED')
    }))

  for (const outage of ['every request', 'commits']) {
    it(`does not come because the cluster held up ${outage} (session rule 6)`, () =>
      simulate(async (rig) => {
        const { a, b } = await started(rig)
        const endMs = rig.world.nowMs + 100_000
        const isHeld = (request: string): boolean => outage !== 'commits' || request === 'commit'
        // The session returns later than the newcomer.
        a.client.port.delayMs = (request) => (isHeld(request) ? Math.max(0, endMs + 8_000 - rig.world.nowMs) : 0)
        b.client.port.delayMs = (request) => (isHeld(request) ? Math.max(0, endMs - rig.world.nowMs) : 0)
        expect(await codeOf(b.begin())).to.equal('CONDITION_FAILED')
      }))
  }

  it('comes at once by force, and for a client without sessions only by a takeover', () =>
    simulate(async (rig) => {
      const { b, session } = await started(rig)
      const successor = await b.begin({ replaces: 'any' })
      expect((await session.failed).message).to.contain('taken over by "b"')
      await successor.close()
      expect(await codeOf(rig.client().volumes.open('v'))).to.equal('CONDITION_FAILED')
      await rig.client().volumes.open('v', { takeOver: true })
      expect(await codeOf(b.restart().flush())).to.equal('FENCED')
    }))

  it('is no clean detach for a session that has not noticed its replacement (session rule 4)', () =>
    simulate(async (rig) => {
      const { a, b, session } = await started(rig)
      await (await b.begin({ replaces: 'any' })).detach()
      expect(await codeOf(session.detach())).to.equal('FENCED')
      expect(a.restart().state).to.equal('dead')
    }))

  it('comes when the volume is removed and created again (session rule 3)', () =>
    simulate(async (rig) => {
      const { a, b, session } = await started(rig)
      await session.write(0, filled(10, 1))
      a.client.crash()
      await b.client.volumes.delete('v', { force: true })
      await b.client.volumes.create('v', { size: volumeBytes })
      expect(await codeOf(a.restart().read(0, 1))).to.equal('FENCED')
      expect(runsOf(await rig.stored())).to.deep.equal([])
    }))

  for (const restarts of [false, true]) {
    it(`comes with a restore only if that lost a flush${restarts ? ', also after a crash' : ''} (session rule 3)`, () =>
      simulate(async (rig) => {
        const { a, session: first } = await started(rig)
        await store(first, 0, 10, 1)
        const restore = rig.store.backUp()
        await first.write(10, filled(10, 2))
        await rig.sleep(5_000)
        restore()
        let session = restarts ? a.restart() : first
        await session.flush()
        expect(await runsIn(session)).to.deep.equal(['0+10=1', '10+10=2'])
        restore()
        if (restarts) session = a.restart()
        expect((await session.failed).message).to.contain('restored')
        expect(session.isDirty).to.equal(true)
      }))
  }
})

describe('volumes: live migration', () => {
  it('moves the volume to the session that has a request, there and back (session rule 8)', () =>
    simulate(async (rig) => {
      const { a, b, session: source } = await started(rig)
      const target = await b.begin({ incoming: true })
      await rig.sleep(2_000)
      for (let round = 1; round <= 6; round++) {
        const [user, other] = round % 2 === 1 ? [source, target] : [target, source]
        const startMs = rig.world.nowMs
        expect(await user.read(0, 1)).to.deep.equal(filled(1, round - 1))
        expect(rig.world.nowMs - startMs).to.be.below(1_000)
        await user.write(0, filled(10, round))
        await rig.sleep(300)
        await other.flush()
        expect([user.state, other.state]).to.deep.equal(['active', 'standby'])
      }
      await source.detach()
      expect((await a.client.volumes.info('v')).attachment?.session).to.include({ machine: 'b', standby: null })
      expect(await runsIn(b.restart())).to.deep.equal(['0+10=6'])
    }))

  it('gives the volume to an idle target when the source detaches', () =>
    simulate(async (rig) => {
      const { b, session: source } = await started(rig)
      const target = await b.begin({ incoming: true })
      await source.write(0, filled(10, 1))
      await source.detach()
      await source.close()
      expect(await codeOf(new Machine(rig, 'c').begin())).to.equal('CONDITION_FAILED')
      expect(await runsIn(target)).to.deep.equal(['0+10=1'])
    }))

  for (const end of ['detaches unused', 'detaches after a read', 'dies after a read']) {
    it(`leaves the source working when the target ${end} (session rule 8)`, () =>
      simulate(async (rig) => {
        const { b, session: source } = await started(rig)
        await source.write(0, filled(10, 1))
        const target = await b.begin({ incoming: true })
        if (end !== 'detaches unused') await target.read(0, 1)
        if (end === 'dies after a read') b.client.crash()
        else await target.detach()
        await store(source, 5, 10, 2)
        expect(await runsIn(source)).to.deep.equal(['0+5=1', '5+10=2'])
      }))
  }

  it('never takes the volume from a silent session that may have answered a write (session rule 8)', () =>
    simulate(async (rig) => {
      const { b, session: source } = await started(rig)
      await (await b.begin({ incoming: true })).write(0, filled(10, 1))
      b.client.crash()
      const found = runsIn(source)
      await rig.sleep(120_000)
      b.restart()
      expect(await found).to.deep.equal(['0+10=1'])
    }))

  for (const step of ['release', 'attach']) {
    it(`lets ${step} end the wait for a dead writer, although the other session lives (session rule 8)`, () =>
      simulate(async (rig) => {
        const { a, b, session: source } = await started(rig)
        const target = await b.begin({ incoming: true })
        await store(source, 0, 10, 1)
        const third = new Machine(rig, 'c')
        expect(await codeOf(third.client.volumes.release('v'))).to.equal('CONDITION_FAILED')
        a.client.crash()
        const waiting = codeOf(target.read(0, 1))
        if (step === 'release') expect(await third.client.volumes.release('v')).to.equal(true)
        expect(await runsIn(await third.begin())).to.deep.equal(['0+10=1'])
        expect(await waiting).to.equal('FENCED')
      }))
  }

  it('returns the volume to an idle source from a dead target that has not written (session rule 8)', () =>
    simulate(async (rig) => {
      const { b, session: source } = await started(rig)
      await (await b.begin({ incoming: true })).read(0, 1)
      b.client.crash()
      const released = codeOf(rig.client().volumes.release('v'))
      await rig.sleep(20_000)
      expect([source.state, await released]).to.deep.equal(['active', 'CONDITION_FAILED'])
    }))

  it('takes a third session only in place of a silent target', () =>
    simulate(async (rig) => {
      const { b } = await started(rig)
      await b.begin({ incoming: true })
      const third = new Machine(rig, 'c')
      expect(await codeOf(third.begin({ incoming: true }))).to.equal('CONDITION_FAILED')
      b.client.crash()
      await store(await third.begin({ incoming: true }), 0, 10, 1)
      expect(await codeOf(b.restart().read(0, 1))).to.equal('FENCED')
    }))
})
