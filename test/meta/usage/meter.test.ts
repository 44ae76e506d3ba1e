/** The reports of a process's usage meter. */

import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { noName, noTraffic, usageLimits, type UsageReport } from '../../../src/model/usage/traffic.ts'
import { UsageMeter } from '../../../src/telemetry/usage-meter.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

const one = { ...noTraffic, requests: 1 }

function metered(answer: (attempt: number) => Promise<void> = () => Promise.resolve()) {
  const clock = new ManualClock()
  const reports: UsageReport[] = []
  const env = { clock, entropy: createNodeEntropy(), log: silentLog }
  const meter = new UsageMeter(env, (report) => answer(reports.push(structuredClone(report))))
  const tick = (): Promise<void> => {
    clock.advance(usageLimits.reportMs)
    return turn()
  }
  return { meter, reports, tick }
}

describe('the usage meter', () => {
  it('repeats an unanswered report unchanged, and sends nothing while idle', async () => {
    const { meter, reports, tick } = metered(async (attempt) => {
      if (attempt === 1) throw new StoreError('TIMEOUT', 'no answer')
    })
    meter.add('photos', undefined, one)
    await tick()
    meter.add('photos', undefined, { ...one, requests: 5 })
    for (let i = 0; i < 5; i++) {
      meter.add(noName, undefined, one)
      await tick()
    }
    expect(reports.map(({ sequence, buckets }) => `${sequence}: ${buckets[0]?.traffic.requests}`)).to.eql([
      '1: 1',
      '1: 1',
      '2: 5',
    ])
  })

  it('bounds its names and its reports, and loses nothing at a stop', async () => {
    const { meter, reports } = metered()
    for (let i = 0; i < 10_100; i++) meter.add(`bucket-${i}`, undefined, one)
    await meter.close()
    const rows = reports.flatMap(({ buckets }) => buckets)
    expect(Math.max(...reports.map(({ buckets }) => buckets.length))).to.equal(usageLimits.reportedMax)
    expect(rows).to.have.length(10_001)
    expect(rows.at(-1)).to.deep.include({ name: noName, traffic: { ...one, requests: 100 } })
  })

  it('stops although the leader is silent', async () => {
    const { meter, tick } = metered(() => new Promise(() => undefined))
    meter.add('photos', undefined, one)
    await Promise.all([meter.close(), tick()])
  })
})
