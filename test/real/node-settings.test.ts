/** A node that the `holdfast` command starts has the settings for its normal speed, as /proc shows them. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, readlink, realpath, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { expect } from 'chai'
import { heapFlags } from '../../src/main/node/node-settings.ts'
import { freePort, runCommand, until } from '../support/processes.ts'

describe('real processes: the settings of a node', () => {
  let directory = ''
  let child: ChildProcess | undefined

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast settings-'))
    // npm installs the command as a link.
    await symlink(resolve('bin/holdfast'), join(directory, 'holdfast'))
  })

  afterEach(async () => {
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
    await rm(directory, { recursive: true, force: true })
  })

  /** Starts a node with only these variables and resolves when it serves. */
  async function start(kind: 'meta' | 'storage', own: Record<string, string> = {}) {
    const port = await freePort()
    const address = `127.0.0.1:${port}`
    const data = join(directory, 'data')
    const flags =
      kind === 'meta'
        ? ['--data', data, '--peers', `n1=${address}`]
        : ['--disk', data, '--meta', `127.0.0.1:${await freePort()}`]
    const env = { PATH: dirname(process.execPath), ...own }
    const args = [kind, '--id', 'n1', '--listen', address, ...flags]
    const started = spawn(join(directory, 'holdfast'), args, { env, cwd: directory, stdio: 'ignore' })
    child = started
    await until('the node serves', async () => {
      return started.exitCode !== null || (await fetch(`http://127.0.0.1:${port + 1000}/livez`)).ok
    })
    expect(started.exitCode).to.equal(null)
    const proc = `/proc/${started.pid}`
    expect(await readlink(`${proc}/exe`)).to.equal(await realpath(process.execPath))
    expect((await readFile(`${proc}/cmdline`, 'utf8')).split('\0').slice(1, -args.length - 2)).to.deep.equal(heapFlags)
    const variables = (await readFile(`${proc}/environ`, 'utf8')).split('\0')
    return { started, variables, threads: (await readdir(`${proc}/task`)).length }
  }

  it('gives a storage node all of them, in the process that was started', async () => {
    const { started, variables, threads } = await start('storage')
    expect(variables).to.include.members(['NODE_OPTIONS=--max-semi-space-size=32', 'UV_THREADPOOL_SIZE=16'])
    expect(variables).to.include('MALLOC_ARENA_MAX=2')
    // Some versions of glibc cut the variable in place when they parse it.
    expect(variables.join('\n')).to.match(/^GLIBC_TUNABLES=glibc\.malloc\.hugetlb=1/m)
    expect(threads).to.be.greaterThan(16)
    started.kill('SIGTERM')
    expect(await once(started, 'exit')).to.deep.equal([0, null])
  })

  it("lets the operator's settings win, and does not expand them in the shell", async () => {
    const report = "fs.appendFileSync('heap', `${v8.getHeapStatistics().heap_size_limit}\\n`)"
    await writeFile(join(directory, "it's $HOME.cjs"), `const fs = require('fs'), v8 = require('v8'); ${report}`)
    const own = `--max-semi-space-size=4 --require "./it's $HOME.cjs"`
    const { variables, threads } = await start('meta', {
      NODE_OPTIONS: own,
      UV_THREADPOOL_SIZE: '40',
      MALLOC_ARENA_MAX: '8',
    })
    expect(variables).to.include('MALLOC_ARENA_MAX=8')
    expect(variables).to.include.members([`NODE_OPTIONS=--max-semi-space-size=32 ${own}`, 'UV_THREADPOOL_SIZE=40'])
    expect(threads).to.be.greaterThan(40)
    const alone = ['--max-semi-space-size=4', '-p', 'String(v8.getHeapStatistics().heap_size_limit)']
    // One line: the preloaded module ran in the node only.
    expect(await readFile(join(directory, 'heap'), 'utf8')).to.equal((await runCommand(process.execPath, alone)).output)
  })
})
