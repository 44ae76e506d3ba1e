/** `holdfast up` when its cluster loses the quorum or crashes. Each test starts a cluster of its own. */

import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { portForUp, runCli, type Running, spawnCli, until } from '../../support/processes.ts'

describe('long: holdfast up', () => {
  let directory: string
  let running: Running | undefined

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-up-'))
  })

  afterEach(async () => {
    running?.child.kill('SIGKILL')
    await running?.ended
  })

  after(async () => {
    await rm(directory, { recursive: true, force: true })
  })

  it('reports readiness as JSON; without a quorum, status exits with 5 and lists the reachable nodes', async () => {
    const dir = join(directory, 'json')
    const flags = ['--dir', dir, '--port', String(portForUp()), '--storage', '1', '--json', '--timeout', '50s']
    const started = spawnCli(['up', ...flags])
    running = started
    // A restart signal during startup must be harmless.
    await until('a cluster file', () => existsSync(join(dir, 'cluster.json')))
    started.child.kill('SIGUSR2')
    const line = await until(
      'a line',
      () =>
        started
          .output()
          .split('\n')
          .find((one) => one.startsWith('{')),
      60_000,
    )
    const { ready, ...cluster } = JSON.parse(line) as ClusterFile & { ready: boolean }
    expect(ready).to.equal(true)
    expect(cluster).to.deep.equal(JSON.parse(await readFile(join(dir, 'cluster.json'), 'utf8')))
    for (const node of cluster.meta.slice(1)) process.kill(node.pid, 'SIGKILL')
    const status = await until('the leader steps down', async () => {
      // `status` must give its verdict long before --timeout, instead of failing with a timeout.
      const ended = await runCli(['status', '--json', '--dir', dir, '--timeout', '100s'])
      return ended.code === 5 && (JSON.parse(ended.stdout) as { verdict: string; meta: { reachable: boolean }[] })
    })
    expect(status.verdict).to.equal('no quorum')
    expect(status.meta.map((node) => node.reachable)).to.deep.equal([true, false, false])
    started.child.kill('SIGINT')
    expect((await started.ended).stdout).to.equal(`${line}\n`)
  })

  it('after a full crash, is ready only once the storage nodes have connected to the new leader', async () => {
    const dir = join(directory, 'crashed')
    const flags = [
      'up',
      '--dir',
      dir,
      '--meta',
      '1',
      '--storage',
      '3',
      '--timeout',
      '5m',
      '--port',
      String(portForUp()),
    ]
    const read = async () => JSON.parse(await readFile(join(dir, 'cluster.json'), 'utf8')) as ClusterFile
    const start = (): Running => {
      running = spawnCli(flags)
      return running
    }
    const isReady = (one: Running) => () => one.output().includes('holdfast is ready')
    const first = start()
    await until('holdfast is ready', isReady(first))
    const before = await read()
    for (const { pid } of [before, ...before.meta, ...before.storage]) process.kill(pid as number, 'SIGKILL')
    await first.ended
    const again = start()
    const storage = await until('other processes', async () => {
      const now = await read()
      return now.pid === again.pid && now.storage.map(({ pid }) => pid)
    })
    expect(storage).to.not.include(0)
    for (const pid of storage) process.kill(pid, 'SIGSTOP')
    try {
      await until('the leader misses them', async () => {
        const { code, stdout } = await runCli(['status', '--json', '--dir', dir])
        return code === 0 && (JSON.parse(stdout) as ClusterStatus).nodes.every(({ health }) => health !== 'up')
      })
      expect(isReady(again)(), again.output()).to.equal(false)
    } finally {
      // A paused process would not notice that its parent is gone.
      for (const pid of storage) process.kill(pid, 'SIGCONT')
    }
    await until('holdfast is ready', isReady(again))
    expect((await runCli(['mb', 'bucket', '--dir', dir])).code).to.equal(0)
    expect((await runCli(['put', '-', 'bucket/key', '--write', 'all', '--dir', dir], 'kept')).code).to.equal(0)
    again.child.kill('SIGINT')
    expect((await again.ended).code).to.equal(0)
  })
})
