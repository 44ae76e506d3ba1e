/** Warnings of low space and the days left, on the real controllers. */

import { expect } from 'chai'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { growthPerDay, type Period, untilFull, withMeasurement } from '../../../../src/core/space/forecast.ts'
import { elect, findingsOf, hour, passHours, slowWorld } from '../../tasks/kit.ts'
import type { ControlWorld } from '../world.ts'

const gib = 2 ** 30

describe('the forecast of space', () => {
  function growthOf(hours: number, takenAt: (hour: number) => number): number | undefined {
    let periods: Period[] = []
    for (let at = 0; at < hours; at++) periods = withMeasurement(periods, hour, takenAt(at))
    return growthPerDay(periods)
  }

  it('takes no short burst for a trend (space warning rule 3)', () => {
    expect(growthOf(5, () => 1000)).to.equal(undefined)
    expect(growthOf(8, (at) => (at < 3 ? 1000 : 0))).to.equal(0)
  })

  it('follows nightly jobs, a new load, and growth after a large delete', () => {
    expect(growthOf(300, (at) => (at % 24 === 3 ? 1000 : 0))).to.be.closeTo(1000, 1)
    expect(growthOf(300, (at) => (at > 270 ? 100 : 0))).to.equal(2400)
    expect(growthOf(300, (at) => (at === 250 ? -1e6 : 100))).to.equal(2400)
  })

  it('sees no growth when a nightly job replaces what expires', () => {
    for (let hours = 200; hours < 224; hours++) {
      expect(
        growthOf(hours, (at) => [1000, 0, 0, 0, -1000][at % 24] ?? 0),
        `after ${hours} h`,
      ).to.be.below(150)
    }
  })

  it('lets the other machines take over from a full one', () => {
    const pools = [10, 50, 50, 50].map((freeBytes) => ({ freeBytes, bytesPerDay: 1 }))
    expect(untilFull(pools, 4)?.days).to.equal(10)
    expect(untilFull(pools, 3)?.days).to.be.closeTo(40, 0.01)
  })
})

describe('controllers: warnings of space', () => {
  let world: ControlWorld
  afterEach(() => world.stopWithoutErrors())
  const start = async (machines: string, version?: number): Promise<void> => {
    world = await slowWorld(machines, { spaceWarningBytes: 5 * gib }, version)
  }
  async function warningWith(node: number, capacity: number, free: number, live = 0): Promise<string | undefined> {
    Object.assign(world.node(node), {
      capacityBytes: capacity * gib,
      freeForNewBytes: free * gib,
      liveBytes: live * gib,
    })
    await world.advance(2000)
    return (await findingsOf(world))['SPACE_LOW']
  }
  const daysLeft = async (): Promise<unknown> => (await world.control.status()).space?.daysLeft
  const grow = (days: number): void => void (world.node(2).freeForNewBytes -= Math.round(2 * gib * days))

  it('name the fullest of three machines, and clear only well above the threshold (space warning rule 1)', async () => {
    await start('abc')
    expect(await warningWith(2, 60, 493 / 1024)).to.match(/disk 2 of b has 493 MiB free of 60 GiB/)
    expect((await world.control.status()).verdict).to.equal('degraded')
    expect(await warningWith(2, 60, 5.5)).to.be.a('string')
    expect(await warningWith(2, 60, 7)).to.equal(undefined)
  })

  it('name the uploads that their clients have left', async () => {
    world = await slowWorld('abc', { spaceWarningBytes: 5 * gib, lifecycleDayMs: 2400 })
    await world.propose({ kind: 'createBucket', name: 'dumps', commitId: '1'.repeat(32) })
    const upload = { bucket: 'dumps', key: 'a', attributes: {}, contentType: 'a/b', metadata: userMetadataOf([]) }
    await world.propose({ kind: 'createUpload', commitId: '2'.repeat(32), ...upload })
    await world.advance(8 * 2400)
    expect(await warningWith(2, 60, 1)).to.match(/1 in bucket dumps .*bucket lifecycle dumps --abort-uploads 7/)
  })

  it('ignore a full machine while three others have room', async () => {
    await start('abcd')
    expect(await warningWith(1, 60, 1)).to.equal(undefined)
    expect(await warningWith(2, 60, 1)).to.match(/disk 1.*disk 2/)
  })

  it('judge a shared filesystem by the part that Holdfast can use, and count reclaimable bytes as free', async () => {
    await start('abc')
    expect(await warningWith(1, 4000, 200, 10)).to.equal(undefined)
    expect(await warningWith(1, 4000, 200, 3700)).to.be.a('string')
    const { usage } = world.control.leader().garbage
    const none = usage.onDisk(1)
    usage.onDisk = () => ({ ...none, fixed: 1000 * gib })
    expect(await warningWith(1, 4000, 200, 3700)).to.be.a('string')
    usage.onDisk = () => ({ ...none, backup: 1000 * gib })
    expect(await warningWith(1, 4000, 200, 3700)).to.equal(undefined)
  })

  it('keep the days left through elections and a wrong clock (space warning rule 2)', async () => {
    await start('abc')
    expect(await warningWith(2, 100, 41)).to.equal(undefined)
    for (const offsetDays of [400, -400, 0]) {
      await passHours(world, 2, grow)
      world.clock.wallOffsetMs = offsetDays * 24 * hour
      await passHours(world, 2, grow)
      await elect(world)
    }
    expect(await daysLeft()).to.be.closeTo(20, 1)
    expect((await findingsOf(world))['SPACE_LOW']).to.match(/about 2[01] days left/)
  })

  it('forecast below cluster version 5 without storing anything', async () => {
    await start('abc', 4)
    await passHours(world, 8, grow)
    expect(await daysLeft()).to.be.closeTo(49, 2)
    expect(world.machine.peek(keys.spaceHistory())).to.equal(undefined)
  })

  it('give the days left for the metadata of a follower', async () => {
    await start('abc')
    world.peers = [
      { id: 'm2', addresses: [], role: 'follower', reachable: true, match: 0, versionMax: 5, lowSpace: false },
    ]
    let freeBytes = 21 * gib
    await passHours(world, 12, (days) => {
      freeBytes -= Math.round(2 * gib * days)
      world.control.leader().space.warnings.metaReported('m2', { freeBytes, capacityBytes: 50 * gib, filesystem: '' })
    })
    expect((await findingsOf(world))['META_FILLING_UP']).to.match(/meta m2.* has 20 GiB free of 50 GiB; about 10 days/)
  })
})
