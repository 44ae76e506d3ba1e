/**
 * `holdfast server` from one disk to three machines. The two that join have several workers and storage processes.
 * The tests share one cluster and run in order.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../support/content.ts'
import { spawnCli, until } from '../support/processes.ts'
import { sendRaw } from '../support/s3/requests.ts'
import { followAdvice } from '../support/server/advice.ts'
import {
  childrenOf,
  expectManyCoreLayout,
  expectStored,
  familyOf,
  isAlive,
  manyCoreFlags,
  s3Load,
  testMachines,
} from '../support/server/machines.ts'

describe('real processes: holdfast server', () => {
  const machine = testMachines()
  let keys: string[] = []

  it('creates a cluster only with --init, and only on empty directories (server rule 1)', async () => {
    const a = machine('a')
    expect(await a.refusal([])).to.include('belongs to no cluster')
    writeFileSync(machine.path('bad-token'), `HF1.${'0'.repeat(64)}.${'0'.repeat(12)}.${'0'.repeat(64)}\n`)
    expect(await a.refusal(machine('b').joinFlags(machine.path('bad-token')))).to.include(machine('b').host)
    for (const directory of [a.dir, a.disk]) {
      mkdirSync(directory, { recursive: true })
      writeFileSync(join(directory, 'notes.txt'), 'mine')
      expect(await a.refusal(['--init']))
        .to.include(directory)
        .and.include('notes.txt')
      rmSync(join(directory, 'notes.txt'))
    }
    expect(await a.refusal(['--init', '--advertise', machine('b').host])).to.include('does not lead to this machine')
  })

  it('stores one copy on one disk, says so, and prints no secret', async () => {
    const a = machine('a')
    await a.start(['--init'])
    const { s3, security } = a.file
    const output = a.running.output()
    expect(output)
      .to.include(`https://${a.host}:${a.port + 80}`)
      .and.include(security!.adminKey!)
    expect(output)
      .to.include(`server ${a.joinFlags().join(' ')} --data`)
      .and.include('one copy of each object')
    for (const secret of [s3!.secretAccessKey, readFileSync(join(a.dir, 'join-token'), 'utf8').trim()]) {
      expect(output).not.to.include(secret)
    }
    expect((await a.s3('PUT', '/photos')).status).to.equal(200)
    expect((await a.s3('GET', '/photos?ownershipControls')).text).to.include('BucketOwnerEnforced')
    keys = await s3Load(a, 'photos').stop()
    expect(await a.ok('status')).to.match(/one (copy|replica)/)
    expect((await spawnCli(['ls', '--meta', `${a.host}:${a.port}`]).ended).code).to.equal(7)
    const second = await a.spawn(['--init']).ended
    expect(second.stderr).to.include('is already running')
  })

  it('reads large objects from the local disk', async () => {
    const a = machine('a')
    const body = content(1, (6 << 20) + 123)
    expect((await a.s3('PUT', '/photos/large', body)).status).to.equal(200)
    const counter = async (name: string) => {
      const { text } = await sendRaw(`http://${a.host}:${a.port + 1080}`, { path: '/metrics' })
      return Number(new RegExp(`^holdfast_local_read_${name}_total (\\d+)`, 'm').exec(text)?.[1] ?? 0)
    }
    await until('two gets were local', async () => {
      expect((await a.s3('GET', '/photos/large')).bytes.equals(body)).to.equal(true)
      return (await counter('bytes')) >= 2 * body.length
    })
    expect(await counter('fallbacks')).to.equal(0)
    expect((await a.s3('DELETE', '/photos/large')).status).to.equal(204)
  })

  it('grows to three replicas and three members under load, without a failed request', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    const load = s3Load(a, 'photos')
    await b.start([...manyCoreFlags(b), ...a.joinFlags()])
    const token = await a.ok('token create --uses 1')
    expect(token).to.match(/^\S+\n$/)
    writeFileSync(machine.path('token'), token)
    await c.start([...manyCoreFlags(c), ...a.joinFlags(machine.path('token'))])
    await a.untilHealthy(3, 5)
    keys.push(...(await load.stop()))
    const status = await c.untilHealthy(3, 5)
    expect(status.tolerance?.machines, JSON.stringify(status.tolerance)).to.equal(1)
    const { chunks } = await c.withStore((store) => store.stat('photos', keys[0]!))
    expect(chunks[0]?.replicas.map(({ node }) => node[0])).to.have.members(['a', 'b', 'c'])
  })

  it('serves S3 and the console on every machine, with one key', async () => {
    for (const one of [machine('b'), machine('c')]) {
      expectManyCoreLayout(one)
      keys.push(...(await s3Load(one, 'photos').stop()))
      expect(one.file.s3).to.include({ accessKeyId: machine('a').file.s3!.accessKeyId })
      await expectStored(one, 'photos', keys.slice(-2))
      const ca = readFileSync(one.file.security!.ca, 'utf8')
      const url = `https://${one.host}:${one.port + 90}`
      expect((await until('the console answers', () => sendRaw(url, { path: '/' }, ca))).status).to.equal(200)
    }
  })

  it('keeps a verified backup on the disk of each member', async () => {
    await machine('a').withStore((store) =>
      until('three machines have one', async () => (await store.admin.status()).lastBackup?.machines.length === 3),
    )
    for (const name of ['a', 'b', 'c']) {
      const disks = machine(name).file.storage.flatMap((node) => node.disks)
      expect(
        disks.some((disk) => existsSync(join(disk, 'meta-backups'))),
        name,
      ).to.equal(true)
    }
  })

  it('refuses a used token, a duplicate name, and --init on a disk with data', async () => {
    const [a, d] = [machine('a'), machine('d')]
    expect(await d.refusal(a.joinFlags(machine.path('token')))).to.match(/token.*used/)
    expect(await d.refusal([...a.joinFlags(), '--machine', 'b'])).to.match(
      /"?b"?.*(exists|already|taken)|already.*"?b"?/,
    )
    expect(await d.refusal(['--init', '--disk', a.disk])).to.include('holds data of a cluster')
  })

  it('restarts a child that dies, and ends all children when it is killed (server rule 12)', async () => {
    const c = machine('c')
    const killed = c.file.s3!.pid
    process.kill(killed, 'SIGKILL')
    await until('the gateway serves again', async () => (await c.s3('HEAD', '/photos')).status === 200)
    expect(c.file.s3!.pid).to.be.above(0).and.not.equal(killed)
    expect(c.running.output()).to.include('the S3 gateway is restarted')
    expect(childrenOf(c.running.pid)).to.have.length(5)
    const children = familyOf(c.running.pid)
    c.running.child.kill('SIGKILL')
    await until('the children have ended', () => !children.some(isAlive))
  })

  it('refuses a mistyped disk, and its advice restarts the machine after a power failure', async () => {
    const c = machine('c')
    writeFileSync(join(c.dir, 'cluster.json'), '')
    const message = await c.refusal(['--disk', `${c.disk}-typo`, `${c.disk}-2`])
    expect(message).to.include(`${c.disk} with data is not given`)
    await followAdvice(c, message)
    await expectStored(c, 'photos', keys.slice(0, 2))
  })

  it('keeps the quorum when two machines restart without their disks, and takes the disks back', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    await Promise.all([b.stop(), c.stop()])
    const disks = [b, c].flatMap(({ disk }) => [disk, `${disk}-2`])
    for (const disk of disks) renameSync(disk, `${disk}-away`)
    mkdirSync(c.disk)
    await Promise.all([b.start(), c.startAsUnit()])
    await until('the status names both disks', async () => {
      const { stdout } = await a.cli('status')
      return [b, c].every(({ disk, name }) => stdout.replaceAll(/\s+/g, ' ').includes(`${name}:${disk}`))
    })
    await expectStored(c, 'photos', keys.slice(0, 2))
    expect([existsSync(b.disk), readdirSync(c.disk)]).to.eql([false, []])
    const before = c.file.storage
    for (const disk of disks) renameSync(`${disk}-away`, disk)
    await a.untilHealthy(3, 5)
    expect(c.file.storage, 'no process was restarted').to.eql(before)
    expect((await c.stop())?.code).to.equal(0)
    expect(c.file.pid).to.equal(0)
  })
})
