/** `holdfast up`: a whole cluster from one command, gone with it, found again by the next one. */

import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { ClusterFile } from '../../src/main/local/cluster-file.ts'
import type { ClusterStatus } from '../../src/sdk/api/admin-types.ts'
import { freePort, type Running, runCli, spawnCli, until } from '../support/processes.ts'

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

describe('real processes: holdfast up', () => {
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

  async function up(): Promise<{ started: Running; file: ClusterFile }> {
    const started = spawnCli(['up', '--dir', directory, '--port', String(await freePort())])
    running = started
    await until(
      'holdfast is ready',
      () => {
        if (started.child.exitCode !== null) throw new Error(started.output())
        return started.output().includes('holdfast is ready')
      },
      60_000,
    )
    return { started, file: JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile }
  }

  it('starts seven processes in two zones, says when it is ready, and takes all of them with it', async () => {
    const { started, file } = await up()
    expect(file.meta).to.have.length(3)
    expect(file.storage).to.have.length(4)
    expect(new Set(file.storage.map((node) => node.zone)).size).to.equal(2)
    expect((await runCli(['mb', 'bucket', '--dir', directory])).code).to.equal(0)
    expect((await runCli(['put', '-', 'bucket/key', '--write', 'all', '--dir', directory], 'kept')).code).to.equal(0)
    started.child.kill('SIGINT')
    const ended = await started.ended
    expect(ended.code, ended.stderr).to.equal(0)
    for (const node of [...file.meta, ...file.storage]) expect(isAlive(node.pid), node.id).to.equal(false)
  })

  it('fails at once where there can be no directory', async () => {
    await writeFile(join(directory, 'file'), '')
    for (const dir of ['/proc/nope', join(directory, 'file', 'below')]) {
      const ended = await runCli(['up', '--dir', dir])
      expect(ended.code, ended.stderr).to.equal(1)
      expect(ended.stderr).to.match(/^holdfast: make the directory [^\n]*\n$/)
    }
    expect((await runCli(['up', '--dir', directory, '--timeout', 'soon'])).code).to.equal(2)
    // As where root has started one before.
    const taken = join(directory, 'taken')
    await mkdir(join(taken, 'logs', 'm1.log'), { recursive: true })
    const ended = await runCli(['up', '--dir', taken])
    expect(ended.code, ended.stderr).to.equal(1)
    expect(ended.stderr).to.match(/^holdfast: start the cluster in [^\n]*\n$/)
  })

  it('says as JSON that it is ready; status ends with 5 and names who answers once the quorum is gone', async () => {
    const dir = join(directory, 'json')
    const flags = ['--dir', dir, '--port', String(await freePort()), '--storage', '1', '--json', '--timeout', '50s']
    const started = spawnCli(['up', ...flags])
    running = started
    // Asked for too early, which ends nothing.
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
      // It does not try until its time is over: that would be told as a timeout.
      const ended = await runCli(['status', '--json', '--dir', dir, '--timeout', '100s'])
      return ended.code === 5 && (JSON.parse(ended.stdout) as { verdict: string; meta: { reachable: boolean }[] })
    })
    expect(status.verdict).to.equal('no quorum')
    expect(status.meta.map((node) => node.reachable)).to.deep.equal([true, false, false])
    started.child.kill('SIGINT')
    expect((await started.ended).stdout).to.equal(`${line}\n`)
  })

  it('finds the data again, says when a child dies, and its children end when it is killed', async () => {
    const { started, file } = await up()
    expect((await runCli(['get', 'bucket/key', '-', '--dir', directory])).stdout).to.equal('kept')
    const [gone, victim] = file.storage
    const removed = await runCli(['node', 'remove', gone?.id as string, '--yes', '--dir', directory])
    expect(removed.code, removed.stderr).to.equal(0)
    // A meta node that was removed ends by itself, which is no death.
    const planned = file.meta[2]
    expect((await runCli(['meta', 'remove', planned?.id as string, '--yes', '--dir', directory])).code).to.equal(0)
    await until('the removed node has ended', () => !isAlive(planned?.pid as number))
    await until('up says that it was removed', () => started.output().includes(`${planned?.id} was removed`))
    process.kill(victim?.pid as number, 'SIGKILL')
    await until('up says that the child died', () => started.output().includes(`${victim?.id} (pid`))
    const said = started.output().split('\n')
    expect(said.filter((line) => line.startsWith(`meta node ${planned?.id}`))).to.have.length(1)
    expect((await runCli(['get', 'bucket/key', '-', '--dir', directory])).stdout).to.equal('kept')
    started.child.kill('SIGKILL')
    await started.ended
    await until('the children are gone', () => [...file.meta, ...file.storage].every((node) => !isAlive(node.pid)))
  })

  it('is ready after a crash of everything when the storage nodes are with the new leader, not before', async () => {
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
      String(await freePort()),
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
    for (const pid of storage) process.kill(pid, 'SIGSTOP')
    try {
      await until('the leader misses them', async () => {
        const { code, stdout } = await runCli(['status', '--json', '--dir', dir])
        return code === 0 && (JSON.parse(stdout) as ClusterStatus).nodes.every(({ health }) => health !== 'up')
      })
      expect(isReady(again)(), again.output()).to.equal(false)
    } finally {
      // One that stands still does not notice that its parent is gone.
      for (const pid of storage) process.kill(pid, 'SIGCONT')
    }
    await until('holdfast is ready', isReady(again))
    expect((await runCli(['mb', 'bucket', '--dir', dir])).code).to.equal(0)
    expect((await runCli(['put', '-', 'bucket/key', '--write', 'all', '--dir', dir], 'kept')).code).to.equal(0)
    again.child.kill('SIGINT')
    expect((await again.ended).code).to.equal(0)
  })

  it('starts again where its directory was moved to, without the storage node that was removed', async () => {
    const moved = `${directory}-moved`
    await rename(directory, moved)
    directory = moved
    const { started } = await up()
    expect(started.output()).to.match(/storage node \w+ was removed/)
    expect((await runCli(['get', 'bucket/key', '-', '--dir', directory])).stdout).to.equal('kept')
    started.child.kill('SIGINT')
    expect((await started.ended).code).to.equal(0)
  })
})
