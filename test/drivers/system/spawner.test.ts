/** A process that does direct I/O starts its children through the spawner. */

import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { createCommand } from '../../../src/drivers/system/command.ts'
import { openExtentFiles } from '../../../src/drivers/fs/extents.ts'
import {
  betweenTransfers,
  endIdleSpawner,
  startChild,
  transferBegan,
  transferEnded,
  transferHold,
} from '../../../src/drivers/system/spawner.ts'
import { until } from '../../support/processes.ts'

const drivers = new URL('../../../src/drivers/', import.meta.url).href

/** Uses everything of a storage node that needs a child, and prints how often it forked after its disk was open. */
const countForks = `
import { subscribe } from 'node:diagnostics_channel'
const [drivers, directory] = process.argv.slice(1)
const files = await (await import(drivers + 'fs/extents.js')).openExtentFiles(directory)
const { createCommand } = await import(drivers + 'system/command.js')
let forks = 0
subscribe('child_process', () => forks++)
await (await files.create(1, 65536)).close()
await files.punch(1, [{ offset: 4096, length: 4096 }])
await files.ballast(65536)
await files.space()
const check = await createCommand('echo fine').run(60000)
console.log(JSON.stringify({ forks, check }))
`

/** Opens files like a meta node. Prints its forks after the open, during a transfer, and after that transfer. */
const sequential = `
import { subscribe } from 'node:diagnostics_channel'
const [drivers, directory] = process.argv.slice(1)
const { startChild, transferBegan, transferEnded } = await import(drivers + 'system/spawner.js')
let forks = 0
subscribe('child_process', () => forks++)
await (await import(drivers + 'fs/extents.js')).openExtentFiles(directory, { isSequential: true })
const counts = [forks]
transferBegan()
const child = startChild('true', [])
counts.push(forks)
transferEnded()
console.log(JSON.stringify([...counts, forks, (await child.ended).exitCode]))
`

/** Exits while a child runs. The child writes its own and the spawner's pid to a file. */
const exitEarly = `
import { existsSync } from 'node:fs'
const [drivers, file] = process.argv.slice(1)
const { startChild, useSpawner } = await import(drivers + 'system/spawner.js')
useSpawner()
startChild('sh', ['-c', 'echo $$ $PPID > "$0.new"; mv "$0.new" "$0"; exec sleep 300', file])
setInterval(() => existsSync(file) && process.exit(0), 10)
`

async function isRunning(pid: string): Promise<boolean> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => undefined)
  return stat !== undefined && !stat.includes(') Z ')
}

describe('children of a process with extent files', () => {
  let directory: string
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-spawner-'))
    await openExtentFiles(directory)
  })
  afterEach(() => rm(directory, { recursive: true, force: true }))

  const run = (program: string, path: string): Promise<{ stdout: string }> =>
    promisify(execFile)(process.execPath, ['--input-type=module', '-e', program, drivers, path])

  it('start without a fork of that process', async () => {
    const { stdout } = await run(countForks, directory)
    expect(JSON.parse(stdout)).to.deep.equal({ forks: 0, check: { exitCode: 0, line: 'fine' } })
  })

  it('end with that process, and so does the spawner', async () => {
    const file = join(directory, 'pids')
    await run(exitEarly, file)
    const pids = (await readFile(file, 'utf8')).trim().split(' ')
    expect(pids).to.have.length(2)
    for (const pid of pids) await until(`process ${pid} has ended`, async () => !(await isRunning(pid)))
  })

  it('report a missing program, and are killed at their time limit', async () => {
    const missing = await startChild(join(directory, 'missing'), []).ended
    expect(missing.exitCode).to.equal(undefined)
    expect(missing.output).to.include('ENOENT')
    const command = createCommand(`[ -e ${directory}/quick ] || sleep 300`)
    expect((await command.run(200)).line).to.equal('timed out after 200 ms')
    await writeFile(join(directory, 'quick'), '')
    await until('the command runs again', async () => (await command.run(60_000)).exitCode === 0)
  })

  it('get a new spawner after an idle one has ended, even during a transfer', async () => {
    const spawnerPid = async (): Promise<string> => (await startChild('sh', ['-c', 'echo $PPID']).ended).output.trim()
    const first = await spawnerPid()
    transferBegan()
    try {
      endIdleSpawner()
      // This request arrives while the first spawner is still ending.
      const second = await spawnerPid()
      expect(second).to.match(/^\d+$/).and.not.equal(first)
      expect(await isRunning(first)).to.equal(false)
      endIdleSpawner()
      await until('the spawner has ended', async () => !(await isRunning(second)))
      expect(await spawnerPid()).to.match(/^\d+$/)
    } finally {
      transferEnded()
    }
  })

  it('get a new spawner after the first one died, once no transfer is in flight', async () => {
    const parent = Number((await startChild('sh', ['-c', 'echo $PPID']).ended).output)
    expect(parent).to.be.above(1).and.not.equal(process.pid)
    const launcher = /PPid:\s+(\d+)/.exec(await readFile(`/proc/${parent}/status`, 'utf8'))?.[1] ?? ''
    process.kill(parent, 'SIGSTOP')
    const lost = startChild('true', [])
    process.kill(parent, 'SIGKILL')
    expect(await lost.ended).to.deep.equal({ exitCode: undefined, output: 'the spawner process ended' })
    const children = (): Promise<string> => readFile(`/proc/self/task/${process.pid}/children`, 'utf8').catch(() => '')
    await until('the spawner is gone', async () => !(await children()).split(' ').includes(launcher))
    const before = await children()
    transferBegan()
    const next = startChild('echo', ['again'])
    const during = await children()
    transferEnded()
    expect(during).to.equal(before)
    expect(await next.ended).to.deep.equal({ exitCode: 0, output: 'again\n' })
  })

  it('are forked between transfers, for which busy disks wait briefly', async () => {
    let isForked = false
    transferBegan()
    const forked = betweenTransfers(
      () => void (isForked = true),
      () => true,
    )
    const { hold } = await until('new transfers wait', () => transferHold() && { hold: transferHold() })
    expect(isForked).to.equal(false)
    transferEnded()
    expect([isForked, transferHold()]).to.eql([true, undefined])
    await Promise.all([forked, hold])
  })

  it('are not forked while a transfer hangs, and hold no other transfer back for good', async () => {
    transferBegan()
    const attempts = [true, false].map((mayHold) =>
      betweenTransfers(
        () => expect.fail('forked'),
        () => mayHold,
      ),
    )
    const errors = await Promise.all(attempts.map((attempt) => attempt.catch(String)))
    transferEnded()
    for (const error of errors) expect(error).to.include('no moment')
    expect(transferHold()).to.equal(undefined)
  })

  it('need no spawner with sequential I/O until one is requested during a transfer', async () => {
    expect(JSON.parse((await run(sequential, directory)).stdout)).to.deep.equal([0, 0, 1, 0])
  })
})
