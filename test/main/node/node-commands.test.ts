/** The commands that run nodes: their subcommands, and the checks before anything starts. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { addMainCommands } from '../../../src/main/commands/all.ts'
import { runRecover } from '../../../src/main/commands/recover.ts'
import { startCommand } from '../../../src/main/commands/restore.ts'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'

async function run(...args: string[]): Promise<Said & { readonly connected: number }> {
  let connected = 0
  const connect = async (): Promise<never> => {
    connected++
    throw new StoreError('UNAVAILABLE', 'there is no cluster in this test')
  }
  return { ...(await runHoldfast(args, { connect }, addMainCommands)), connected }
}

describe('commands that run nodes', () => {
  let dir: string

  before(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-node-commands-'))
  })

  after(() => rmSync(dir, { recursive: true, force: true }))

  it('meta shows both its uses, even with options before --help', async () => {
    for (const args of [
      ['meta', '--help'],
      ['meta', '--id', 'm1', '--help'],
      ['help', 'meta'],
    ]) {
      const { code, out } = await run(...args)
      expect(code, args.join(' ')).to.equal(0)
      for (const word of ['--peers', '--reserve', 'ls', 'add', 'remove', 'transfer', 'recover'])
        expect(out).to.include(word)
    }
  })

  it('meta with a subcommand acts on the cluster and has its own options', async () => {
    for (const args of [['ls'], ['add', 'm4=h:1'], ['remove', 'm4'], ['transfer']]) {
      const { code, connected } = await run('meta', ...args, '--meta', 'h:1', '--timeout', '1s')
      expect([code, connected], args.join(' ')).to.deep.equal([5, 1])
    }
  })

  it('restore prints the start command, including the advertise address', () => {
    const flags = { data: '/mnt/my disk/meta', listen: '0.0.0.0:7400', advertise: '10.0.0.1:7400' }
    const command =
      "holdfast meta --id m1 --listen 0.0.0.0:7400 --advertise 10.0.0.1:7400 --data '/mnt/my disk/meta' --peers m1=10.0.0.1:7400"
    expect(startCommand('m1', flags, ['10.0.0.1:7400'])).to.equal(command)
  })

  it('drill refuses unusable options before it starts', async () => {
    const nowhere = await run('drill', 'power-cut', '--report', join(dir, 'nowhere', 'x.md'))
    expect(nowhere.code).to.equal(2)
    expect(nowhere.err).to.match(/nowhere is not a writable directory/)
    const weekly = await run('drill', 'power-cut', '--live', '--schedule')
    expect(weekly.code).to.equal(2)
    expect(weekly.err).to.match(/needs --yes/)
  })

  it('drill does not use the local cluster when a profile is given', async () => {
    const { code, err } = await run('drill', 'power-cut', '--live', '--profile', 'never-added')
    expect([code, err.includes('profile "never-added"')], err).to.deep.equal([2, true])
  })

  it('meta without a subcommand runs a node, and names missing options', async () => {
    const { code, err } = await run('meta')
    expect(code).to.equal(2)
    expect(err).to.match(/^holdfast: id, listen, data, peers are missing: give --id M[^\n]*\n$/)
    const bad = await run('meta', '--id', 'm1', '--listen', '127.0.0.1:1', '--data', dir, '--peers', 'm2=127.0.0.1:2')
    expect([bad.code, bad.connected]).to.deep.equal([2, 0])
    expect(bad.err).to.include('is not in the list')
  })

  it('an unknown meta subcommand is a usage error with a suggestion', async () => {
    const { code, err } = await run('meta', 'transfr', 'm3')
    expect(code).to.equal(2)
    expect(err).to.equal(
      'holdfast: unknown command "meta transfr" (did you mean transfer?): see "holdfast meta --help"\n',
    )
  })

  it('witness takes the options of a meta node and shows those that matter to it', async () => {
    const { out } = await run('witness', '--help')
    expect(out).to.include('--peers').and.not.include('--gc-grace')
    const given = [
      '--id',
      'w1',
      '--listen',
      '127.0.0.1:1',
      '--data',
      dir,
      '--gc-grace',
      '1m',
      '--peers',
      'm2=127.0.0.1:2',
    ]
    expect((await run('witness', ...given)).err).to.include('is not in the list')
  })

  it('recover has its own options with the same names as those of a node', async () => {
    const { code, err } = await run('meta', 'recover', '--data', join(dir, 'none'), '--id', 'm1', '--yes')
    expect([code, err]).to.deep.equal([
      3,
      `holdfast: recover the metadata: there is no directory "${join(dir, 'none')}"\n`,
    ])
    expect((await run('meta', 'recover', '--id', 'm1')).code).to.equal(2)
  })

  it('recover changes nothing and refuses a directory without a cluster member', async () => {
    const code = async (flags: Parameters<typeof runRecover>[0]): Promise<string> => {
      const error: unknown = await runRecover(flags, () => undefined).catch((reason: unknown) => reason)
      return isStoreError(error) ? error.code : String(error)
    }
    expect(await code({ data: dir })).to.equal('USAGE')
    expect(await code({ data: dir, id: '../m1', yes: true })).to.equal('USAGE')
    expect(await code({ data: join(dir, 'none'), id: 'm1', yes: true })).to.equal('NOT_FOUND')
    mkdirSync(join(dir, 'empty'))
    for (const yes of [true, false])
      expect(await code({ data: join(dir, 'empty'), id: 'm1', yes })).to.equal('CONDITION_FAILED')
  })

  it('drill accepts --fault-command and its old name --hands', async () => {
    // The invalid address stops the drill right after the check for a fault command.
    const live = ['drill', 'power-cut', '--live', '--meta', 'no:where']
    expect((await run(...live)).err).to.include('give --fault-command')
    for (const flag of ['--fault-command', '--hands']) {
      const { code, err } = await run(...live, flag, 'true')
      expect(code, flag).to.equal(2)
      expect(err, flag).to.include('is not host:port')
    }
  })

  it('drill reads a time from --recovery-timeout and from its old name --patience', async () => {
    // --schedule without --yes stops the drill right after its options are parsed.
    const weekly = ['drill', 'power-cut', '--live', '--schedule']
    for (const flag of ['--recovery-timeout', '--patience']) {
      expect((await run(...weekly, flag, '90s')).err, flag).to.include('needs --yes')
      expect((await run(...weekly, flag, 'soon')).err).to.include(`${flag} "soon"`)
    }
  })
})
