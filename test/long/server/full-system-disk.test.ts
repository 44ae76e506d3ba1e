/** A real server whose data directory is on a filesystem that another program fills. */

import { rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { TestMachine, testMachines } from '../../support/server/machines.ts'

const MiB = 1024 * 1024
const tried = await smallFilesystem(1)
await tried?.remove()

requires({ 'permission to mount': tried !== undefined }).describe('a server with a full system disk', () => {
  let system: SmallFilesystem
  let one: TestMachine

  // This comes first, because the hook of `testMachines` removes the disk.
  after(async () => {
    await one.stop()
    await system.remove()
  })
  const machine = testMachines()

  before(async () => {
    system = (await smallFilesystem(384))!
    one = new TestMachine(system.directory, 'one', machine('one').host, machine('one').port)
  })

  it('serves reads and deletes, also after a restart, and takes puts when there is space again', async () => {
    const filler = join(system.directory, 'filler')
    const fill = (): void => {
      expect(() => writeFileSync(filler, Buffer.alloc(384 * MiB), { flag: 'a' })).to.throw('ENOSPC')
    }
    const untilStatus = (method: string, key: string, status: number, body?: string): Promise<boolean> =>
      until(
        `${method} ${key} gives ${status}`,
        async () => (await one.s3(method, `/photos/${key}`, body)).status === status,
        90_000,
      )
    const ballastBytes = (): number | undefined => statSync(join(one.dir, 'ballast'), { throwIfNoEntry: false })?.size
    await one.start(['--init', '--disk', machine.path('disk')], { HOLDFAST_BUCKETS: 'photos' })
    for (const key of ['a', 'b', 'c']) await untilStatus('PUT', key, 200, key)
    await until('the ballast is complete', () => ballastBytes() === 32 * MiB)
    fill()
    await untilStatus('DELETE', 'a', 204)
    await untilStatus('GET', 'c', 200)
    await one.kill()
    fill()
    await one.start()
    await untilStatus('DELETE', 'b', 204)
    await untilStatus('GET', 'c', 200)
    rmSync(filler)
    await untilStatus('PUT', 'd', 200, 'd')
    await until('the ballast has grown back', () => ballastBytes() === 32 * MiB)
  })
})
