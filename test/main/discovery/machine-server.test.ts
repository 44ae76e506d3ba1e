/** Which directory a command takes for this machine's server (docs/operating/configuration.md, "The local server"). */

import { chmodSync, chownSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect } from 'chai'
import { clientDirectory, findMachineServer } from '../../../src/main/discovery/machine-server.ts'
import { type Running, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const stranger = 54_321

/** Node.js 20 cannot if it uses the system's libuv. */
function canChangeUser(): boolean {
  try {
    process.seteuid!(process.geteuid!())
    return true
  } catch {
    return false
  }
}

describe("the search for this machine's server", () => {
  const path = temporaryDirectory()
  const started: Running[] = []
  const environment = () => ({ HOME: path(), HOLDFAST_SERVER_SEARCH: path() })
  const find = (): string | undefined => findMachineServer(environment(), path('etc'))

  function write(name: string, text: string): void {
    mkdirSync(dirname(path(name)), { recursive: true, mode: 0o755 })
    writeFileSync(path(name), text, { mode: 0o600 })
  }

  function record(dir: string, pid = 0): void {
    write(`${dir}/cluster.json`, JSON.stringify({ clusterId: dir, machine: 'a', pid, meta: [], storage: [] }))
  }

  /** A process with the command line of a server. */
  async function run(dir: string, flags = ['--data', path(dir)], env = {}): Promise<void> {
    write('holdfast', 'echo started; while :; do sleep 0.1; done')
    const running = spawnProgram('sh', [path('holdfast'), 'server', ...flags], { cwd: path(), env })
    started.push(running)
    record(dir, running.pid)
    // A spawn returns before /proc shows the command line and the environment.
    await until('the script runs', () => running.output().includes('started'))
  }

  async function stopAll(): Promise<void> {
    for (const { child } of started) child.kill('SIGKILL')
    await Promise.all(started.splice(0).map(({ ended }) => ended))
  }

  afterEach(stopAll)

  it('finds a running server however its directory was given', async () => {
    write('server.yaml', 'port: 1\ndata: my data\n')
    for (const flags of [['--data', path('my data')], ['--data=my data'], ['--config', 'server.yaml'], []]) {
      await run('my data', flags, flags.length === 0 ? { HOLDFAST_DATA: 'my data' } : {})
      expect(find(), flags.join(' ')).to.equal(path('my data'))
      await stopAll()
      expect(find()).to.equal(undefined)
    }
  })

  it('finds the directory of the unit while the server is stopped', () => {
    for (const dir of ['one', 'two 2']) record(dir)
    write(
      'etc/systemd/system/holdfast-server.service.d/a.conf',
      `ExecStart=holdfast server --data ${path('one')}\n# --data /old`,
    )
    expect(find()).to.equal(path('one'))
    write('etc/holdfast/server.env', `SERVER_FLAGS=--data "${path('two 2')}"`)
    expect(find()).to.equal(path('two 2'))
  })

  it('does not guess between two clusters', async () => {
    await run('one')
    await run('two')
    expect(find).to.throw('servers of several')
  })

  it('yields to every other name of a cluster', async () => {
    await run('one')
    const before = process.cwd()
    process.chdir(path())
    try {
      expect(clientDirectory({}, environment())).to.equal(path('one'))
      for (const choice of [{ meta: 'm' }, { profile: 'p' }])
        expect(clientDirectory(choice, environment())).to.equal(undefined)
      for (const name of ['HOLDFAST_META', 'HOLDFAST_PROFILE', 'HOLDFAST_SERVER_SEARCH'])
        expect(clientDirectory({}, { ...environment(), [name]: 'off' })).to.equal(undefined)
      record('.holdfast')
      expect(clientDirectory({}, environment())).to.equal(undefined)
    } finally {
      process.chdir(before)
    }
  })

  it('refuses a directory that others can write or replace', async () => {
    await run('up/data')
    for (const name of ['up', 'up/data', 'up/data/cluster.json']) {
      chmodSync(path(name), 0o777)
      expect(find).to.throw(`another user can change ${path(name)}:`)
      chmodSync(path(name), 0o700)
    }
    symlinkSync(path('elsewhere'), path('up/data/security'))
    expect(find).to.throw('another user can change')
  })

  requires({ root: process.getuid?.() === 0, 'a Node.js that can change its user': canChangeUser() }).it(
    'trusts only the user holdfast, and tells others to use sudo',
    async () => {
      await run('data')
      chownSync(path('data'), stranger, stranger)
      expect(find).to.throw('another user can change')
      write('etc/passwd', `holdfast:x:${stranger}:${stranger}::/:\n`)
      expect(find()).to.equal(path('data'))
      process.seteuid!(stranger + 1)
      try {
        expect(find).to.throw('run the command with sudo')
      } finally {
        process.seteuid!(0)
      }
    },
  )
})
