/** Gateway workers that follow the load, when they fail and in the layout with separate processes. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { globalAgent } from 'node:https'
import { expect } from 'chai'
import { workersOf } from '../../../bench/lib/usage.ts'
import { freePort, until } from '../../support/processes.ts'
import { accessOf, connectionsHeld, fullLoad, growthVariables } from '../../support/server/growth.ts'
import { isAlive, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: gateway workers that follow the load', () => {
  const machine = testMachines()
  const workers = ({ file }: TestMachine): number[] => workersOf(file.s3!.pid)
  const serving = (one: TestMachine): number[] => workers(one).filter((pid) => connectionsHeld(pid, one.port + 80) > 0)
  const grow = (one: TestMachine): Promise<void> =>
    fullLoad(accessOf(one)).whileWaiting(until('two workers serve', () => serving(one).length === 2))

  function timesOf({ dir }: TestMachine, event: string): number[] {
    const lines = readFileSync(`${dir}/logs/gateway.log`, 'utf8').split('\n')
    return lines.filter((line) => line.includes(event)).map((line) => Date.parse(JSON.parse(line).time))
  }

  async function withGrpcPort({ host, name }: TestMachine): Promise<string[]> {
    writeFileSync(machine.path(`${name}.yml`), `grpc-listen: ${host}:${await freePort()}\n`)
    return ['--s3-config', machine.path(`${name}.yml`)]
  }

  afterEach(() => globalAgent.destroy())

  it('leave a single process serving if they cannot start, die or hang, and do not outlive it', async () => {
    const a = machine('a')
    const [fault, preload] = [machine.path('fault'), machine.path('fault.cjs')]
    writeFileSync(fault, '')
    writeFileSync(
      preload,
      `if (/worker-program/.test(process.argv[1]) && require('fs').existsSync('${fault}')) process.exit(3)`,
    )
    const env = { ...growthVariables, NODE_OPTIONS: `--require ${preload}` }
    await a.start(['--init', '--single', ...(await withGrpcPort(a))], env)
    const attempts = (): number[] => timesOf(a, 'starts more workers')
    await fullLoad(accessOf(a)).whileWaiting(
      until('four attempts have failed', () => timesOf(a, 'did not start').length >= 8).then(() => {
        rmSync(fault)
        return until('two workers serve', () => serving(a).length === 2)
      }),
    )
    expect(attempts()[4]! - attempts()[3]!, 'the wait has doubled three times').to.be.at.least(8000)

    globalAgent.destroy()
    for (const pid of workers(a)) process.kill(pid, 'SIGKILL')
    // These connections reach the port before the server knows of the deaths.
    const replies = await Promise.all([1, 2, 3, 4].map(() => a.s3('PUT', '/bench/after', 'text')))
    expect(replies.map(({ status }) => status)).to.eql([200, 200, 200, 200])

    await grow(a)
    const hung = workers(a)
    expect(hung.map((pid) => readdirSync(`/proc/${pid}/task`).length).filter((threads) => threads > 32)).to.eql([])
    globalAgent.destroy()
    for (const pid of hung) process.kill(pid, 'SIGSTOP')
    // Each worker holds up one connection until it is killed.
    const puts = [1, 2, 3].map(() => a.s3('PUT', '/bench/beside', 'text'))
    expect((await Promise.race(puts)).status).to.equal(200)
    expect(timesOf(a, 'hangs and is killed')).to.eql([])
    for (const pid of hung) process.kill(pid, 'SIGCONT')
    await Promise.all(puts)

    await grow(a)
    const last = workers(a)
    a.running.child.kill('SIGKILL')
    await until('no worker is left', () => !last.some(isAlive))
  })

  it('never start with --gateway-workers 1', async () => {
    const b = machine('b')
    await b.start(['--init', '--single', '--gateway-workers', '1'], growthVariables)
    const startMs = performance.now()
    const isOver = (): boolean => workers(b).length > 0 || performance.now() - startMs > 6000
    await fullLoad(accessOf(b)).whileWaiting(until('the load has lasted three times what a start needs', isOver))
    expect(workers(b)).to.eql([])
    await b.stop()
  })

  it('fall to one in a gateway of its own, which stays in the status, and rise again', async () => {
    const c = machine('c')
    await c.start(['--init', ...(await withGrpcPort(c))], growthVariables)
    // This load saturates the meta node first. A worker that does not answer counts as busy.
    const rise = async (): Promise<void> => {
      const [only] = workers(c)
      process.kill(only!, 'SIGSTOP')
      await until('a second worker starts', () => workers(c).length === 2).finally(() => process.kill(only!, 'SIGCONT'))
      await grow(c)
    }
    await rise()
    globalAgent.destroy()
    const failures: unknown[] = []
    await until('one worker is left', async () => {
      const reply = await c.s3('PUT', '/bench/light', 'text').catch(String)
      if (typeof reply === 'string' || reply.status !== 200) failures.push(reply)
      return workers(c).length === 1
    })
    expect(failures).to.eql([])
    await rise()
    expect([timesOf(c, '"level":"warn"'), timesOf(c, '"level":"error"')]).to.eql([[], []])
    expect(readFileSync(`${c.dir}/logs/meta.log`, 'utf8'))
      .to.include('gateway is up')
      .and.not.match(/gateway (left|is down)/)
  })

  it('replace the only worker within seconds, however often it dies', async () => {
    const d = machine('d')
    await d.start(['--init'], growthVariables)
    let waitedMs = 0
    for (let round = 0; round < 5; round++) {
      const [only] = workers(d)
      const startMs = performance.now()
      process.kill(only!, 'SIGKILL')
      await until('another worker starts', () => workers(d).some((pid) => pid !== only))
      waitedMs = performance.now() - startMs
    }
    expect(waitedMs, 'a wait that had doubled').to.be.below(8000)
  })
})
