/** An archive on ext4, exFAT and sshfs. Each is pulled during a point and during pruning, and every listed point must restore. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { markerName } from '../../../src/core/archive/names.ts'
import { openFiles } from '../../../src/main/archiver/files.ts'
import { markerOf } from '../../../src/replication/archive/directory/marker.ts'
import { defineContract } from '../../support/archive/contract.ts'
import { pointsIn, restoreOn, untilDirectory } from '../../support/archive/directory.ts'
import { media, type Medium } from '../../support/archive/media.ts'
import { content } from '../../support/content.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const objectBytes = 6_000_000
const unusedFiles = 600

function defineTests(create: (path: string) => Promise<Medium>): void {
  let medium: Medium
  let [mountPoint, path, keyFile, objects] = ['', '', '', 0]
  // Before the machines' folder is deleted.
  after(async () => {
    await machine('a').stop()
    await medium.remove()
  })
  const machine = testMachines()
  const archive = (line: string): Promise<string> => machine('a').ok(`archive ${line}`)
  const packs = async (): Promise<number> => (await readdir(join(path, 'packs'), { recursive: true })).length

  async function putObjects(count: number): Promise<void> {
    await machine('a').withStore(async (store) => {
      for (const end = objects + count; objects < end; objects++)
        await store.put('photos', String(objects), content(objects, objectBytes))
    })
  }

  async function pullAndReturn(): Promise<void> {
    await medium.pull()
    const status = await untilDirectory(machine('a'), 'main', 'absent')
    expect(status).to.include({ lost: null, damagedFiles: 0, damagedPoints: 0 })
    expect((await machine('a').cli('status')).stdout).to.match(/ARCHIVE_FAILING.*no archiver sees/)
    expect(readdirSync(mountPoint)).to.eql([])
    await medium.mount()
    await untilDirectory(machine('a'), 'main', 'idle')
  }

  before(async () => {
    mountPoint = machine.path('mount')
    path = join(mountPoint, 'holdfast')
    keyFile = machine.path('master.key')
    medium = await create(mountPoint)
    for (const name of ['holdfast', 'contract']) await mkdir(join(mountPoint, name))
    await writeFile(join(mountPoint, 'contract', markerName), markerOf('c'.repeat(32)))
  })

  describe('the contract of the driver', () =>
    defineContract((signal) => openFiles({ place: { path: join(mountPoint, 'contract') } }, signal, true)))

  describe('a server', () => {
    it('makes a point and passes a rehearsal', async () => {
      // Pruning then deletes an unused file after 5 s.
      await machine('a').start(['--init'], { HOLDFAST_BUCKETS: 'photos', HOLDFAST_SMALL_LIMITS: 'on' })
      await machine('a').ok(`master-key export ${keyFile}`)
      await putObjects(1)
      await archive(`add --to ${path}`)
      await archive('run --wait')
      await archive('rehearse --wait')
    })

    it('archive rules 14 to 17: is pulled during a point', async () => {
      const before = await packs()
      await putObjects(8)
      await archive('set --rate 8MiB')
      await archive('run')
      await until('a pack has arrived', async () => (await packs()) > before)
      await pullAndReturn()
      await archive('set --rate none')
    })

    it('archive rules 14 to 17: is pulled during pruning', async () => {
      const folder = join(path, 'packs/00')
      const names = Array.from({ length: unusedFiles }, (_, at) => String(at).padStart(30, '0'))
      const left = async (): Promise<number> => (await readdir(folder)).filter((name) => names.includes(name)).length
      mkdirSync(folder, { recursive: true })
      for (const name of names) writeFileSync(join(folder, name), 'unused')
      await archive('prune --wait')
      let isPulled = false
      const pruning = until('pruning has begun to delete', async () => isPulled || !(await archive('prune')))
      await until('a file is deleted', async () => (await left()) < unusedFiles).finally(() => (isPulled = true))
      await Promise.all([pullAndReturn(), pruning])
      await archive('prune --wait')
      expect(await left()).to.equal(0)
      await archive('rehearse --wait')
    })

    it('restores every listed point', async () => {
      await machine('a').stop()
      const { points, unreadable } = await pointsIn(path, keyFile)
      expect([unreadable, points[0]?.objects, points.at(-1)?.objects]).to.eql([0, 1, objects])
      for (const point of points) {
        const spare = machine('spare')
        await restoreOn(spare, ['--from', path, '--master-key-file', keyFile, '--point', point.id])
        await spare.withStore(async (store) => {
          for (let at = 0; at < point.objects; at++) {
            const bytes = await (await store.get('photos', String(at))).bytes()
            expect(Buffer.compare(bytes, content(at, objectBytes)), `object ${at} of ${point.id}`).to.equal(0)
          }
        })
        await spare.stop()
        spare.erase()
      }
    })
  })
}

for (const { name, needs, create } of media)
  requires(...needs).describe(`long: an archive on ${name}`, () => defineTests(create))
