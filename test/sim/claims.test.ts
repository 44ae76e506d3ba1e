/** The judge of claims: its rule for results, and the cases in which 0.6.0 promised more than it kept. */

import { expect } from 'chai'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { claims } from '../../src/sim/claims/claims.ts'
import type { ClaimsPlan, FirstFault } from '../../src/sim/claims/plan.ts'
import { type CommandResult, judgeResult } from '../../src/sim/claims/result.ts'
import { ClaimsScenario } from '../../src/sim/claims/scenario.ts'
import { JudgedVolume } from '../../src/sim/claims/volume.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: the rule for results', () => {
  const verdict = (result: Partial<CommandResult>, promise?: string): Promise<unknown> =>
    judgeResult({ command: 'it', failure: undefined, difference: async () => undefined, ...result }, promise).catch(
      String,
    )

  it('accepts a failure only if nothing was promised', async () => {
    expect(await verdict({ failure: 'no space' })).to.equal(false)
    expect(await verdict({ failure: 'no space' }, 'yes')).to.equal('Error: status said "yes", but it failed: no space')
  })

  it('accepts a success only if the result equals the model and reads', async () => {
    expect(await verdict({})).to.equal(true)
    expect(await verdict({ difference: async () => 'a is absent' })).to.equal(
      'Error: it reported success, and a is absent',
    )
    const unreadable = (): Promise<never> => Promise.reject(new StoreError('DATA_LOST', 'a has no replica'))
    expect(await verdict({ difference: unreadable })).to.equal('Error: it reported success, and a has no replica')
  })
})

describe("sim: the judge's volume", () => {
  /** The difference after one flush and a crash. */
  async function differenceOn(isHonest: boolean): Promise<string | undefined> {
    const disk = new Uint8Array(128 * 1024)
    const open = async (): Promise<unknown> => {
      const cache = disk.slice()
      return {
        write: async (offset: number, bytes: Uint8Array) => cache.set(bytes, offset),
        flush: async () => isHonest && disk.set(cache),
        read: async () => cache,
        close: async () => undefined,
      }
    }
    const store = { volumes: { open } } as unknown as Store
    const sleep = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
    const volume = new JudgedVolume({ store, nowMs: () => 1, sleep })
    await volume.use()
    await volume.crash()
    return volume.check()
  }

  it('finds a flushed write that is gone', async () => {
    expect(await differenceOn(true)).to.equal(undefined)
    expect(await differenceOn(false)).to.match(/^block \d+ of volume judged lacks the flushed write \d$/)
  })
})

describe('sim: claims', () => {
  /** One round, by default on three machines with two disks each. Resolves to its steps and counts. */
  async function run(loss: string, other: Partial<ClaimsPlan> = {}, fault: FirstFault = 'none'): Promise<string> {
    const round = { changes: 2, fault, waitMs: 0, claim: claims.find((claim) => claim.loss === loss)! }
    const plan = { disks: [2, 2, 2], percent: 65, roomMiB: 1000, backupMs: 3_600_000, rounds: [round], ...other }
    return (await new ClaimsScenario({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, plan).run()).plan
  }

  it('loses as many disks as status allows, and no object', async () => {
    expect(await run('lost disks', { disks: [1, 1, 1] })).to.match(
      /dies, \S+ dies, disk replace .*; 1 tests of lost disks$/,
    )
  })

  for (const loss of ['lost machines', 'lost metadata', 'a lost site']) {
    it(`keeps the flushed writes of a volume in use through ${loss}`, async () => {
      expect(await run(loss, { disks: [1, 1, 1] })).to.match(new RegExp(`; 1 tests of ${loss}$`))
    })
  }

  it('loses any one of two servers and a witness, and no object', async () => {
    expect(await run('lost machines', { disks: [1, 1, 0] })).to.match(/loses power.*; 1 tests of lost machines$/)
  })

  for (const loss of ['lost disks', 'lost machines', 'wrong overwrites', 'bare disks']) {
    it(`keeps an object that its writer has just encoded through ${loss}`, async () => {
      const steps = await run(loss, { isCoded: true })
      expect(steps).to.match(new RegExp(`1 losses right after a coded write, 1 tests of ${loss}$`))
      if (loss === 'lost disks') expect(steps).to.match(/dies, \S+ dies, disk replace/)
      if (loss === 'bare disks') expect(steps).to.include('export from all but one machine')
    })
  }

  it('replaces both dead disks of a machine, one after the other', async () => {
    const { plan } = await new ClaimsScenario({ turns, seed: 531_088_164, chaosMs: 0, healMs: 0 }, nodeCrypto).run()
    expect(plan).to.include('/b/disk2 dies, disk replace b:/b/disk2, disk replace b:/b/disk1')
  })

  it('brings back a volume that was removed in use, while a dead disk waits for room', async () => {
    expect(await run('removed volumes', { roomMiB: 14 }, 'disk')).to.match(/; 1 tests of removed volumes$/)
  })

  it('reverts a whole mass delete while a dead disk waits for room', async () => {
    expect(await run('wrong deletes', { roomMiB: 14 }, 'disk')).to.match(/revert kept\/, .*; 1 tests of wrong deletes$/)
  })

  it('reverts a whole overwrite on filesystems that are 72 % full', async () => {
    const steps = await run('wrong overwrites', { percent: 72, roomMiB: 28 })
    expect(steps).to.match(/revert kept\/; 1 tests of wrong overwrites$/)
  })

  it('undoes a burst from the list while a dead disk waits for room', async () => {
    const steps = await run('mistakes that undo lists', { roomMiB: 14 }, 'disk')
    expect(steps).to.match(/1 mistakes chosen from the list, 1 tests of mistakes that undo lists$/)
  })

  it('gets an error from an export whose journal is old or damaged', async () => {
    expect(await run('bare disks')).to.match(/; 2 commands that admitted a loss, 1 tests of bare disks$/)
  })

  it('gets an error from a revert of objects that undo has given up for new ones', async () => {
    const steps = await run('wrong deletes before new data', { percent: 90, roomMiB: 10 })
    expect(steps).to.match(/; 1 commands that admitted a loss, 1 tests of wrong deletes before new data$/)
  })
})
