/** `holdfast up --single` as a real process. The tests share one directory and run in order. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { type ClusterFile, readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Ended, freePort, type Running, runCli, shell, until } from '../../support/processes.ts'
import { s3Client } from '../../support/s3/requests.ts'

describe('holdfast up --single', function () {
  this.timeout(120_000)
  let dir: string
  let up: Running
  const file = (): ClusterFile => readClusterFile(dir)!
  const pids = (): number[] => [...file().meta, ...file().storage, file().s3!].map(({ pid }) => pid)
  const holdfast = (args: string, input?: string): Promise<Ended> => runCli([...args.split(' '), '--dir', dir], input)

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-single-'))
    up = await startUp(dir, ['--single'])
    const s3 = file().s3!
    await s3Client(s3.endpoint, s3).send(new CreateBucketCommand({ Bucket: 'photos' }))
  })
  after(async () => {
    await stopUp(up)
    rmSync(dir, { recursive: true, force: true })
  })

  it('runs a healthy cluster in one process, and states its limits', async () => {
    expect(file()).to.include({ single: true, pid: up.pid })
    expect(pids()).to.eql(Array.from({ length: 5 }, () => up.pid))
    expect((await holdfast('put - photos/first --write all', 'first')).code).to.equal(0)
    for (const command of ['status', 'doctor']) {
      const { code, stdout } = await holdfast(command)
      expect(code, stdout).to.equal(0)
    }
    expect(up.output()).to.match(
      /^holdfast is ready \(1 meta, 3 storage.*a crash stops the whole cluster.*Watch it at.*\n$/,
    )
    for (const id of ['m1', 's3', 'gateway']) {
      const lines = readFileSync(join(dir, 'logs', `${id}.log`), 'utf8')
        .trimEnd()
        .split('\n')
      expect(new Set(lines.map((line) => (JSON.parse(line) as { by: string }).by))).to.eql(new Set([id]))
    }
  })

  it('is refused by a live drill, and by a second up', async () => {
    const drill = await holdfast('drill pause-node --live --yes')
    expect(drill.code, drill.stderr).to.equal(2)
    expect(drill.stderr).to.include('was started with --single')
    expect((await holdfast('up --single')).stderr).to.include('is "holdfast up" running')
    expect((await holdfast('cat photos/first')).stdout).to.equal('first')
  })

  it('keeps every acknowledged put across kill -9', async () => {
    const s3 = file().s3!
    const gateway = s3Client(s3.endpoint, s3)
    const store = await connect({ dir, retryMs: 500 })
    const bodyOf = (key: string): Buffer => Buffer.alloc(key.endsWith('0') ? 300_000 : 100, key)
    const acknowledged: string[][] = []
    const write = async (name: string, put: (key: string) => Promise<unknown>): Promise<void> => {
      const keys: string[] = []
      acknowledged.push(keys)
      for (;;) {
        const key = `${name}-${keys.length}`
        await put(key)
        keys.push(key)
      }
    }
    const writing = Promise.allSettled([
      write('sdk', (key) => store.put('photos', key, bodyOf(key))),
      write('s3', (Key) => gateway.send(new PutObjectCommand({ Bucket: 'photos', Key, Body: bodyOf(Key) }))),
    ])
    await until('both have written', () => acknowledged.every((keys) => keys.length > 12))
    up.child.kill('SIGKILL')
    await Promise.all([up.ended, writing])
    await store.close()
    up = await startUp(dir, ['--single'])
    for (const Key of acknowledged.flat()) {
      const { Body } = await gateway.send(new GetObjectCommand({ Bucket: 'photos', Key }))
      expect(bodyOf(Key).equals(await Body!.transformToByteArray()), Key).to.equal(true)
    }
  })

  it('records a clean stop, and grows into a cluster of processes', async () => {
    await stopUp(up)
    expect((await up.ended).code).to.equal(0)
    expect(new Set(pids())).to.eql(new Set([0]))
    up = await startUp(dir, ['--meta', '3', '--storage', '4'])
    expect(file().single).to.equal(undefined)
    expect(new Set(pids()).size).to.equal(8)
    expect((await holdfast('cat photos/first')).stdout).to.equal('first')
  })

  it('secures the grown cluster in one process, outlives a removed meta node, and ends on SIGHUP', async () => {
    await stopUp(up)
    up = await startUp(dir, ['--single', '--secure'])
    expect(file().s3?.endpoint).to.match(/^https:/)
    expect((await holdfast('meta remove m3 --yes')).code).to.equal(0)
    await until('up says that it was removed', () => up.output().includes('m3 was removed'))
    expect((await holdfast('cat photos/first')).stdout).to.equal('first')
    up.child.kill('SIGHUP')
    expect((await up.ended).signal).to.equal('SIGHUP')
  })

  it('names the node that cannot start', async () => {
    const args = 'HOLDFAST_EXTENT_SIZE=soon "$0" "$1" up --single --dir "$2"'
    const { code, stderr } = await shell(args, dir)
    expect(code).to.not.equal(0)
    expect(stderr).to.match(/^holdfast: storage node s1 did not start \(USAGE\): .*HOLDFAST_EXTENT_SIZE.*\n$/)
  })

  it('works with the script for CI in the manual', async () => {
    const [, recipe = ''] = /## In CI.*?```sh\n(.*?)```/s.exec(readFileSync('docs/operating/local.md', 'utf8')) ?? []
    const script = recipe
      .replace('holdfast up', `"$0" "$1" up --port ${await freePort()}`)
      .replace('holdfast env', '"$0" "$1" env')
      .replace('npm test', 'echo "$AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY"')
    const { code, stdout, stderr } = await shell(script)
    expect(code, stderr).to.equal(0)
    expect(stdout).to.match(/^http:\/\/127\.0\.0\.1:\d+ \S{16,} \S{16,}\n$/)
  })
})
