/** The leader's and the machines' halves of a fault, on a manual clock (docs/operating/drills.md, "Safety"). */

import { expect } from 'chai'
import type { MachineRecord } from '../../../src/core/meta/machines/schema.ts'
import { DrillFaults, type FaultDeps } from '../../../src/meta/drills/faults.ts'
import { type FaultTargets, MachineFaults } from '../../../src/server/drills/machine-faults.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

const names = ['a', 'b', 'c']
const on = (name: string) => ({ storage: [name], meta: [] })

describe('the faults of a live drill', () => {
  let clock: ManualClock
  let down: string[]
  let danger: string | undefined
  let unready: string
  let machines: MachineFaults[]

  /** Each call gets a new leader, which remembers nothing. */
  function leader(): DrillFaults {
    const ask = (name: string, action: keyof MachineFaults['actions'], input: never): Promise<unknown> =>
      machines[names.indexOf(name)]!.actions[action](input)
    return new DrillFaults({
      requests: { ask } as unknown as FaultDeps['requests'],
      machines: () => names.map((name) => ({ name, storageIds: [name] }) as unknown as MachineRecord),
      danger: async () => danger,
      renew: () => undefined,
    })
  }

  const inject = (step: number, name: string): Promise<string> =>
    leader()
      .inject({ id: 'd', step }, 'pause', on(name))
      .then(() => 'done', String)

  beforeEach(() => {
    clock = new ManualClock()
    down = []
    danger = undefined
    unready = ''
    machines = names.map((id) => {
      const targets: FaultTargets = {
        isSingle: id === 'c',
        firstUnready: async () => (unready === id ? { role: 'meta', id } : undefined),
        hold: () => {
          down.push(id)
          return { effective: Promise.resolve(), release: () => void down.splice(down.indexOf(id), 1) }
        },
      }
      return new MachineFaults(clock, targets, () => undefined)
    })
  })

  it('ends a fault after 30 s without a renewal, whatever the wall clock does', async () => {
    await inject(1, 'a')
    clock.wallOffsetMs = -86_400_000
    clock.advance(29_999)
    leader().renew('another', on('a'))
    expect(down).to.eql(['a'])
    clock.advance(1)
    expect(down).to.eql([])
  })

  it('ends a renewed fault after 4 minutes', async () => {
    await inject(1, 'a')
    for (let seconds = 0; seconds < 240; seconds += 5) {
      expect(down).to.eql(['a'])
      leader().renew('d', on('a'))
      clock.advance(5000)
    }
    expect(down).to.eql([])
  })

  it('refuses a second fault before the status shows the first', async () => {
    await inject(1, 'a')
    expect(await inject(2, 'b')).to.include('on machine a, the fault of a drill has not ended')
    await leader().undo({ id: 'd', step: 3 }, on('a'))
    unready = 'a'
    expect(await inject(4, 'b')).to.include('meta node a is not ready')
    unready = ''
    expect(await inject(5, 'c')).to.include('--single')
    expect([await inject(6, 'b'), down]).to.eql(['done', ['b']])
  })

  it('answers a repeated request, but refuses a new one in a degraded cluster', async () => {
    await inject(1, 'a')
    danger = 'the cluster is degraded'
    expect([await inject(1, 'a'), down]).to.eql(['done', ['a']])
    await leader().undo({ id: 'd', step: 2 }, on('a'))
    expect(await inject(3, 'a')).to.include(danger)
  })

  it('ignores a fault that arrives after its undo', async () => {
    await leader().undoAll('d')
    await machines[0]!.actions.injectFault({ id: 'd', step: 1, fault: 'kill', nodes: [{ role: 'meta', id: 'a' }] })
    expect(down).to.eql([])
  })
})
