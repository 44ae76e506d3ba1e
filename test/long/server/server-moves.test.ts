/** Clusters that move to `holdfast server`, and machines that change their disks or their address. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type NewKey, type Store } from '../../../src/main/index.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { contentOf, expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: separate processes that move to holdfast server', () => {
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)
  const processes = new Map<TestMachine, Running[]>()
  const env: Record<string, string> = {}
  let store: Store

  async function holdfast(args: string): Promise<string> {
    const { code, stdout, stderr } = await spawnCli(args.split(' '), { env }).ended
    expect(code, `${args}: ${stderr}`).to.equal(0)
    return stdout
  }

  async function stopProcesses(one: TestMachine): Promise<void> {
    for (const { child, ended } of processes.get(one) ?? []) {
      child.kill('SIGTERM')
      await ended
    }
  }

  /** Machine a has a storage node for each of its two disks, as the install guide advises. */
  const disksOf = (one: TestMachine): string[] => (one.name === 'a' ? [one.disk, `${one.disk}2`] : [one.disk])

  before(async () => {
    const certs = machine.path('certs')
    await holdfast(`cert init --cluster prod --dir ${certs}`)
    const meta = all().map(({ host, port }) => `${host}:${port}`)
    const peers = all().map(({ name }, at) => `m${name}=${meta[at]}`)
    for (const one of all()) {
      const { name, host, port, dir } = one
      const start = async (role: string, id: string, offset: number, flags: string): Promise<Running> => {
        await holdfast(`cert issue ${role} ${id} --host ${host} --dir ${certs}`)
        const tls = `--tls-ca ${certs}/ca.pem --tls-cert ${certs}/${role}-${id}.pem --tls-key ${certs}/${role}-${id}.key`
        return spawnCli(
          `${role} --id ${id} --listen ${host}:${port + offset} --machine ${name} ${tls} ${flags}`.split(' '),
        )
      }
      const storage = disksOf(one).map((disk, at) =>
        start('storage', `s${name}${at}`, 10 + at, `--disk ${disk} --zone rack-${name} --meta ${meta.join()}`),
      )
      const flags = `--data ${dir}/meta --peers ${peers.join()} --master-key-file ${certs}/master.key`
      processes.set(one, await Promise.all([...storage, start('meta', `m${name}`, 0, flags)]))
    }
    Object.assign(env, { HOLDFAST_META: meta.join(), HOLDFAST_CA: `${certs}/ca.pem` })
    const own = `--cert ${certs}/meta-ma.pem --cert-key ${certs}/meta-ma.key`
    const key = JSON.parse(await holdfast(`user add admin --policy admin --json ${own}`)) as NewKey
    Object.assign(env, { HOLDFAST_ACCESS_KEY: key.accessKeyId, HOLDFAST_SECRET_KEY: key.secretAccessKey })
    store = await connect({ meta, ca: `${certs}/ca.pem`, credentials: key })
    await store.buckets.create('photos')
  })
  after(async () => {
    await store?.close()
    for (const one of all()) await stopProcesses(one)
  })

  it('keep their nodes, zones, data and defaults, one machine at a time and without a failed request', async () => {
    const untilHealthy = (): Promise<unknown> =>
      until('the cluster is healthy', async () => {
        const { verdict, nodes, codes } = await store.admin.status()
        expect([verdict, nodes.length], JSON.stringify(codes)).to.eql(['healthy', 4])
        return true
      })
    await untilHealthy()
    const keys: string[] = []
    const moving = new AbortController()
    const load = (async () => {
      while (!moving.signal.aborted) {
        await store.put('photos', `key-${keys.length}`, contentOf(`key-${keys.length}`))
        keys.push(`key-${keys.length}`)
        await new Promise((resolve) => setTimeout(resolve, 50))
      }
    })()
    load.catch(() => undefined)
    try {
      await holdfast(`cert import ${machine.path('certs')}`)
      writeFileSync(machine.path('token'), await holdfast('token create'))
      for (const [at, one] of all().entries()) {
        await stopProcesses(one)
        await one.start([...all()[(at + 1) % 3]!.joinFlags(machine.path('token')), '--disk', ...disksOf(one)])
        await untilHealthy()
      }
    } finally {
      moving.abort()
    }
    await load
    const { meta, nodes } = await store.admin.status()
    expect(meta.map(({ id }) => id)).to.have.members(['ma', 'mb', 'mc'])
    expect(nodes.map(({ id, zone }) => `${id} ${zone}`)).to.have.members([
      'sa0 rack-a',
      'sa1 rack-a',
      'sb0 rack-b',
      'sc0 rack-c',
    ])
    expect(await store.admin.defaults.get()).to.include({ replicas: 'fixed', objectOwnership: null })
    for (const key of keys)
      expect(contentOf(key).equals(await (await store.get('photos', key)).bytes()), key).to.equal(true)
  })
})

describe('long: a single process that grows', () => {
  const machine = testMachines()
  const second = (): string => machine.path('second-disk')
  const replicasOf = async (key: string): Promise<number | undefined> => {
    const { chunks } = await machine('a').withStore((store) => store.stat('photos', key))
    return chunks[0]?.replicas.filter(({ state }) => state === 'current').length
  }
  let keys: string[]

  it('copies its data to a second disk', async () => {
    const a = machine('a')
    await a.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
    keys = await s3Load(a, 'photos').stop()
    await a.stop()
    await a.start(['--init', '--single', '--disk', a.disk, second()])
    await until('the object has two replicas', async () => (await replicasOf(keys[0]!)) === 2)
  })

  it('refills a replaced disk, but only on request', async () => {
    const a = machine('a')
    await a.stop()
    rmSync(a.disk, { recursive: true })
    mkdirSync(a.disk)
    const flags = ['--init', '--single', '--disk', a.disk, second()]
    await a.start(flags)
    expect(a.running.output()).to.include('--empty-disk accept')
    await expectStored(a, 'photos', keys)
    await a.stop()
    await a.start([...flags, '--empty-disk', 'accept'], { HOLDFAST_REPAIR_WAIT_AT_RISK: '1s' })
    await expectStored(a, 'photos', keys)
    await until('the object has two replicas', async () => (await replicasOf(keys[0]!)) === 2)
  })

  it('moves to another address, and takes in a second machine there', async () => {
    const [a, moved, b] = [machine('a'), machine('moved'), machine('b')]
    await a.stop()
    await a.start(['--init', '--disk', a.disk, second(), '--listen', moved.host])
    expect(a.file.s3?.endpoint).to.include(moved.host)
    writeFileSync(join(a.dir, 'token'), await a.ok('token create'))
    await b.start(moved.joinFlags(join(a.dir, 'token')))
    await expectStored(b, 'photos', keys)
    await until('the object has three replicas', async () => (await replicasOf(keys[0]!)) === 3)
  })
})
