/** Operations that outlast their request. */

import { expect } from 'chai'
import { ExitWith } from '../../src/cli/context.ts'
import { type TaskIo, Tasks } from '../../src/console/operations/tasks.ts'
import { StoreError } from '../../src/model/errors.ts'
import { until } from '../support/processes.ts'

const endless = ({ signal }: TaskIo): Promise<void> =>
  new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

describe('console: tasks', () => {
  let tasks: Tasks
  beforeEach(() => {
    tasks = new Tasks(5)
  })

  it('answers with a quick failure, and keeps a quick success only if it has printed', async () => {
    const failure = new StoreError('NOT_FOUND', 'gone')
    expect(await tasks.start('volumes', 'a', () => Promise.reject(failure)).catch((error) => error)).to.equal(failure)
    await tasks.start('volumes', 'b', async () => undefined)
    await tasks.start('volumes', 'c', async ({ print }) => print('result\n'))
    await tasks.start('volumes', 'd', () => Promise.reject(new ExitWith(1)))
    expect(tasks.list().map(({ title, state, output }) => [title, state, output])).to.deep.equal([
      ['d', 'warned', ''],
      ['c', 'done', 'result'],
    ])
  })

  it('shows the progress and the later failure of a slow one', async () => {
    let fail = (_error: unknown): void => undefined
    const view = await tasks.start('machines', 'drain', ({ showProgress }) => {
      showProgress(() => '3 chunks')
      return new Promise((_resolve, reject) => (fail = reject))
    })
    expect(view).to.include({ state: 'running', progress: '3 chunks' })
    fail(new StoreError('NO_QUORUM', 'no leader'))
    await until('it has failed', () => tasks.list()[0]?.state === 'failed')
    expect(tasks.list()[0]).to.include({ error: 'no leader', progress: '' })
  })

  it('bounds the running tasks, the kept ones and their output', async () => {
    for (let at = 0; at < 20; at++) {
      await tasks.start('migrations', 'verify', async ({ print }) => {
        for (let line = 0; line < 1000; line++) print(`line ${line}`)
      })
    }
    expect(tasks.list()).to.have.length(16)
    const lines = tasks.list()[0]?.output.split('\n') ?? []
    expect([lines.length, lines[100], lines.at(-1)]).to.deep.equal([201, '(800 lines are left out)', 'line 999'])
    for (let at = 0; at < 4; at++) await tasks.start('machines', 'drain', endless)
    expect(await tasks.start('machines', 'more', endless).catch((error) => error)).to.include({ code: 'OVERLOADED' })
    await tasks.remove(tasks.list()[0]?.id ?? 0)
    await tasks.start('machines', 'more', endless)
    await tasks.end(new StoreError('UNAUTHENTICATED', 'logged out'))
    expect(tasks.list().filter(({ state }) => state === 'running')).to.deep.equal([])
  })
})
