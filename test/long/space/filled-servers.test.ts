/** Three default servers with two small disks each, filled to what `status` offers. The tests run in order. */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import type { ClusterStatus } from '../../../src/main/index.ts'
import { ArchiveSite } from '../../support/archive/site.ts'
import { content } from '../../support/content.ts'
import { type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { refusalOf, untilDisks } from '../../support/server/disks.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { installRelease, LaunchedServer } from '../../support/server/releases.ts'
import { succeeds } from '../../support/server/restore.ts'

const diskMiB = 400
const objectBytes = 8 * 2 ** 20
const waitMs = 600_000
const tried = await smallFilesystem(1)
await tried?.remove()

function says(text: string): (status: ClusterStatus) => boolean {
  return ({ codes }) => codes.some(({ summary }) => summary.includes(text))
}

for (const scheme of ['4+2', undefined]) {
  const title = `long: servers that are filled with ${scheme === undefined ? 'replicas' : 'stripes'}`
  requires('minio', { 'permission to mount': tried !== undefined }).describe(title, function (this: Mocha.Suite) {
    this.timeout(2 * waitMs)
    const units: LaunchedServer[] = []
    const mounted: SmallFilesystem[] = []
    const disks = new Map<TestMachine, SmallFilesystem[]>()
    let site: ArchiveSite
    after(() => Promise.all([...units, site?.peer].map((unit) => unit?.stop())))
    const machine = testMachines()
    after(async () => {
      for (const filesystem of mounted) await filesystem.remove()
    })
    let [a, b, c] = [] as unknown as [TestMachine, TestMachine, TestMachine]
    let offeredBytes = 0
    let objects = 0

    async function newDisk(): Promise<SmallFilesystem> {
      mounted.push((await smallFilesystem(diskMiB))!)
      return mounted.at(-1)!
    }

    async function withDisks(one: TestMachine): Promise<string[]> {
      disks.set(one, [await newDisk(), await newDisk()])
      return ['--disk', ...disks.get(one)!.map(({ directory }) => directory)]
    }

    function untilStatus(one: TestMachine, what: string, holds: (status: ClusterStatus) => boolean) {
      return one.withStore((store) =>
        until(
          what,
          async () => {
            const status = await store.admin.status()
            expect(holds(status), JSON.stringify(status.codes)).to.equal(true)
            return status
          },
          waitMs,
        ),
      )
    }

    /** A tenth of a disk may be all that is left, and that is a warning. */
    function untilProtected(one: TestMachine, allowed: readonly string[] = []): Promise<ClusterStatus> {
      return untilStatus(one, 'the data has its full protection', ({ codes, chunks, tolerance }) => {
        const isQuiet = codes.every(({ code }) => code === 'SPACE_LOW' || allowed.includes(code))
        return isQuiet && chunks.full === chunks.total && tolerance?.data.disks === 2
      })
    }

    async function expectIntact(one: TestMachine): Promise<void> {
      await one.withStore(async (store) => {
        for (let at = 0; at < objects; at++) {
          const bytes = await (await store.get('photos', `k${at}`)).bytes()
          expect(Buffer.compare(bytes, content(at, objectBytes)), `k${at}`).to.equal(0)
        }
      })
    }

    before(async () => {
      ;[a, b, c] = [machine('a'), machine('b'), machine('c')]
      site = new ArchiveSite(await startMinio(machine.path('minio')), machine.path('master.key'))
      for (const one of [a, b, c])
        await one.start([...(await withDisks(one)), ...(one === a ? ['--init'] : a.joinFlags())])
      await a.untilHealthy(3)
      await a.ok('mb photos')
      if (scheme !== undefined) await a.ok(`erasure set photos ${scheme}`)
    })

    it('take 90 % of the offer over S3, without a pause or a retry', async () => {
      const { usable } = (await untilStatus(a, 'an offer', ({ space }) => space?.usable !== undefined)).space!
      offeredBytes = scheme === undefined ? usable!.bytes : usable!.erasure!.bytes
      const s3 = a.s3Client()
      const write = async (): Promise<void> => {
        while (objects * objectBytes < 0.9 * offeredBytes) {
          const at = objects++
          const { status, text } = await s3({ method: 'PUT', path: `/photos/k${at}`, body: content(at, objectBytes) })
          expect(status, `k${at}, of an offer of ${offeredBytes} bytes: ${text}`).to.equal(200)
        }
      }
      await Promise.all(Array.from({ length: 4 }, write))
      while ((objects - 1) * objectBytes > 0.85 * offeredBytes) await a.s3('DELETE', `/photos/k${--objects}`)
      await untilProtected(a)
    })

    it('say beforehand that repair cannot replace a disk, and refuse its drain', async () => {
      expect((await a.cli('doctor')).stdout).to.match(/repair (lacks about \d+ MiB|has no spare disk) for the loss of/)
      const refusal = await refusalOf(a, `disk remove b:${disks.get(b)![0]!.directory}`)
      expect(refusal).to.match(scheme === undefined ? /\d+ MiB/ : /no other disk can take/)
    })

    it('heal with the equal replacement of a dead disk', async () => {
      const [dead] = disks.get(b)!
      await b.kill()
      await dead!.clear()
      await b.start()
      await untilStatus(a, 'repair has used the other disks', ({ repair }) => (repair.parked['no-space'] ?? 0) > 0)
      await a.ok(`disk replace b:${dead!.directory}`)
      await untilProtected(a)
    })

    it('drain a disk to an equal successor', async () => {
      const [[old, kept], next] = [disks.get(c)!, await newDisk()]
      await a.ok(`disk replace c:${old!.directory} --with ${next.directory}`)
      await untilStatus(a, 'the drain has ended', ({ nodes }) => nodes.flatMap((node) => node.disks).length === 6)
      await untilDisks(c, [kept!.directory, next.directory])
      await untilProtected(a)
    })

    it('heal with the equal replacement of a dead machine', async () => {
      await c.kill()
      await untilStatus(a, 'it is down', ({ codes }) => codes.some(({ code }) => code === 'MACHINE_DOWN'))
      await a.ok('machine remove c --yes')
      c = machine('d')
      await c.start([...(await withDisks(c)), ...a.joinFlags()])
      await untilProtected(a)
      await expectIntact(c)
    })

    it('rewind a bucket', async () => {
      await a.withStore(async (store) => {
        await store.buckets.create('notes', { config: { versioning: 'Enabled' } })
        const { modifiedMs } = await store.put('notes', 'first', content(1, objectBytes))
        await until('the second has ended', () => Date.now() > modifiedMs + 2000)
        await store.delete('notes', 'first')
        await a.ok(`revert notes --at ${new Date(modifiedMs + 1000).toISOString()} --yes`)
        expect(await store.stat('notes', 'first')).to.include({ size: objectBytes })
      })
    })

    it('archive a point, and rehearse it or say what that needs', async () => {
      await site.add(a)
      await succeeds(site.cli(a, 'run --wait'))
      const { code, stdout, stderr } = await site.cli(a, 'rehearse --wait')
      if (code !== 0) expect(stdout + stderr).to.match(/needs .*\d+ [KMG]iB/)
      await untilProtected(a, ['REHEARSAL_SKIPPED'])
    })

    it('roll', async () => {
      installRelease(machine.path('release'), '1.0.0')
      await Promise.all([a, b, c].map((one) => one.stop()))
      units.push(...[a, b, c].map((one) => new LaunchedServer(one, () => machine.path('release'))))
      await until('all are ready', () => [a, b, c].every((one) => one.running.output().includes('holdfast is ready')))
      await untilProtected(a, ['REHEARSAL_SKIPPED'])
      await a.ok('upgrade --roll --restart')
      await untilProtected(a, ['REHEARSAL_SKIPPED'])
    })

    it('take a new disk', async () => {
      await a.ok(`disk add a:${(await newDisk()).directory}`)
      // The removed machine stays listed if deleted objects had no room for repair, and cannot be read without it.
      const inService = ({ nodes }: ClusterStatus) => nodes.filter(({ mode }) => mode !== 'decommissioned')
      await untilStatus(a, 'it is in service', (status) => inService(status).flatMap((node) => node.disks).length === 7)
      await untilProtected(a, ['REHEARSAL_SKIPPED'])
    })

    it('come back from the archive on the same hardware', async () => {
      await Promise.all(units.splice(0).map((unit) => unit.stop()))
      for (const filesystem of mounted.splice(0)) await filesystem.remove()
      const [x, ...others] = ['x', 'y', 'z'].map((name) => machine(name)) as [TestMachine, ...TestMachine[]]
      const own = await withDisks(x)
      const refused = await site.restore(x, ...own).ended
      expect(refused.stderr).to.match(/the point needs .* but the disks can take .*--refill later/)
      await succeeds(site.restore(x, ...own, '--refill', 'later').ended)
      await x.start(own)
      await untilStatus(x, 'one machine is too small', says('cannot finish'))
      for (const one of others) {
        writeFileSync(machine.path('token'), await x.ok('token create'))
        await one.start([...(await withDisks(one)), ...x.joinFlags(machine.path('token'))])
      }
      // The refill writes stripes itself, so it needs no deletes.
      await untilStatus(
        x,
        'it can finish',
        (status) => says('deletes are held')(status) && !says('cannot finish')(status),
      )
      await succeeds(site.cli(x, 'resume --name source'))
      await untilStatus(x, 'the refill has ended', ({ chunks }) => !chunks.restoring && chunks.full === chunks.total)
      await expectIntact(x)
    })
  })
}
