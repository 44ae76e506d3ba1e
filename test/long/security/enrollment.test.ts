/** Enrolled machines through renewals, a full stop, a lost member, a new address and a restore. */

import { X509Certificate } from 'node:crypto'
import { copyFileSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { readMasterKey } from '../../../src/config/secrets.ts'
import { type Validity, validityOf } from '../../../src/drivers/tls/identity.ts'
import { issueNodeFiles, readAuthority, rotateAuthority } from '../../../src/main/certs/directory.ts'
import { addMainCommands } from '../../../src/main/commands/all.ts'
import { readAuthorityOffline } from '../../../src/main/enrollment/stored-authority.ts'
import { securityFiles } from '../../../src/main/local/security-files.ts'
import type { NodeRole } from '../../../src/model/access/security.ts'
import type { Assignment } from '../../../src/model/enrollment/machines.ts'
import { host, type Running, Site, type TestMachine } from '../../main/enrollment/site.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

function validity(machine: TestMachine, role: NodeRole): Validity {
  return validityOf(new X509Certificate(readFileSync(machine.files(role).cert)))
}

describe('enrolled machines', () => {
  let site: Site
  afterEach(() => site.stop())
  const path = temporaryDirectory()
  beforeEach(async () => {
    site = new Site(path())
    await site.start()
  })

  /** Runs the storage node, and the meta node once the machine is chosen. Resolves when that votes. */
  async function runAsMember(machine: TestMachine, lostMemberId: () => string | undefined): Promise<Running[]> {
    const nodes = [machine.runStorage()]
    const onChange = ({ member, members }: Assignment): void => {
      if (member !== undefined && nodes.length === 1) nodes.push(machine.runMeta(member.id, members))
    }
    machine.follow({ onChange, lostMemberId })
    await until(`${machine.name} is a member`, () => machine.assignment.member?.state === 'member')
    return nodes
  }

  it('renew at half of the lifetime without a restart, and never backdate (server rule 7)', async () => {
    const lifetimeMs = 16_000
    await site.found(lifetimeMs)
    const { first } = site
    const starts = [validity(first, 'meta').notBeforeMs]
    first.follow({ onChange: () => void starts.push(validity(first, 'meta').notBeforeMs) })
    first.runStorage()
    await until('two renewals', () => starts.length === 3)
    const [joined = 0, once = 0, twice = 0] = starts
    expect([once - joined, twice - once].filter((ms) => ms < lifetimeMs / 2 || ms >= lifetimeMs)).to.deep.equal([])
    await until('the first certificates have expired', () => Date.now() > joined + lifetimeMs + 2000)
    const store = await site.connect([first.address])
    await store.buckets.create('photos')
    await store.put('photos', 'a', Buffer.alloc(100_000), { replicas: 1 })
  })

  it('return after a full stop past the expiry of all certificates (server rule 8)', async () => {
    await site.found(12_000)
    const { first } = site
    const following = first.follow()
    first.runStorage()
    const second = await site.joined('b')
    expect(existsSync(securityFiles(second.dir).masterKey)).to.equal(false)
    await runAsMember(second, () => undefined)
    const plain = await site.machine('c')
    // The follower redirects the join.
    await plain.join({}, { address: second.address, token: await site.token({ role: 'storage' }) })
    await following.stop()
    await site.stop()
    const starts = [first, second].map((one) => validity(one, 'meta').notBeforeMs)
    const endMs = Math.max(...[first, second, plain].map((one) => validity(one, 'storage').notAfterMs))
    await until('all certificates have expired', () => Date.now() > endMs)

    await plain.open()
    expect(validity(plain, 'storage').notAfterMs).to.be.below(Date.now())
    const renewing = plain.follow()
    await first.open()
    first.runMeta()
    first.follow()
    // Alone, the first member has no leader, and must stay reachable for the second.
    const { notAfterMs } = validity(first, 'meta')
    await until('a renewal without a leader', () => validity(first, 'meta').notAfterMs > notAfterMs)
    await second.open()
    expect([first, second].map((one) => validity(one, 'meta').notBeforeMs)).to.deep.equal(starts)
    second.runMeta('b', second.assignment.members)
    second.follow()
    await until('the machine without the CA has new certificates', () => renewing.changes.length > 0)
    expect(validity(plain, 'storage').notAfterMs).to.be.above(Date.now())
  })

  it('give the master key to a chosen member, and a new id after it has lost its directory (server rule 4)', async () => {
    await site.found()
    site.first.follow()
    site.first.runStorage()
    await runAsMember(await site.joined('b'), () => undefined)
    const third = await site.joined('c')
    let isLost = false
    const [, meta] = await runAsMember(third, () => (isLost ? 'c' : undefined))
    const [own, theirs] = [third, site.first].map(({ dir }) => readFileSync(securityFiles(dir).masterKey, 'utf8'))
    expect(own).to.equal(theirs)
    await until('all know the members', () => site.first.assignment.members.length === 3)
    await meta?.stop()
    isLost = true
    third.enrollment?.refreshSoon()
    await until('a new id', () => third.assignment.member?.id === 'c-2')
    expect(existsSync(third.files('meta', 'c-2').cert)).to.equal(true)
  })

  it('get certificates from a new CA once it is trusted and imported', async () => {
    await site.found()
    const machines = [site.first, await site.joined('b')]
    const { certificates } = securityFiles(site.first.dir)
    const next = await rotateAuthority(certificates, path('new'), Date.now() + 86_400_000)
    const { cert: ca, key: caKey } = await readAuthority(path('new'))
    expect(await codeOf(site.store.admin.authority.import({ ca, caKey }))).to.equal('USAGE')
    for (const machine of machines) {
      copyFileSync(next.ca, machine.files('storage').ca)
      machine.follow()
    }
    await until('the leader trusts the new CA', () => site.store.admin.authority.import({ ca, caKey }).then(() => true))
    const isNew = (one: TestMachine): boolean =>
      new X509Certificate(readFileSync(one.files('gateway').cert)).verify(new X509Certificate(ca).publicKey)
    await until('all have new certificates', () => machines.every(isNew))
    await site.stop()
    copyFileSync(next.newCa, site.first.files('meta').ca)
    site.first.runMeta()
    site.authority = { ca, caKey }
    site.store = await site.connect([site.first.address])
    await until('a leader', () => site.store.admin.status())
    expect(isNew(await site.joined('c'))).to.equal(true)
  })

  it('keep the only member when its machine gets a new address', async () => {
    await site.found()
    const { first } = site
    await site.firstMeta.stop()
    const moved = '127.0.0.4'
    const address = `${moved}:${first.port}`
    const enrollment = await first.open({ host: moved })
    first.runMeta('a', [], address)
    const options = { log: recordingLog().log, s3Names: [], seeds: [address], signal: new AbortController().signal }
    await enrollment.move({ ...options, host: moved, port: first.port, listenHost: moved })
    first.follow({ seeds: [address] })
    await until('the member has moved', () => first.assignment.members[0]?.address === address, 20_000)
    expect(first.assignment).to.deep.include({ host: moved, member: { id: 'a', state: 'member' } })
  })

  it('join a restored cluster, whose earlier tokens are void (server rule 13)', async () => {
    await site.found()
    const { first } = site
    const known = await site.joined('b')
    const token = await site.token()
    const holdfast = async (...args: string[]): Promise<void> => {
      const { code, err } = await runHoldfast(args, { connect: () => site.connect([first.address]) }, addMainCommands)
      expect(code, err).to.equal(0)
    }
    await holdfast('backup', path('meta.hfb'))
    const unknown = await site.joined('c')
    await site.firstMeta.stop()
    const meta = join(first.dir, 'meta')
    rmSync(meta, { recursive: true })
    await holdfast('restore', path('meta.hfb'), '--data', meta, '--id', 'r', '--listen', first.address)

    const files = securityFiles(first.dir)
    expect(await codeOf(readAuthorityOffline(meta, new Uint8Array(32)))).to.equal('CONDITION_FAILED')
    const stored = await readAuthorityOffline(meta, readMasterKey(files.masterKey, {}) as Uint8Array)
    expect([stored.key, stored.machines.map(({ name }) => name)]).to.deep.equal([site.authority.caKey, ['a', 'b']])
    await issueNodeFiles(files.certificates, { role: 'meta', node: 'r', hosts: [host] })
    first.runMeta('r')
    site.store = await site.connect([first.address])
    expect(await until('a leader', () => site.store.admin.tokens.list())).to.deep.equal([])
    const late = await site.machine('d')
    expect((await failureOf(late.join({}, { token }))).message).to.include('a restore has voided it')

    await first.join({ metaId: 'r', storageIds: ['a'] })
    expect(first.assignment).to.deep.include({ name: 'a', member: { id: 'r', state: 'member' } })
    known.follow()
    await until('the new member is known', () => known.assignment.members[0]?.id === 'r')
    expect((await unknown.follow().ended)?.code).to.equal('NOT_FOUND')
    expect((await unknown.join({ storageIds: ['c'] })).assignment.storageIds).to.deep.equal(['c'])
  })
})
