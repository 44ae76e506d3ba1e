/** 4+2 on three machines of `holdfast server` with two disks each, which release 0.4.0 has created. The tests run in order. */

import { passDrill } from '../../support/server/drills.ts'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { raiseVersion, switchTo } from '../../compatibility/servers.ts'
import { withStore } from '../../compatibility/upgrade.ts'
import { content } from '../../support/content.ts'
import { cliPath, until } from '../../support/processes.ts'
import { type Release, release040 } from '../../support/released.ts'
import { refusalOf, swapDrive, untilFinding } from '../../support/server/disks.ts'
import { s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: erasure coding on three servers with two disks each', () => {
  const machine = testMachines()
  const bytes = Buffer.from(content(1, 32 * 2 ** 20))
  let [a, b, c] = [] as unknown as [TestMachine, TestMachine, TestMachine]
  let release: Release
  let swaps = 0
  const diskOf = ({ name }: TestMachine, number: number): string => machine.path(`${name}-disk-${number}`)

  async function expectServing(on: TestMachine): Promise<void> {
    await s3Load(on, 'plain').stop()
    expect(bytes.equals((await on.s3('GET', '/photos/large')).bytes), 'over S3').to.equal(true)
    for (const sdk of [connect, release.connect]) {
      await withStore(sdk({ dir: on.dir }), async (store) => {
        expect(bytes.equals(await (await store.get('photos', 'large')).bytes())).to.equal(true)
        await store.put('photos', 'small', bytes.subarray(0, 1000))
      })
    }
  }

  /** Each member has just one replica, so that no later read can succeed without decoding. */
  async function untilSettled(): Promise<void> {
    await a.withStore((store) =>
      until('each stripe is on six disks', async () => {
        for (const { id } of (await store.stat('photos', 'large')).chunks) {
          const stripe = (await store.chunks.stat(id)).stripeDetails
          const nodes = stripe?.members.flatMap(({ replicas }) => replicas.map(({ node }) => node))
          expect(nodes?.sort().join(''), JSON.stringify(stripe)).to.equal('aabbcc')
          expect(stripe).to.include({ canLose: 1, canLoseDisks: 2 })
        }
        expect((await store.admin.status()).tolerance?.data).to.include({ disks: 2, machines: 1 })
        return true
      }),
    )
    await a.untilHealthy(3)
  }

  async function loseAndReplace(...lost: (readonly [TestMachine, number])[]): Promise<void> {
    await a.withStore(({ admin }) => admin.repair.pause({ forMs: 600_000, all: true, force: true }))
    for (const one of new Set(lost.map(([owner]) => owner))) {
      await one.kill()
      for (const [owner, number] of lost)
        if (owner === one) swapDrive(diskOf(one, number), machine.path(`dead-${swaps++}`))
      await one.start()
    }
    await untilFinding(a, 'STRIPES_NEED_NODE')
    await expectServing(a)
    await a.ok('repair resume')
    for (const [one, number] of lost) await a.ok(`disk replace ${one.name}:${diskOf(one, number)} --shared-filesystem`)
    await untilSettled()
    await a.ok('fsck --deep')
  }

  before(async () => {
    release = await release040()
    ;[a, b, c] = [machine('a'), machine('b'), machine('c')]
    for (const one of [a, b, c]) {
      one.build = release.cli
      await one.start(['--disk', diskOf(one, 1), '--disk', diskOf(one, 2), ...(one === a ? ['--init'] : a.joinFlags())])
    }
    await a.untilHealthy(3)
    await withStore(release.connect({ dir: a.dir }), async (store) => {
      for (const bucket of ['photos', 'plain']) await store.buckets.create(bucket)
      await store.put('photos', 'large', bytes, { write: 'all' })
    })
    for (const one of [a, b, c]) await switchTo(one, cliPath)
  })

  it('asks for the upgrade, and then converts the data of the release', async () => {
    expect(await refusalOf(a, 'erasure set photos 4+2')).to.include('run "holdfast upgrade"')
    await raiseVersion(a)
    const { stdout, stderr } = await a.cli('erasure set photos 4+2 --after 0s')
    expect(stdout, stderr).to.include('any 2 disks, or of 1 machine').and.include('the loss of 2 machines')
    expect(stderr).to.include('shares its filesystem')
    await untilSettled()
  })

  it('allows the maintenance of a machine, and keeps a disk that has no successor', async () => {
    await a.ok('machine maintain b')
    await refusalOf(a, 'machine maintain c')
    await a.ok('machine activate b')
    expect(await refusalOf(a, `disk remove b:${diskOf(b, 1)}`)).to.include('no other disk can take')
  })

  it('serves without a machine, and rebuilds no member for a reboot', async () => {
    await a.kill()
    await untilFinding(b, 'MACHINE_DOWN')
    await expectServing(b)
    await b.withStore(async (store) => {
      for (const { replicas } of (await store.stat('photos', 'large')).chunks) expect(replicas).to.have.length(1)
    })
    await a.start()
    await untilSettled()
  })

  it('passes the live drill that takes a machine down', async () => {
    await passDrill(a, 'lose-machine')
  })

  it('serves without a disk in each of two machines', () => loseAndReplace([b, 1], [c, 2]))

  it('serves without both disks of a machine', () => loseAndReplace([b, 1], [b, 2]))

  it('moves the members of a working disk to its successor', async () => {
    await a.ok(`disk replace c:${diskOf(c, 1)} --with ${diskOf(c, 3)} --shared-filesystem`)
    await until('the old disk is gone', async () => !(await a.ok('disk ls')).includes(diskOf(c, 1)))
    await untilSettled()
    await expectServing(c)
  })
})

describe('long: erasure coding on new servers with two storage processes each', () => {
  const machine = testMachines()

  it('moves the stripes to a successor with one process', async () => {
    const a = machine('a')
    const start = (name: string, processes: number): Promise<void> =>
      machine(name).start([
        ...[1, 2].flatMap((number) => ['--disk', machine.path(`${name}-disk-${number}`)]),
        '--storage-processes',
        String(processes),
        ...(name === 'a' ? ['--init'] : a.joinFlags()),
      ])
    for (const name of 'abc') await start(name, 2)
    await a.untilHealthy(3, 6)
    await a.withStore(async (store) => {
      await store.buckets.create('photos')
      await store.put('photos', 'large', content(2, 16 * 2 ** 20))
      expect((await store.erasure.set('photos', '4+2', { afterMs: 0 })).acrossDisks).to.include({ disks: 6 })
      await until('it is coded', async () => (await store.erasure.status()).stripes === 1)
      await start('d', 1)
      await a.untilHealthy(3, 7)
      await a.ok('machine remove c')
      await until('the stripe is whole', async () => (await store.admin.fsck({ deep: true })).verdict === 'whole')
    })
  })
})
