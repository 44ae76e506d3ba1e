/** `holdfast up` starts a cluster, stops it on exit, and finds its data on the next run. */

import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { ClusterFile } from '../../src/main/local/cluster-file.ts'
import { portForUp, runCli, type Running, spawnCli, until } from '../support/processes.ts'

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
    const started = spawnCli(['up', '--dir', directory, '--port', String(portForUp())])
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

  it('starts seven processes in two zones, with undo on, reports readiness, and stops them on exit', async () => {
    const { started, file } = await up()
    expect(file.meta).to.have.length(3)
    expect(file.storage).to.have.length(4)
    expect(new Set(file.storage.map((node) => node.zone)).size).to.equal(2)
    expect((await runCli(['mb', 'bucket', '--dir', directory])).code).to.equal(0)
    expect((await runCli(['put', '-', 'bucket/key', '--write', 'all', '--dir', directory], 'kept')).code).to.equal(0)
    expect((await runCli(['mb', 'bucket', '--dir', directory])).code).to.equal(4)
    const again = await runCli(['mb', 'bucket', '--ignore-existing', '--json', '--dir', directory])
    expect(JSON.parse(again.stdout)).to.include({ name: 'bucket', objects: 1 })
    expect((await runCli(['defaults', '--dir', directory])).stdout).to.match(/^undo +7d$/m)
    expect((await runCli(['defaults', 'set', '--undo', 'off', '--dir', directory])).code).to.equal(0)
    started.child.kill('SIGINT')
    const ended = await started.ended
    expect(ended.code, ended.stderr).to.equal(0)
    for (const node of [...file.meta, ...file.storage]) expect(isAlive(node.pid), node.id).to.equal(false)
  })

  it('fails at once if the directory cannot be created', async () => {
    await writeFile(join(directory, 'file'), '')
    for (const dir of ['/proc/nope', join(directory, 'file', 'below')]) {
      const ended = await runCli(['up', '--dir', dir])
      expect(ended.code, ended.stderr).to.equal(1)
      expect(ended.stderr).to.match(/^holdfast: make the directory [^\n]*\n$/)
    }
    expect((await runCli(['up', '--dir', directory, '--timeout', 'soon'])).code).to.equal(2)
    // Simulates a directory that root has used before.
    const taken = join(directory, 'taken')
    await mkdir(join(taken, 'logs', 'm1.log'), { recursive: true })
    const ended = await runCli(['up', '--dir', taken])
    expect(ended.code, ended.stderr).to.equal(1)
    expect(ended.stderr).to.match(/^holdfast: start the cluster in [^\n]*\n$/)
  })

  it('finds the data and the settings again, says when a child dies, and its children end when it is killed', async () => {
    const { started, file } = await up()
    expect((await runCli(['get', 'bucket/key', '-', '--dir', directory])).stdout).to.equal('kept')
    expect((await runCli(['defaults', '--dir', directory])).stdout).to.match(/^undo +off$/m)
    const [gone, victim] = file.storage
    const removed = await runCli(['node', 'remove', gone?.id as string, '--yes', '--dir', directory])
    expect(removed.code, removed.stderr).to.equal(0)
    // A removed meta node exits by itself. That must not be reported as a crash.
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

  it('restarts from a moved directory, without the removed storage node', async () => {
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
