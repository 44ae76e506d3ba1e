/**
 * Operator settings for repair in the replicated state: limited, independent of each other, and new in cluster version
 * 2.
 */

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

describe('repair settings', () => {
  it('change the given fields and keep the rest', () => {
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

  it('store a pause that expires within a day, and clear it on resume', () => {
    const world = World.founded(3, 2)
    world.ok({ kind: 'pauseRepair', forMs: 5000, all: true })
    expect(settings(world)).to.include({ pausedUntilMs: world.nowMs + 5000, pausedAll: true })
    for (const forMs of [0, pauseMaxMs + 1])
      world.refused({ kind: 'pauseRepair', forMs, all: false }, 'INVALID_ARGUMENT')
    world.ok({ kind: 'resumeRepair' })
    expect(settings(world)).to.include({ pausedUntilMs: 0, pausedAll: false, resumedMs: world.nowMs })
  })

  it('are rejected at cluster version 1', () => {
    const world = World.founded(3, 1)
    world.refused({ kind: 'resumeRepair' }, 'INCOMPATIBLE_VERSION')
  })
})
