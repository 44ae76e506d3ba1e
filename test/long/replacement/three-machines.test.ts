/** Disk changes on three machines with one disk each, commanded from another machine. The tests run in order. */

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { backupFolderName } from '../../../src/server/backups/names.ts'
import { until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { refusalOf, swapDrive, untilDisks, untilFinding } from '../../support/server/disks.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: replacing disks on three machines', () => {
  const machine = testMachines()
  let [a, b, c] = [] as unknown as [TestMachine, TestMachine, TestMachine]
  const keys: string[] = []

  async function expectWhole(on: TestMachine, paths: readonly string[], nodes = 3): Promise<void> {
    await untilDisks(on, paths)
    keys.push(...(await s3Load(on, 'photos').stop()))
    await a.untilHealthy(3, nodes)
    await expectStored(on, 'photos', keys.slice(0, 20))
    await a.ok('fsck --deep')
  }

  before(async () => {
    ;[a, b, c] = [machine('a'), machine('b'), machine('c')]
    await a.start(['--init'])
    await Promise.all([b, c].map((one) => one.start(a.joinFlags())))
    await a.untilHealthy(3)
    await a.s3('PUT', '/photos')
    await expectWhole(b, [b.disk])
  })

  it('replaces a dead disk with the command of its finding', async () => {
    await b.kill()
    swapDrive(b.disk, machine.path('b-dead'))
    await b.start()
    await followAdvice(a, await untilFinding(a, 'DISK_FAILED'))
    expect(JSON.parse(await a.ok('disk ls --json'))).to.have.length(3)
    await expectWhole(b, [b.disk])
    expect(await a.ok('machine ls')).not.to.include('failed')
    expect(await refusalOf(a, `disk replace b:${b.disk} --yes`)).to.include('nothing is left to do')
  })

  it('takes the old disk back, and drains it again', async () => {
    const old = machine.path('b-dead')
    expect(await refusalOf(a, `disk add c:${old} --yes`)).to.include('holds a disk of node b')
    await a.ok(`disk add b:${old}`)
    await expectWhole(b, [b.disk, old])
    await a.ok(`disk remove ${old}`)
    await expectWhole(b, [b.disk])
  })

  it('forgets a disk that a restart has replaced', async () => {
    const [old] = await untilDisks(c, [c.disk])
    await c.stop()
    swapDrive(c.disk, machine.path('c-dead'))
    await c.start(['--empty-disk', 'accept'])
    await expectWhole(c, [c.disk])
    await a.ok(`node remove c --disk ${old!.number}`)
  })

  it('moves a working disk and the backups to its successor, across a change of leader', async () => {
    const next = machine.path('b-next')
    const load = s3Load(b, 'photos')
    await a.ok(`disk replace b:${b.disk} --with ${next} --shared-filesystem`)
    keys.push(...(await load.stop()))
    await a.ok('meta transfer')
    await expectWhole(b, [next])
    await until('the new disk has a backup', () => existsSync(join(next, backupFolderName)))
    await b.stop()
    swapDrive(b.disk, machine.path('b-drained'))
    await b.start()
    await expectWhole(b, [next])
    expect(readdirSync(b.disk)).to.eql([])
  })

  it('goes on without the only disk of a machine, and later takes a new one in the same bay', async () => {
    await followAdvice(a, await refusalOf(a, `disk remove c:${c.disk}`), { only: '--yes' })
    await untilDisks(c, [])
    await c.stop()
    swapDrive(c.disk, machine.path('c-removed'))
    await c.startAsUnit()
    keys.push(...(await s3Load(c, 'photos').stop()))
    expect(readdirSync(c.disk)).to.eql([])
    expect((await a.cli('status')).stdout).not.to.match(/DISK_FAILED|NODE_DOWN/)
    await a.ok(`disk add c:${c.disk}`)
    await expectWhole(c, [c.disk])
  })

  it('moves the members of stripes to the successor on the same machine', async () => {
    await machine('d').start(a.joinFlags())
    await a.untilHealthy(3, 4)
    await a.ok('mb coded')
    await a.ok('erasure set coded 2+2 --after 0s')
    await a.withStore(async (store) => {
      await store.put('coded', 'large', Buffer.alloc(16 * 2 ** 20, 'abc'))
      await until('it is coded', async () => (await store.erasure.status()).stripes === 2)
    })
    await a.ok(`disk replace c:${c.disk} --with ${machine.path('c-next')} --shared-filesystem`)
    await expectWhole(c, [machine.path('c-next')], 4)
  })
})
