/** Three servers, of which some start from old copies of the whole machine (docs/RULES.md, history rules 1 and 5). */

import { readdirSync, rmSync } from 'node:fs'
import { expect } from 'chai'
import { until } from '../../support/processes.ts'
import { adviceIn, followAdvice } from '../../support/server/advice.ts'
import { expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { copyAside, putPhotos, untilHeld } from '../../support/server/stale-copies.ts'

type Three = [TestMachine, TestMachine, TestMachine]

const start = (...machines: TestMachine[]) => Promise.all(machines.map((one) => one.start()))
const stop = (...machines: TestMachine[]) => Promise.all(machines.map((one) => one.stop()))
const resume = (machine: TestMachine) =>
  until('deletes resume', async () => (await machine.cli('deletes resume --yes')).code === 0)

async function join([a, b, c]: Three): Promise<void> {
  await Promise.all([b, c].map((one) => one.start(a.joinFlags())))
  await a.untilHealthy(3)
}

/** Leaves a and b on a history that is longer than that of c, and lacks the keys `lost`. */
async function revertMajority([a, b, c]: Three, damage = () => {}): Promise<{ lost: string[]; written: string[] }> {
  await a.start(['--init'])
  await join([a, b, c])
  await stop(a, b, c)
  const revert = copyAside(a.dir, a.disk, b.dir, b.disk)
  await start(a, b, c)
  await a.untilHealthy(3)
  const lost = await putPhotos(a, 'lost', 20)
  await a.ok('fsck')
  await stop(a, b, c)
  revert()
  damage()
  await start(a, b)
  const written = await putPhotos(a, 'stale', 100)
  await c.start()
  await untilHeld(a, { kind: 'member', machine: 'c' })
  await untilHeld(a, { kind: 'disk', machine: 'c' })
  return { lost, written }
}

describe('long: a reverted majority that the operator keeps', () => {
  const machine = testMachines()

  it('replaces the member that is ahead only after the resume, and keeps its directory', async () => {
    const [a, b, c] = ['a', 'b', 'c'].map(machine) as Three
    const { written } = await revertMajority([a, b, c])
    const setAside = (): string[] => readdirSync(c.dir).filter((name) => name.includes('removed'))
    expect((await a.cli('status')).stdout).to.include('has another history')
    expect(setAside()).to.eql([])
    await resume(a)
    await a.untilHealthy(3)
    expect(setAside()).to.have.length(1)
    await expectStored(c, 'photos', written)
    await a.ok('fsck --deep')
  })
})

describe('long: a reverted majority, when only the meta directory of the third machine is ahead', () => {
  const machine = testMachines()

  it('opens a copy of that directory, and continues from it, with the commands in the status', async () => {
    const [a, b, c] = ['a', 'b', 'c'].map(machine) as Three
    const dropFiles = (): void => rmSync(`${c.disk}/meta-backups`, { recursive: true })
    const { lost } = await revertMajority([a, b, c], dropFiles)
    await untilHeld(a, { kind: 'member', dataDirectory: c.dir })
    const advice = await a.ok('deletes status')
    expect(advice, advice).to.include(`--restore --backup ${c.dir}/meta`)
    expect(advice).to.include('on machine c while its server is stopped')
    await c.stop()
    await followAdvice(c, advice, { only: '--copy' })
    await followAdvice(c, advice, { only: '--restore' })
    await c.start()
    for (const one of [c, a, b])
      await until('the objects are back', () => expectStored(one, 'photos', lost).then(() => true))
  })
})

describe('long: a reverted majority that the operator leaves', () => {
  const machine = testMachines()

  it('continues the later history with the command in the status', async () => {
    const [a, b, c] = ['a', 'b', 'c'].map(machine) as Three
    const { lost } = await revertMajority([a, b, c])
    await untilHeld(a, { kind: 'journal', machine: 'c' })
    await followAdvice(c, await a.ok('deletes status'), { only: '--restore' })
    await c.start()
    for (const one of [c, a, b])
      await until('the objects are back', () => expectStored(one, 'photos', lost).then(() => true))
  })
})

describe('long: the stale clone of one machine', () => {
  const machine = testMachines()
  let revertToOnlyMember: () => void
  let keys: string[]

  it('catches up without a hold if it was one of three', async () => {
    const [a, b, c] = ['a', 'b', 'c'].map(machine) as Three
    await a.start(['--init'])
    await a.stop()
    revertToOnlyMember = copyAside(a.dir, a.disk)
    await a.start()
    await join([a, b, c])
    await c.kill()
    const revert = copyAside(c.dir, c.disk)
    await c.start()
    keys = await putPhotos(a, 'new', 20)
    await c.kill()
    revert()
    await c.start()
    await a.untilHealthy(3)
    await expectStored(c, 'photos', keys)
  })

  it('gives way to the others, which hold deletes, if it was the only member', async () => {
    const [a, b] = [machine('a'), machine('b')]
    await a.stop()
    revertToOnlyMember()
    await a.start()
    await untilHeld(a, { kind: 'clone', machine: 'a' })
    for (const one of [a, b]) await expectStored(one, 'photos', keys)
    expect(adviceIn((await b.cli('status')).stdout, { only: '--restore' })).to.eql([])
    await resume(b)
    await a.untilHealthy(3)
    await a.ok('fsck --deep')
  })
})
