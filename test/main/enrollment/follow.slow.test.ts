/** A machine that has joined follows a real meta node. */

import { X509Certificate } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { hostsOf, validityOf } from '../../../src/drivers/tls/identity.ts'
import { addMainCommands } from '../../../src/main/commands/all.ts'
import { Enrollment } from '../../../src/server/enrollment/enrollment.ts'
import { readAdminKey, securityFiles } from '../../../src/main/local/security-files.ts'
import { parseToken } from '../../../src/model/enrollment/token.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { firstPort, host, Site, type TestMachine } from './site.ts'
import { enrollmentEnv } from '../../../src/main/enrollment/compose.ts'

const certificateOf = (path: string): X509Certificate => new X509Certificate(readFileSync(path))

describe('an enrolled machine', () => {
  let directory: string
  let site: Site

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-'))
    site = new Site(directory)
    await (await site.start()).found()
  })
  after(async () => {
    await site.stop()
    rmSync(directory, { recursive: true, force: true })
  })

  function holdfast(...args: string[]): Promise<Said> {
    const connect: Surroundings['connect'] = () => site.connect([site.first.address])
    return runHoldfast(args, { connect }, addMainCommands)
  }

  function moveTo(machine: TestMachine, port: number): Promise<void> {
    const options = { log: recordingLog().log, s3Names: [], seeds: [], signal: new AbortController().signal }
    return (machine.enrollment as Enrollment).move({ ...options, host, port, listenHost: host })
  }

  async function cloneOf(original: TestMachine): Promise<TestMachine> {
    const clone = await site.machine(original.name)
    cpSync(original.dir, clone.dir, { recursive: true })
    await clone.open()
    return clone
  }

  async function restartLeader(): Promise<void> {
    await site.firstMeta.stop()
    site.firstMeta = site.first.runMeta()
  }

  it('gets new certificates for new S3 names, and for a damaged file', async () => {
    const machine = await site.joined('names')
    const renamed = machine.follow({ s3Names: ['s3.example.com'] })
    await until('the new certificates', () => renamed.changes.length > 0)
    expect(hostsOf(certificateOf(machine.files('gateway').cert))).to.include('s3.example.com')
    expect(await renamed.stop()).to.equal(undefined)
    writeFileSync(machine.files('storage').cert, 'damaged')
    const repaired = machine.follow({ s3Names: ['s3.example.com'] })
    await until('the new certificates', () => repaired.changes.length > 0)
    expect(hostsOf(certificateOf(machine.files('storage').cert))).to.deep.equal([host])
  })

  it('stops when it is removed, and its name and address can join again', async () => {
    await site.runFirstStorage()
    const machine = await site.joined('gone')
    const following = machine.follow()
    await site.store.admin.machines.remove('gone')
    const error = await following.ended
    expect(error?.details.reason).to.equal('machine-removed')
    expect(error?.message).to.include('node activate').and.include('empty data directory')
    const successor = await (await site.machine('gone', machine.port)).join()
    expect(successor.assignment).to.deep.include({ name: 'gone', storageIds: ['gone-2'], gatewayId: 'gone-2' })
  })

  it('renews nothing after a revocation, until it joins again with a server token (server rule 7)', async () => {
    const machine = await site.joined('stolen')
    const before = readFileSync(machine.files('storage').cert)
    const { out } = await holdfast('cert', 'revoke', 'storage', 'stolen')
    expect(out).to.include('--join and a new server token').and.not.include('cert issue')
    expect((await machine.follow({ s3Names: ['other'] }).ended)?.details.reason).to.equal('key-revoked')
    expect(readFileSync(machine.files('storage').cert)).to.deep.equal(before)
    await machine.join({ storageIds: ['stolen'] })
    const { revoked } = await site.store.access.security.status()
    const { notBeforeMs } = validityOf(certificateOf(machine.files('storage').cert))
    expect(revoked.find(({ role, node }) => role === 'storage' && node === 'stolen')?.revokedMs).to.be.below(
      notBeforeMs,
    )
  })

  it('refuses a clone while the original runs, and accepts it as a restart afterwards', async () => {
    const original = await site.joined('twin')
    const clone = await site.machine('twin', original.port)
    cpSync(original.dir, clone.dir, { recursive: true })
    const following = original.follow({ s3Names: ['first'] })
    await until('the original polls', () => following.changes.length > 0)
    await clone.open()
    expect((await clone.follow().ended)?.message).to.include(`machine twin is already running at ${original.address}`)
    expect(await following.stop()).to.equal(undefined)
    const restarted = clone.follow()
    await until('the copy is accepted', () => restarted.changes.length > 0)
  })

  it('is taken over from a new directory only while it does not run, and keeps its name and zone', async () => {
    const old = await site.machine('lost')
    await old.join({ zone: 'z7' })
    const following = old.follow()
    const heir = await site.machine('heir')
    expect((await failureOf(heir.join({ storageIds: ['lost'] }))).message).to.include('lost, which is running')
    expect(existsSync(heir.dir)).to.equal(false)
    await following.stop()
    await heir.join({ storageIds: ['lost'] })
    expect(heir.assignment).to.deep.include({ name: 'lost', zone: 'z7', port: heir.port, storageIds: ['lost'] })
    expect((await old.follow().ended)?.message).to.include('has joined again from another data directory')
  })

  it('moves to a new address that leads to it (server rule 11)', async () => {
    const machine = await site.joined('mover')
    const enrollment = machine.enrollment as Enrollment
    const { log } = recordingLog()
    const move = { host: '127.0.0.3', port: machine.port, log, s3Names: [], seeds: [] }
    const { signal } = new AbortController()
    expect(await codeOf(enrollment.move({ ...move, listenHost: host, signal }))).to.equal('CONDITION_FAILED')
    await enrollment.move({ ...move, listenHost: move.host, signal })
    expect((await machine.open()).assignment.host).to.equal(move.host)
    expect(hostsOf(certificateOf(machine.files('storage').cert))).to.deep.equal([move.host])
  })

  it('keeps its address when a clone reaches a new leader first', async () => {
    const original = await site.joined('elected', { role: 'storage' })
    const clone = await cloneOf(original)
    await restartLeader()
    await until('a leader', () => site.store.admin.machines.list())
    const refused = failureOf(moveTo(clone, clone.port))
    await sleep(1000)
    const following = original.follow()
    expect((await refused).message).to.include(`already running at ${original.address}`)
    expect(await following.stop()).to.equal(undefined)
  })

  it('keeps its address while its storage node runs, even if its supervisor is slow to return', async () => {
    const original = await site.joined('slow', { role: 'storage' })
    const clone = await cloneOf(original)
    const storage = original.runStorage()
    await until('the storage node is up', async () =>
      (await site.store.admin.status()).nodes.some(({ id, health }) => id === 'slow' && health === 'up'),
    )
    await restartLeader()
    expect(await codeOf(moveTo(clone, clone.port))).to.equal('ALREADY_EXISTS')
    await storage.stop()
    await moveTo(clone, clone.port)
  })

  it('installs no assignment for another address, and moves the record at its next start', async () => {
    const machine = await site.joined('restored', { role: 'storage' })
    const [other, port] = [await cloneOf(machine), await firstPort()]
    await moveTo(other, port)
    const before = readFileSync(machine.files('storage').cert)
    const following = machine.follow()
    expect((await following.ended)?.message).to.include(`"holdfast server --data ${machine.dir}"`)
    expect([following.changes, readFileSync(machine.files('storage').cert)]).to.deep.equal([[], before])
    expect((await machine.open()).recordedAddress).to.equal(`${host}:${port}`)
    await moveTo(machine, machine.port)
    expect(machine.enrollment?.recordedAddress).to.equal(machine.address)
  })

  it('gets the newest key of the same user after a revocation, and none of a new user with that name', async () => {
    const machine = await site.joined('rotated')
    const { users, keys } = site.store.access
    const following = machine.follow()
    const keyId = (): string | undefined => readAdminKey(securityFiles(machine.dir).s3Key, 's3')?.accessKeyId
    const { accessKeyId } = await keys.add('s3')
    await keys.revoke(site.s3.accessKeyId)
    await until('the new key', () => following.changes.length > 0 && keyId() === accessKeyId)
    await users.remove('s3')
    await users.add('s3', {})
    expect(existsSync(securityFiles((await site.joined('later')).dir).s3Key)).to.equal(false)
    await following.stop()
  })

  it('keeps the only meta node: no certificate of its machine is revoked, and it stays assigned', async () => {
    for (const role of ['meta', 'gateway', 'storage'] as const) {
      const { message } = await failureOf(site.store.access.security.revokeCertificate(role, 'a'))
      expect(message).to.include('would lose its quorum').and.include('three meta members')
    }
    const following = site.first.follow({ lostMemberId: () => 'a', s3Names: ['new.example.com'] })
    await until('the new certificates', () => following.changes.length > 0)
    expect(site.first.assignment.member?.id).to.equal('a')
    await following.stop()
  })

  it('joins again with the directory of a member that was replaced meanwhile', async () => {
    const machine = await site.joined('returned')
    await site.store.access.security.revokeCertificate('meta', 'returned')
    await site.store.access.security.revokeCertificate('gateway', 'returned')
    await machine.join({ storageIds: ['returned'], metaId: 'returned' })
    expect(machine.assignment.member).to.equal(undefined)
  })

  it('reports a damaged machine.json without an intact copy', async () => {
    const { dir } = await site.joined('damaged')
    for (const text of ['{"format":1,"assi', 'null', '{"format":1,"assignment":{}}']) {
      for (const name of ['machine.json', 'machine.copy.json']) writeFileSync(join(dir, 'security', name), text)
      expect(await codeOf(Enrollment.open(enrollmentEnv(dir)))).to.equal('CORRUPT')
    }
  })

  it('prints a token alone on stdout, says that it gives full control, and lists and revokes it (server rule 4)', async () => {
    const { out, err } = await holdfast('token', 'create', '--uses', '2', '--ttl', '90d')
    const { id, secret } = parseToken(out)
    expect(out).to.match(/^\S+\n$/)
    expect(err).to.include('full control').and.include(`--join ${site.first.address} `).and.not.include(secret)
    expect((await holdfast('token', 'ls')).out).to.match(new RegExp(`${id} +server +valid +0 of 2`))
    expect((await holdfast('token', 'revoke', out.trim())).err)
      .to.include('12 hex digits')
      .and.not.include(secret)
    await holdfast('token', 'revoke', id)
    expect((await holdfast('token', 'ls')).out).to.match(new RegExp(`${id} +server +revoked`))
    for (const flags of [
      ['--uses', '0'],
      ['--role', 'meta'],
      ['--ttl', '5'],
    ]) {
      expect((await holdfast('token', 'create', ...flags)).code).to.equal(2)
    }
  })

  it('imports the CA from a directory', async () => {
    expect((await holdfast('cert', 'import', securityFiles(site.first.dir).certificates)).code).to.equal(0)
    expect((await holdfast('cert', 'import', directory)).err).to.include('does not exist')
  })

  it('shows a notice until the master key is exported (server rule 13)', async () => {
    const notices = async (): Promise<string[]> => (await site.store.admin.status()).notices.map(({ code }) => code)
    expect(await notices()).to.include('MASTER_KEY_NOT_EXPORTED')
    expect(await codeOf(site.store.admin.authority.noteMasterKeyExport('0'.repeat(16)))).to.equal('CONFLICT')
    const file = join(directory, 'exported.key')
    expect((await holdfast('master-key', 'export', '--dir', directory, file)).code).to.equal(3)
    expect(await notices()).to.include('MASTER_KEY_NOT_EXPORTED')
    const key = readFileSync(securityFiles(site.first.dir).masterKey, 'utf8')
    expect((await holdfast('master-key', 'export', '--dir', site.first.dir, file)).code).to.equal(0)
    expect([readFileSync(file, 'utf8'), statSync(file).mode & 0o777]).to.deep.equal([key, 0o600])
    expect(await notices()).to.not.include('MASTER_KEY_NOT_EXPORTED')
    expect((await holdfast('master-key', 'export', '--dir', site.first.dir, file)).code).to.equal(4)
    expect((await holdfast('master-key', 'export', '--dir', site.first.dir)).out).to.equal(key)
  })
})
