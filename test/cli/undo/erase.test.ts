/** What `holdfast erase` removes and what it leaves, on a simulated cluster. */

import { expect } from 'chai'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { EraseOptions } from '../../../src/sdk/undo/types.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { onCluster, overwrite, stored, userWith } from './kit.ts'

describe('erase', () => {
  it(
    'removes only the named keys and their uploads, and only with --yes',
    onCluster(async (t) => {
      const { uploads } = t.near.admin
      const keys = ['d', 'd/a', 'd2']
      const state = async (): Promise<object> => ({
        ...(await stored(t)),
        open: (await uploads.list('photos')).entries.map(({ key }) => key),
      })
      await overwrite(t, ...keys)
      for (const key of keys) await uploads.create('photos', key)
      const plan = /^would erase 1 live version and 1 deleted version \(8 B\) of photos\/d\nwould abort 1 open/
      await t.show('erase photos/d', { code: 4, says: plan })
      await t.show('erase photos/d --dry-run --yes', { says: plan })
      for (const target of ['photos', 'photos/', 'photos/ -r']) await t.show(`erase ${target} --yes`, { code: 2 })
      expect(await state()).to.deep.equal({ live: keys, kept: 3, open: keys })
      await t.show('erase photos/d --yes')
      expect(await state()).to.deep.equal({ live: ['d/a', 'd2'], kept: 2, open: ['d/a', 'd2'] })
      await t.show('erase photos/d --yes', { code: 3, says: /metadata backups[^]*give -r/ })
      await t.show('erase photos/d -r --yes')
      expect(await state()).to.deep.equal({ live: ['d2'], kept: 1, open: ['d2'] })
      await t.show('erase photos -r --deleted-only --yes')
      expect(await state()).to.deep.equal({ live: ['d2'], kept: 0, open: ['d2'] })
    }),
  )

  it(
    'adds up the pages of a removed bucket and its successor',
    onCluster(async (t) => {
      await overwrite(t, 'a')
      for (const line of ['rm photos/a', 'rb photos', 'mb photos']) await t.show(line)
      await Promise.all(Array.from({ length: 1100 }, (_, at) => t.near.admin.put('photos', `k${at}`, '')))
      for (const flag of ['--dry-run', '--yes'])
        expect(JSON.parse(await t.show(`erase photos -r --json ${flag}`))).to.include({ live: 1100, kept: 2, bytes: 8 })
      await t.show('rb photos')
      await t.show('erase photos -r --yes', { code: 3, says: /metadata backups/ })
    }),
  )

  it(
    'fails if a lock, a copy or held deletes keep data',
    onCluster(async (t) => {
      await overwrite(t, 'a', 'b')
      await t.show('mv photos/a photos/moved')
      await t.show('erase photos/moved --yes', { code: 4, says: /another name.*\n +moved\n/ })
      await t.show('erase photos/a --yes')
      await t.show('bucket lock photos --yes')
      await t.near.admin.put('photos', 'held\x1b', 'x', { legalHold: true })
      const connect = async (): Promise<Store> => {
        const store = t.connect(t.near, {})
        const status = await store.admin.deletes.status()
        store.admin.deletes.status = async () => ({ ...status, held: true })
        return store
      }
      const { code, out } = await runHoldfast(['erase', 'photos/b', '--yes'], { connect })
      expect([code, out.includes('deletes are held, so')]).to.deep.equal([4, true])
      await t.show('erase photos -r --yes', { code: 4, says: /locked +\w+ +held\\u001b\nlocked: lift/ })
      expect(await stored(t)).to.deep.equal({ live: ['held\x1b'], kept: 0 })
    }),
  )

  it(
    'states when the disks wipe the data, and promises nothing for a disk that is down',
    onCluster(async (t) => {
      await overwrite(t, 'a', 'b')
      await t.show('erase photos/a --dry-run', { says: /^The disks would wipe/m })
      expect((await t.near.admin.admin.status()).notices.map(({ code }) => code)).to.not.include('ERASE_PENDING')
      await t.show('erase photos/a --yes', {
        says: /will wipe the data from their files by \d.*\nUntil then, .*export --at/,
      })
      t.near.storages[2]?.crash()
      await t.near.sleep(5000)
      await t.show('erase photos/b --yes', { code: 4, says: /cannot promise that by .*\n +unavailable.*: disk \d\n/ })
    }),
  )

  it(
    'fails below cluster version 7, where the disks keep the data',
    onCluster(
      async (t) => {
        await overwrite(t, 'a')
        await t.show('erase photos/a --yes', { code: 4, says: /without a deadline.*\n.*"holdfast upgrade"/ })
        expect(await stored(t)).to.deep.equal({ live: [], kept: 0 })
      },
      { version: 6 },
    ),
  )

  it(
    'needs its rights, and says what it could not check',
    onCluster(async (t) => {
      await overwrite(t, 'a')
      await t.near.admin.uploads.create('photos', 'a')
      await t.show('erase photos/a --yes', { code: 7, as: await userWith(t, 'app', 's3:*') })
      const as = await userWith(t, 'undoer', 'holdfast:Undo')
      await t.show('erase photos/a --yes', { code: 7, as })
      expect((await stored(t)).live).to.deep.equal(['a'])
      await overwrite(t, 'b')
      await t.show('erase photos/b --deleted-only --yes', { as, says: /not checked: archives/ })
      const eraser = await userWith(t, 'eraser', 'holdfast:Undo', 's3:DeleteObject', 's3:DeleteObjectVersion')
      await t.show('erase photos/a --yes', {
        code: 4,
        as: eraser,
        says: /^erased 1 live.*\nopen multipart uploads may stay/,
      })
      expect((await t.near.admin.uploads.list('photos')).entries).to.have.length(1)
    }),
  )

  it(
    'refuses options of the SDK that would erase more than was meant',
    onCluster(async (t) => {
      for (const options of [
        undefined,
        {},
        { prefix: '', dryrun: true },
        { prefix: '', dryRun: null },
        { prefix: '', exact: true },
      ]) {
        const erasing = t.near.admin.admin.undo.erase('photos', options as EraseOptions)
        expect(await erasing.catch(({ code }: StoreError) => code), JSON.stringify(options)).to.equal(
          'INVALID_ARGUMENT',
        )
      }
    }),
  )
})
