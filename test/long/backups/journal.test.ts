/** The journal of real `holdfast server` machines (docs/RULES.md, history rules 4, 7, 11 and 12). */

import { mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { loadClientSecurity } from '../../../src/main/open-store.ts'
import { JournalFeed } from '../../../src/server/journal/feed.ts'
import { raiseVersion, switchTo } from '../../compatibility/servers.ts'
import { until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { expectStored, testMachines } from '../../support/server/machines.ts'
import { untilStored } from '../../support/server/restore.ts'
import { copyAside, putPhotos, untilHeld } from '../../support/server/stale-copies.ts'

describe('long: three servers whose data directories are put back', () => {
  const machine = testMachines()

  it('catch up from their journals, whether one or all were reverted', async () => {
    const [a, all] = [machine('a'), ['a', 'b', 'c'].map(machine)]
    const startAll = () => Promise.all(all.map((one) => one.start())).then(() => a.untilHealthy(3))
    await a.start(['--init'])
    await a.stop()
    const toOnlyMember = copyAside(a.dir)
    await a.start()
    await Promise.all(all.slice(1).map((one) => one.start(a.joinFlags())))
    await a.untilHealthy(3)
    await Promise.all(all.map((one) => one.stop()))
    const toThree = copyAside(...all.map(({ dir }) => dir))
    await startAll()
    const keys: string[] = []
    for (const putBack of [toThree, toOnlyMember]) {
      keys.push(...(await putPhotos(a, `from-${keys.length}`, 20)))
      await Promise.all(all.map((one) => one.stop()))
      putBack()
      await startAll()
      expect(a.running.output()).to.include('has caught up')
      await expectStored(a, 'photos', keys)
    }
  })

  it('hold deletes if all were killed, because every journal may lack its end', async () => {
    const [a, all] = [machine('a'), ['a', 'b', 'c'].map(machine)]
    await Promise.all(all.map((one) => one.stop()))
    const putBack = copyAside(...all.map(({ dir }) => dir))
    await Promise.all(all.map((one) => one.start()))
    const keys = await putPhotos(a, 'killed', 5)
    await Promise.all(all.map(untilJournaled))
    await Promise.all(all.map((one) => one.kill()))
    putBack()
    await Promise.all(all.map((one) => one.start()))
    await untilHeld(a, { kind: 'rollback' })
    await untilStored(a, keys)
  })
})

describe('long: the journal of one server', () => {
  const machine = testMachines()
  const folder = (): string => join(machine('one').disk, 'meta-backups')
  const files = (suffix: string): string[] => readdirSync(folder()).filter((name) => name.endsWith(suffix))
  const untilNewBackup = (before: string[]) =>
    until('a new backup is stored', () => files('.hfb').some((name) => !before.includes(name)))

  it('begins with a new backup when the cluster version rises (history rule 11)', async () => {
    const one = machine('one')
    const { build } = one
    one.build = (await release040()).cli
    await one.start(['--init', '--single'])
    await untilNewBackup([])
    await switchTo(one, build)
    await putPhotos(one, 'old', 2)
    const before = files('.hfb')
    expect(files('.hfj')).to.eql([])
    await raiseVersion(one)
    await untilJournaled(one)
    await untilNewBackup(before)
  })

  it('gets a new backup when it has outgrown the last one (history rule 12)', async () => {
    const before = files('.hfb')
    await machine('one').withStore(async (store) => {
      const metadata = { note: 'x'.repeat(1800) }
      const write = async (key: string): Promise<void> => {
        for (let i = 0; i < 100; i++) await store.put('photos', key, '', { metadata })
      }
      await Promise.all(Array.from({ length: 100 }, (_, i) => write(`key-${i}`)))
    })
    await untilNewBackup(before)
  })

  it('gives a reader no entry from after its key was revoked', async () => {
    const one = machine('one')
    const credentials = JSON.parse(await one.ok('user add reader --policy admin --json'))
    const clientSecurity = (await loadClientSecurity({ ca: one.file.security!.ca, credentials }))!
    const { net } = await createNodeEnv({ level: 'error', clientSecurity })
    try {
      const feed = new JournalFeed({ net, address: one.file.meta[0]!.address }, undefined, new AbortController().signal)
      expect(await feed.next()).to.include({ isNew: true })
      await one.ok(`key revoke ${credentials.accessKeyId}`)
      expect(await feed.next().catch((error: unknown) => error)).to.include({ code: 'UNAUTHENTICATED' })
    } finally {
      await net.close()
    }
  })

  it('lets a reverted server catch up from a disk that is mounted late', async () => {
    const one = machine('one')
    await one.stop()
    const putBack = copyAside(one.dir)
    await one.start()
    const keys = await putPhotos(one, 'late', 5)
    await one.stop()
    putBack()
    renameSync(one.disk, `${one.disk}.away`)
    const starting = one.start()
    await until('the start waits', () => one.running.output().includes('no disk is mounted'))
    renameSync(`${one.disk}.away`, one.disk)
    await starting
    await expectStored(one, 'photos', keys)
  })

  it('is restored in place of a link to a filesystem that was lost', async () => {
    const one = machine('one')
    const keys = await putPhotos(one, 'linked', 2)
    await one.stop()
    rmSync(join(one.dir, 'meta'), { recursive: true })
    mkdirSync(machine.path('empty'))
    symlinkSync(machine.path('empty'), join(one.dir, 'meta'))
    await followAdvice(one, (await one.launch().ended).stderr)
    await one.start()
    await expectStored(one, 'photos', keys)
  })

  it('is reported while it cannot be written, and puts go on (history rule 7)', async () => {
    const one = machine('one')
    await one.stop()
    renameSync(folder(), `${one.dir}.backups`)
    writeFileSync(folder(), 'not a folder')
    await one.start()
    const keys = await putPhotos(one, 'lagging', 3)
    await one.withStore(async ({ admin }) => {
      const lags = async () => (await admin.status()).notices.some(({ code }) => code === 'JOURNAL_LAGGING')
      await until('the lag is reported', lags)
      rmSync(folder())
      await until('the notice has cleared', async () => !(await lags()))
    })
    await expectStored(one, 'photos', keys)
  })
})
