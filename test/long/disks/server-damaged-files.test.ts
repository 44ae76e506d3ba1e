/** Each kind of damage to each kind of file on the only disk of `holdfast server --single`. */

import { readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { applyDamage, damagesOf, type FileDamage, filesOf, oneOfEachKind } from '../../support/disk/file-damage.ts'
import { extentOf } from '../../support/metadata/corruption.ts'
import { until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectOnlyLost, objects, saveDirectories, startFilled } from '../../support/server/damaged-disk.ts'
import { testMachines } from '../../support/server/machines.ts'

for (const end of ['kill', 'stop'] as const) {
  describe(`real processes: a damaged file on the only disk, after a ${end}`, () => {
    const machine = testMachines()
    let putBack: () => void
    let damages: FileDamage[]

    before(async () => {
      const one = machine('one')
      // Some kinds of file exist only after a restart.
      await one.start(['--init', '--single'])
      await one.stop()
      await startFilled(one)
      await one[end]()
      putBack = saveDirectories(one)
      damages = oneOfEachKind(damagesOf(one.disk, 1))
      for (const part of ['spare extent', '.ldb', '.hfb', 'journal', 'mark'])
        expect(damages.map(({ kind }) => kind).join()).to.include(part)
    })

    afterEach(() => machine('one').stop())

    for (const how of ['missing', 'emptied', 'flipped']) {
      it(`${how}: costs only the objects whose bytes were hit, and reports them`, async () => {
        const one = machine('one')
        const chosen = damages.filter(({ kind }) => kind.includes(`: ${how}`))
        expect(chosen.length).to.be.above(10)
        const failures: string[] = []
        for (const damage of chosen) {
          putBack()
          const hit = await applyDamage(one.disk, damage, objects)
          try {
            await one.start()
            await expectOnlyLost(one, hit)
          } catch (error) {
            failures.push(`${damage.title}: ${String(error)}`)
          }
          await one.stop()
        }
        expect(failures.length, failures.join('\n')).to.equal(0)
      })
    }

    it('reports the objects of a lost extent before anybody reads them', async () => {
      const one = machine('one')
      putBack()
      await damages.find(({ kind }) => kind === 'extent-N.dat: missing')!.apply(one.disk)
      await one.start()
      await until('the loss is reported', async () => (await one.cli('status')).stdout.includes('data-lost'), 20_000)
    })

    it('reports an object whose record is gone from both the log and the index', async () => {
      const one = machine('one')
      putBack()
      const { path, offset } = await extentOf(one.disk, objects.get('key-36')!)
      writeFileSync(path, readFileSync(path).fill(0, offset - 4096, offset))
      for (const file of filesOf(one.disk))
        if (file.endsWith('.log') || (end === 'stop' && file.startsWith('index/'))) rmSync(join(one.disk, file))
      await one.start()
      await until('the loss is reported', async () => (await one.cli('status')).stdout.includes('data-lost'), 20_000)
      expect((await one.cli('fsck')).stdout).to.include('key-36')
      await expectOnlyLost(one, ['key-36'])
    })

    it('names the command that rebuilds both identity files', async () => {
      const one = machine('one')
      putBack()
      for (const name of ['identity', 'identity.copy']) (end === 'kill' ? rmSync : truncateSync)(join(one.disk, name))
      await one.start()
      const { summary } = await one.withStore(({ admin }) =>
        until('the disk is reported', async () =>
          (await admin.status()).codes.find(({ code }) => code === 'DISK_FAILED'),
        ),
      )
      // The message also says what to do if the drive is dead.
      await followAdvice(one, summary, { only: 'rebuild-identity' })
      await one.untilHealthy(1)
      await expectOnlyLost(one, [])
    })

    it('loses nothing to a log cleaner that ran while the server did', async () => {
      const one = machine('one')
      for (const clean of [rmSync, truncateSync]) {
        putBack()
        await one.start()
        await one.ok('put - photos/before', 'before')
        const logs = filesOf(one.disk).filter((file) => file.endsWith('.log'))
        expect(logs).not.to.eql([])
        for (const file of logs) clean(join(one.disk, file))
        await one.ok('put - photos/after', 'after')
        await one[end]()
        await one.start()
        for (const key of ['before', 'after']) expect(await one.ok(`get photos/${key} -`)).to.equal(key)
        await expectOnlyLost(one, [])
        await one.stop()
      }
    })
  })
}
