/** The image grows and shrinks with a read-only root and under limits. It needs a container engine. The tests run in order. */

import { readFileSync } from 'node:fs'
import { globalAgent } from 'node:http'
import { expect } from 'chai'
import { familyOf, mebibytesOf, workersOf } from '../../../bench/lib/usage.ts'
import type { S3Access } from '../../../bench/peers/s3-store.ts'
import { findCompose } from '../../support/compose-project.ts'
import { freePort, runCommand, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type RawReply, type RawRequest, sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { connectionsHeld, fullLoad } from '../../support/server/growth.ts'
import { isAlive } from '../../support/server/machines.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const compose = await findCompose()
const engine = typeof compose === 'string' ? { [compose]: false } : {}
requires(engine, 'mc', { root: process.getuid?.() === 0 }).describe('long: a container under load', () => {
  const path = temporaryDirectory()
  const name = `holdfast-growth-${process.pid}`
  const root = { accessKeyId: 'minio-admin', secretAccessKey: 'choose-a-long-secret' }
  const variables = {
    MINIO_ROOT_USER: root.accessKeyId,
    MINIO_ROOT_PASSWORD: root.secretAccessKey,
    MINIO_DOMAIN: 's3.example.com',
    MINIO_API_CORS_ALLOW_ORIGIN: 'https://app.example.com',
    HOLDFAST_BUCKETS: 'bench,watched',
    HOLDFAST_S3_TLS: 'off',
    HOLDFAST_CORES: '8',
  }
  let [endpoint, pid, restingMiB] = ['', 0, 0]
  let access: S3Access

  async function docker(line: string): Promise<string> {
    const { code, output } = await runCommand('docker', line.split(' '), 800_000)
    expect(code, `${line}: ${output}`).to.equal(0)
    return output.trim()
  }

  const holdfast = (line: string): Promise<string> => docker(`exec ${name} holdfast ${line}`)
  const log = (): string => readFileSync(`/proc/${pid}/root/data/logs/gateway.log`, 'utf8')
  const memoryMiB = (): number => mebibytesOf(familyOf(pid), 'Pss')
  const s3 = async (request: RawRequest, key = root): Promise<RawReply> =>
    sendRaw(endpoint, { ...request, headers: await signedHeaders(endpoint, key, request) })

  /** New connections go to the workers in turn, so these reach all of them. */
  async function everywhere<T>(send: () => Promise<T>): Promise<T[]> {
    return [...new Set(await Promise.all(Array.from({ length: 12 }, send)))]
  }

  async function start(): Promise<void> {
    await docker(`start ${name}`)
    pid = Number(await docker(`inspect --format {{.State.Pid}} ${name}`))
    await until('S3 answers', async () => (await s3({ method: 'HEAD', path: '/watched' })).status === 200)
  }

  function grow(): Promise<void> {
    const serving = (): number[] => workersOf(pid).filter((worker) => connectionsHeld(worker, 7480) > 0)
    const hasGrown = (): boolean => serving().length >= 2 && connectionsHeld(pid, 7480) === 0
    return fullLoad(access).whileWaiting(until('the workers have all connections', hasGrown))
  }

  before(async () => {
    const port = await freePort()
    endpoint = `http://127.0.0.1:${port}`
    access = { ...root, endpoints: [`127.0.0.1:${port}`] }
    await docker(`build --quiet --file deploy/Dockerfile --tag ${name} .`)
    const limits = '--read-only --user 1000 --cap-drop ALL --cpus 2 --memory 4g --pids-limit 80'
    const flags = Object.entries(variables).map(([variable, value]) => `--env ${variable}=${value}`)
    await docker(`create --name ${name} ${limits} --publish 127.0.0.1:${port}:7480 ${flags.join(' ')} ${name}`)
    await start()
  })

  after(async () => {
    await runCommand('docker', ['rm', '--force', '--volumes', name])
    await runCommand('docker', ['rmi', name])
  })

  it('stays one process while its pids allow no worker, and grows when they do', async () => {
    await until('the server is ready', async () => (await docker(`logs ${name}`)).includes('up to 2 workers'))
    restingMiB = memoryMiB()
    await fullLoad(access).whileWaiting(until('it finds no room', () => log().includes('no room for another worker')))
    expect(workersOf(pid)).to.eql([])
    await docker(`update --pids-limit 200 ${name}`)
    await grow()
    expect(workersOf(pid), 'one for every 2 GiB').to.have.length(2)
    expect(readFileSync(`/proc/${pid}/net/unix`, 'utf8'), 'the nodes need no TLS').to.match(
      / 03 +\d+ \/dev\/shm\/holdfast-/,
    )
  })

  it("obeys MinIO's variables in every worker", async () => {
    await s3({ method: 'PUT', path: '/watched/first', body: 'text' })
    const named = { path: '/first', headers: { host: 'watched.s3.example.com' } }
    expect(await everywhere(async () => (await s3(named)).text)).to.eql(['text'])
    const allowedFor = (origin: string): Promise<unknown[]> =>
      everywhere(
        async () => (await s3({ path: '/watched/first', headers: { origin } })).headers['access-control-allow-origin'],
      )
    expect(await allowedFor('https://app.example.com')).to.eql(['https://app.example.com'])
    expect(await allowedFor('https://other.example.com')).to.eql([undefined])
  })

  it("applies a bucket's new policy in every worker at once", async () => {
    const Statement = [{ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::watched/*' }]
    const anonymous = (): Promise<number[]> =>
      everywhere(async () => (await sendRaw(endpoint, { path: '/watched/first' })).status)
    for (let round = 0; round < 3; round++) {
      await s3({ method: 'PUT', path: '/watched?policy', body: JSON.stringify({ Version: '2012-10-17', Statement }) })
      expect(await anonymous()).to.eql([200])
      await s3({ method: 'DELETE', path: '/watched?policy' })
      expect(await anonymous()).to.eql([403])
    }
  })

  it('shares a request limit, counts the usage of all workers, and revokes a key in each', async () => {
    await holdfast('user add alice')
    const key = JSON.parse(await holdfast('key add alice --json'))
    await holdfast('user limit alice 5')
    let [sent, admitted] = [0, 0]
    const send = async (): Promise<number> => {
      const { status } = await s3({ path: '/' }, key)
      sent++
      if (status === 200) admitted++
      return status
    }
    await until('both workers refuse', async () => (await everywhere(send)).join() === '503')
    const [startMs, before] = [performance.now(), admitted]
    while (admitted < before + 25) await everywhere(send)
    // Workers with a limit each would need 2.5 s.
    expect(performance.now() - startMs).to.be.above(4000)
    await until('the usage has all requests', async () =>
      new RegExp(`^alice +0 B +0 +${sent} `, 'm').test(await holdfast('usage')),
    )
    await holdfast('user limit alice none')
    await holdfast(`key revoke ${key.accessKeyId}`)
    await until('the key is refused', async () => (await everywhere(send)).join() === '403', 5000)
  })

  it('shrinks after three quiet minutes and returns its memory, and mc watch misses no event', async () => {
    const host = endpoint.replace('//', `//${root.accessKeyId}:${root.secretAccessKey}@`)
    const watch = spawnProgram('mc', ['watch', 'hf/watched'], {
      env: { MC_HOST_hf: host, MC_CONFIG_DIR: path('mc'), MC_UPDATE: 'off' },
    })
    const keys: string[] = []
    const put = async (): Promise<void> => {
      keys.push(`key-${keys.length}.txt`)
      expect((await s3({ method: 'PUT', path: `/watched/${keys.at(-1)}`, body: 'text' })).status).to.equal(200)
      await until('mc has the event', () => watch.output().includes(keys.at(-1)!), 10_000)
    }
    try {
      await until(
        'mc listens',
        async () => (await s3({ method: 'PUT', path: '/watched/first' })) && watch.output().includes('first'),
      )
      const grownMiB = memoryMiB()
      await put()
      globalAgent.destroy()
      await until('only the worker with the listener is left', () => workersOf(pid).length === 1, 300_000)
      await put()
      expect(watch.output()).to.not.include('ERROR')
      watch.child.kill()
      await until('no worker is left', () => workersOf(pid).length === 0)
      await until('the memory has returned', () => memoryMiB() < restingMiB + (grownMiB - restingMiB) / 4)
      process.stdout.write(
        `MiB at rest, grown and shrunk: ${[restingMiB, grownMiB, memoryMiB()].map(Math.round).join(', ')}\n`,
      )
    } finally {
      watch.child.kill()
    }
    expect(log()).to.not.match(/died|did not start/)
  })

  it('ends cleanly at docker stop while workers run, and leaves none when it is killed', async () => {
    await grow()
    await docker(`stop ${name}`)
    expect(await docker(`inspect --format {{.State.ExitCode}} ${name}`)).to.equal('0')
    await start()
    expect(log())
      .to.include('s3 gateway stopped')
      .and.not.match(/died|did not start/)
    globalAgent.destroy()
    await grow()
    const workers = workersOf(pid)
    await docker(`kill ${name}`)
    await until('no worker is left', () => !workers.some(isAlive))
  })
})
