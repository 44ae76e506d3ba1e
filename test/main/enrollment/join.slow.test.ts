/** Joins against a real meta node. */

import { execFile, execFileSync } from 'node:child_process'
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer, type TlsOptions } from 'node:tls'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { generateMachineKey, publicKeyOf, signChallenge } from '../../../src/drivers/enrollment/machine-key.ts'
import { createGrpcClient } from '../../../src/drivers/grpc/client.ts'
import { hostsOf, identityOf } from '../../../src/drivers/tls/identity.ts'
import { createAuthority, issueCertificate } from '../../../src/drivers/tls/issue.ts'
import { Enrollment } from '../../../src/server/enrollment/enrollment.ts'
import { MachineFiles } from '../../../src/server/enrollment/files.ts'
import type { JoinOptions, JoinRequest } from '../../../src/server/enrollment/join.ts'
import { LeaderLink } from '../../../src/server/enrollment/leader-link.ts'
import { readAdminKey, securityFiles } from '../../../src/main/local/security-files.ts'
import { formatToken, parseToken } from '../../../src/model/enrollment/token.ts'
import type { ErrorCode } from '../../../src/model/errors.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { enrollmentMethods } from '../../../src/wire/methods.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { freePort, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { firstPort, host, Site, type TestMachine } from './site.ts'
import { enrollmentEnv } from '../../../src/main/enrollment/compose.ts'

const certificateOf = (path: string): X509Certificate => new X509Certificate(readFileSync(path))
const { log } = recordingLog()

describe('joining a cluster', () => {
  let directory: string
  let site: Site

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-'))
    site = new Site(directory)
    await site.start()
  })
  after(async () => {
    await site.stop()
    rmSync(directory, { recursive: true, force: true })
  })

  const names = async (): Promise<string[]> => (await site.store.admin.machines.list()).machines.map(({ name }) => name)

  /** Checks that the join fails with one line, and changes neither the directory nor the cluster. */
  async function refused(
    code: ErrorCode,
    words: RegExp,
    request: Partial<JoinRequest>,
    options: Partial<JoinOptions> = {},
  ): Promise<void> {
    const machine = await site.machine('refused')
    const token = options.token ?? (await site.token())
    const before = [await names(), (await site.store.admin.tokens.list()).map(({ uses }) => uses)]
    const error = await failureOf(machine.join(request, { ...options, token }))
    expect(`${error.code} ${error.message}`).to.match(new RegExp(`^${code} [^\\n]+$`))
    expect(error.message).to.match(words)
    expect(existsSync(machine.dir)).to.equal(false)
    expect([await names(), (await site.store.admin.tokens.list()).map(({ uses }) => uses)]).to.deep.equal(before)
  }

  /** The raw answer to a request that is signed with the machine's key. */
  async function checkIn(
    machine: TestMachine,
    request: holdfast.v1.CheckInRequest.$Properties,
  ): Promise<holdfast.v1.CheckInReply> {
    const link = new LeaderLink(enrollmentEnv(machine.dir), site.authority.ca, log)
    const key = new MachineFiles(enrollmentEnv(machine.dir)).readKey()
    const make = () => ({ key, request: { instance: 'ab'.repeat(16), ...request } })
    try {
      return await link.checkIn([site.first.address], make, new AbortController().signal)
    } finally {
      await link.close()
    }
  }

  it('gives no token before the CA is imported, and imports only the CA of the cluster', async () => {
    const { authority, tokens } = site.store.admin
    expect((await failureOf(tokens.create())).message).to.include('holdfast cert import')
    const other = await createAuthority('other')
    const foreign = await failureOf(authority.import({ ca: other.cert, caKey: other.key }))
    expect(foreign.message).to.include("is not in the leader's CA file")
    expect((await failureOf(authority.import({ ...site.authority, caKey: other.key }))).message).to.include('not match')
    expect(await codeOf(authority.import({ ca: 'x', caKey: 'y' }))).to.equal('USAGE')
    expect(await codeOf(authority.import({ ...site.authority, certificateMs: 5 }))).to.equal('INVALID_ARGUMENT')
    expect(await codeOf(authority.import({ ...site.authority, adminKeyId: 'MISSING' }))).to.equal('NOT_FOUND')
    expect(await codeOf(tokens.create())).to.equal('CONDITION_FAILED')
  })

  it('lets the first machine take over its running meta node', async () => {
    const masterKey = readFileSync(securityFiles(site.first.dir).masterKey)
    await site.found()
    // A repeated import keeps the ids of the keys.
    await site.store.admin.authority.import(site.authority)
    expect(site.first.assignment).to.deep.equal({
      clusterId: await site.store.admin.clusterId(),
      name: 'a',
      role: 'server',
      host,
      port: site.first.port,
      zone: 'default',
      storageIds: ['a'],
      gatewayId: 'a',
      member: { id: 'a', state: 'member' },
      members: [{ id: 'a', address: site.first.address }],
    })
    expect(readFileSync(securityFiles(site.first.dir).masterKey)).to.deep.equal(masterKey)
    expect((await Enrollment.open(enrollmentEnv(site.first.dir)))?.assignment).to.deep.equal(site.first.assignment)
    expect(await Enrollment.open(enrollmentEnv(join(directory, 'nothing')))).to.equal(undefined)
  })

  it('gives a server machine the keys but not the master key, in private files (server rule 4)', async () => {
    const machine = await site.joined('server')
    const files = securityFiles(machine.dir)
    expect(readAdminKey(files.adminKey)).to.include({ secretAccessKey: site.admin.secretAccessKey })
    expect(readAdminKey(files.s3Key)).to.include({ accessKeyId: site.s3.accessKeyId })
    const security = join(machine.dir, 'security')
    const found = readdirSync(security, { recursive: true, encoding: 'utf8' }).filter((name) => name !== 'certs')
    expect(found).to.have.members([
      'admin-key.json',
      's3-key.json',
      'machine.copy.json',
      'machine.json',
      'machine.key',
      'certs/ca.pem',
      ...['storage-server', 'gateway-server'].flatMap((stem) => [`certs/${stem}.pem`, `certs/${stem}.key`]),
    ])
    const open = found.filter((name) => !name.endsWith('.pem') && (statSync(join(security, name)).mode & 0o77) !== 0)
    expect(open).to.deep.equal([])
    expect((await checkIn(machine, {})).member).to.equal(null)
  })

  it('gives a storage token only a storage certificate, and no node to take over (server rule 4)', async () => {
    const machine = await site.joined('store', { role: 'storage' })
    const reply = await checkIn(machine, { s3Names: ['s3.example.com'] })
    expect(reply.certificates.map(({ pem }) => identityOf(new X509Certificate(pem))?.role)).to.deep.equal(['storage'])
    expect([reply.keys, reply.member, reply.assignment?.gatewayId]).to.deep.equal([[], null, ''])
    const token = await site.token({ role: 'storage' })
    await refused('PERMISSION_DENIED', /use a server token/, { storageIds: ['store'] }, { token })
    await refused('PERMISSION_DENIED', /use a server token/, { metaId: 'a' }, { token })
  })

  it('builds each certificate from the record (server rule 6)', async () => {
    const machine = await site.machine('named')
    await machine.join({ s3Names: ['s3.example.com'] })
    const gateway = hostsOf(certificateOf(machine.files('gateway').cert))
    expect(gateway).to.include.members([host, 'named', 'localhost', 's3.example.com'])
    expect(hostsOf(certificateOf(machine.files('storage').cert))).to.deep.equal([host])
    // A known key is not asked for a token, so its request must not change what the record holds.
    const reply = await checkIn(machine, { join: { name: 'a', metaId: 'a', storageIds: ['a'] } })
    expect(reply.certificates.map(({ role, node }) => `${role} ${node}`)).to.deep.equal([
      'storage named',
      'gateway named',
    ])
    expect(await codeOf(checkIn(machine, { host, port: site.first.port }))).to.equal('ALREADY_EXISTS')
    await refused('ALREADY_EXISTS', /is the address of machine named/, { port: machine.port })
  })

  requires('openssl').it('issues certificates that OpenSSL accepts in its strict mode', () => {
    for (const role of ['meta', 'storage', 'gateway'] as const) {
      const { ca, cert } = site.first.files(role)
      for (const purpose of ['sslserver', 'sslclient']) {
        const said = execFileSync('openssl', ['verify', '-x509_strict', '-purpose', purpose, '-CAfile', ca, cert])
        expect(String(said)).to.equal(`${cert}: OK\n`)
      }
    }
  })

  it('admits five machines at once, and no more than a token allows', async () => {
    const token = await site.token({ uses: 5 })
    const machines: TestMachine[] = []
    for (let at = 0; at < 6; at++) machines.push(await site.machine(`five${at}`))
    const codes = await Promise.all(machines.map((one) => codeOf(one.join({}, { token }))))
    expect(codes.toSorted()).to.deep.equal(['UNAUTHENTICATED', 'none', 'none', 'none', 'none', 'none'])
    expect(machines.filter(({ dir }) => existsSync(dir))).to.have.length(5)
  })

  it('continues an interrupted join with its key, and refuses another key (server rule 5)', async () => {
    const token = await site.token({ uses: 1 })
    const machine = await site.machine('retry')
    // The answer cannot be stored, as after a crash just before it.
    const { certificates } = securityFiles(machine.dir)
    mkdirSync(join(certificates, 'storage-retry.pem'), { recursive: true })
    expect(await codeOf(machine.join({}, { token }))).to.equal('IO')
    expect(await Enrollment.open(enrollmentEnv(machine.dir))).to.equal(undefined)
    await refused('UNAUTHENTICATED', /is used up/, { name: 'retry' }, { token })
    await refused('ALREADY_EXISTS', /already has a machine named retry/, { name: 'retry' })
    rmSync(certificates, { recursive: true })
    expect((await machine.join({}, { token })).assignment.storageIds).to.deep.equal(['retry'])
  })

  it('draws a new key if the record of an interrupted join was removed', async () => {
    await site.runFirstStorage()
    const machine = await site.joined('again')
    const files = new MachineFiles(enrollmentEnv(machine.dir))
    writeFileSync(files.pathOf('joining.key'), files.readKey().pem)
    rmSync(files.pathOf('machine.json'))
    await site.store.admin.machines.remove('again')
    expect((await machine.join()).assignment).to.deep.include({ storageIds: ['again-2'], gatewayId: 'again-2' })
  })

  it('ends a token with the user, the key or the rights of its creator', async () => {
    const { users, keys, policies } = site.store.access
    const kept = await site.store.admin.tokens.create()
    const endings: Record<string, (name: string, key: string) => Promise<unknown>> = {
      disabled: (name) => users.disable(name).then(() => users.enable(name)),
      removed: (name) => users.remove(name),
      demoted: (name) => policies.detach('admin', name),
      keyless: (_name, key) => keys.revoke(key),
    }
    const listed = async (id: string) => (await site.store.admin.tokens.list()).find((one) => one.id === id)
    for (const [name, end] of Object.entries(endings)) {
      const key = await users.add(name, { policies: ['admin'] })
      const { token, id } = await (await site.connect([site.first.address], key)).admin.tokens.create()
      expect(await listed(id)).to.include({ state: 'valid', createdBy: name })
      await end(name, key.accessKeyId)
      await refused('UNAUTHENTICATED', /was revoked/, {}, { token })
      expect(await listed(id)).to.include({ state: 'revoked' })
    }
    expect(await listed(kept.id)).to.include({ state: 'valid' })
  })

  it('names the cause for a revoked, expired or wrong token, and audits it without the secret (server rule 3)', async () => {
    const { tokens } = site.store.admin
    const { token, id } = await tokens.create()
    await tokens.revoke(id)
    await refused('UNAUTHENTICATED', /was revoked/, {}, { token })
    const brief = await tokens.create({ ttlMs: 1 })
    await until('the token has expired', () => Date.now() > brief.expiresMs)
    await refused('UNAUTHENTICATED', /expired/, {}, { token: brief.token })
    const wrong = formatToken({ ...parseToken(token), secret: '0'.repeat(64) })
    await refused('UNAUTHENTICATED', /the token is wrong/, {}, { token: wrong })
    await refused('USAGE', /malformed/, {}, { token: token.slice(0, -1) })
    const audited = new RegExp(`"call":"Join".*token/${id}.*UNAUTHENTICATED`)
    await until('the refusal is audited', () => audited.test(site.auditLog()))
    expect(site.auditLog()).to.match(/"who":"machine:server".*"call":"Join"/)
    const meta = join(site.first.dir, 'meta')
    const stored = readdirSync(meta, { recursive: true, encoding: 'utf8' })
      .filter((name) => statSync(join(meta, name), { throwIfNoEntry: false })?.isFile())
      .map((name) => readFileSync(join(meta, name)))
    const caKey = site.authority.caKey.split('\n')[2] ?? ''
    const has = (text: string): boolean => stored.some((bytes) => bytes.includes(text))
    expect([has(id), has(parseToken(token).secret), has(caKey)]).to.deep.equal([true, false, false])
  })

  it('refuses the disks of another cluster, a bad name and a member that is not at its address', async () => {
    await refused('WRONG_CLUSTER', /belong to another cluster/, { clusterId: 'ab'.repeat(16) })
    await refused('INVALID_ARGUMENT', /machine name "No Name" is not valid/, { name: 'No Name' })
    await refused('INVALID_ARGUMENT', /"a b" is not a host name/, { s3Names: ['a b'] })
    await refused('USAGE', /not a valid address/, { port: 65_530 })
    await refused('CONDITION_FAILED', /m9 is not a full member/, { metaId: 'm9' })
    await refused('CONDITION_FAILED', /meta node a has the address/, { metaId: 'a' })
  })

  it('admits a machine only at an address that leads to it (server rule 11)', async () => {
    await refused('CONDITION_FAILED', /cannot reach this machine at 127.0.0.2:\d+: connection refused/, {
      host: '127.0.0.2',
    })
    const port = await firstPort()
    const stranger = createTcpServer((socket) => socket.on('error', () => undefined).end('0'.repeat(64)))
    await once(stranger.listen(port + 10, '127.0.0.2'), 'listening')
    await refused('CONDITION_FAILED', /another program or machine answers/, { host: '127.0.0.2', port }).finally(() =>
      stranger.close(),
    )
  })

  it('says what to name if nothing answers at the address, and accepts another name of a member', async () => {
    const address = `${host}:${await freePort()}`
    await refused('UNAVAILABLE', /connection refused.*runs a meta node/, {}, { address })
    await (await site.machine('byname')).join({}, { address: `localhost:${site.first.port}` })
  })

  it('names the skew of a clock that is ahead, before it sends the token', async () => {
    const { dir, port } = await site.machine('ahead')
    const request = { name: 'ahead', host, port, s3Names: [], storageIds: [] }
    const options = { address: site.first.address, token: await site.token(), request, listenHost: host }
    const module = new URL('../../../src/server/enrollment/enrollment.js', import.meta.url).href
    const drivers = new URL('../../../src/main/enrollment/compose.js', import.meta.url).href
    const script = `
      const { Enrollment } = await import(${JSON.stringify(module)})
      const { enrollmentEnv } = await import(${JSON.stringify(drivers)})
      const now = Date.now
      Date.now = () => now() + 3 * 3_600_000
      const options = { ...${JSON.stringify(options)}, signal: new AbortController().signal }
      await Enrollment.join(enrollmentEnv(${JSON.stringify(dir)}), options).catch((error) => console.log(error.message))`
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script])
    expect(stdout).to.include("is at least 3 h ahead of the cluster's")
    expect([existsSync(dir), (await names()).includes('ahead')]).to.deep.equal([false, false])
  })

  describe('at a server that is not a meta node of the cluster', () => {
    /** Resolves with the bytes that the server has received after its handshakes. */
    async function joinAt(options: TlsOptions, code: ErrorCode, words: RegExp): Promise<number> {
      let bytes = 0
      const server = createServer({ ...options, ALPNProtocols: ['h2'] }, (socket) => {
        socket.on('error', () => undefined).on('data', (data: Buffer) => (bytes += data.length))
      })
      await once(server.listen(0, host), 'listening')
      const address = `${host}:${(server.address() as AddressInfo).port}`
      await refused(code, words, {}, { address }).finally(() => server.close())
      return bytes
    }
    const meta = { role: 'meta', node: 'a', hosts: [host] } as const

    it('sends nothing to another cluster, also if that presents the right CA beside its own (server rule 2)', async () => {
      const other = await createAuthority('other')
      const { cert, key } = await issueCertificate(other, meta)
      for (const chain of [cert + other.cert, cert + other.cert + site.authority.ca, cert + site.authority.ca]) {
        expect(await joinAt({ cert: chain, key }, 'WRONG_CLUSTER', /belongs to another cluster/)).to.equal(0)
      }
    })

    it('sends nothing to a storage node of the cluster (server rule 2)', async () => {
      const { cert, key } = site.first.files('storage')
      const options = { cert: readFileSync(cert, 'utf8') + site.authority.ca, key: readFileSync(key) }
      expect(await joinAt(options, 'USAGE', /is not a meta node/)).to.equal(0)
    })

    it('names the skew if the certificate starts in the future', async () => {
      const authority = { cert: site.authority.ca, key: site.authority.caKey }
      const { cert, key } = await issueCertificate(authority, { ...meta, notBeforeMs: Date.now() + 3 * 3_600_000 })
      await joinAt({ cert: cert + authority.cert, key }, 'CONDITION_FAILED', /at least 3 h behind the cluster's/)
    })
  })

  it('accepts only a signature of the fresh challenge by the named key (server rule 7)', async () => {
    const material = { ca: site.authority.ca, own: undefined }
    const net = createGrpcClient({ log, security: { material: () => material, allowsPlainText: () => false } })
    const key = createPrivateKey(readFileSync(join((await site.joined('signer')).dir, 'security', 'machine.key')))
    const ask = (sign: (challenge: Uint8Array) => Uint8Array): Promise<string> =>
      new Promise((resolve) => {
        const stream = net.open(site.first.address, enrollmentMethods.checkIn)
        stream.onMessage(({ challenge }) => {
          stream.onMessage(() => resolve('answered'))
          stream.send({ publicKey: publicKeyOf(key), signature: sign(challenge), instance: 'cd'.repeat(16) })
        })
        stream.onClose((error) => resolve(error?.code ?? 'closed'))
      })
    let earlier: Uint8Array = new Uint8Array()
    const results = [
      await ask((challenge) => (earlier = signChallenge(key, challenge))),
      await ask(() => earlier),
      await ask((challenge) => signChallenge(createPrivateKey(generateMachineKey()), challenge)),
      await ask(() => randomBytes(70)),
    ]
    await net.close()
    expect(results).to.deep.equal(['answered', 'UNAUTHENTICATED', 'UNAUTHENTICATED', 'UNAUTHENTICATED'])
  })

  it('accepts no other key on a kept stream (server rule 7)', async () => {
    const machine = await site.joined('keeper')
    const env = enrollmentEnv(machine.dir)
    const link = new LeaderLink(env, site.authority.ca, log)
    const ask = ({ enrollment }: TestMachine, tags = {}): Promise<holdfast.v1.CheckInReply> => {
      const request = { ...tags, instance: 'cd'.repeat(16), keepsStream: true }
      const { signal } = new AbortController()
      return link.exchange(site.first.address, () => ({ key: enrollment!.credentials.key, request }), signal)
    }
    const { stateTag, certificatesTag } = await ask(machine)
    const { keepsStream } = await ask(machine, { stateTag, certificatesTag })
    // The link repeats the signature with which it has opened the stream.
    const code = await codeOf(ask(site.first))
    await link.close()
    expect([keepsStream, code]).to.deep.equal([true, 'UNAUTHENTICATED'])
  })

  // Last, because it keeps this host from joining for a while.
  it('slows down a host that sends wrong tokens, but not the machines that have joined (server rule 3)', async () => {
    const token = formatToken({ ...parseToken(await site.token()), secret: '0'.repeat(64) })
    const machine = await site.machine('guess')
    await until('the host is refused', async () => (await codeOf(machine.join({}, { token }))) === 'OVERLOADED', 60_000)
    expect((await checkIn(site.first, {})).assignment?.name).to.equal('a')
  })
})
