/** `--at` of `revert`, `ls` and `get` on a simulated cluster. */

import { readdir, readFile } from 'node:fs/promises'
import { expect } from 'chai'
import { isPointTime, joinTimes, readPointTime } from '../../../src/cli/data/rewind/given-time.ts'
import { showTime } from '../../../src/cli/format.ts'
import { contents, mark, weekMs } from '../../sdk/rewind/kit.ts'
import { runScript, type Terminal } from '../lost-replies/terminal.ts'

function onCluster(run: (t: Terminal) => Promise<unknown>, version?: number): () => Promise<string> {
  return () =>
    runScript({ name: 'rewind', since: 4, run: async (t) => void (await run(t)) }, () => () => undefined, version)
}

const good = { d: 'good', 'd/a': 'good', 'd/old/b': 'good', d2: 'good' }
const damaged = { d: 'bad', 'd/a': 'bad', 'd/new/c': 'bad', d2: 'bad' }

/** Returns the option for the time before the damage. */
async function damage({ near: { admin } }: Terminal, history = 'versioning'): Promise<string> {
  if (history === 'undo') await admin.admin.undo.set({ periodMs: weekMs })
  else await admin.buckets.configure('photos', { versioning: 'Enabled' })
  for (const key of ['d', 'd/a', 'd/old/b', 'd2']) await admin.put('photos', key, 'good', { tags: { a: 'b' } })
  const atMs = await mark(admin, 'photos')
  for (const key of Object.keys(damaged)) await admin.put('photos', key, 'bad')
  await admin.delete('photos', 'd/old/b')
  return `--at ${new Date(atMs).toISOString()}`
}

const printed = (label: string, text: string): string => new RegExp(`${label}: holdfast (.*)`).exec(text)?.[1] ?? ''

describe('--at', () => {
  it(
    'lists and reads the past',
    onCluster(async (t) => {
      const at = await damage(t)
      expect((await t.show(`ls photos/d/ ${at}`)).match(/d\/.*/g)).to.deep.equal(['d/a', 'd/old/'])
      expect(await t.show(`get photos/d - ${at}`)).to.equal('good')
      await t.show(`get photos/d/new/c - ${at}`, { code: 3, says: /has no version at/ })
      await t.show(`get -r photos/d ${t.dir}/out ${at}`)
      expect(await readdir(`${t.dir}/out`)).to.have.members(['a', 'old'])
      for (const name of ['a', 'old/b']) expect(await readFile(`${t.dir}/out/${name}`, 'utf8')).to.equal('good')
      // The clock of this process is far from simulated time.
      await t.near.sleep(2000)
      expect(await t.show('get photos/d - --at 1s')).to.equal('bad')
      expect(await t.show('ls photos --at 1h')).to.equal('')
      for (const line of [
        'revert photos',
        'revert photos --at=',
        `ls ${at}`,
        `revert photos/d ${at} --version-id null`,
      ]) {
        await t.show(line, { code: 2 })
      }
      await t.show(`revert photos/typo ${at} --yes`, { code: 3 })
    }),
  )

  it(
    'prints commands that apply the plan, continue after a full quota, and undo',
    onCluster(async (t) => {
      const { admin } = t.near
      const plan = await t.show(`revert photos/d ${await damage(t)} --meta near:7400`, {
        code: 4,
        says: /3 objects to restore/,
      })
      expect(await contents(admin, 'photos')).to.deep.equal(damaged)
      await admin.put('photos', 'd/a', 'mine')
      await t.show('quota set photos --objects 11')
      const first = await t.show(printed('to do it', plan), { code: 6 })
      await t.show('quota set photos --objects 100')
      await t.show(printed('To continue', first), { code: 4, says: /changed +d\/a/ })
      expect(await contents(admin, 'photos')).to.deep.equal({ ...damaged, d: 'good', 'd/a': 'mine', 'd/old/b': 'good' })
      expect(printed('to undo this run', first)).to.include('--meta near:7400')
      await t.show(`${printed('to undo this run', first)} --yes`)
      expect(await contents(admin, 'photos')).to.deep.equal({ ...damaged, 'd/a': 'mine' })
    }),
  )

  it(
    'works within the grant of a user',
    onCluster(async (t) => {
      const at = await damage(t)
      const as = await t.near.admin.access.users.add('ann')
      await t.show('grant ann read photos/d/')
      await t.show(`revert photos/d ${at} --yes`, { as, code: 7 })
      await t.show('grant ann write photos/d/')
      await t.show(`revert photos ${at} --yes`, { as, code: 7 })
      const result: unknown = JSON.parse(await t.show(`revert photos/d ${at} --yes --delete-newer --json`, { as }))
      expect(result).to.nested.include({ 'totals.restore': 2, 'keys[1].action': 'delete', finished: true })
      expect(await contents(t.near.admin, 'photos')).to.deep.equal({
        d: 'bad',
        'd/a': 'good',
        'd/old/b': 'good',
        d2: 'bad',
      })
    }),
  )

  it(
    'reads, reverts and undoes without versioning',
    onCluster(async (t) => {
      await t.show('revert photos --at 1s', { code: 4, says: /holdfast bucket undo photos 7d/ })
      const at = await damage(t, 'undo')
      expect((await t.show(`ls photos/d/ ${at}`)).match(/d\/.*/g)).to.deep.equal(['d/a', 'd/old/'])
      expect(await t.show(`get photos/d/old/b - ${at}`)).to.equal('good')
      await t.show(`revert photos/typo ${at} --yes`, { code: 3, says: /has no objects at/ })
      await t.show(`revert photos ${at} --into other`, { code: 2, says: /for a removed bucket/ })
      await t.show('revert photos --at 1d --delete-newer --yes', { code: 4, says: /undo reaches back only to/ })
      const done = await t.show(`revert photos ${at} --delete-newer --yes`)
      expect(await contents(t.near.admin, 'photos')).to.deep.equal(good)
      await t.show(`${printed('to undo this run', done)} --yes`)
      expect(await contents(t.near.admin, 'photos')).to.deep.equal(damaged)
    }),
  )

  it(
    'reads a removed bucket, brings it back, and continues with the printed command',
    onCluster(async (t) => {
      const { admin } = t.near
      const at = await damage(t, 'undo')
      for (const key of Object.keys(damaged)) await admin.delete('photos', key)
      await admin.buckets.delete('photos')
      expect(await t.show(`ls photos/d/ ${at}`)).to.include('d/old/')
      expect(await t.show(`get photos/d - ${at}`)).to.equal('good')
      await t.show(`get -r photos ${t.dir}/out ${at} --include d2`)
      expect(await readFile(`${t.dir}/out/d2`, 'utf8')).to.equal('good')
      await t.show(`revert photos/typo ${at} --yes`, { code: 3 })
      const stale = await t.show(`revert photos ${at}`, { code: 4, says: /settings do not return/ })
      await admin.buckets.create('photos')
      await t.show(printed('to do it', stale), { code: 4, says: /--into NAME/ })
      const plan = await t.show(`revert photos ${at} --into old`, { code: 4 })
      await t.show(`revert photos/d ${at} --into old --yes`)
      await t.show(printed('to do it', plan), { says: /1 object restored .*3 unchanged/ })
      expect([await contents(admin, 'old'), await contents(admin, 'photos')]).to.deep.equal([good, {}])
    }),
  )

  it(
    'names what was written and deleted after the time, also in a bucket that is younger',
    onCluster(async (t) => {
      const { admin } = t.near
      await admin.admin.undo.set({ periodMs: weekMs })
      await admin.buckets.create('fresh')
      await admin.put('fresh', 'stays', 'good')
      const at = `--at ${await mark(admin, 'fresh')}`
      for (const key of ['d/a', 'd/b']) await admin.put('fresh', key, 'good')
      await admin.remove('fresh', [{ key: 'd/a' }, { key: 'd/b' }])
      const says = /gone +d\/a\ngone +d\/b\n.* 2 written and deleted since.*\n.*: holdfast undo fresh/
      await t.show(`revert fresh ${at}`, { says })
      await t.show(`revert fresh/d ${at}`, { code: 3, says })
      const plan = await t.show('revert fresh --at 2h', { code: 4, says: /did not exist at that time/ })
      expect(plan)
        .to.match(says)
        .and.not.match(/skipped|--delete-newer/)
      const result: unknown = JSON.parse(await t.show(`revert fresh ${at} --json`))
      expect(result).to.deep.nested.include({ keys: [], leftOut: ['d/a', 'd/b'], 'totals.leftOut': 2 })
      await t.show('revert fresh --at 2h --delete-newer --yes', { code: 4 })
      expect(await contents(admin, 'fresh')).to.deep.equal({ stays: 'good' })
    }),
  )

  it(
    'takes the printed reach without quotes, says how it read it, and has a complete plan',
    onCluster(async (t) => {
      const { admin } = t.near
      await admin.put('photos', 'a', 'good')
      await t.near.sleep(1300)
      await t.show('defaults set --undo 7d')
      await t.near.sleep(1000)
      await admin.delete('photos', 'a')
      const reaches = [
        /back to (\S+ \S+ UTC,)/.exec(await t.show('status'))?.[1],
        /(\S+ \S+), when it began/.exec(await t.show('bucket undo photos'))?.[1],
      ]
      for (const reach of reaches) {
        await t.show(`revert photos --at ${reach} --dry-run`, {
          says: /1 object to restore[^]*read ".*" as .* UTC.* s ago/,
        })
        await t.show(`ls --at ${reach} photos`, { says: / a\nholdfast: read [^\n]*\n$/ })
      }
    }),
  )

  it(
    'only plans for a time of day that has not come yet',
    onCluster(async (t) => {
      await damage(t)
      const soon = `${showTime((await mark(t.near.admin, 'photos')) + 3_600_000).slice(11, 16)} UTC`
      await t.show(`revert photos --at ${soon} --delete-newer --dry-run`, { says: /has not come yet today/ })
      await t.show(`revert photos --at ${soon} --delete-newer --yes`, { code: 4, says: /may mean another time/ })
      expect(await contents(t.near.admin, 'photos')).to.deep.equal(damaged)
    }),
  )

  it('joins the words of a time, and no other argument', () => {
    const cases = [
      'get|a/b|--at|2026-01-31 14:00:03 UTC|out',
      'get|a/b|--at=2026-01-31 14:00:03|.',
      'get|a/b|--at|14:00|-',
      'get|a/b|--at|14:00 CET',
      'ls|--at|1h|30m',
      'revert|photos|--at|6 days 23 h',
      'ls|photos|--at|2 h ago|-r',
      'revert|photos|--at|Sat, 31 Jan 2026 14:00:03 GMT|--yes',
      'archive|get|2026-01-31 14:00:03|photos|--into|old',
      'put|--|--at|2|h',
    ]
    for (const line of cases) expect(joinTimes(line.split(/[| ]/))).to.deep.equal(line.split('|'))
  })

  it("gives an archive the end of a listed second, and a time of day in the user's zone", () => {
    const point = (text: string): string =>
      readPointTime(text, Date.parse('2026-01-31T20:00Z'), { TZ: 'Asia/Tokyo' }).point
    expect(point('2026-01-31 14:00:03')).to.equal('2026-01-31T14:00:03.999Z')
    expect(point('04:00')).to.equal('2026-01-31T19:00:00.999Z')
    expect(point('2030-01-31T14:00:03Z')).to.equal('2030-01-31T14:00:03Z')
    expect(['latest', '12345678901d', '3d'].map(isPointTime)).to.deep.equal([false, false, true])
  })

  it('does not take an object that is overwritten after the listing for that of the time', () => {
    let overwrite: (() => unknown) | undefined
    const run = async (t: Terminal): Promise<void> => {
      const { admin } = t.near
      await admin.admin.undo.set({ periodMs: weekMs })
      for (const command of ['get photos/a -', `get -r photos ${t.dir}/out`]) {
        await admin.put('photos', 'a', 'good')
        const at = new Date(await mark(admin, 'photos')).toISOString()
        overwrite = () => admin.put('photos', 'a', 'bad')
        await t.change(`${command} --at ${at}`, { code: 4, says: /was just overwritten/ })
      }
    }
    return runScript({ name: 'overwritten', since: 6, run }, () => (call) => {
      if (call !== 'openObject' || overwrite === undefined) return undefined
      overwrite()
      overwrite = undefined
      return 'nothing arrives'
    })
  })

  it(
    'uses only versioning on cluster version 5',
    onCluster(async (t) => {
      await t.show('revert photos --at 1s', { code: 4, says: /no versioning.*holdfast upgrade/ })
      await t.show(`revert photos ${await damage(t)} --delete-newer --yes`)
      expect(await contents(t.near.admin, 'photos')).to.deep.equal(good)
    }, 5),
  )

  it(
    'asks for the upgrade on cluster version 4',
    onCluster((t) => t.show('revert photos --at 1h --yes', { code: 1, says: /holdfast upgrade/ }), 4),
  )
})
