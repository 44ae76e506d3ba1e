/** A server on many cores starts its console and its further gateway workers only when they are used. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { Client } from '../../bench/s3/client.ts'
import { until } from '../support/processes.ts'
import { sendRaw } from '../support/s3/requests.ts'
import { childrenOf, type TestMachine, testMachines } from '../support/server/machines.ts'

describe('real processes: a server on four cores', () => {
  const machine = testMachines()
  let a: TestMachine
  const caOf = (): string => readFileSync(a.file.security!.ca, 'utf8')
  const consoles = (): number[] =>
    childrenOf(a.running.pid).filter((pid) => readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes('\0console\0'))
  const page = async (): Promise<number> =>
    (await sendRaw(`https://${a.host}:${a.port + 90}`, { path: '/' }, caOf())).status

  async function connectionsOf(worker: number): Promise<number> {
    const { text } = await sendRaw(`http://${a.host}:${a.port + 1080}`, { path: '/metrics' })
    return Number(new RegExp(`^holdfast_s3_connections\\{worker="${worker}"\\} (\\d+)`, 'm').exec(text)?.[1])
  }

  before(async () => {
    a = machine('a')
    await a.start(['--init'], { HOLDFAST_CORES: '4', HOLDFAST_BUCKETS: 'bench' })
  })

  it('starts the console at its first connections, serves those, and restarts it', async () => {
    expect(consoles()).to.eql([])
    expect(await Promise.all([page(), page(), page()])).to.eql([200, 200, 200])
    expect(await page()).to.equal(200)
    const [first] = consoles()
    process.kill(first!, 'SIGKILL')
    await until('another console serves', async () => !consoles().includes(first!) && (await page()) === 200)
  })

  it('starts a second worker when the first does not keep up, and it gets connections of running clients', async () => {
    const { endpoint, pid, ...key } = a.file.s3!
    expect(a.running.output()).to.include('up to 2 workers')
    expect(childrenOf(pid)).to.have.length(1)
    await a.s3('PUT', '/bench/key', 'text')
    const client = new Client({ ...key, endpoints: [new URL(endpoint).host], ca: caOf() })
    let isOver = false
    const read = async (): Promise<void> => {
      while (!isOver) expect(await client.call('GET', '/bench/key')).to.equal('text')
    }
    const load = Promise.all(Array.from({ length: 32 }, read))
    // On a busy host, this process cannot send enough requests to saturate a worker.
    const [first] = childrenOf(pid)
    await until('the clients have their connections', async () => (await connectionsOf(1)) >= 16)
    process.kill(first!, 'SIGSTOP')
    await until('a second worker starts', () => childrenOf(pid).length === 2).finally(() =>
      process.kill(first!, 'SIGCONT'),
    )
    const isShared = async (): Promise<boolean> => (await connectionsOf(2)) >= 4
    await Promise.all([until('both workers have connections', isShared).finally(() => (isOver = true)), load])
  })
})
