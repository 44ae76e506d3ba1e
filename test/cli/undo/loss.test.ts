/** What `revert`, `ls`, `get` and `status` say after undo has given up objects. */

import { expect } from 'chai'
import { rewindStep } from '../../../src/console/objects/rewind.ts'
import { Control } from '../../../src/meta/control/control.ts'
import { archiveJobName, newArchiveJob } from '../../../src/model/archive/spec.ts'
import { archiveNotes } from '../../../src/model/archive/state.ts'
import { mark } from '../../sdk/rewind/kit.ts'
import type { Terminal } from '../lost-replies/terminal.ts'
import { onCluster } from './kit.ts'

const keys = Array.from({ length: 100 }, (_, at) => `d/${at}`)
const option = (atMs: number): string => `--at ${new Date(atMs).toISOString()}`

/** Writes and deletes the keys. Returns a time in between. */
async function lose({ near: { admin } }: Terminal, some: readonly string[], bucket = 'photos'): Promise<number> {
  await Promise.all(some.map((key) => admin.put(bucket, key, 'good')))
  const atMs = await mark(admin, bucket)
  await admin.remove(
    bucket,
    some.map((key) => ({ key })),
  )
  return atMs
}

async function addArchive(t: Terminal, times: readonly number[]): Promise<void> {
  const { admin } = t.near.admin
  const place = { origin: t.s3.origin, region: 'us-east-1', bucket: 'vault', prefix: '' }
  await admin.jobs.create(newArchiveJob('main', { place, credentials: t.s3.credentials }, {}))
  const clusterId = await admin.clusterId()
  const addNotes = times.map((timeMs, sequence) => {
    const data = JSON.stringify({ id: `p${sequence}`, sequence, timeMs, state: 'complete', clusterId })
    return { kind: archiveNotes.points, key: `p${sequence}`, versionId: '', bytes: 0, timeMs, reason: '', data }
  })
  const state = JSON.stringify({ unreadablePoints: 0 })
  await admin.jobs.save((await admin.jobs.acquire(archiveJobName(), 'archiver'))!, { addNotes, state })
}

async function notice({ near: { admin } }: Terminal, code: string): Promise<string> {
  return (await admin.admin.status()).notices.find((one) => one.code === code)?.summary ?? ''
}

describe('objects that undo has given up', () => {
  let becomeLeader: Control['becomeLeader']
  const controls: Control[] = []
  before(() => {
    // Another file may have wrapped it since this one was loaded.
    // oxlint-disable-next-line typescript/unbound-method
    becomeLeader = Control.prototype.becomeLeader
    Control.prototype.becomeLeader = function (this: Control, ...args): void {
      becomeLeader.apply(this, args)
      controls.push(this)
    }
  })
  after(() => (Control.prototype.becomeLeader = becomeLeader))

  /** As the leader does when it needs space. */
  async function giveUp(count: number): Promise<void> {
    const { queues } = controls.at(-1)!.current!.undo
    await queues.forget(await queues.oldest(count), 'space')
  }

  const withUndo = (run: (t: Terminal) => Promise<void>, version?: number) =>
    onCluster((t) => t.show('defaults set --undo 7d').then(() => run(t)), version === undefined ? {} : { version })

  it(
    'are counted by a revert, which fails and leaves the alert open',
    withUndo(async (t) => {
      await lose(t, ['earlier', 'd/earlier'])
      await t.near.sleep(5000)
      const at = option(await lose(t, keys))
      await giveUp(2 + 48)
      const says = /52 objects.*\nundo has given up 48 objects of that time; there is no archive/
      for (const flag of ['', ' --dry-run', ' --yes']) await t.show(`revert photos ${at}${flag}`, { code: 4, says })
      const result: unknown = JSON.parse(await t.show(`revert photos/d ${at} --yes --json`, { code: 4 }))
      expect(result).to.nested.include({
        isComplete: false,
        'loss.atLeast': 48,
        'loss.atMost': 48,
        'archive.has': 'none',
      })
      await t.near.sleep(2000)
      expect(await notice(t, 'MASS_DELETE')).to.include('undo has given up 48 objects')
    }),
  )

  it(
    'are counted by undo, for the burst that they belong to',
    withUndo(async (t) => {
      await lose(t, ['earlier'])
      await t.near.sleep(15_000)
      const atMs = await lose(t, keys)
      await addArchive(t, [atMs])
      await t.near.sleep(15_000)
      await lose(t, ['later'])
      await giveUp(1 + 48)
      await t.show('undo photos --last --yes', { says: /1 object restored/ })
      const says = /52 objects restored.*\nundo has given up 48 objects of that time; point p0 .* has them/
      await t.show('undo photos/d --last --yes', { code: 4, says })
      await t.show('undo photos --all --yes', { code: 4, says: /may have given up as many as 49/ })
      await t.near.sleep(2000)
      expect(await notice(t, 'MASS_DELETE')).to.include('undo has given up 48 objects')
    }),
  )

  it(
    'leave no alert after an undo that needs none of them',
    withUndo(async (t) => {
      await lose(t, keys)
      await t.until(async () => (await notice(t, 'MASS_DELETE')) !== '')
      await t.show('undo photos --yes')
      await t.until(async () => (await notice(t, 'MASS_DELETE')) === '')
    }),
  )

  it(
    'fail ls and get, and reach the SDK and the console',
    withUndo(async (t) => {
      const { admin } = t.near
      const atMs = await lose(t, keys.slice(0, 5))
      const [at, says] = [option(atMs), /undo has given up 2 objects/]
      const start = await admin.rewind.begin('photos', { at: atMs })
      expect([start.loss, (await admin.rewind.step(start, { dryRun: true })).isComplete]).to.eql([undefined, true])
      await giveUp(2)
      expect(await admin.rewind.step(start, { dryRun: true })).to.nested.include({
        isComplete: false,
        'loss.atLeast': 2,
      })
      expect(JSON.parse(await t.show(`ls -r photos ${at} --json`, { code: 4, says }))).to.have.length(3)
      await t.show(`get -r photos/d ${t.dir}/out ${at}`, { code: 4, says })
      await t.show(`get photos/d/0 - ${at}`, { code: 3, says: /may have given up/ })
      expect(await t.show(`get photos/d/4 - ${at}`)).to.equal('good')
      const given = new Map(Object.entries(start))
      const read = (name: string): unknown => given.get(name) ?? ''
      const input = { userBucket: () => 'photos', optional: read, text: read, integer: read, flag: () => false }
      const answer = await rewindStep(admin, input as never, {})
      expect(answer.archive).to.include('no archive')
    }),
  )

  it(
    'do not fail a revert that needs none of them',
    withUndo(async (t) => {
      const { admin } = t.near
      await lose(t, ['d/earlier'])
      await admin.put('photos', 'd/a', 'good')
      const at = option(await lose(t, ['other/a', 'other/b']))
      await lose(t, ['d/later'])
      await admin.delete('photos', 'd/a')
      await giveUp(4)
      await t.show(`revert photos/d ${at} --yes`, { says: /1 object restored/ })
      await t.show(`revert photos/other ${at} --yes`, { code: 4, says: /given up 2 objects/ })
      await t.show('ls photos/other/ --at 1d')
    }),
  )

  it(
    'are found in the last archive point before their delete, also if their bucket is gone',
    withUndo(async (t) => {
      const atMs = await lose(t, keys)
      await t.near.admin.buckets.delete('photos')
      await addArchive(t, [atMs - 86_400_000, atMs, atMs + 60_000])
      await giveUp(48)
      const says =
        /given up 48 .* has them: holdfast archive get p1 photos\/d --into photos-p1 --name main --meta near:7400\n/
      await t.show(`revert photos/d ${option(atMs)} --meta near:7400`, { code: 4, says })
      await giveUp(52)
      await t.show(`revert photos ${option(atMs)}`, { code: 3, says: /holdfast archive get p1 photos --into/ })
      await t.until(async () => (await notice(t, 'MASS_DELETE')) !== '')
      expect(await notice(t, 'MASS_DELETE'))
        .to.include('undo has given them up')
        .and.not.include('revert')
      expect(await notice(t, 'UNDO_SHORT')).to.not.equal('')
      await t.near.admin.buckets.create('photos')
      await t.show(`revert photos ${option(atMs)} --yes`, { code: 4, says: /no record of that time.* get p1 / })
    }),
  )

  it(
    'have no count for a time before undo was turned on',
    onCluster(async (t) => {
      await t.show('defaults set --undo 7d')
      await t.near.admin.put('photos', 'stays', 'good')
      const at = option(await mark(t.near.admin, 'photos'))
      for (const period of ['off', '7d']) await t.show(`bucket undo photos ${period}`)
      await t.show(`revert photos ${at} --yes`, { code: 4, says: /no record of that time/ })
    }),
  )

  it(
    'have a bound on cluster version 6, which the upgrade keeps',
    withUndo(async (t) => {
      const at = option(await lose(t, keys))
      await giveUp(40)
      await t.show(`revert photos ${at} --dry-run`, { code: 4, says: /may have given up as many as 40 objects/ })
      await t.show('upgrade --yes')
      await giveUp(8)
      await t.show(`revert photos ${at} --yes`, { code: 4, says: /has given up 8 to 48 objects/ })
    }, 6),
  )

  it(
    'cause a finding with the space that they needed',
    withUndo(async (t) => {
      await lose(t, keys.slice(0, 30))
      expect(await notice(t, 'UNDO_SHORT')).to.equal('')
      await giveUp(25)
      expect(await notice(t, 'UNDO_SHORT')).to.match(/^undo reaches back only \d s .* add about 100 B of usable space/)
      const { undo } = t.near.admin.admin
      await undo.set({ bucket: 'photos', periodMs: 0, confirm: true })
      await t.until(async () => (await undo.get('photos')).buckets[0]?.objects === 0)
      expect(await notice(t, 'UNDO_SHORT')).to.equal('')
    }),
  )
})
