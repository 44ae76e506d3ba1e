/** `volume rm`, `rollback` and `schedule`, and volumes in `apply`, on simulated clusters. */

import { expect } from 'chai'
import { protectionOf } from '../../../src/cli/summary/protection.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { runHoldfast } from '../../support/command-line.ts'
import type { Terminal } from '../lost-replies/terminal.ts'
import { onCluster } from '../undo/kit.ts'

async function create(t: Terminal): Promise<void> {
  await t.show(`volume import ${await t.file('image', 'precious')} vm1 --size 1MiB`)
}

async function expectContent(t: Terminal, name: string): Promise<void> {
  const volume = await t.near.admin.volumes.open(name)
  expect(Buffer.from(await volume.read(0, 8)).toString()).to.equal('precious')
  await volume.close()
}

async function againstDelete(t: Terminal): Promise<string> {
  const status = await t.near.admin.admin.status()
  const { state, text } = protectionOf({ status, drills: undefined, nowMs: 0 })[2] ?? {}
  return `${state}: ${text}`
}

describe('holdfast volume rm', () => {
  it(
    'prints the command that undoes it, which a key for that volume alone may run',
    onCluster(async (t) => {
      await t.show('defaults set --undo 7d')
      await create(t)
      expect(await againstDelete(t)).to.match(/^yes/)
      const as = JSON.parse(await t.show('user add hv --json')) as Credentials
      await t.show('grant hv write .volumes/vm1/')
      const [, command = '', name = ''] =
        /holdfast (volume rollback (\S+))/.exec(await t.show('volume rm vm1', { as })) ?? []
      for (const line of ['undo', 'ls --deleted', 'volume ls']) expect(await t.show(line), line).to.include(name)
      expect(await t.show('volume ls vm1', { as })).to.include(name)
      expect(JSON.parse(await t.show('volume ls --json'))).to.deep.equal([])
      await t.show(command, { as })
      await expectContent(t, 'vm1')
      await t.show('volume rm vm1 --now', { as, says: /this cannot be undone\n1 expiring snapshot of it/ })
      await t.show(`volume rm ${name}`, { as })
      await t.show('volume ls vm1', { code: 3 })
    }),
  )

  it(
    'lists the volume as removed until it is back, also beside a new volume of its name',
    onCluster(async (t) => {
      await t.show('defaults set --undo 7d')
      const listings = async (): Promise<number> => {
        let count = 0
        for (const line of ['undo', 'ls --deleted', 'volume ls']) count += Number(/@removed-/.test(await t.show(line)))
        return count
      }
      for (const isReplaced of [false, true]) {
        await create(t)
        const { keptAs } = JSON.parse(await t.show('volume rm vm1 --json')) as { keptAs: string }
        if (isReplaced) await t.show('volume create vm1 --size 1MiB')
        expect(await listings()).to.equal(3)
        await t.show(`volume rollback ${keptAs}`)
        expect(await listings()).to.equal(0)
        expect(await t.show('volume ls vm1')).to.include(keptAs)
        await t.show('volume rm vm1 --now')
        expect(await listings()).to.equal(3)
        await t.show(`volume rm ${keptAs}`)
      }
    }),
  )

  it(
    'asks on a terminal if undo is off for volumes, which status shows',
    onCluster(async (t) => {
      await t.show('bucket undo photos 7d')
      await create(t)
      expect(await againstDelete(t)).to.match(/^partly: .*off for volumes/)
      const answered = (answer: string, ...flags: string[]) =>
        runHoldfast(['volume', 'rm', 'vm1', ...flags], {
          connect: async () => t.connect(t.near, {}),
          prompt: async () => answer,
        })
      expect(await answered('')).to.include({ code: 4, out: '' })
      expect(await answered('', '--force')).to.include({ code: 4, out: '' })
      expect((await answered('y')).out).to.equal('removed volume vm1; this cannot be undone: undo is off for it\n')
    }),
  )

  it(
    'works below cluster version 7, and names the upgrade',
    onCluster(
      async (t) => {
        await t.show('defaults set --undo 7d')
        await create(t)
        expect(await againstDelete(t)).to.match(/^partly: .*volumes need "holdfast upgrade"/)
        await t.show('volume rm vm1', { says: /cannot be undone: .*"holdfast upgrade"/ })
      },
      { version: 6 },
    ),
  )
})

describe('volumes in holdfast apply', () => {
  it(
    'are created, grown, scheduled and brought back, and never replaced',
    onCluster(async (t) => {
      const { volumes } = t.near.admin
      const apply = async (wanted: object, flags = '', code = 0) =>
        t.show(`apply ${await t.file('team.json', { volumes: wanted })} --json${flags}`, { code })
      await t.show('defaults set --undo 7d')
      await create(t)
      const wanted = { vm1: { size: '2MiB', schedule: { every: '1h', keep: '2d' } }, vm2: { size: '1MiB' } }
      await apply(wanted, ' --dry-run')
      expect((await volumes.list()).map(({ size }) => size)).to.deep.equal([2 ** 20])
      await apply(wanted)
      expect(JSON.parse(await apply(wanted))).to.deep.include({ changes: [] })
      await t.show('volume schedule vm1', { says: /every 1h, kept 2d/ })
      await apply({ vm1: { size: '1MiB' } }, '', 2)
      const from = (await volumes.remove('vm1')).keptAs
      expect(await apply(wanted, ' --dry-run')).to.include(`undo keeps the removed one as ${from}`)
      const back = { vm1: { from, schedule: 'off' }, vm2: { from }, vm3: { from } }
      await apply(back)
      expect(JSON.parse(await apply(back))).to.deep.include({ changes: [] })
      for (const name of ['vm1', 'vm3']) await expectContent(t, name)
      expect([(await volumes.info('vm1')).schedule, (await volumes.info('vm2')).objects]).to.deep.equal([undefined, 0])
    }),
  )
})
