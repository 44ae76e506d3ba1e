/** Undo on a default server whose data directory and disk share one small filesystem, as in a container. */

import { execFileSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { TestMachine, testMachines } from '../../support/server/machines.ts'
import { keptObjects, markTime } from './queries.ts'

/** The reserves take a third of the first size. Only the second can pass the 70 % at which older undo yields. */
const [smallMiB, largeMiB] = [1024, 2048]
const objectMiB = 4
const objectBytes = objectMiB * 2 ** 20
const writers = 2
const keys = 16
/** Many heartbeats and passes of the garbage collector. */
const watchMs = 20_000
const tried = await smallFilesystem(1)
await tried?.remove()

const canMount = { 'permission to mount': tried !== undefined }

requires(canMount).describe('long: undo on a small filesystem', function (this: Mocha.Suite) {
  this.timeout(900_000)
  const machine = testMachines()
  const pattern = content(1, 2 * objectBytes)
  const bodyOf = (number: number): Uint8Array => pattern.subarray(number, number + objectBytes)
  let filesystem: Omit<SmallFilesystem, 'clear'>
  let one: TestMachine

  async function start(variables: Record<string, string> = {}): Promise<void> {
    one = new TestMachine(filesystem.directory, 'one', machine('one').host, machine('one').port)
    // Other tests turn the warning off.
    await one.start(['--init'], { HOLDFAST_BUCKETS: 'photos', HOLDFAST_SPACE_WARNING: '5GiB', ...variables })
    await one.untilHealthy(1)
  }

  afterEach(async () => {
    await one.stop()
    await filesystem.remove()
  })

  function usedShare(): number {
    const { bavail, blocks } = statfsSync(filesystem.directory)
    return 1 - bavail / blocks
  }

  async function put(key: number, number: number): Promise<void> {
    const { status, text } = await one.s3('PUT', `/photos/k${key}`, bodyOf(number))
    expect(status, `put ${number}, with ${usedShare()} in use: ${text}`).to.equal(200)
  }

  async function expectBody(key: number, number: number): Promise<void> {
    const { status, bytes } = await one.s3('GET', `/photos/k${key}`)
    expect([status, bytes.equals(bodyOf(number))], `k${key}`).to.eql([200, true])
  }

  /** Fails at a refused put or a space alert. Resolves to the largest share of the filesystem that was in use. */
  async function overwrite(puts: number, limitedBy = 'space'): Promise<number> {
    let peak = 0
    await one.withStore(async ({ admin }) => {
      const write = async (first: number): Promise<void> => {
        for (let number = first; number < puts; number += writers) {
          await put(number % keys, number)
          peak = Math.max(peak, usedShare())
          if (number % keys !== 0) continue
          const alerts = (await admin.status()).codes.filter(({ code }) => /SPACE|FULL|FILLING/.test(code))
          expect(alerts, `after put ${number}: ${JSON.stringify(alerts)}`).to.eql([])
        }
      }
      await Promise.all(Array.from({ length: writers }, (_, first) => write(first)))
      expect((await admin.status()).undo).to.include({ limitedBy })
    })
    return peak
  }

  it('takes overwrites of ten times its size without a refusal or a space alert', async () => {
    filesystem = (await smallFilesystem(smallMiB))!
    await start()
    const puts = (10 * smallMiB) / objectMiB
    await overwrite(puts)
    for (let key = 0; key < keys; key++) await expectBody(key, puts - keys + key)
  })

  requires(...loopFilesystems).it(
    "passes 70 % of a host's filesystem for recent versions, and reverts them",
    async () => {
      const { path, remove } = mountLoopFilesystem(machine.path('host'), 'xfs', '10G')
      filesystem = { directory: path, remove }
      execFileSync('fallocate', ['-l', '6G', join(path, 'other')])
      await start()
      for (let key = 0; key < keys; key++) await put(key, 1000 + key)
      const at = await markTime(one)
      expect(await overwrite(2560 / objectMiB, 'start'), 'the largest share in use').to.be.above(0.8)
      await one.ok(`revert photos --at ${at} --yes`)
      for (let key = 0; key < keys; key++) await expectBody(key, 1000 + key)
    },
  )

  it('returns everything after rm -r when it is nearly full', async () => {
    filesystem = (await smallFilesystem(largeMiB))!
    await start()
    const offeredBytes = await one.withStore(({ admin }) =>
      until('status offers space', async () => (await admin.status()).space?.usable?.bytes),
    )
    const objects = Math.floor((0.95 * offeredBytes) / objectBytes)
    for (let key = 0; key < objects; key++) await put(key, key)
    expect(usedShare(), 'above the share at which older undo yields').to.be.above(0.7)
    const at = await markTime(one)
    await one.ok('rm -r photos --yes')
    const endMs = performance.now() + watchMs
    await until('the watch ends', async () => (await keptObjects(one)) !== objects || performance.now() > endMs)
    expect(await keptObjects(one)).to.equal(objects)
    await one.ok(`revert photos --at ${at} --yes`)
    for (let key = 0; key < objects; key++) await expectBody(key, key)
  })
})
