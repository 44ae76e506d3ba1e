/** Expiring snapshots, a schedule and a removed volume in a cluster that was restored from an archive. */

import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { type Rig, simulated } from './rig.ts'

const hourMs = 3_600_000
/** Past every period. */
const laterMs = 72 * hourMs
const size = 96 * 1024
const [first, second, third] = [content(1, size), content(2, size), content(3, size)]
const schedule = { everyMs: hourMs, keepMs: hourMs }

async function expectContent({ store }: Rig, name: string, bytes: Uint8Array): Promise<void> {
  const volume = await store.volumes.open(name, { mode: 'read-only' })
  expect(Buffer.compare(await volume.read(0, size), bytes), name).to.equal(0)
  await volume.close()
}

const kept = async ({ store }: Rig): Promise<string[]> => (await store.volumes.expiring()).map(({ name }) => name)

describe('archive: the expiring snapshots of a restored cluster', function () {
  this.timeout(120_000)
  let from: Rig
  const names = { removed: '', auto: '', before: '' }
  before(async () => {
    from = await simulated({ nodes: 1 }, async (rig) => {
      const { volumes, admin } = rig.store
      await admin.undo.set({ periodMs: 24 * hourMs })
      await volumes.create('gone', { size, replicas: 1, fill: (volume) => volume.write(0, third) })
      await volumes.schedule('gone', schedule)
      names.removed = (await volumes.remove('gone')).keptAs ?? ''
      await volumes.create('vm', { size, replicas: 1, fill: (volume) => volume.write(0, first) })
      await volumes.schedule('vm', schedule)
      names.auto = (await volumes.takeScheduled('vm'))?.name ?? ''
      const volume = await volumes.open('vm')
      await volume.write(0, second)
      await volume.close()
      names.before = (await volumes.rollback(names.auto)).savedAs ?? ''
      await rig.fill([])
    })
  })

  it('have their content, and bring a removed volume back with its schedule', () =>
    simulated({ nodes: 1, from, laterMs }, async (rig) => {
      const { volumes } = rig.store
      expect(await kept(rig)).to.have.members(Object.values(names))
      await rig.refill()
      await expectContent(rig, names.auto, first)
      await expectContent(rig, names.before, second)
      expect((await volumes.rollback(names.removed)).volume.schedule).to.eql(schedule)
      await expectContent(rig, 'gone', third)
      await volumes.rollback(names.before)
      await expectContent(rig, 'vm', second)
      expect((await volumes.remove('vm')).keptAs).to.match(/^vm@removed-/)
      await rig.expectWhole()
    }))

  it('outlast their periods until the operator confirms the time, while the schedule goes on', () =>
    simulated({ nodes: 1, from, laterMs }, async (rig) => {
      const { volumes, admin } = rig.store
      await rig.refill()
      await admin.deletes.resume({ giveUp: true })
      const newest = (await volumes.takeScheduled('vm'))?.name
      await rig.sleep(60_000)
      expect(await kept(rig)).to.have.members([...Object.values(names), newest])
      await admin.confirmClock()
      await rig.sleep(62_000)
      expect(await kept(rig)).to.eql([newest])
      await expectContent(rig, 'vm', first)
      await rig.expectWhole()
    }))

  it('may expire and be rolled back to before their chunks are refilled', () =>
    simulated({ nodes: 1, from, laterMs }, async (rig) => {
      const { volumes, admin } = rig.store
      await volumes.rollback(names.removed)
      await admin.deletes.resume({ giveUp: true })
      await admin.confirmClock()
      await rig.sleep(62_000)
      expect(await kept(rig)).to.eql([names.auto])
      expect(await rig.refill()).to.include({ unsupplied: 0 })
      await expectContent(rig, 'gone', third)
      await rig.expectWhole()
    }))
})
