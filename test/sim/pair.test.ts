/** Two servers and a witness in the simulator: its plans and settings, and single losses under load. */

import { expect } from 'chai'
import { loadConfig } from '../../src/config/load.ts'
import { metaConfig } from '../../src/config/node-config.ts'
import { metaOptions } from '../../src/config/options.ts'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { drawPairPlan, type PairPlan } from '../../src/sim/pair/plan.ts'
import { defaultSettings, PairScenario } from '../../src/sim/pair/scenario.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: two servers and a witness', () => {
  const run = async (seed: number, plan?: PairPlan): Promise<string> =>
    (await new PairScenario({ turns, seed, chaosMs: 0, healMs: 0 }, nodeCrypto, plan).run()).plan

  it('covers every order of three failures and returns in 90 consecutive seeds', () => {
    const orderOf = (_: unknown, at: number): string =>
      drawPairPlan(1000 + at)
        .steps.map(({ machine }) => machine)
        .join('')
    expect(new Set(Array.from({ length: 90 }, orderOf)).size).to.equal(90)
  })

  it('has the default settings', () => {
    const flags = { id: 'm1', listen: '127.0.0.1:7400', data: '/m1', peers: 'm1=127.0.0.1:7400' }
    expect(metaConfig(loadConfig(metaOptions, { flags, environment: {} }))).to.deep.include(defaultSettings)
  })

  it('gets no old status from a leader that was frozen', async () => {
    expect(await run(78)).to.include('freeze of a, power cut of b without a promise, a returns')
  })

  it('serves through a power cut of each server in turn', async () => {
    const steps = (['a', 'b'] as const).flatMap((machine) => [
      { machine, fault: 'power cut' as const, waitMs: 6000 },
      { machine, waitMs: 12_000 },
    ])
    const plan = await run(1, { disks: [2, 1], steps })
    expect(plan, plan).to.include('of a, a returns, power cut of b, b returns; 2 periods alone')
  })
})
