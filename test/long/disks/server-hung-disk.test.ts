/** One of four disks hangs under `holdfast server`, and costs only that disk (docs/design/disk.md, "Hung disks"). */

import { expect } from 'chai'
import { fuseFilesystems, type HangingFilesystem, mountFuseFilesystem } from '../../support/disk/fuse-filesystem.ts'
import { loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { detectionTimesMs, untilNamed } from '../../support/server/failing-disks.ts'
import { childrenOf, contentOf, expectStored, isAlive, testMachines } from '../../support/server/machines.ts'

const hangs = [
  { what: 'writes', needs: loopFilesystems, mount: async (path: string) => mountLoopFilesystem(path) },
  { what: 'all calls', needs: fuseFilesystems, mount: mountFuseFilesystem },
]

function defineTests(mount: (path: string) => Promise<HangingFilesystem>, flags: readonly string[]): void {
  let filesystem: HangingFilesystem
  const keys: string[] = []
  after(() => filesystem.remove())
  const machineOf = testMachines()
  let lastKey = 0

  /** Resolves to the time that it took. */
  async function putAndGet(): Promise<number> {
    const [key, startMs] = [`key-${lastKey++}`, performance.now()]
    const { status, text } = await machineOf('a').s3('PUT', `/photos/${key}`, contentOf(key))
    expect(status, text).to.equal(200)
    keys.push(key)
    await expectStored(machineOf('a'), 'photos', [keys[lastKey % Math.min(keys.length, 41)]!])
    return performance.now() - startMs
  }

  it('serves all requests meanwhile, and names only that disk within 30 s', async () => {
    const machine = machineOf('a')
    filesystem = await mount(machineOf.path('hanging'))
    // The first disk has a journal too.
    const disks = [filesystem.path, ...['b', 'c', 'd'].map((name) => machineOf.path(name))]
    await machine.start(['--init', ...flags, '--disk', ...disks], { HOLDFAST_BUCKETS: 'photos' })
    await machine.untilHealthy(1)
    let [isOver, longestMs] = [false, 0]
    const load = async (): Promise<void> => {
      while (!isOver) {
        const tookMs = await putAndGet()
        longestMs = Math.max(longestMs, tookMs)
      }
    }
    const hang = async (): Promise<void> => {
      await until('objects are stored', () => keys.length > 100)
      filesystem.freeze()
      await untilNamed(machine, 'DISK_FAILED', filesystem.path)
    }
    await Promise.all([hang().finally(() => (isOver = true)), load(), load(), load()])
    expect(longestMs).to.be.below(10_000)
    expect((await detectionTimesMs(machine, 1))[0]).to.be.within(20_000, 30_000)
  })

  it('uses the disk again after it has answered and the advice was followed', async () => {
    const machine = machineOf('a')
    filesystem.thaw()
    const { codes } = await machine.withStore((store) => store.admin.status())
    await followAdvice(machine, codes.find(({ code }) => code === 'DISK_FAILED')!.summary, { only: 'activate' })
    await machine.untilHealthy(1)
    await expectStored(machine, 'photos', keys.slice(0, 100))
  })

  it('stops, and starts again without that disk', async () => {
    const machine = machineOf('a')
    filesystem.freeze()
    await putAndGet()
    const { pid, child } = machine.running
    const all = [pid, ...childrenOf(pid)]
    child.kill('SIGTERM')
    await until('the server has ended', () => !all.some(isAlive), 45_000)
    await machine.start()
    expect(await putAndGet()).to.be.below(10_000)
    await expectStored(machine, 'photos', keys.slice(-100))
    await untilNamed(machine, 'DISK_FAILED', filesystem.path, 40_000)
  })

  it('uses the disk again after it has answered and the server was restarted', async () => {
    const machine = machineOf('a')
    filesystem.thaw()
    await machine.stop()
    await machine.start()
    await machine.untilHealthy(1)
    await expectStored(machine, 'photos', keys.slice(0, 300))
    expect(await machine.stop()).to.include({ code: 0 })
  })
}

for (const { what, needs, mount } of hangs) {
  for (const [mode, flags] of Object.entries({ 'several processes': [], 'one process': ['--single'] }))
    requires(...needs).describe(`a server of ${mode} with a disk that hangs ${what}`, () => defineTests(mount, flags))
}
