/** The sessions of commands, and what a command does when its session cannot give the answer (docs/RULES.md, rule 14). */

import { expect } from 'chai'
import { type ChooseLoss, firstReplies } from '../../support/clients/lost-replies.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { adviceIn } from '../../support/server/advice.ts'
import { runScript, type Terminal } from './terminal.ts'

function onSites(choose: ChooseLoss, run: (t: Terminal) => Promise<void>): Promise<string> {
  return runScript({ name: 'sessions', since: 3, hasFarSite: true, run }, () => choose)
}

const losing = (name: string): ChooseLoss => firstReplies('the connection breaks', (call) => call === name)

const addRule = 'replication add photos --to far:7400/photos'

async function expectWholeRule({ near, far }: Terminal): Promise<void> {
  expect((await near.admin.admin.jobs.list()).jobs).to.have.length(1)
  expect((await near.admin.replica.pairing('photos'))?.role).to.equal('primary')
  expect((await far.admin.replica.pairing('photos'))?.role).to.equal('replica')
}

describe('the sessions of commands', () => {
  it('are not opened for reads and uploads, and are closed also after an error', async () => {
    const calls: string[] = []
    await onSites(
      (call) => void (call.endsWith('Session') && calls.push(call)),
      async (t) => {
        for (const line of [`put ${await t.file('a', 'content')} photos/a`, `get photos/a ${t.dir}/b`, 'ls', 'du'])
          await t.change(line)
        expect(calls).to.deep.equal([])
        await t.change('mb photos', { code: 4 })
        expect(calls).to.deep.equal(['openSession', 'closeSession'])
      },
    )
  })

  it('report success after a denied retry only if the first attempt succeeded', async () => {
    let revoke = (): void => {}
    const lose = losing('deleteUser')
    const choose: ChooseLoss = (call) => {
      if (lose(call) === undefined) return undefined
      revoke()
      return 'nothing arrives'
    }
    await onSites(choose, async (t) => {
      const { users, keys } = t.near.admin.access
      await users.add('bob')
      for (const code of [0, 7]) {
        const as = await users.add(`admin-${code}`, { policies: ['admin'] })
        revoke = () => void keys.revoke(as.accessKeyId).catch(() => undefined)
        await t.change('user rm bob', { as, code })
      }
    })
  })

  it('are not needed for a whole rule, as when the table is full', () =>
    onSites(
      () => undefined,
      async (t) => {
        const { code, err } = await runHoldfast(addRule.split(' '), {
          connect: async ({ meta }) =>
            t.connect(meta === undefined ? t.near : t.far, { sessions: false }, losing('createJob')),
        })
        expect(code, err).to.equal(0)
        await expectWholeRule(t)
      },
    ))

  it('leave a rule whole if no reply tells whether it was added', () =>
    onSites(
      (call) => (['createJob', 'getJob'].includes(call) ? 'the connection breaks' : undefined),
      async (t) => {
        await t.change(addRule, { code: 5, says: /the rule may have been added.*/ })
        const [check] = adviceIn(t.transcript.join('\n'))
        await t.show(check!.replace('holdfast ', ''), { says: /photos/ })
        await expectWholeRule(t)
      },
    ))
})
