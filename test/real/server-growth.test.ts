/** `holdfast server --single` starts gateway workers under load, and ends them again. The tests run in order. */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { globalAgent } from 'node:https'
import { buffer } from 'node:stream/consumers'
import { expect } from 'chai'
import { workersOf } from '../../bench/lib/usage.ts'
import { Client, newObject } from '../../bench/s3/client.ts'
import { Connection } from '../../bench/s3/connection.ts'
import { Signer } from '../../bench/s3/signer.ts'
import { until } from '../support/processes.ts'
import { sendRaw } from '../support/s3/requests.ts'
import {
  accessOf,
  connectionsHeld,
  fullLoad,
  growthVariables,
  listenForEvents,
  openAnswer,
} from '../support/server/growth.ts'
import { type TestMachine, testMachines } from '../support/server/machines.ts'

describe('real processes: a single process under load', () => {
  const machine = testMachines()
  const large = newObject('large', 0, 32 << 20)
  let a: TestMachine
  let puts = 0
  const workers = (): number[] => workersOf(a.running.pid)
  const held = (pid: number): number => connectionsHeld(pid, a.port + 80)
  const haveMoved = (): boolean => workers().filter((pid) => held(pid) >= 4).length === 2 && held(a.running.pid) === 0
  const log = (): string => readFileSync(`${a.dir}/logs/gateway.log`, 'utf8')

  async function expectAllPutsCounted(): Promise<void> {
    const { text } = await sendRaw(`http://${a.host}:${a.port + 1080}`, { path: '/metrics' })
    expect(text).to.not.include('worker=')
    expect(text).to.match(new RegExp(`^holdfast_s3_requests_total\\{[^}]*"PutObject"[^}]*\\} ${puts}$`, 'm'))
    await until('each put is in the log', () => log().split('"PutObject"').length - 1 === puts)
  }

  before(async () => {
    a = machine('a')
    await a.start(['--init', '--single'], growthVariables)
    await new Client(accessOf(a)).putAll([large], 1)
    puts++
  })

  it('moves its open connections to workers, and fails no request', async () => {
    expect(a.running.output()).to.include('up to 2 workers')
    expect(workers()).to.eql([])
    const load = fullLoad(accessOf(a))
    await load.whileWaiting(until('the workers have all connections', haveMoved))
    puts += load.puts()
    await expectAllPutsCounted()
    // An inherited file would keep its space after its deletion.
    const files = workers().flatMap((pid) => readdirSync(`/proc/${pid}/fd`).map((fd) => `/proc/${pid}/fd/${fd}`))
    const paths = files.map((file) => readlinkSync(file, 'utf8'))
    expect(paths.filter((path) => path.startsWith(machine.path('a')) && !/gateway\.log$|extent-/.test(path))).to.eql([])
  })

  it('ends a quiet worker only after its download, its idle connection and its event listener', async () => {
    const access = accessOf(a)
    const load = fullLoad(access)
    const opened = until('the workers have all connections', haveMoved).then(async () => {
      const idle = new Connection(new Signer(access), access.endpoints[0]!, access.ca)
      // After a rebalancing, the client reconnects. The server closes a connection that never sends a request.
      const isKept = async (): Promise<boolean> =>
        !/connection: close/i.test(await idle.getRange(large.path, large.payload, 0, 10))
      await until('a worker keeps the connection open', isKept)
      return { idle, download: await openAnswer(access, large.path), listener: await listenForEvents(access, 'late') }
    })
    await load.whileWaiting(opened)
    const { idle, download, listener } = await opened
    const logged = log().length
    expect(held(a.running.pid)).to.equal(0)
    await until('the workers are no longer needed', () => /ends idle workers.*"workers":0/.test(log().slice(logged)))
    const { path, payload } = newObject('late', 0, 10)
    expect(await idle.put(path, payload)).to.match(/connection: close/i)
    idle.close()
    puts += load.puts() + 1
    expect(await buffer(download)).to.have.length(large.payload.bytes)
    await until('the listener has the event', () => listener.text().includes('late'))
    listener.close()
    globalAgent.destroy()
    await until('no worker is left', () => workers().length === 0)
    await expectAllPutsCounted()
    expect(log()).to.not.match(/"level":"(warn|error)"/)
    const { gateways } = await a.untilHealthy(1)
    expect(gateways?.map(({ state }) => state)).to.eql(['up'])
  })
})
