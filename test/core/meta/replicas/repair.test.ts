/** What operators say of repair, in the state: bounded, kept beside each other, and only since cluster version 2. */

import { expect } from 'chai'
import { decode } from '../../../../src/base/schema.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { type RepairRecord, repairRecord } from '../../../../src/core/meta/schema/records.ts'
import { pauseMaxMs } from '../../../../src/core/meta/replicas/repair.ts'
import { limits } from '../../../../src/model/limits.ts'
import { World } from '../world.ts'

function settings(world: World): RepairRecord | undefined {
  const value = world.getSync(keys.repair())
  return value === undefined ? undefined : decode(repairRecord, value)
}

describe('settings of repair', () => {
  it('change what is named and keep the rest', () => {
    const world = World.founded(3, 2)
    expect(settings(world)).to.equal(undefined)
    world.ok({ kind: 'setRepair', preset: ['fast'], rateMax: [] })
    world.ok({ kind: 'setRepair', preset: [], rateMax: [limits.repairRateMin] })
    expect(world.effects).to.deep.equal([{ kind: 'repair' }])
    expect(settings(world)).to.include({ preset: 'fast', rateMax: limits.repairRateMin, pausedUntilMs: 0 })
    world.ok({ kind: 'setRepair', preset: [], rateMax: [0] })
    expect(settings(world)).to.include({ preset: 'fast', rateMax: 0 })
    world.refused({ kind: 'setRepair', preset: [], rateMax: [limits.repairRateMin - 1] }, 'INVALID_ARGUMENT')
  })

  it('hold a pause that ends by itself within a day, and forget it when somebody says to go on', () => {
    const world = World.founded(3, 2)
    world.ok({ kind: 'pauseRepair', forMs: 5000, all: true })
    expect(settings(world)).to.include({ pausedUntilMs: world.nowMs + 5000, pausedAll: true })
    for (const forMs of [0, pauseMaxMs + 1])
      world.refused({ kind: 'pauseRepair', forMs, all: false }, 'INVALID_ARGUMENT')
    world.ok({ kind: 'resumeRepair' })
    expect(settings(world)).to.include({ pausedUntilMs: 0, pausedAll: false, resumedMs: world.nowMs })
  })

  it('are refused while a program of version 1 may apply them', () => {
    const world = World.founded(3, 1)
    world.refused({ kind: 'resumeRepair' }, 'INCOMPATIBLE_VERSION')
  })
})
