/** `holdfast server --apply` with the example of the manual. The tests run in order. */

import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { openSavedState } from '../../src/main/server/state-files.ts'
import { environment, example } from '../sdk/apply/kit.ts'
import { spawnCli, until } from '../support/processes.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: holdfast server --apply', () => {
  const machine = testMachines()
  const flags = ['--init', '--single', '--s3-tls', 'off']
  const path = (): string => machine.path('team.yaml')

  it('refuses a faulty file at the first start, and applies a good one before it is ready', async () => {
    const one = machine('one')
    writeFileSync(path(), example)
    expect(await one.refusal([...flags, '--apply', path()], { ALICE_SECRET: '' })).to.match(
      /line \d+.*ALICE_SECRET is not set/,
    )
    await one.start(flags, { ...environment, HOLDFAST_APPLY: path() })
    expect(await one.ok('bucket show photos')).to.match(/owner +admin\nversioning +on/)
    expect(one.running.output()).to.include('applied 8 changes').and.not.include(environment.ALICE_SECRET)
  })

  it('revives no revoked key at a restart, but applies a new secret', async () => {
    const one = machine('one')
    await one.ok('key revoke alice-laptop')
    await one.kill()
    await one.start([], environment)
    expect(await one.ok('key ls')).to.not.include('alice-laptop')
    await one.kill()
    // Like a new machine, it now knows of no file.
    await (await openSavedState(one.dir)).update({ applied: undefined })
    await one.start([], environment)
    expect(one.running.output()).to.include('is skipped')
    expect(await one.ok('key ls')).to.not.include('alice-laptop')
    await one.kill()
    await one.start([], { ALICE_SECRET: environment.OTHER })
    expect(await one.ok('key ls')).to.include('alice-laptop')
  })

  it('restarts although the file is faulty or refused', async () => {
    const one = machine('one')
    for (const value of ['sometimes', 'off']) {
      await one.kill()
      writeFileSync(path(), `buckets:\n  fresh:\n  photos: { versioning: ${value} }`)
      await one.start([])
      expect(one.running.output()).to.match(/warning: --apply.*line 3/)
    }
    expect(await one.ok('ls'))
      .to.include('photos')
      .and.not.include('fresh')
  })

  it('drops a postponed archive once an operator has added it with other settings', async () => {
    const [one, nas] = [machine('one'), machine.path('nas')]
    await one.ok(`master-key export ${machine.path('master.key')}`)
    await one.kill()
    writeFileSync(path(), `archives: { main: { to: ${nas}, keep: 2d, sharedFilesystem: on } }`)
    await one.start([])
    await until('the attempt has failed', () => one.running.output().includes('cannot set the archives yet'))
    await one.kill()
    renameSync(path(), `${path()}.old`)
    await one.start([])
    mkdirSync(nas)
    await one.ok(`archive add --to ${nas} --keep 365d --shared-filesystem`)
    await one.kill()
    renameSync(`${path()}.old`, path())
    await one.start([])
    await until('the step is dropped', () => one.running.output().includes('archive main differs from the file'))
    expect(await one.ok(`apply ${path()} --dry-run`)).to.match(/keep: .*365d.* -> /)
  })

  it("gives the machine a new secret of the administrator's key", async () => {
    const one = machine('one')
    const id = /HF[A-Z2-7]{18}/.exec(await one.ok('key ls admin'))?.[0]
    await one.ok('policy attach admin alice')
    writeFileSync(path(), `users: { admin: { keys: [{ id: ${id}, secret: { env: ALICE_SECRET } }] } }`)
    const env = { ...environment, HOLDFAST_ACCESS_KEY: 'alice-laptop', HOLDFAST_SECRET_KEY: environment.OTHER }
    expect((await spawnCli(['apply', path(), '--dir', one.dir], { env }).ended).stdout).to.include(`update key ${id}`)
    await until('the machine has the new secret', async () => (await one.cli('ls')).code === 0)
  })
})
