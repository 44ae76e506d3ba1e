/** Rehearsals of `holdfast server --single` with default settings, and MinIO as the store. The tests run in order. */

import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { openArchive } from '../../../src/archive/store/open.ts'
import { readArchiveAccess } from '../../../src/cli/archive/access.ts'
import { readMasterKeys } from '../../../src/config/secrets.ts'
import { openFiles } from '../../../src/main/archiver/files.ts'
import { archivesOf, type Rehearsal, type Store } from '../../../src/main/index.ts'
import { env } from '../../archive/store/kit.ts'
import { httpReceiver } from '../../support/alerts/receivers.ts'
import { archiveBucket, ArchiveSite } from '../../support/archive/site.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { runCommand, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

/** The IPv4 sockets of a process, as `HOST:PORT` in hex. */
function socketsOf(pid: number): { local: string; remote: string }[] {
  const links = readdirSync(`/proc/${pid}/fd`).map((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`))
  const rows = readFileSync(`/proc/${pid}/net/tcp`, 'utf8').split('\n')
  return rows
    .map((row) => row.trim().split(/ +/))
    .filter((row) => links.includes(`socket:[${row[9]}]`))
    .map((row) => ({ local: row[1]!, remote: row[2]! }))
}

async function fill(store: Store): Promise<void> {
  const body = randomBytes(9_000_000)
  await store.buckets.create('photos')
  await store.put('photos', 'plain', body, { headers: { 'content-encoding': 'gzip' } })
  await store.put('photos', 'empty/', '')
  await store.put('photos', '/../ü ?%+//', 'text')
  await store.put('photos', 'cluster', body, { encryption: 'cluster' })
  await store.put('photos', 'customer', body, { encryption: { customerKey: randomBytes(32) } })
  const upload = await store.uploads.create('photos', 'parts', { encryption: 'cluster' })
  const parts = [2, 5].map((number) => store.uploads.putPart(upload, number, body, { md5: true }))
  await store.uploads.complete(upload, await Promise.all(parts))
  const denial = {
    Effect: 'Deny',
    Principal: '*',
    Action: 's3:*',
    Resource: ['', '/*'].map((end) => `arn:aws:s3:::photos${end}`),
  }
  await store.buckets.configure('photos', { policy: JSON.stringify({ Version: '2012-10-17', Statement: [denial] }) })
  await store.volumes.create('empty', { size: 2 ** 32 })
  await store.volumes.create('vm', { size: 2 ** 32 })
  const volume = await store.volumes.open('vm')
  for (let at = 0; at < 6; at++) await volume.write(2 ** 31 + at * 2 ** 24, body.subarray(0, 2 ** 23))
  await volume.close()
}

requires('minio').describe('long: the rehearsal of an archive', () => {
  let site: ArchiveSite
  after(() => site.peer.stop())
  const machine = testMachines()
  const http = httpReceiver()
  const scratch = (): string => join(machine('a').disk, 'archive-scratch')
  const folders = (): string[] => readdirSync(scratch()).filter((name) => name.includes('rehearsal'))
  const pid = async (): Promise<number> => Number((await runCommand('pgrep', ['-f', `program.js ${scratch()}`])).output)
  const status = async () => (await machine('a').withStore((store) => archivesOf(store).status()))[0]!
  const log = (): string =>
    machine('a')
      .running.output()
      .split('\n')
      .findLast((line) => line.includes('rehearsal ended')) ?? ''

  /** Suspends a new rehearsal when its storage node has started. */
  async function suspended(): Promise<number> {
    await machine('a').ok('archive rehearse')
    const found = await until('the process runs', async () => (await pid()) || undefined)
    await until('it has a disk', () => folders().some((name) => existsSync(join(scratch(), name, 'disk'))))
    process.kill(found, 'SIGSTOP')
    return found
  }

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store')), machine.path('master.key'))
    await machine('a').start(['--init', '--single'])
    await machine('a').withStore(fill)
    writeFileSync(machine.path('url'), http.url('/chat'))
    await machine('a').ok(`alert add chat --url-file ${machine.path('url')}`)
    await site.add(machine('a'))
    await machine('a').ok('archive run --wait')
  })

  it('archive rule 11: reads objects of each kind and a volume, reports its figures, and leaves nothing', async () => {
    const { code, stdout, stderr } = await machine('a').cli('archive rehearse --wait --json')
    expect(code, stderr + log()).to.equal(0)
    const report = JSON.parse(stdout) as Rehearsal
    expect(report).to.include({ outcome: 'passed', shareRead: 1, readBytes: report.pointBytes })
    expect(report.fullRestoreMs).to.be.within(1, report.tookMs)
    expect(JSON.parse(log())).to.include({ objects: 6, volumeBytes: 2 ** 20, refilledBytes: report.pointBytes })
    expect([folders(), await pid()]).to.eql([[], 0])
    expect(JSON.stringify(http.bodies('/chat'))).not.to.include('rehearsal-')
  })

  it('archive rule 10: refills only the ranges that it reads of objects and volumes above its budget', async () => {
    const [access, masterKeys] = [
      readArchiveAccess(site.url, {}, site.peer.environment),
      readMasterKeys(site.keyFile, {}),
    ]
    const listing = new AbortController()
    const { points } = await openArchive(env, { files: openFiles(access, listing.signal), masterKeys }).points()
    listing.abort()
    const point = points.at(-1)!
    const child = fork('dist/src/main/archiver/rehearsal/program.js', [machine.path('trial')], {
      serialization: 'advanced',
      stdio: 'ignore',
    })
    child.send({ access, masterKeys, point, sampleBytes: 0 })
    const told = await new Promise((resolve) => {
      child.on('message', (message: { kind: string }) => message.kind === 'event' || resolve(message))
    })
    child.disconnect()
    await once(child, 'exit')
    expect(told, JSON.stringify(told)).to.nested.include({ 'result.objects': 6, 'result.volumeBytes': 2 ** 20 })
    expect(told).to.have.nested.property('result.refilledBytes').below(point.image.bytes)
  })

  it('fails for a damaged pack, sends it again, and then passes without a command', async () => {
    const [Key, { length }] = [...(await site.files())].find(([name]) => name.startsWith('packs/'))!
    await site.peer.client.send(new PutObjectCommand({ Bucket: archiveBucket, Key, Body: randomBytes(length) }))
    const before = (await status()).proven!.point
    expect((await machine('a').cli('archive rehearse --wait')).stderr).to.include('1 file in the store is damaged')
    await until('a new point has passed', async () => (await status()).proven!.point !== before)
    const { stdout } = await machine('a').cli('status')
    expect(stdout).to.include('ARCHIVE_DAMAGED').and.not.include('REHEARSAL_')
  })

  it('archive rule 10: connects only to itself and the store, writes no key, and its death is a health code', async () => {
    const found = await suspended()
    try {
      const sockets = socketsOf(found)
      const portOf = (address: string): number => Number.parseInt(address.slice(9), 16)
      const known = [0, Number(new URL(site.url).port), ...sockets.map(({ local }) => portOf(local))]
      expect(sockets.length).to.be.above(2)
      expect(sockets.filter(({ local }) => !local.startsWith('0100007F'))).to.eql([])
      expect(sockets.filter(({ remote }) => !known.includes(portOf(remote)))).to.eql([])
      const search = ['-rlF', '-e', 'PRIVATE KEY', '-e', /[\da-f]{64}/.exec(readFileSync(site.keyFile, 'utf8'))![0]]
      expect((await runCommand('grep', [...search, scratch()])).output).to.equal('')
      expect(readdirSync(join(scratch(), folders()[0]!))).to.eql(['disk', 'meta'])
    } finally {
      process.kill(found, 'SIGKILL')
    }
    await until('it has failed', async () => (await status()).rehearsal!.cause.includes('SIGKILL'))
    expect((await machine('a').cli('status')).stdout).to.include('REHEARSAL_FAILED')
    expect(folders()).to.eql([])
  })

  it('removes its process and its files when the server is killed', async () => {
    const found = await suspended()
    machine('a').running.child.kill('SIGKILL')
    process.kill(found, 'SIGCONT')
    await until('the process has ended', async () => (await pid()) === 0)
    await until('its files are gone', () => folders().length === 0)
  })

  it('removes the files of a power failure at the next start', async () => {
    const left = join(scratch(), 'archive-rehearsal-0123')
    mkdirSync(join(left, 'meta'), { recursive: true })
    await machine('a').startAsUnit()
    await until('the folder is gone', () => !existsSync(left))
  })
})
