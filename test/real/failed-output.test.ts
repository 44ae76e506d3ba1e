/** Servers keep serving when their stdout and stderr fail. Client commands report a failed stdout. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, freePort, portForUp, runCli, shell, until } from '../support/processes.ts'

describe('commands whose output fails', () => {
  let directory: string
  let children: ChildProcess[]
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-output-'))
    children = []
  })
  afterEach(async () => {
    for (const child of children) await stop(child)
    await rm(directory, { recursive: true, force: true })
  })

  function start(output: 'a full disk' | 'a closed pipe', args: readonly string[]): ChildProcess {
    const to = output === 'a full disk' ? openSync('/dev/full', 'w') : 'pipe'
    const child = spawn(process.execPath, [cliPath, ...args], { stdio: ['ignore', to, to], cwd: directory })
    if (to !== 'pipe') closeSync(to)
    child.stdout?.destroy()
    child.stderr?.destroy()
    children.push(child)
    return child
  }

  async function stop(child: ChildProcess): Promise<number | null> {
    if (child.kill('SIGTERM')) await once(child, 'exit')
    return child.exitCode
  }

  /** The page, as soon as it is served with status 200. */
  async function page(child: ChildProcess, port: number, path: string): Promise<string> {
    const text = await until(`${path} is served`, async () => {
      if (child.exitCode !== null) return ''
      const response = await fetch(`http://127.0.0.1:${port}${path}`)
      return response.ok && (await response.text())
    })
    expect(child.exitCode).to.equal(null)
    return text
  }

  for (const output of ['a full disk', 'a closed pipe'] as const) {
    it(`a meta node, a storage node and the console serve with their output on ${output}`, async () => {
      const ports = { meta: await freePort(), storage: await freePort(), console: await freePort() }
      const meta = `127.0.0.1:${ports.meta}`
      const storage = ['--id', 's1', '--zone', 'z1', '--listen', `127.0.0.1:${ports.storage}`, '--meta', meta]
      const nodes = [
        [start(output, ['meta', '--id', 'm1', '--listen', meta, '--peers', `m1=${meta}`, '--data', 'm1']), ports.meta],
        [start(output, ['storage', ...storage, '--disk', 's1']), ports.storage],
      ] as const
      const served = start(output, ['console', '--meta', meta, '--port', String(ports.console)])
      for (const [node, port] of nodes) {
        await page(node, port + 1000, '/readyz')
        expect(await page(node, port + 1000, '/metrics')).to.match(/^holdfast_log_dropped_lines_total [1-9]/m)
      }
      await page(served, ports.console, '/')
      const client = start(output, ['status', '--meta', meta])
      await once(client, 'exit')
      expect(client.exitCode).to.equal(output === 'a full disk' ? 6 : 141)
      for (const child of [served, nodes[1][0], nodes[0][0]]) expect(await stop(child)).to.equal(0)
    })
  }

  it('a local cluster serves with its output on a full disk', async () => {
    const port = portForUp()
    const shape = ['--meta', '1', '--storage', '1', '--zones', '1', '--console', 'off']
    const up = start('a full disk', ['up', '--dir', 'cluster', '--port', String(port), ...shape])
    const ask = ['ls', '--dir', join(directory, 'cluster')]
    await until('the cluster answers', async () => up.exitCode !== null || (await runCli(ask)).code === 0)
    expect(up.exitCode).to.equal(null)
    expect(await stop(up)).to.equal(0)
  })

  it('a client command keeps its exit code when stderr fails', async () => {
    const { stdout } = await shell('"$0" "$1" no-such-command 2>/dev/full; echo $?')
    expect(stdout).to.equal('2\n')
  })
})
