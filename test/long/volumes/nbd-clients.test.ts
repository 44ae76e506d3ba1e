/** QEMU's tools, libnbd's tools and fio use volumes through `holdfast nbd`, also while processes are killed or paused. */

import { mkdir, open, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Store } from '../../../src/main/index.ts'
import { testAuthority } from '../../support/certificates.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256File } from '../../support/content.ts'
import {
  attempt,
  crash,
  systemPrograms,
  NbdGateways,
  type NbdProcess,
  run,
  systemPath,
} from '../../support/nbd-programs/gateways.ts'
import { type Running, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 2 ** 20
const TiB = 2 ** 40

let cluster: TestCluster
let store: Store
let gateways: NbdGateways
/** The gateway of the tests that kill nothing. */
let shared: NbdProcess
const clients: Running[] = []

const path = (...names: string[]): string => join(cluster.directory, ...names)

/** Creates a volume and returns its URI. */
async function volume(name: string, size = 64 * MiB, gateway = shared): Promise<string> {
  await store.volumes.create(name, { size })
  return `${gateway.uri}/${name}`
}

/** qemu-io exits with 1 if a command fails or a pattern differs. */
async function qemuIo(uri: string, ...commands: string[]): Promise<void> {
  await run('qemu-io', '-f', 'raw', '-t', 'writeback', '-d', 'unmap', ...commands.flatMap((c) => ['-c', c]), uri)
}

/** Python for nbdsh, whose handle is `h`. libnbd's own checks are off, so every error comes from the server. */
const prelude = `
import os, time
MiB = 1 << 20
h.set_strict_mode(0)
def error_of(call, *args):
    try:
        call(*args)
    except nbd.Error as error:
        return error.errno
def expect(actual, wanted):
    assert actual == wanted, repr(actual)[:200]
`

async function nbdsh(uri: string, script: string): Promise<void> {
  await run('nbdsh', '-u', uri, '-c', prelude + script)
}

/**
 * Runs `first` and keeps the connection open, because a disconnect would flush. The returned function runs `then` on
 * that connection.
 */
async function connected(uri: string, first: string, then = ''): Promise<() => Promise<void>> {
  const signal = path(`resume${clients.length}`)
  const wait = `print('waiting', flush=True)\nwhile not os.path.exists(${JSON.stringify(signal)}): time.sleep(0.02)`
  const script = [prelude, first, wait, then].join('\n')
  const client = spawnProgram('nbdsh', ['-u', uri, '-c', script], { env: { PATH: systemPath } })
  clients.push(client)
  await until('nbdsh waits', () => /^waiting$/m.test(client.output()) || client.child.exitCode !== null)
  expect(client.child.exitCode, client.output()).to.equal(null)
  return async () => {
    await writeFile(signal, '')
    expect((await client.ended).code, client.output()).to.equal(0)
  }
}

/** A file of 64 MiB with holes and unaligned runs of data. One run is longer than the largest request. */
async function sparseImage(name: string, seed: number): Promise<string> {
  const file = await open(path(name), 'w')
  await file.truncate(64 * MiB)
  await file.write(content(seed, 70_001), 0, 70_001, seed * 100_003)
  await file.write(content(seed + 1, 34 * MiB), 0, 34 * MiB, seed * 4 * MiB + 511)
  await file.write(content(seed + 2, 999), 0, 999, 64 * MiB - 999)
  await file.close()
  return path(name)
}

function describeTools(): void {
  it('qemu-io reads back its patterns, and zeros after discard and write-zeroes', async () => {
    const uri = await volume('patterns', TiB)
    const border = 1024 * MiB - 1000
    const writes = ['write -P 1 0 4M', 'write -P 2 4097 13', `write -P 3 ${border} 3000`, `write -P 4 ${TiB - 512} 512`]
    const zeroing = ['flush', 'discard 1M 1M', 'write -z 2M 64k', 'write -z -u 3M 1001']
    const reads = [
      ['1 0 4097', '2 4097 13', `1 4110 ${MiB - 4110}`, '0 1M 1088k', '1 2112k 960k', '0 3M 1001'],
      [`1 ${3 * MiB + 1001} ${MiB - 1001}`, '0 4M 1M', `3 ${border} 3000`, `4 ${TiB - 512} 512`, '0 512G 1M'],
    ].flatMap((ranges) => ranges.map((range) => `read -P ${range}`))
    await qemuIo(uri, ...writes, ...zeroing, ...reads)
    await qemuIo(uri, ...reads)
    expect((await attempt('qemu-io', '-f', 'raw', '-c', 'read -P 9 0 512', uri)).code, 'a wrong pattern').to.equal(1)
  })

  it('qemu-img converts an image over old content, and finds the volume identical', async () => {
    const uri = await volume('converted')
    const image = await sparseImage('convert.raw', 1)
    await qemuIo(uri, 'write -P 7 50M 2M')
    expect((await attempt('qemu-img', 'compare', '-f', 'raw', '-F', 'raw', image, uri)).code).to.equal(1)
    await run('qemu-img', 'convert', '-n', '-W', '-f', 'raw', '-O', 'raw', image, uri)
    await run('qemu-img', 'compare', '-f', 'raw', '-F', 'raw', image, uri)
  })

  it('nbdinfo shows the flags, the exports and the holes', async () => {
    const uri = await volume('mapped')
    await qemuIo(uri, 'write 1M 3M', 'flush', 'discard 2M 1M')
    await store.volumes.snapshot('mapped', 'one')
    type Info = { protocol: string; structured: boolean; exports: Record<string, unknown>[] }
    const info = JSON.parse(await run('nbdinfo', '--json', uri)) as Info
    expect(info).to.include({ protocol: 'newstyle-fixed', structured: true })
    const abilities = { can_flush: true, can_fua: true, can_trim: true, can_zero: true, can_multi_conn: true }
    expect(info.exports[0]).to.include({ 'export-size': 64 * MiB, is_read_only: false, ...abilities })

    const { exports } = JSON.parse(await run('nbdinfo', '--json', '--list', shared.uri)) as Info
    const listed = exports.map((entry) => [entry['export-name'], entry['is_read_only']])
    expect(listed).to.deep.include.members([
      ['mapped', false],
      ['mapped@one', true],
    ])

    for (const name of ['mapped', 'mapped%40one']) {
      const map = await run('nbdinfo', '--json', '--map', `${shared.uri}/${name}`)
      const extents = JSON.parse(map) as { offset: number; length: number; type: number }[]
      const shown = extents.map(({ offset, length, type }) => `${offset / MiB}+${length / MiB}:${type}`)
      expect(shown, name).to.deep.equal(['0+1:3', '1+1:0', '2+1:3', '3+1:0', '4+60:3'])
    }
    expect((await attempt('nbdinfo', `${shared.uri}/absent`)).code).to.equal(1)
  })

  it('nbdcopy copies in and out over four connections', async () => {
    const uri = await volume('copied')
    const image = await sparseImage('copy.raw', 4)
    const parallel = ['--connections=4', '--threads=4']
    await run('nbdcopy', ...parallel, '--flush', image, uri)
    await run('nbdcopy', ...parallel, uri, path('copy.out'))
    expect(await sha256File(path('copy.out'))).to.equal(await sha256File(image))
  })

  it('fio verifies random writes of mixed sizes', async () => {
    const job = ['--name=verify', '--ioengine=nbd', `--uri=${await volume('fio')}`, '--size=24M', '--iodepth=16']
    const load = ['--rw=randwrite', '--bsrange=512-64k', '--fsync=100', '--verify=crc32c', '--verify_state_save=0']
    await run('fio', ...job, ...load, '--output-format=json', `--output=${path('fio.json')}`)
    type Report = { jobs: { error: number; read: { io_bytes: number } }[] }
    const { jobs } = JSON.parse(await readFile(path('fio.json'), 'utf8')) as Report
    expect(jobs[0]?.error).to.equal(0)
    expect(jobs[0]?.read.io_bytes, 'verified bytes').to.be.greaterThan(20 * MiB)
  })
}

function describeRefusals(): void {
  it('refuses requests beyond the end, changes nothing, and keeps the connection', async () => {
    const script = `
end = h.get_size()
h.pwrite(b'a' * 512, end - 512)
for offset in (end - 511, end, 1 << 53, (1 << 64) - 256):
    expect(error_of(h.pread, 512, offset), 'EINVAL')
    expect(error_of(h.trim, 512, offset), 'EINVAL')
    expect(error_of(h.pwrite, b'b' * 512, offset), 'ENOSPC')
    expect(error_of(h.zero, 512, offset), 'ENOSPC')
expect(h.pread(512, end - 512), b'a' * 512)
expect(h.pread(512, 0), bytes(512))`
    await nbdsh(await volume('bounds'), script)
  })

  it('serves a client with a certificate after STARTTLS, and no other client', async () => {
    const [authority, stranger] = await Promise.all([testAuthority(), testAuthority('other')])
    const server = await authority.issue('storage', 'gateway')
    await writeFile(path('ca.pem'), authority.ca)
    await writeFile(path('cert.pem'), server.cert)
    await writeFile(path('key.pem'), server.key, { mode: 0o600 })
    const tls = ['--tls-cert', path('cert.pem'), '--tls-key', path('key.pem'), '--tls-client-ca', path('ca.pem')]
    const gateway = await gateways.start(...tls)
    const uri = await volume('secret', MiB, gateway)

    const connectWith = async (name: string, own?: { cert: string; key: string }): ReturnType<typeof attempt> => {
      await mkdir(path(name))
      await writeFile(path(name, 'ca-cert.pem'), authority.ca)
      if (own !== undefined) {
        await writeFile(path(name, 'client-cert.pem'), own.cert)
        await writeFile(path(name, 'client-key.pem'), own.key)
      }
      const script = `
h.set_uri_allow_local_file(True)
h.connect_uri(${JSON.stringify(`${uri.replace('nbd:', 'nbds:')}?tls-certificates=${path(name)}`)})
expect(h.get_tls_negotiated(), True)
h.pwrite(b's' * MiB, 0, nbd.CMD_FLAG_FUA)
expect(h.pread(MiB, 0), b's' * MiB)`
      return await attempt('nbdsh', '-c', prelude + script)
    }
    const refused = [
      await connectWith('anonymous'),
      await connectWith('stranger', await stranger.issue('storage', 'client')),
      await attempt('nbdsh', '-c', `h.connect_uri(${JSON.stringify(uri)})`),
    ]
    for (const { code, output } of refused) {
      expect(code, output).to.equal(1)
      expect(output).to.include('nbd_connect_uri')
    }
    expect((await store.volumes.info('secret')).attachment).to.equal(null)
    const known = await connectWith('known', await authority.issue('storage', 'client'))
    expect(known.code, known.output).to.equal(0)
    await crash(gateway)
  })

  it('answers ENOSPC at a quota, and stores the same writes once the quota is lifted', async () => {
    const uri = await volume('limited')
    await store.admin.quotas.set(null, { bytesMax: 1 })
    try {
      const fill = `h.pwrite(b'q' * MiB, 0)\nfor _ in range(2): expect(error_of(h.flush), 'ENOSPC')`
      const resume = await connected(uri, fill, 'h.flush()')
      await store.admin.quotas.set(null, {})
      await resume()
    } finally {
      await store.admin.quotas.set(null, {})
    }
    await store.volumes.snapshot('limited', 'stored')
    await nbdsh(`${uri}%40stored`, `expect(h.pread(MiB, 0), b'q' * MiB)`)
  })
}

function describeFailures(): void {
  it('keeps flushed and FUA writes after kill -9 of the gateway, and attaches again only with --take-over', async () => {
    const first = await gateways.start()
    const flush = `h.pwrite(b'a' * MiB, 0)\nh.flush()\nh.trim(4096, 0)\nh.flush()`
    await connected(await volume('flushed', 8 * MiB, first), flush)
    await connected(await volume('forced', 8 * MiB, first), `h.pwrite(b'f' * 5000, 77, nbd.CMD_FLAG_FUA)`)
    await crash(first)
    expect((await attempt('nbdsh', '-u', `${shared.uri}/flushed`, '-c', 'pass')).code).to.equal(1)

    const second = await gateways.start('--take-over')
    await nbdsh(`${second.uri}/flushed`, `expect(h.pread(MiB, 0), bytes(4096) + b'a' * (MiB - 4096))`)
    await nbdsh(`${second.uri}/forced`, `expect(h.pread(5000, 77), b'f' * 5000)`)
    await crash(second)
  })

  it('lets a second gateway take over from a paused one, which then commits nothing', async () => {
    const [first, second] = await Promise.all([gateways.start(), gateways.start('--take-over')])
    const resume = await connected(
      await volume('contested', 8 * MiB, first),
      `h.pwrite(b'a' * 8192, 0)\nh.flush()\nh.pwrite(b'x' * 16384, 0)`,
      `assert error_of(h.flush) or h.aio_is_dead() or h.aio_is_closed(), 'the old gateway flushed'`,
    )
    first.child.kill('SIGSTOP')
    const check = `expect(h.pread(16384, 0), b'b' * 4096 + b'a' * 4096 + bytes(8192))`
    const finish = await connected(`${second.uri}/contested`, `h.pwrite(b'b' * 4096, 0)\nh.flush()`, check)
    first.child.kill('SIGCONT')
    await resume()
    // A clean stop is the old gateway's last chance to commit.
    first.child.kill('SIGTERM')
    await first.ended
    // A snapshot shows what is stored, whatever the new gateway has in memory.
    await store.volumes.snapshot('contested', 'after')
    await nbdsh(`${second.uri}/contested%40after`, check)
    await finish()
    await crash(second)
  })

  it('keeps a flushed write after kill -9 of every process', async () => {
    const write = `for i in range(40): h.pwrite(bytes([i + 1]) * MiB, i * MiB)\nh.flush()`
    await connected(await volume('outage'), write)
    await Promise.all([gateways.stop(), ...cluster.nodes.map((node) => cluster.kill(node.id))])
    for (const node of cluster.nodes) cluster.startNode(node.id)
    await cluster.untilUp()
    shared = await gateways.start('--take-over')
    await nbdsh(`${shared.uri}/outage`, 'for i in range(40): expect(h.pread(MiB, i * MiB), bytes([i + 1]) * MiB)')
  })
}

function describeClients(): void {
  before(async () => {
    cluster = await TestCluster.start({ storage: 3, zones: 3 })
    gateways = new NbdGateways(cluster)
    store = await cluster.connect()
    shared = await gateways.start()
  })

  afterEach(function () {
    if (this.currentTest?.state === 'failed') console.log(gateways.logs())
  })

  after(async () => {
    await Promise.all(clients.map(crash))
    await gateways?.stop()
    await store?.close()
    await cluster?.stop()
  })

  describe('tools', describeTools)
  describe('refusals', describeRefusals)
  describe('failures', describeFailures)
}

const programs = systemPrograms('qemu-io', 'qemu-img', 'nbdinfo', 'nbdcopy', 'nbdsh', 'fio')
requires(programs).describe('real processes: NBD clients', describeClients)
